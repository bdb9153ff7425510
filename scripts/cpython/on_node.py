"""on_node.py MODULE LOG: runs those tests of a module of CPython that LOG lacks, and adds their outcomes to it."""

import sys
import unittest
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from typing import Any


class Log(unittest.TestResult):
    """Each test gets a line before it runs, because it may end the whole run."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self.path = path
        self.before = (0, 0)

    def note(self, test: unittest.TestCase, outcome: str) -> None:
        with self.path.open("a") as log:
            print(test.id(), outcome, sep="\t", file=log)

    def counts(self) -> tuple[int, int]:
        return len(self.errors + self.failures), len(self.skipped)

    def startTest(self, test: unittest.TestCase) -> None:
        super().startTest(test)
        self.before = self.counts()
        self.note(test, "ends the run")

    def stopTest(self, test: unittest.TestCase) -> None:
        super().stopTest(test)
        failed, skipped = (now > before for now, before in zip(self.counts(), self.before, strict=True))
        if failed:
            cause = next(text for it, text in reversed(self.errors + self.failures) if it.id().startswith(test.id()))
            self.note(test, "fails: " + cause.strip().splitlines()[-1][:200])
        else:
            self.note(test, "is skipped" if skipped else "passes")


def flatten(suite: unittest.TestSuite) -> Iterator[unittest.TestCase]:
    for test in suite:
        yield from flatten(test) if isinstance(test, unittest.TestSuite) else [test]


def main(module: str, log: Path) -> None:
    # Without this, the tests would take every resource as allowed, and look for hosts of the internet.
    support: Any = import_module("test.support")
    support.use_resources = []

    done = {line.split("\t")[0] for line in log.read_text().splitlines()}
    tests = flatten(unittest.defaultTestLoader.loadTestsFromModule(import_module(f"test.{module}")))
    # No namespace holds VSOCK in, so in a virtual machine its tests would leave the node.
    unittest.TestSuite(test for test in tests if test.id() not in done and "VSOCK" not in test.id()).run(Log(log))


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
