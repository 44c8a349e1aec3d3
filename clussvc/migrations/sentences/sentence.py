"""The wording that one fact had in release 0.5.0, in a form that can be both read and written."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from string import Formatter
from typing import Any, Final, NamedTuple, Protocol

from clussvc.model.facts.fact import Fact

Read = Callable[[str, str], str]
"""Takes a quoted text and its place, and returns its fact, or the text if it has none."""
Write = Callable[[str], str]
"""Returns the old wording of a quoted fact."""


class Wording(Protocol):
    """A :class:`Sentence`, or code of its own for a wording that no template describes."""

    @property
    def fact(self) -> type[Fact]: ...

    def read(self, text: str, read_quoted: Read) -> Fact | None:
        """Return the fact if the text has this wording."""

    def write(self, fact: Any, write_quoted: Write) -> str | None:
        """Return the text that 0.5.0 would have written; None if this wording does not fit the fact's values."""


class _Format(NamedTuple):
    pattern: str
    read: Callable[[str], Any]
    write: Callable[[Any], str]


_FORMATS: Final = {
    "": _Format(".*?", str, str),
    "word": _Format(r"\S+?", str, str),
    "number": _Format(r"-?[0-9]{1,18}", int, str),
    "seconds": _Format(r"[0-9]{1,12}\.[0-9]", lambda text: round(float(text) * 1_000), lambda ms: f"{ms / 1000:.1f}"),
    "names": _Format(".*?", lambda text: tuple(text.split(", ")) if text else (), ", ".join),
}


@dataclass(frozen=True)
class Sentence:
    """A template for the whole text, such as ``{status:Resource.detail}; {backlog_ms:seconds} s are left``.

    A field's format is one of ``_FORMATS``, or the place whose sentences read the quoted text.
    """

    fact: type[Fact]
    template: str
    fixed: Mapping[str, Any] = field(default_factory=dict)
    """The values that this wording implies. A fact can have one sentence for each of them."""

    def read(self, text: str, read_quoted: Read) -> Fact | None:
        """Return the fact if the text has this wording."""
        match = self._pattern.fullmatch(text) if self._longest_literal in text else None
        if match is None:
            return None
        values = dict(self.fixed)
        for _, name, form in self._parts:
            if name:
                values[name] = _FORMATS[form].read(match[name]) if form in _FORMATS else read_quoted(match[name], form)
        return self.fact(**values)

    def write(self, fact: Any, write_quoted: Write) -> str | None:
        """Return the text that 0.5.0 would have written; None if the fact lacks the fixed values."""
        if any(getattr(fact, name) != value for name, value in self.fixed.items()):
            return None
        pieces = []
        for literal, name, form in self._parts:
            pieces.append(literal)
            if name:
                write = _FORMATS[form].write if form in _FORMATS else write_quoted
                pieces.append(write(getattr(fact, name)))
        return "".join(pieces)

    @cached_property
    def _parts(self) -> list[tuple[str, str, str]]:
        return [(literal, name or "", form or "") for literal, name, form, _ in Formatter().parse(self.template)]

    @cached_property
    def _longest_literal(self) -> str:
        return max((literal for literal, _, _ in self._parts), key=len)

    @cached_property
    def _pattern(self) -> re.Pattern[str]:
        pieces = []
        seen = set()
        for literal, name, form in self._parts:
            pieces.append(re.escape(literal))
            if name in seen:
                pieces.append(f"(?P={name})")
            elif name:
                seen.add(name)
                pieces.append(f"(?P<{name}>{_FORMATS.get(form, _FORMATS['']).pattern})")
        return re.compile("".join(pieces), re.DOTALL)
