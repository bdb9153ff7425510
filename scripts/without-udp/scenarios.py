"""Scenarios of the repository, unchanged except that each node prefers TCP."""

import os
import re
import shutil
import subprocess
import tomllib
from pathlib import Path

import firewall
from commands import require, step

ROOT = Path(__file__).resolve().parents[2]
FOLDERS = ["partition", "crash", "order", "busy"]
FILES = ["load/beside-flood.toml", "load/large-beside-small.toml"]


def test() -> None:
    copy(Path("scenarios"))
    firewall.create("scenarios")

    step("scenarios in OS processes, without UDP")
    real = ["--world", "process", "--time-factor", "4"]
    # They mostly wait. With more jobs, two cores miss the deadlines of calls, which the time factor does not extend.
    in_processes = passes(*real, "--jobs", "3", *(f"scenarios/{folder}" for folder in FOLDERS))
    under_load = passes(*real, "--jobs", "1", "scenarios/load")

    step("the same, simulated")
    simulated = passes("--world", "sim")
    require(in_processes and under_load and simulated, "not all scenarios pass over TCP")


def passes(*options: str) -> bool:
    suite = [os.environ["SUITE"]] if "SUITE" in os.environ else []
    command = [*suite, "regatta", "run", *options, "--report", str(ROOT / "target/regatta/without-udp")]
    return subprocess.call([*firewall.within("scenarios"), *command]) == 0


def copy(to: Path) -> None:
    for folder in FOLDERS:
        shutil.copytree(ROOT / "scenarios" / folder, to / folder)
    for name in FILES:
        (to / name).parent.mkdir(exist_ok=True)
        shutil.copy(ROOT / "scenarios" / name, to / name)

    for file in to.rglob("*.toml"):
        text = file.read_text()
        # A file that sets `tcp` itself is about one path.
        if any("tcp" in node for node in tomllib.loads(text)["node"]):
            file.unlink()
            continue

        text = re.sub(r"^\[\[node\]\].*", r'\g<0>\ntcp = "prefer"', text, flags=re.MULTILINE)
        require(
            all("tcp" in node for node in tomllib.loads(text)["node"]), f"{file} has a node that is no [[node]] table"
        )
        file.write_text(text)
