"""What a search for text means in the service log, in the logs of resources, and in the event history."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from clussvc.model.service_log.lines import LineFilter

TEXT_LENGTH_MAX: Final = 200
"""Limit on a search text. Each of its words costs one pass over the log."""
LOG_LEVELS: Final = ("debug", "info", "warning", "error", "critical")

_VERBATIM: Final = re.compile(r"""[^*"'\\\x00-\x20\x7f-\U0010ffff]+""")
"""Characters that neither masking nor quoting adds to a line or changes."""
_TERM: Final = re.compile(r'"([^"]+)"(?!\S)|(\S+)')
"""A phrase in double quotes, or a word. Quotes inside a word, as in ``name="a"``, are searched for."""


class TextSearch:
    """Selects the texts that contain every word of a search, in any case and any order.

    Words in double quotes are one phrase, which counts as a single word.
    """

    def __init__(self, text: str) -> None:
        self.words = tuple(dict.fromkeys(phrase or word for phrase, word in _TERM.findall(text.lower())))

    def matches(self, text: str) -> bool:
        """Return whether a text matches. It must be masked already, or the result would confirm a guessed secret."""
        if not self.words:
            return True
        lower = text.lower()
        return all(word in lower for word in self.words)

    def output_lines(self, kind: str, text: str) -> list[str]:
        """Return the matching lines of a masked entry of a resource's log. Its kind counts as it is displayed."""
        label = "" if kind == "output" else f"[{kind}] "
        return [line for line in text.split("\n") if self.matches(label + line)]


class ServiceLogSearch:
    """Selects lines of the service log by their text, their least level, and the names or ids of their objects."""

    def __init__(self, text: str = "", level: str = "", about: Iterable[str] = ()) -> None:
        keys = [*about]
        self._text = TextSearch(text)
        self._objects = LineFilter(keys) if keys else None
        self._hidden_levels = LOG_LEVELS[: LOG_LEVELS.index(level)] if level else ()
        self.is_selective = bool(self._text.words or keys or level)
        self.fragments = [part.encode() for word in self._text.words for part in _VERBATIM.findall(word)]
        """The stored form of every matching line contains all of these, in any case."""

    def may_match(self, stored: str) -> bool:
        """Return False for most lines of other levels or objects. That saves masking them."""
        return not self._is_hidden(stored) and (self._objects is None or self._objects.may_match(stored))

    def matches(self, masked: str) -> bool:
        """Return whether a masked line matches. Quoted values are searched as they are displayed."""
        if self._is_hidden(masked) or not self._text.matches(masked.replace('\\"', '"').replace("\\\\", "\\")):
            return False
        return self._objects is None or self._objects.matches(masked)

    def _is_hidden(self, line: str) -> bool:
        return line.startswith(self._hidden_levels, line.find(" ") + 1)
