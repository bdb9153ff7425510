"""A mutant, and its place in the syntax of its file."""

import functools
from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import StrEnum

import tree_sitter_rust
from tree_sitter import Language, Node, Parser, Tree


class Genre(StrEnum):
    """What cargo-mutants changes."""

    BODY = "FnValue"
    BINARY = "BinaryOperator"
    UNARY = "UnaryOperator"
    ARM = "MatchArm"
    GUARD = "MatchArmGuard"
    FIELD = "StructField"


@dataclass(frozen=True)
class Mutant:
    """The bytes `start..end` of `source` become `replacement`."""

    name: str
    file: str
    genre: Genre
    start: int
    end: int
    replacement: str
    source: bytes = field(repr=False)

    def nodes(self) -> Iterator[Node]:
        """The nodes that contain the change, the smallest first."""
        node = parse(self.source).root_node.descendant_for_byte_range(self.start, self.end)
        while node:
            yield node
            node = node.parent

    def within(self, *types: str) -> Node:
        """The smallest node of these types that contains the change."""
        return next(node for node in self.nodes() if node.type in types)

    def applied_to(self, node: Node) -> str:
        """The text of a node with the change."""
        before = self.source[node.start_byte : self.start].decode()
        after = self.source[self.end : node.end_byte].decode()
        return before + self.replacement + after


@functools.cache
def parse(source: bytes) -> Tree:
    return Parser(Language(tree_sitter_rust.language())).parse(source)


def part(node: Node, name: str) -> Node:
    """A child that the grammar demands."""
    return node.children_by_field_name(name)[0]


def text(node: Node | None) -> str:
    return node.text.decode() if node and node.text else ""
