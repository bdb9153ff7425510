"""All mutants that count, and their order for a seed."""

import functools
import hashlib
import json
import re
import tomllib
from collections.abc import Iterable
from typing import Any

from mutant import Genre, Mutant, text
from tools import HERE, ROOT, cargo_mutants, output
from tree_sitter import Node

PACKAGES = ["regatta", "regatta-proto", "regatta-entities"]
REASONS: dict[str, list[str]] = tomllib.loads((HERE / "left-out.toml").read_text())
LEFT_OUT = tuple(path for paths in REASONS.values() for path in paths)
FORMATTING = re.compile(r"<impl (\w+::)*(Debug|Display) for ")
PLANTED = re.compile(r"!?(\w+::)*planted!\([^)]*\)")
# Items for tests, for what is left out, or for builds without the harness.
OTHER_BUILD = re.compile(
    r'#\[cfg\((not\((?!feature = "(model|planted)")|(any\()?feature = "(model|planted|hostile|http|postgres))'
)


def listed() -> list[Mutant]:
    """Every mutant of the working tree."""
    packages = [f"--package={package}" for package in PACKAGES]
    entries = json.loads(output(cargo_mutants(), "mutants", "--list", "--json", *packages))
    source = functools.cache(lambda file: (ROOT / file).read_bytes())
    return [read(entry, source(entry["file"])) for entry in entries]


def read(entry: dict[str, Any], source: bytes) -> Mutant:
    start = offset(source, **entry["span"]["start"])
    end = offset(source, **entry["span"]["end"])
    return Mutant(entry["name"], entry["file"], Genre(entry["genre"]), start, end, entry["replacement"], source)


def offset(source: bytes, line: int, column: int) -> int:
    """The byte at a line and a character, both counted from 1."""
    rest = source.split(b"\n", line - 1)[-1]
    return len(source) - len(rest) + len(rest.decode()[: column - 1].encode())


def shuffled(mutants: Iterable[Mutant], seed: int) -> list[Mutant]:
    """A uniform order that is the same with every version of Python."""
    return sorted(mutants, key=lambda mutant: hashlib.sha256(f"{seed} {mutant.name}".encode()).digest())


def counts(mutant: Mutant) -> bool:
    if mutant.file.startswith(LEFT_OUT) or FORMATTING.search(mutant.name):
        return False
    return not is_planted(mutant) and not any(is_of_other_build(node) for node in mutant.nodes())


def is_planted(mutant: Mutant) -> bool:
    """Whether it changes the switch of a planted bug, or the code behind one."""
    changed = next(mutant.nodes())
    if mutant.genre in (Genre.BINARY, Genre.UNARY, Genre.GUARD):
        beside = [changed.prev_sibling, changed, changed.next_sibling]
        if any(PLANTED.fullmatch(text(node)) for node in beside):
            return True

    conditions = (text(node.prev_sibling) for node in mutant.nodes() if node.type == "block")
    return any(condition.startswith("planted!") and "||" not in condition for condition in conditions)


def is_of_other_build(node: Node) -> bool:
    before = node.prev_sibling
    while before and before.type in ("attribute_item", "line_comment"):
        if OTHER_BUILD.match(text(before)):
            return True
        before = before.prev_sibling
    return False
