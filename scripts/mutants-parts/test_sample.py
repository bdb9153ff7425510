"""Which mutants count, which are drawn, and how they are scored."""

import json
import tempfile
import unittest
from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from mutant import Genre, Mutant
from population import LEFT_OUT, counts, offset, shuffled
from rewrite import Drop
from sample import Compiler, Sample
from score import labels_beside, report
from test_rewrite import MUTANTS, mutant_of
from throwaway import SEARCH, Throwaway
from tools import ROOT, CannotMeasure

ALL = [replace(MUTANTS[0], name=str(number)) for number in range(10)]


def refusing(*numbers: int) -> Compiler:
    def first_error(mutants: Mapping[int, Mutant]) -> dict[int, Drop]:
        return next(({number: Drop.UNVIABLE} for number in numbers if number in mutants), {})

    return first_error


class Population(unittest.TestCase):
    def test_a_column_counts_characters(self) -> None:
        self.assertEqual(offset("é\né + 1".encode(), line=2, column=3), 6)

    def test_planted_bugs_and_other_builds_do_not_count(self) -> None:
        source = """
            fn f() { if planted!(A) { a + 1 } else { b + 1 }; c && !planted!(B); }
            #[cfg(feature = "model")] #[inline] fn g() { d + 1 }
            #[cfg(not(feature = "model"))] fn g() { e + 1 }
        """
        places = ["a [+]", "b [+]", "c [&&]", "d [+]", "e [+]"]
        counted = [place for place in places if counts(mutant_of(source, Genre.BINARY, place, "-"))]
        self.assertEqual(counted, ["b [+]", "e [+]"])

    def test_the_script_fits_the_working_tree(self) -> None:
        self.assertEqual([path for path in LEFT_OUT if not (ROOT / path).exists()], [])
        self.assertIn(b"mutant::run", Throwaway().files[SEARCH])


class Drawing(unittest.TestCase):
    def setUp(self) -> None:
        self.memory = Path(self.enterContext(tempfile.TemporaryDirectory())) / "dropped.json"

    def test_the_order_is_uniform_and_depends_only_on_the_seed(self) -> None:
        self.assertEqual(shuffled(ALL, 1), shuffled(reversed(ALL), 1))
        firsts = Counter(shuffled(ALL, seed)[0] for seed in range(2000))
        self.assertTrue(all(150 < firsts[mutant] < 250 for mutant in ALL), firsts.values())

    def test_the_next_mutant_replaces_one_that_does_not_compile(self) -> None:
        sample = Sample(ALL)
        self.assertEqual(list(sample.draw(4, refusing(0, 2, 7), refusing(4), self.memory)), [1, 3, 5, 6])
        self.assertEqual(list(sample.dropped), [0, 2, 4])
        self.assertEqual(list(Sample(ALL).draw(4, refusing(), refusing(), self.memory)), [1, 3, 5, 6])

    def test_too_few_mutants_are_an_error(self) -> None:
        with self.assertRaises(CannotMeasure):
            Sample(ALL).draw(10, refusing(3), refusing(), self.memory)


class Score(unittest.TestCase):
    def test_only_a_survivor_can_be_equivalent_and_one_that_was_cut_short_is_not_found(self) -> None:
        mutants = {"a": {"finding": "x"}, "b": {}, "c": {}, "d": {"is_reached": True, "is_cut_short": True}}
        text = report({"mutants": mutants, "passed_over": {}}, {"equivalent": {"a": "wrong", "b": "right"}})
        self.assertEqual(
            [line for line in text.splitlines() if not line.startswith(" ")],
            ["never reached: 1", "reached but unchecked: 1", "equivalent: 1", "finds 1 of 3 mutants (33 %)"],
        )

    def test_the_manual_has_the_stored_score_and_each_survivor_has_a_reason(self) -> None:
        stored = ROOT / "results/mutants/score.json"
        document = json.loads(stored.read_text())
        text = report(document, labels_beside(stored))
        self.assertNotIn("no reason yet", text)

        manual = (ROOT / "docs/PLANTED.md").read_text()
        self.assertIn(document["command"], manual)
        score = text.splitlines()[-1].removeprefix("finds ")
        self.assertIn(f"found {score}", manual)
