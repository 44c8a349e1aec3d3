"""The messages of an import, each with the line that it is about."""

from __future__ import annotations

from dataclasses import dataclass, field

from clussvc.model.security.secrets import masked_text
from clussvc.model.user_input.text import sanitize
from cluster_cli.file_servers.sources import Place, as_latin1


@dataclass(slots=True)
class Findings:
    """What the administrator must know about the translation."""

    untranslated: list[str] = field(default_factory=list)
    """What is left out. The import is complete if this is empty."""
    notes: list[str] = field(default_factory=list)
    _seen: set[str] = field(default_factory=set)

    def report(self, where: Place | str, problem: str) -> None:
        """Record something that is left out, with the reason and the remedy."""
        self._add(self.untranslated, f"{where}: {problem}")

    def note(self, where: Place | str, text: str) -> None:
        """Record a difference that loses nothing."""
        self._add(self.notes, f"{where}: {text}")

    def _add(self, messages: list[str], text: str) -> None:
        if text not in self._seen:
            self._seen.add(text)
            messages.append(masked_text(sanitize(as_latin1(text), keep="")))


class Untranslatable(Exception):
    """A line that keeps a share or an export from being imported. The message has the reason and the remedy."""

    def __init__(self, where: Place, problem: str) -> None:
        super().__init__(problem)
        self.where = where
