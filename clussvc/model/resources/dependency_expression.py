"""Dependency expressions with "or", such as ``([A] and [B]) or [C]``.

An expression is stored as a list of provider sets. The dependency is satisfied when any one set is online.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from clussvc.model.errors import ClusterError

SETS_MAX: Final = 64
DEPTH_MAX: Final = 20

ProviderSets = list[tuple[str, ...]]


def parse_expression(text: str) -> ProviderSets:
    """Parse an expression into provider sets. Raises ClusterError(``bad-argument``).

    ``and`` binds more tightly than ``or``. ``]]`` stands for a closing bracket inside a name.
    """
    tokens = _tokens(text)[::-1]
    found = _parse_or(tokens, 0) if tokens else []
    if tokens:
        raise _syntax_error(f"{tokens[-1][:40]!r} is not expected")
    return found


def format_expression(sets: Iterable[Iterable[str]]) -> str:
    """Format provider sets as an expression that :func:`parse_expression` accepts."""
    named = ([f"[{name.replace(']', ']]')}]" for name in each] for each in sets)
    return " or ".join(f"({' and '.join(each)})" if each[1:] else each[0] for each in named)


def _tokens(text: str) -> list[str]:
    tokens = []
    for match in re.finditer(r"\[(?:[^\]]++|\]\])++\]|\w+|\S", text):
        tokens.append(match[0])
        if match[0] == "[":
            break  # It is an error, and each further one would make the pattern scan the rest of the text.
    return tokens


def _parse_or(tokens: list[str], depth: int) -> ProviderSets:
    found: ProviderSets = []
    while not found or _accept(tokens, "or"):
        both = _parse_operand(tokens, depth)
        while len(both) <= SETS_MAX and _accept(tokens, "and"):
            more = _parse_operand(tokens, depth)
            both = [tuple(dict.fromkeys(one + other)) for one in both for other in more]
        found += both
        if len(found) > SETS_MAX:
            raise _syntax_error(f"there are more than {SETS_MAX} alternatives")
    return list(dict.fromkeys(found))


def _parse_operand(tokens: list[str], depth: int) -> ProviderSets:
    if depth < DEPTH_MAX and _accept(tokens, "("):
        found = _parse_or(tokens, depth + 1)
        if not _accept(tokens, ")"):
            raise _syntax_error("a ')' is missing")
        return found
    if not tokens or not (tokens[-1].startswith("[") and tokens[-1].endswith("]")):
        raise _syntax_error("a name in brackets is missing" + (f" at {tokens[-1][:40]!r}" if tokens else " at the end"))
    return [(tokens.pop()[1:-1].replace("]]", "]"),)]


def _accept(tokens: list[str], token: str) -> bool:
    return bool(tokens) and tokens[-1].casefold() == token and bool(tokens.pop())


def _syntax_error(reason: str) -> ClusterError:
    return ClusterError(
        "bad-argument", f"Invalid dependency expression: {reason}. Write it like '[Disk] and ([A] or [B])'."
    )
