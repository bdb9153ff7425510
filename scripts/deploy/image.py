"""Builds the image from the Dockerfile. Its base and the image of PostgreSQL are made of this machine's files."""

import re
import shutil
import subprocess
from pathlib import Path

from commands import require, run, step

POSTGRES = "postgres:17"
# With these, the Dockerfile installs no package.
ROOT_CERTIFICATES = Path("/etc/ssl/certs/ca-certificates.crt")


def build() -> None:
    """Leaves the images `base`, `shop:1` and POSTGRES in the host's engine."""
    step("build the images")
    root = Path("base")
    for program in ["bash", "busybox"]:
        copy(find(program), root / "bin" / program)
    for program in ["sh", "sleep"]:
        (root / "bin" / program).symlink_to("busybox")
    copy_libraries([find(program) for program in ["bash", "busybox", "regatta-ctl", "shop"]], root)
    copy(ROOT_CERTIFICATES, root / ROOT_CERTIFICATES.relative_to("/"))
    import_image(root, "base", ['CMD ["/bin/sleep", "1d"]'])

    Path("bin").mkdir()
    for program in ["regatta-ctl", "shop"]:
        run("strip", "-o", f"bin/{program}", find(program))
    run("docker", "build", "--build-arg", "BASE=base", "--tag", "shop:1", ".")

    build_postgres(root)


def build_postgres(root: Path) -> None:
    """A stand-in with the name, the variable and the data folder of the official image."""
    versions = sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    require(versions, "install Debian's package postgresql")
    installed = versions[-1].parent.parent
    for folder in [installed, Path("/usr/share/postgresql"), Path("/usr/share/zoneinfo")]:
        shutil.copytree(folder, root / folder.relative_to("/"), symlinks=True, ignore=shutil.ignore_patterns("bitcode", "llvmjit*"))
    copy_libraries([installed / "bin" / program for program in ["initdb", "pg_isready", "postgres"]], root)

    (root / "etc/passwd").write_text("postgres:x:999:999::/:/bin/sh\n")
    (root / "start").write_text(START_POSTGRES)
    data = "var/lib/postgresql/data"
    (root / data).mkdir(parents=True)
    shutil.chown(root / data, 999, 999)
    import_image(root, POSTGRES, ["USER 999", f"ENV PATH={installed}/bin:/bin PGDATA=/{data}", 'CMD ["bash", "/start"]'])


def import_image(root: Path, tag: str, instructions: list[str]) -> None:
    run("tar", "--numeric-owner", "-cf", "image.tar", "-C", root, ".")
    run("docker", "import", *(f"--change={instruction}" for instruction in instructions), "image.tar", tag)


def copy_libraries(programs: list[Path], root: Path) -> None:
    # `ldd` fails for a static program.
    listing = subprocess.run(["ldd", *programs], capture_output=True, text=True).stdout
    for library in set(re.findall(r"(/\S+) \(0x", listing)):
        copy(Path(library), root / library.lstrip("/"))


def find(program: str) -> Path:
    return Path(shutil.which(program) or program)


def copy(file: Path, to: Path) -> None:
    to.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(file, to)


START_POSTGRES = """
set -eu
if [ ! -e "$PGDATA/PG_VERSION" ]; then
    initdb --no-sync --encoding=UTF8 --pwfile=<(echo "$POSTGRES_PASSWORD")
    echo "host all all all scram-sha-256" >>"$PGDATA/pg_hba.conf"
fi
exec postgres -c listen_addresses='*' -c unix_socket_directories=
"""
