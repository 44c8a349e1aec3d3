"""The tokens that browsers hold. Each stands for a session or a link, whose validity the service decides."""

from __future__ import annotations

import secrets
import threading
import time
from dataclasses import dataclass, field
from typing import Final

from clussvc.system.syscalls import boottime_s

TOKENS_MAX: Final = 1_000
PER_USER_MAX: Final = 100


@dataclass(slots=True)
class Grant:
    """The session or link that a token stands for."""

    id: str
    """The id of the session or link in the service."""
    who: str
    by_password: bool = False
    browser: str = ""
    """The random id that all tabs of the browser share."""
    checked_s: float = field(default_factory=time.monotonic)
    """When PAM last accepted the account."""


class TokenStore:
    """A table of tokens that expire."""

    def __init__(self, valid_s: float) -> None:
        self._valid_s = valid_s
        self._lock = threading.Lock()
        self._known: dict[str, tuple[float, Grant]] = {}

    def issue(self, grant: Grant, token: str = "") -> str:
        """Store a token and return it. If there are too many, the same user's oldest one is dropped."""
        token = token or secrets.token_urlsafe(32)
        with self._lock:
            own = [key for key, (_, each) in self._known.items() if each.who == grant.who]
            if len(own) >= PER_USER_MAX or len(self._known) >= TOKENS_MAX:
                del self._known[next(iter(own or self._known))]
            self._known[token] = boottime_s() + self._valid_s, grant
        return token

    def lookup(self, token: str, *, use_up: bool = False) -> Grant | None:
        """Return the token's grant; None if the token is unknown or has expired."""
        with self._lock:
            found = self._known.pop(token, None) if use_up else self._known.get(token)
        return found[1] if found is not None and boottime_s() < found[0] else None

    def take_all(self, browser: str) -> list[Grant]:
        """Remove the tokens of a browser, and return their grants."""
        with self._lock:
            tokens = [token for token, (_, grant) in self._known.items() if browser and grant.browser == browser]
            return [self._known.pop(token)[1] for token in tokens]
