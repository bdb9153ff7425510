"""Writes many mutants into one file, each behind the switch of `switch.rs`.

Only one mutant is on at a time. So its branch is a plain copy, and other mutants nest in the original branch.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum

from mutant import Genre, Mutant, part, text
from tree_sitter import Node

SWITCH = "crate::mutant"
COMPILE_TIME = ("const_item", "static_item", "const_block", "array_type", "enum_variant", "negative_literal")


class Drop(StrEnum):
    """Why a mutant gives its place in the sample to the next one."""

    UNVIABLE = "does not compile"
    INEXPRESSIBLE = "cannot be switched"


@dataclass(frozen=True)
class Wrap:
    """Text around the bytes `start..end`."""

    start: int
    end: int
    before: str
    after: str


def obstacle(mutant: Mutant) -> Drop | None:
    """What the syntax alone says against a mutant."""
    if mutant.within("function_item", "source_file", *COMPILE_TIME).type != "function_item":
        return Drop.INEXPRESSIBLE

    if mutant.genre == Genre.BINARY and mutant.replacement == "||":
        around = (node for node in mutant.nodes() if node.type not in ("&&", "binary_expression"))
        if next(around).type == "let_chain":
            return Drop.UNVIABLE
    return None


def rewritten(source: bytes, mutants: Mapping[int, Mutant]) -> bytes:
    """The file with these mutants, by their numbers."""
    wraps = [switched(number, mutant) for number, mutant in mutants.items()]
    wraps += [wrap for node in set(map(ordering, mutants.values())) if node for wrap in observed(node)]
    wraps += [around(node, "/*", "*/") for node in set(map(const_keyword, mutants.values())) if node]
    wraps.sort(key=lambda wrap: (wrap.start, -wrap.end))

    # At one position, inner wraps close first and open last.
    insertions = [(wrap.start, rank, wrap.before) for rank, wrap in enumerate(wraps, 1)]
    insertions += [(wrap.end, -rank, wrap.after) for rank, wrap in enumerate(wraps, 1)]
    for position, _, inserted in sorted(insertions, reverse=True):
        source = source[:position] + inserted.encode() + source[position:]
    return source


def number_at(rewritten_source: bytes, position: int) -> int | None:
    """The innermost mutant at a byte of a rewritten file."""
    opened = re.findall(rb"/\*<(\d+)\*/", rewritten_source[:position])
    around_it = (int(number) for number in reversed(opened) if b"/*%s>*/" % number in rewritten_source[position:])
    return next(around_it, None)


def const_keyword(mutant: Mutant) -> Node | None:
    """The `const` of its function, which has to go because the switch is read at run time."""
    modifiers = (node for node in mutant.within("function_item").children if node.type == "function_modifiers")
    return next((word for node in modifiers for word in node.children if word.type == "const"), None)


def switched(number: int, mutant: Mutant) -> Wrap:
    def marked(node: Node, before: str, after: str) -> Wrap:
        return around(node, f" /*<{number}*/{before}", f"{after}/*{number}>*/ ")

    is_on = f"{SWITCH}::is_on({number})"
    if mutant.genre == Genre.ARM:
        return marked(part(mutant.within("match_arm"), "pattern"), "", f" if !{is_on}")

    if mutant.genre == Genre.BODY:
        function = mutant.within("function_item")
        body = part(function, "body")
        if text(function.child_by_field_name("return_type")).startswith("impl Iterator"):
            changed = f"{SWITCH}::Either::Changed({mutant.replacement})"
            return marked(body, f"{{ if !{is_on} {{ {SWITCH}::Either::Original(", f") }} else {{ {changed} }} }}")
        return marked(body, f"{{ if {is_on} {{ return {mutant.replacement}; }} ", " }")

    if comparison := ordering(mutant):
        return marked(comparison, f"{SWITCH}::choose({number}, ", f", |order| (order as i8) {mutant.replacement} 0)")

    node = expression(mutant)
    return marked(node, f"(match {is_on} {{ false => ", f", true => {mutant.applied_to(node)} }})")


def ordering(mutant: Mutant) -> Node | None:
    """The comparison, if the mutant replaces `<` or `>`. In many runs, that changes no result."""
    operator = next(mutant.nodes())
    return operator.parent if mutant.genre == Genre.BINARY and operator.type in ("<", ">") else None


def observed(comparison: Node) -> list[Wrap]:
    """Makes a comparison leave the order of its operands for `choose`."""
    operator = part(comparison, "operator")
    whole = around(comparison, f"{SWITCH}::compare(&(", f"), |order| (order as i8) {operator.type} 0)")
    return [whole, around(operator, "), /* ", " */ &(")]


def expression(mutant: Mutant) -> Node:
    """The smallest expression that can be exchanged as a whole."""
    if mutant.genre == Genre.GUARD:
        return part(mutant.within("match_pattern"), "condition")
    if mutant.genre == Genre.FIELD:
        return mutant.within("struct_expression")
    if mutant.genre == Genre.UNARY:
        return mutant.within("unary_expression")

    # The new operator may have another precedence, and so regroup its neighbours.
    node = mutant.within("binary_expression", "compound_assignment_expr")
    while node.parent and node.parent.type == "binary_expression" and level(node.parent) == level(node):
        node = node.parent
    return node


def level(operation: Node) -> int:
    """Logic, comparison or arithmetic. No mutant moves an operator from one to another."""
    operator = part(operation, "operator").type
    if operator in ("&&", "||"):
        return 0
    return 1 if operator in ("==", "!=", "<", "<=", ">", ">=") else 2


def around(node: Node, before: str, after: str) -> Wrap:
    return Wrap(node.start_byte, node.end_byte, before, after)
