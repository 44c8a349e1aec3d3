"""A cursor over the words of one statement."""

from __future__ import annotations

import re
from collections.abc import Sequence

from clussvc.model.security.secrets import is_secret_parameter


class NotUnderstood(Exception):
    """A statement cannot be converted. The message is a clause, and contains no parameter value."""


class Words:
    """The words of a statement, consumed from left to right."""

    def __init__(self, words: Sequence[str]) -> None:
        self._words = words
        self._position = 0

    def __bool__(self) -> bool:
        return self._position < len(self._words)

    def peek(self, ahead: int = 0) -> str:
        """Return a coming word, or "" beyond the end."""
        position = self._position + ahead
        return self._words[position] if position < len(self._words) else ""

    def take(self, what: str) -> str:
        """Consume any word. ``what`` names it in the error."""
        if not self:
            raise NotUnderstood(f"{what} is missing")
        self._position += 1
        return self._words[self._position - 1]

    def name(self, what: str) -> str:
        """Consume a word that is not an assignment."""
        if self and not re.fullmatch(r"[^=\s]+", self.peek()):
            raise NotUnderstood(f"{what} is missing")
        return self.take(what)

    def names(self, *until: str) -> list[str]:
        """Consume the words before the next assignment or one of these keywords."""
        found = []
        while self and "=" not in self.peek() and self.peek() not in until:
            found.append(self.name("a name"))
        return found

    def accept(self, *keywords: str) -> str:
        """Consume and return the next word if it is one of these lower-case keywords; otherwise return ""."""
        return self.take("").lower() if self.peek().lower() in keywords else ""

    def expect(self, *keywords: str) -> str:
        """Consume one of these keywords."""
        if found := self.accept(*keywords):
            return found
        raise self.unexpected() if self else NotUnderstood(f"{' or '.join(map(repr, keywords))} is missing")

    def pairs(self, *only: str) -> dict[str, str]:
        """Consume NAME=VALUE words: all that follow, or those with these names."""
        found: dict[str, str] = {}
        while (pair := re.fullmatch(r"([^=\s]+)=(.*)", self.peek(), re.DOTALL)) and (not only or pair[1] in only):
            if found.setdefault(pair[1], pair[2]) != pair[2]:
                raise NotUnderstood(f"{pair[1]} has two values")
            self._position += 1
        return found

    def rest(self) -> Sequence[str]:
        """Consume all remaining words."""
        found, self._position = self._words[self._position :], len(self._words)
        return found

    def end(self) -> None:
        """Require that nothing is left."""
        if self:
            raise self.unexpected()

    def unexpected(self) -> NotUnderstood:
        """Return the error for the next word. A word after a password is not shown, since it may be a part of it."""
        if not self:
            return NotUnderstood("it ends too early")
        before = (each.partition("=")[0] for each in self._words[: self._position])
        if any(map(is_secret_parameter, before)):
            return NotUnderstood("a word after the password is not understood; check the quotes")
        return NotUnderstood(f"{self.peek().partition('=')[0][:60]!r} is not understood here")
