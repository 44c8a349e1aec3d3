"""Web console sessions and unused sign-in links of one node, and their expiry and revocation.

The console process keeps the browsers' tokens. The service keeps this table and looks the session up for every request,
so ending a session here takes effect at once.

Session expiry (the session timeout) is therefore decided here.
"""

from __future__ import annotations

import contextlib
import hashlib
import pwd
import secrets
import threading
import time
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

from clussvc.admin.roles import LINK_S, SESSION_S, Caller, caller_by_uid
from clussvc.model.config import Config
from clussvc.state.apply.credentials.certificates import is_revoked
from clussvc.state.updates import RevokeCertificate
from clussvc.system.syscalls import boottime_s

SESSIONS_MAX: Final = 1_000
PER_USER_MAX: Final = 100
"""Limit of sessions and links per user. Exceeding it ends that user's oldest one, never another user's."""
SHADOW: Final = Path("/etc/shadow")
LINK: Final = "unused link"


@dataclass(frozen=True, slots=True, kw_only=True)
class ConsoleSession:
    """A session, or a link that has not been used yet."""

    id: str
    caller: Caller
    method: str
    """How the user signed in: ``link``, ``password`` or ``certificate``. LINK marks a link that is still unused."""
    began_ms: int
    """When it began, by the wall clock. Used only in listings."""
    expires_s: float
    """When it expires, in seconds since boot."""
    account: object
    """The state of the local account at sign-in; see :func:`account_state`."""

    def as_row(self) -> dict[str, Any]:
        """Return the session as a row of a listing."""
        role = self.caller.role.word if self.caller.role else ""
        shown = {"id": self.id, "who": self.caller.who, "role": role, "address": self.caller.address}
        return {**shown, "method": self.method, "began_ms": self.began_ms}


class ConsoleSessions:
    """The session table. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._known: dict[str, ConsoleSession] = {}
        self._config: Config | None = None

    def begin(self, caller: Caller, method: str) -> ConsoleSession:
        """Add a session, or a link if the method is LINK."""
        session = ConsoleSession(
            id=secrets.token_hex(6),
            caller=replace(caller, local=False, certificate=""),
            method=method,
            began_ms=time.time_ns() // 1_000_000,
            expires_s=boottime_s() + _lifetime_s(caller, method),
            account=None if caller.key else account_state(caller.who),
        )
        with self._lock:
            self._known = {key: each for key, each in self._known.items() if boottime_s() < each.expires_s}
            own = [key for key, each in self._known.items() if each.caller.who == caller.who]
            if len(own) >= PER_USER_MAX or len(self._known) >= SESSIONS_MAX:
                del self._known[next(iter(own or self._known))]
            self._known[session.id] = session
        return session

    def find(self, session_id: str) -> ConsoleSession | None:
        """Return the session or link, unless it has ended or its account has changed since sign-in."""
        session = self._known.get(session_id)
        if session is None:
            return None
        if boottime_s() < session.expires_s and (
            session.caller.key or account_state(session.caller.who) == session.account
        ):
            return session
        self.end(session_id)
        return None

    def caller_of(self, session_id: str) -> Caller | None:
        """Return the user of a session; None if it has ended or is only a link."""
        session = self.find(session_id)
        return session.caller if session is not None and session.method != LINK else None

    def all(self) -> list[ConsoleSession]:
        """Return the live sessions and links, oldest first."""
        return [found for key in [*self._known] if (found := self.find(key))]

    def end(self, session_id: str) -> ConsoleSession | None:
        """End a session or link, and return it; None if there was none."""
        with self._lock:
            return self._known.pop(session_id, None)

    def end_all(self, *, links: bool = True) -> None:
        """End every session, and every unused link unless ``links`` is false."""
        with self._lock:
            self._known = {key: each for key, each in self._known.items() if not links and each.method == LINK}

    def answer(self, request: Mapping[str, Any]) -> dict[str, Any]:
        """Answer another node's query: list all sessions, or end and list those whose id or user is ``end``."""
        found = self.all()
        if wanted := str(request.get("end", "")).casefold():
            found = [each for each in found if wanted in (each.id, each.caller.who.casefold()) and self.end(each.id)]
        return {"sessions": [each.as_row() for each in found]}

    def on_config(self, config: Config, update: object = None) -> None:
        """End the sessions that a key rotation or a revocation invalidates.

        ``update`` is the accepted update that led to ``config``.
        """
        before, self._config = self._config or config, config
        if config.key_exchanges != before.key_exchanges:
            self.end_all()
        # Check both the update and the configuration: revoking a name a second time leaves the configuration unchanged,
        # and a configuration that arrives as a snapshot comes without updates.
        names = {update.name} if isinstance(update, RevokeCertificate) and not update.key else set()
        if config.certificates is not before.certificates:
            names |= {each.name for each in {*config.certificates} - {*before.certificates} if not each.key}
        revoked = {name.casefold() for name in names}
        for session in [*self._known.values()] if revoked or config.certificates is not before.certificates else ():
            who, key = session.caller.who, session.caller.key
            if who.casefold() in revoked or (key and is_revoked(config, who, key)):
                self.end(session.id)


def _lifetime_s(caller: Caller, method: str) -> float:
    """Return how long a session or link lasts. It ends with the caller's certificate at the latest."""
    usual_s = LINK_S if method == LINK else SESSION_S
    left_s = caller.ends_ms / 1_000 - time.time()
    # If only this node's clock is past the expiry, the clocks of the others decide on each request.
    return min(usual_s, left_s) if left_s > 0 else usual_s


def account_state(name: str) -> object:
    """Return a value that changes when a local account is removed, locked or expired, or its password or role
    changes.
    """
    try:
        account = pwd.getpwnam(name)
    except KeyError:
        return None
    shadow = b""
    with contextlib.suppress(OSError):
        prefix = f"{name}:".encode(errors="surrogateescape")
        shadow = next((line for line in SHADOW.read_bytes().splitlines() if line.startswith(prefix)), b"")
    return account.pw_uid, caller_by_uid(account.pw_uid, account.pw_gid).role, hashlib.sha256(shadow).digest()
