"""Searches of long texts in short steps. One call of a regular expression holds the GIL, however long it takes."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache
from typing import Final

STEP_CHARACTERS: Final = 1_024


def matches_in_steps(pattern: re.Pattern[str], text: str) -> Iterator[re.Match[str]]:
    """Yield matches with the groups and ends that ``finditer`` gives. Their own start may be earlier.

    The pattern must not match an empty text, or have inline flags.
    """
    if len(text) <= STEP_CHARACTERS:
        yield from pattern.finditer(text)
        return
    nearby, position = _nearby(pattern), 0
    while position < len(text):
        match = nearby.match(text, position)
        if match is None:
            position += STEP_CHARACTERS
        else:
            position = match.end()
            yield match


@cache
def _nearby(pattern: re.Pattern[str]) -> re.Pattern[str]:
    """Return the pattern for a match that begins within one step, and may end anywhere."""
    return re.compile(f"(?s:.{{0,{STEP_CHARACTERS - 1}}}?)(?:{pattern.pattern})", pattern.flags)
