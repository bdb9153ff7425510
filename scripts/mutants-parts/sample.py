"""The first mutants of an order that compile."""

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import islice
from pathlib import Path

from mutant import Mutant
from rewrite import Drop, obstacle
from tools import CannotMeasure

Compiler = Callable[[Mapping[int, Mutant]], dict[int, Drop]]


@dataclass
class Sample:
    """The number of a mutant is its place in `order`."""

    order: Sequence[Mutant]
    dropped: dict[int, Drop] = field(default_factory=dict)

    def draw(self, count: int, check: Compiler, build: Compiler, memory: Path) -> dict[int, Mutant]:
        """Builds exactly `count` mutants. Afterwards, `dropped` and the file `memory` have those passed over."""
        if memory.exists():
            self.dropped = {int(number): Drop(why) for number, why in json.loads(memory.read_text()).items()}
        else:
            self.sift(count, check)
            # Sifting takes minutes, and the build may fail or be interrupted.
            self.remember(memory)
        while dropped := build(self.first(count)):
            self.dropped |= dropped

        chosen = self.first(count)
        if len(chosen) < count:
            raise CannotMeasure(f"only {len(chosen)} mutants compile")
        self.dropped = {number: drop for number, drop in sorted(self.dropped.items()) if number < max(chosen)}
        self.remember(memory)
        return chosen

    def remember(self, memory: Path) -> None:
        memory.parent.mkdir(parents=True, exist_ok=True)
        memory.write_text(json.dumps(self.dropped))

    def sift(self, count: int, check: Compiler) -> None:
        self.dropped = {number: drop for number, mutant in enumerate(self.order) if (drop := obstacle(mutant))}

        # Spare ones are checked too, because each replacement would cost further rounds of the compiler.
        candidates = self.first(2 * count)
        while dropped := check(candidates):
            self.dropped |= dropped
            candidates = {number: mutant for number, mutant in candidates.items() if number not in dropped}

    def first(self, count: int) -> dict[int, Mutant]:
        return dict(islice(((number, it) for number, it in enumerate(self.order) if number not in self.dropped), count))
