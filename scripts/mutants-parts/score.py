"""Sorts the survivors of a measurement, and counts."""

import tomllib
from collections import Counter
from collections.abc import Mapping
from enum import StrEnum
from pathlib import Path
from typing import Any

from measure import Fate

SCHEMA = "regatta.mutants/1"
# The reason for each survivor, by its verdict and its name.
Labels = Mapping[str, Mapping[str, str]]


class Verdict(StrEnum):
    FOUND = "found"
    UNREACHED = "never reached"
    UNCHECKED = "reached but unchecked"
    EQUIVALENT = "equivalent"


def labels_beside(result: Path) -> Labels:
    path = result.with_suffix(".toml")
    return tomllib.loads(path.read_text()) if path.exists() else {}


def verdict(name: str, fate: Fate, labels: Labels) -> Verdict:
    """Only `EQUIVALENT` is taken from the labels. The others are measured."""
    if fate.finding:
        return Verdict.FOUND
    if name in labels.get(Verdict.EQUIVALENT, {}):
        return Verdict.EQUIVALENT
    return Verdict.UNCHECKED if fate.is_reached else Verdict.UNREACHED


def report(document: Mapping[str, Any], labels: Labels) -> str:
    """The survivors with their reasons, and the score in the last line."""
    fates = {name: Fate(**fate) for name, fate in sorted(document["mutants"].items())}
    verdicts = {name: verdict(name, fate, labels) for name, fate in fates.items()}
    counts = Counter(verdicts.values())

    lines = []
    for kind in (Verdict.UNREACHED, Verdict.UNCHECKED, Verdict.EQUIVALENT):
        lines.append(f"{kind}: {counts[kind]}")
        for name in (name for name in fates if verdicts[name] == kind):
            note = " (cut short at the limit of CPU time)" if fates[name].is_cut_short else ""
            lines += [f"  {name}{note}", f"      {labels.get(kind, {}).get(name, 'no reason yet')}"]
    lines += [f"passed over, {why}: {count}" for why, count in Counter(document["passed_over"].values()).items()]

    found = counts[Verdict.FOUND]
    total = len(fates) - counts[Verdict.EQUIVALENT]
    lines.append(f"finds {found} of {total} mutants ({100 * found / max(total, 1):.0f} %)")
    return "\n".join(lines)
