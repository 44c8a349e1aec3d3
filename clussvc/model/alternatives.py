"""Dependencies with "or", such as ``([A] and [B]) or [C]``, as the sets of providers of which one is enough."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from clussvc.model.errors import ClusterError

SETS_MAX: Final = 64
DEPTH_MAX: Final = 20

Sets = list[tuple[str, ...]]


def read_expression(text: str) -> Sets:
    """``and`` binds more tightly than ``or``; ``]]`` is a bracket in a name. Raises ClusterError(``bad-argument``)."""
    words = re.findall(r"\[(?:[^\]]|\]\])+\]|\w+|\S", text)[::-1]
    found = _either(words, 0) if words else []
    if words:
        raise _bad(f"{words[-1][:40]!r} is not expected")
    return found


def written(sets: Iterable[Iterable[str]]) -> str:
    """The inverse."""
    named = ([f"[{name.replace(']', ']]')}]" for name in each] for each in sets)
    return " or ".join(f"({' and '.join(each)})" if each[1:] else each[0] for each in named)


def _either(words: list[str], depth: int) -> Sets:
    found: Sets = []
    while not found or _takes(words, "or"):
        both = _one(words, depth)
        while len(both) <= SETS_MAX and _takes(words, "and"):
            more = _one(words, depth)
            both = [tuple(dict.fromkeys(one + other)) for one in both for other in more]
        found += both
        if len(found) > SETS_MAX:
            raise _bad(f"there are more than {SETS_MAX} ways to meet them")
    return list(dict.fromkeys(found))


def _one(words: list[str], depth: int) -> Sets:
    if depth < DEPTH_MAX and _takes(words, "("):
        found = _either(words, depth + 1)
        if not _takes(words, ")"):
            raise _bad("a ')' is missing")
        return found
    if not words or not (words[-1].startswith("[") and words[-1].endswith("]")):
        raise _bad("a name in brackets is missing" + (f" at {words[-1][:40]!r}" if words else " at the end"))
    return [(words.pop()[1:-1].replace("]]", "]"),)]


def _takes(words: list[str], word: str) -> bool:
    return bool(words) and words[-1].casefold() == word and bool(words.pop())


def _bad(why: str) -> ClusterError:
    return ClusterError("bad-argument", f"In the dependencies {why}; write them like '[Disk] and ([A] or [B])'.")
