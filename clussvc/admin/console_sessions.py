"""The console sessions and unused console links of one node, and what ends them.

The console process keeps the tokens that browsers hold. The service keeps this table, and looks a session up for each
request, so that ending one here takes effect at once.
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
from clussvc.global_update.update import RevokeCertificate
from clussvc.model.config import Config

SESSIONS_MAX: Final = 1_000
OF_ONE_MAX: Final = 100
"""Sessions and links of one name; a further one ends the oldest of that name, and nobody else's."""
SHADOW: Final = Path("/etc/shadow")
LINK: Final = "unused link"


@dataclass(frozen=True, slots=True, kw_only=True)
class ConsoleSession:
    """A session, or a link that has not been used yet."""

    id: str
    caller: Caller
    method: str
    """``link``, ``password``, ``certificate``, or LINK."""
    began_ms: int
    """Time of day, for listings."""
    ends_s: float
    """Time since boot."""
    account: object
    """The state of the local account at the beginning; see :func:`account_state`."""

    def listed(self) -> dict[str, Any]:
        """The session as a listing shows it."""
        role = self.caller.role.word if self.caller.role else ""
        shown = {"id": self.id, "who": self.caller.who, "role": role, "address": self.caller.address}
        return {**shown, "method": self.method, "began_ms": self.began_ms}


class ConsoleSessions:
    """All methods may be called from any thread."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._known: dict[str, ConsoleSession] = {}
        self._config: Config | None = None

    def begin(self, caller: Caller, method: str) -> ConsoleSession:
        """Add a session, or with the method LINK a link."""
        session = ConsoleSession(
            id=secrets.token_hex(6),
            caller=replace(caller, local=False, certificate=""),
            method=method,
            began_ms=time.time_ns() // 1_000_000,
            ends_s=_now_s() + (LINK_S if method == LINK else SESSION_S),
            account=None if caller.key else account_state(caller.who),
        )
        with self._lock:
            self._known = {key: each for key, each in self._known.items() if _now_s() < each.ends_s}
            own = [key for key, each in self._known.items() if each.caller.who == caller.who]
            if len(own) >= OF_ONE_MAX or len(self._known) >= SESSIONS_MAX:
                del self._known[next(iter(own or self._known))]
            self._known[session.id] = session
        return session

    def find(self, session_id: str) -> ConsoleSession | None:
        """The session or link, unless it has ended or its account has changed since it began."""
        session = self._known.get(session_id)
        if session is None:
            return None
        if _now_s() < session.ends_s and (session.caller.key or account_state(session.caller.who) == session.account):
            return session
        self.end(session_id)
        return None

    def caller_of(self, session_id: str) -> Caller | None:
        """Whose session it is; None if it has ended, or is only a link."""
        session = self.find(session_id)
        return session.caller if session is not None and session.method != LINK else None

    def all(self) -> list[ConsoleSession]:
        """Those that have not ended, oldest first."""
        return [found for key in [*self._known] if (found := self.find(key))]

    def end(self, session_id: str) -> ConsoleSession | None:
        """End a session or link, and return it; None if there was none."""
        with self._lock:
            return self._known.pop(session_id, None)

    def end_all(self, *, links: bool = True) -> None:
        """End every session, and every unused link unless ``links`` is false."""
        with self._lock:
            self._known = {key: each for key, each in self._known.items() if not links and each.method == LINK}

    def answer(self, question: Mapping[str, Any]) -> dict[str, Any]:
        """Answer an inquiry: list all sessions, or end and list those whose id or name is ``end``."""
        found = self.all()
        if wanted := str(question.get("end", "")).casefold():
            found = [each for each in found if wanted in (each.id, each.caller.who.casefold()) and self.end(each.id)]
        return {"sessions": [each.listed() for each in found]}

    def follow(self, config: Config, update: object = None) -> None:
        """End what a key rotation or a revocation ends. ``update`` is the accepted update that led to ``config``.

        Sessions that rest on a certificate are judged by that certificate for each request.
        """
        before, self._config = self._config or config, config
        if config.key_exchanges != before.key_exchanges:
            self.end_all()
        # The second revocation of a name changes no configuration, and a snapshot comes without its updates.
        names = {update.name} if isinstance(update, RevokeCertificate) and not update.key else set()
        if config.certificates is not before.certificates:
            names |= {each.name for each in {*config.certificates} - {*before.certificates} if not each.key}
        revoked = {name.casefold() for name in names}
        for session in [*self._known.values()] if revoked else ():
            if session.caller.who.casefold() in revoked:
                self.end(session.id)


def account_state(name: str) -> object:
    """A value that changes when a local account is removed, locked, expired, or gets another password or role."""
    try:
        account = pwd.getpwnam(name)
    except KeyError:
        return None
    shadow = b""
    with contextlib.suppress(OSError):
        prefix = f"{name}:".encode(errors="surrogateescape")
        shadow = next((line for line in SHADOW.read_bytes().splitlines() if line.startswith(prefix)), b"")
    return account.pw_uid, caller_by_uid(account.pw_uid, account.pw_gid).role, hashlib.sha256(shadow).digest()


def _now_s() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)
