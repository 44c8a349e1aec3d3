"""The messages of an import, each with the line that it is about."""

from __future__ import annotations

import bisect
from dataclasses import dataclass, field

from clussvc.model.security.secrets import masked_text
from clussvc.model.user_input.text import sanitize
from cluster_cli.importers.file_servers.sources import Place


@dataclass(slots=True)
class Findings:
    """What the administrator must know about the translation."""

    untranslated: list[str] = field(default_factory=list)
    """What is left out. The import is complete if this is empty."""
    notes: list[str] = field(default_factory=list)
    """In the order of the lines of each file."""
    _note_places: list[tuple[int, int]] = field(default_factory=list)
    _files: dict[str, int] = field(default_factory=dict)
    _seen: set[str] = field(default_factory=set)

    def report(self, where: Place | str, problem: str) -> None:
        """Record something that is left out, with the reason and the remedy."""
        if text := self._unless_seen(f"{where}: {problem}"):
            self.untranslated.append(text)

    def note(self, where: Place | str, text: str) -> None:
        """Record a difference that loses nothing."""
        if text := self._unless_seen(f"{where}: {text}"):
            file, line = (where.file, where.line) if isinstance(where, Place) else (where, 0)
            place = (self._files.setdefault(file, len(self._files)), line)
            index = bisect.bisect(self._note_places, place)
            self._note_places.insert(index, place)
            self.notes.insert(index, text)

    def _unless_seen(self, text: str) -> str:
        """Return a message in its printable form, or nothing if it was recorded before."""
        if text in self._seen:
            return ""
        self._seen.add(text)
        return masked_text(sanitize(text, keep=""))


class Untranslatable(Exception):
    """A line that keeps a share or an export from being imported. The message has the reason and the remedy."""

    def __init__(self, where: Place, problem: str) -> None:
        super().__init__(problem)
        self.where = where
