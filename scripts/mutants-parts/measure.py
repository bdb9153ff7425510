"""Tries all mutants with one block of seeds after another, and keeps each result for a later start."""

import json
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import TypeVar

from explore import SUITES, Baseline, Mark, Outcome, Suite, baseline, trial
from mutant import Mutant

BLOCK = 50
Kept = TypeVar("Kept", Baseline, Outcome)


@dataclass
class Fate:
    """What has become of a mutant so far."""

    finding: str | None = None
    seed: int | None = None
    is_reached: bool = False
    is_cut_short: bool = False


class Measurement:
    def __init__(self, mutants: Mapping[int, Mutant], folder: Path, jobs: int) -> None:
        self.mutants = mutants
        self.folder = folder
        self.jobs = jobs
        self.fates = {number: Fate() for number in mutants}

    def run(self, seeds: int) -> Iterator[int]:
        """Yields after each block, with the number of seeds that are done."""
        for start in range(0, seeds, BLOCK):
            stop = min(start + BLOCK, seeds)
            for suite in SUITES:
                self.block(suite, suite.share(range(start, stop)))
            yield stop

    def block(self, suite: Suite, seeds: range) -> None:
        alive = (number for number, fate in self.fates.items() if not fate.finding and not fate.is_cut_short)
        numbers = [number for number in alive if suite.judges(self.mutants[number])]
        if not seeds or not numbers:
            return

        folder = self.folder / f"{suite.name} {seeds.start}..{seeds.stop}"
        base = kept(folder / "baseline.json", Baseline, lambda: baseline(suite, seeds, max(self.mutants) + 1))

        def attempt(number: int) -> Outcome:
            return kept(folder / f"{number}.json", Outcome, lambda: trial(suite, seeds, base, number))

        with ThreadPoolExecutor(self.jobs) as pool:
            for number, outcome in zip(numbers, pool.map(attempt, numbers), strict=True):
                is_reached = self.fates[number].is_reached or bool(base.runs(number, Mark.REACHED))
                self.fates[number] = Fate(outcome.finding, outcome.seed, is_reached, outcome.is_cut_short)


def kept(path: Path, kind: type[Kept], make: Callable[[], Kept]) -> Kept:
    if not path.exists():
        path.parent.mkdir(parents=True, exist_ok=True)
        draft = path.with_suffix(".part")
        draft.write_text(json.dumps(asdict(make())))
        draft.rename(path)
    return kind(**json.loads(path.read_text()))
