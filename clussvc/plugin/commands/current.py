"""The session of the command that this thread runs, for the functions that take none, such as ``find_template``."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from contextvars import ContextVar
from typing import Final

from clussvc.plugin.commands.session import Session

SESSION: Final[ContextVar[Session | None]] = ContextVar("session", default=None)


@contextlib.contextmanager
def current_session(session: Session) -> Iterator[None]:
    """Make this the current session."""
    token = SESSION.set(session)
    try:
        yield
    finally:
        SESSION.reset(token)
