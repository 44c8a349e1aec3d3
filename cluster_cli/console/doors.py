"""The tokens that browsers hold. Each stands for a session or a link, whose validity the service decides."""

from __future__ import annotations

import secrets
import threading
import time
from dataclasses import dataclass, field
from typing import Final

KEPT_MAX: Final = 1_000
OF_ONE_MAX: Final = 100


def _now_s() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


@dataclass(slots=True)
class Pass:
    """What a token stands for."""

    id: str
    """The id of the session or link in the service."""
    who: str
    by_password: bool = False
    checked_s: float = field(default_factory=time.monotonic)
    """When PAM last admitted the account."""


class Passes:
    """Tokens that are valid for a limited time."""

    def __init__(self, valid_s: float) -> None:
        self._valid_s = valid_s
        self._lock = threading.Lock()
        self._known: dict[str, tuple[float, Pass]] = {}

    def give(self, given: Pass, word: str = "") -> str:
        """A new token. When there are too many, the oldest of the same person makes room."""
        word = word or secrets.token_urlsafe(32)
        with self._lock:
            own = [key for key, (_, each) in self._known.items() if each.who == given.who]
            if len(own) >= OF_ONE_MAX or len(self._known) >= KEPT_MAX:
                del self._known[next(iter(own or self._known))]
            self._known[word] = _now_s() + self._valid_s, given
        return word

    def whose(self, word: str, *, use_up: bool = False) -> Pass | None:
        """None: nobody's, or not any more."""
        with self._lock:
            found = self._known.pop(word, None) if use_up else self._known.get(word)
        return found[1] if found is not None and _now_s() < found[0] else None
