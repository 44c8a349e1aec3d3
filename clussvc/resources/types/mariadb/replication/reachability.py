"""Tests a replica with a new session, because the open ones survive the loss of the socket's path."""

from __future__ import annotations

import contextlib

from clussvc.plugin.takeover import UNREACHABLE
from clussvc.plugin.types import ClusterError
from clussvc.resources.types.mariadb.server.layout import Layout
from clussvc.resources.types.mariadb.server.session import ADMIN, SERVER_FULL, Session, SqlError


def connection_problem(layout: Layout) -> str:
    """Return why a login fails, or "". A full server can be promoted through the open sessions."""
    if not layout.socket.exists():
        raise ClusterError(UNREACHABLE, f"the socket {layout.socket} is gone")
    try:
        with contextlib.closing(Session(layout.socket, lambda: layout.password(ADMIN), owner=layout.user)) as session:
            session.query("DO 1")
    except SqlError as error:
        return "" if error.number in SERVER_FULL else error.message
    return ""
