"""Runs `explore` of the throwaway build, without a mutant or with one."""

import json
import os
import signal
import subprocess
import tempfile
from dataclasses import dataclass
from enum import IntEnum
from pathlib import Path

from group import Group
from mutant import Mutant
from throwaway import PROGRAMS, TREE
from tools import WORK, CannotMeasure

# A simulation that needs more aborts, and `explore` reports that. The baseline has the same limit.
MEMORY_KIB_MAX = 3 << 20
# A mutant may take this many times the CPU time of the baseline, and time for the watchdog to notice a hang.
SLOWDOWN_MAX = 3
WATCHDOG_SECONDS = 30
# `explore` reports twice a second, so its own watchdog has had three times its patience.
LOOKS_ASLEEP_MAX = 60
# The exit code when no run could be judged.
INVALID = 2


@dataclass(frozen=True)
class Suite:
    name: str
    command: tuple[str, ...]
    is_of_entities: bool
    # How many seeds of the runtime count as one of this suite, whose runs take longer.
    seed_weight: int = 1

    def share(self, seeds: range) -> range:
        """The seeds that this suite runs while the runtime runs these."""
        return range(seeds.start // self.seed_weight, seeds.stop // self.seed_weight)

    def judges(self, mutant: Mutant) -> bool:
        return mutant.file.startswith("runtime/entities/") == self.is_of_entities


SUITES = [
    Suite("runtime", ("regatta", "explore"), is_of_entities=False),
    Suite("entities", ("entities", "regatta", "explore"), is_of_entities=True, seed_weight=25),
    Suite(
        "files of entities",
        ("entities", "regatta", "explore", "runtime/entities/tests/scenarios/entities"),
        is_of_entities=True,
        seed_weight=250,
    ),
]


class Mark(IntEnum):
    """What a run has seen of a mutant. `switch.rs` has the same numbers."""

    NONE = 0
    REACHED = 1
    AFFECTED = 2


@dataclass(frozen=True)
class Baseline:
    """The runs without a mutant. Each has a digit for each mutant: its `Mark`."""

    marks: dict[str, str]
    cpu_seconds: float

    def runs(self, number: int, least: Mark) -> list[str]:
        return [run for run, marks in self.marks.items() if int(marks[number]) >= least]


@dataclass(frozen=True)
class Outcome:
    finding: str | None = None
    seed: int | None = None
    is_cut_short: bool = False
    cpu_seconds: float = 0.0


def baseline(suite: Suite, seeds: range, numbers: int) -> Baseline:
    with tempfile.TemporaryDirectory(dir=WORK) as name:
        folder = Path(name)
        (folder / "marks").write_bytes(bytes(numbers))
        (folder / "journal").touch()
        outcome = watch(suite, seeds, folder, None, float("inf"), is_whole=True)
        lines = (folder / "journal").read_text().splitlines()

    if outcome.finding:
        raise CannotMeasure(f"{suite.name} fails without a mutant, with seed {outcome.seed}: {outcome.finding}")
    return Baseline(dict(line.rsplit(" ", 1) for line in lines), outcome.cpu_seconds)


def trial(suite: Suite, seeds: range, base: Baseline, number: int) -> Outcome:
    """Makes only the runs that the mutant affects. Runs repeat, so the others would pass again."""
    runs = base.runs(number, Mark.AFFECTED)
    if not runs:
        return Outcome()

    with tempfile.TemporaryDirectory(dir=WORK) as name:
        folder = Path(name)
        (folder / "runs").write_text("\n".join(runs))
        limit = SLOWDOWN_MAX * base.cpu_seconds + WATCHDOG_SECONDS
        return watch(suite, seeds, folder, number, limit, is_whole=len(runs) == len(base.marks))


def watch(suite: Suite, seeds: range, folder: Path, number: int | None, cpu_max: float, is_whole: bool) -> Outcome:
    """Follows `explore` up to its first finding, its end or the limit of CPU time."""
    program, *arguments = suite.command
    command = ["sh", "-c", f'ulimit -c 0; ulimit -d {MEMORY_KIB_MAX}; exec "$0" "$@"', str(PROGRAMS / program)]
    command += [*arguments, f"--seeds={seeds.start}..{seeds.stop}", f"--report={folder}/report"]
    command += ["--fail-fast", "--no-shrink", "--jobs=1", "--live"]
    env = os.environ | {"MUTANT_FOLDER": str(folder), "MUTANT": "" if number is None else str(number)}

    spent = 0.0
    with (
        (folder / "log").open("w") as log,
        subprocess.Popen(command, cwd=TREE, env=env, stdout=subprocess.PIPE, stderr=log, process_group=0) as child,
    ):
        group = Group(child.pid)
        try:
            for line in child.stdout or []:
                spent = group.look()
                for found in json.loads(line)["findings"]:
                    finding = "{what}: {message}".format(**found["finding"]).splitlines()[0]
                    return Outcome(finding[:160], found["seeds"][0], cpu_seconds=spent)
                if group.looks_asleep > LOOKS_ASLEEP_MAX:
                    return Outcome("`explore` is deadlocked", seeds.start, cpu_seconds=spent)
                if spent > cpu_max:
                    return Outcome(is_cut_short=True, cpu_seconds=spent)
            code = child.wait()
        finally:
            if child.returncode is None:
                os.killpg(child.pid, signal.SIGKILL)

    # With the runs that were skipped, `explore` would have judged some, and passed.
    if code == 0 or (code == INVALID and not is_whole):
        return Outcome(cpu_seconds=spent)
    if number is None or code in (-signal.SIGKILL, -signal.SIGTERM):
        raise CannotMeasure(f"{suite.name} has ended with {code}:\n{(folder / 'log').read_text()}")
    return Outcome(f"`explore` ends with {code}", seeds.start, cpu_seconds=spent)
