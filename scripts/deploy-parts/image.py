"""Builds the image from the Dockerfile, on a base that is made of this machine's files."""

import re
import shutil
import subprocess
from pathlib import Path

from commands import run, step


def build():
    """Leaves the images `base` and `office:1` in the host's engine."""
    step("build the image")
    office = shutil.which("office")
    busybox = shutil.which("busybox")

    root = Path("base")
    copy(busybox, root / "bin/busybox")
    for program in ["sh", "mkdir", "chown", "sleep"]:
        (root / "bin" / program).symlink_to("busybox")
    # `ldd` fails for a static program.
    listing = subprocess.run(["ldd", office, busybox], capture_output=True, text=True).stdout
    for library in set(re.findall(r"(/\S+) \(0x", listing)):
        copy(library, root / library.lstrip("/"))
    run("tar", "-cf", "base.tar", "-C", root, ".")
    run("docker", "import", "--change", 'CMD ["/bin/sleep", "1d"]', "base.tar", "base")

    Path("bin").mkdir()
    run("strip", "-o", "bin/office", office)
    run("docker", "build", "--build-arg", "BASE=base", "--tag", "office:1", ".")


def copy(file, to):
    to.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(file, to)
