"""Commits that no replica has acknowledged: when they give up their locks, and when their clients get the reply."""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Final

from clussvc.resources.types.mariadb.replication.watchdog import WAITING
from clussvc.resources.types.mariadb.server.gtid import History
from clussvc.resources.types.mariadb.server.process import Server
from clussvc.resources.types.mariadb.server.session import ADMIN, Session, SqlError

CHECK_INTERVAL_S: Final = 0.1
NEXT_GROUP_S: Final = 0.01
"""The pause after a release. Only one group commit waits for the replica at a time, and the next follows at once."""
REFRESH_S: Final = 2.0
"""How often the gate gets the position while the count is unchanged, or has been reset."""
SPARE_CONNECTIONS: Final = 10
"""Enough for mariadb-backup, and for the replica that it creates."""
_COUNT: Final = "SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_master_no_tx'"
_OBSTRUCTED: Final = f"""
SELECT id FROM information_schema.processlist
WHERE user = '{ADMIN}' AND command = 'Query' AND (state LIKE 'Waiting for%lock' OR time_ms > 500)
"""  # noqa: S608
_CONNECTIONS: Final = """
SELECT @@global.max_connections AS most, @@global.init_connect AS greeting, COUNT(*) AS open
FROM information_schema.processlist
"""
_TURN_AWAY: Final = "SIGNAL SQLSTATE '08004' SET MESSAGE_TEXT = 'Too many connections'"


class HeldReplies:
    """Tells the server's reply gate which of the commits that have stopped waiting are safe."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._safe_count: int | None = None
        """The server's count of such commits when all were safe. None while commits need no replica."""
        self._confirmed = History()
        self._pending: tuple[int, History] | None = None
        """A later count, and a position that includes all its commits."""
        self._refresh_at_s = 0.0

    def require_replica(self) -> None:
        """Hold the replies to later commits. Call it before the server begins to wait."""
        if self._safe_count is None:
            count, self._confirmed = self._measure()
            self._server.gate.allow(count, self._confirmed)
            self._safe_count, self._pending = count, None

    def release_all(self) -> None:
        """Hold no replies, because commits need no replica any more."""
        self._safe_count = None
        self._server.gate.open()

    def confirm(self, count: int, received: Sequence[History]) -> None:
        """Release the replies to what the acknowledger has ``received``. ``count`` is the server's current one."""
        if self._safe_count is None:
            return
        for position in received:
            self._confirmed = (self._confirmed | position).position
        if self._pending is None and count == self._safe_count:
            if time.monotonic() >= self._refresh_at_s:
                self._refresh_at_s = time.monotonic() + REFRESH_S
                self._server.gate.allow(count, self._confirmed)
            return
        self._pending = self._pending or self._measure()
        pending_count, pending_position = self._pending
        if self._confirmed.contains(pending_position):
            self._server.gate.allow(pending_count, self._confirmed)
            self._safe_count, self._pending = pending_count, None
        else:
            self._server.gate.allow(self._safe_count, self._confirmed)

    def _measure(self) -> tuple[int, History]:
        """Query the count first, because a commit is logged before it is counted."""
        count = int(self._server.control.row(_COUNT)["Value"])
        return count, self._server.logged(self._server.control).position


class LockReleaser:
    """A thread that completes blocked commits whose locks keep the cluster from providing a replica for them.

    A clone needs the backup lock, and a new acknowledger needs an account. The commits' clients go on waiting, because
    the reply gate holds their replies.
    """

    def __init__(self, server: Server, is_blocked: Callable[[], bool]) -> None:
        """``is_blocked`` returns whether commits wait although no replica acknowledges."""
        self._server, self._is_blocked = server, is_blocked
        self._stopping = threading.Event()

    def start(self) -> None:
        """Start the thread, unless the server would report success for such commits."""
        if self._server.gate.is_active:
            threading.Thread(target=self._run, name="mariadb lock releaser", daemon=True).start()

    def stop(self) -> None:
        """End the thread."""
        self._stopping.set()

    def _run(self) -> None:
        with contextlib.closing(self._server.new_session()) as session:
            with contextlib.suppress(SqlError):
                session.query("DO 1")  # Blocked clients may take all connections later.
            pause_s = CHECK_INTERVAL_S
            while not self._stopping.wait(pause_s):
                pause_s = CHECK_INTERVAL_S
                with contextlib.suppress(SqlError):  # The health checks report a server that does not answer.
                    if self._is_blocked() and _release(session):
                        pause_s = NEXT_GROUP_S


def _release(session: Session) -> bool:
    waiting = session.query(WAITING)
    if not waiting or not session.query(_OBSTRUCTED):
        return False
    for row in waiting:
        session.kill("QUERY ID", row["query_id"])
    return True


@contextlib.contextmanager
def spare_connections(server: Server) -> Iterator[None]:
    """Make room for a clone in a server that blocked clients have filled. Unprivileged clients cannot take the room."""
    session = server.probe
    before = session.row(_CONNECTIONS)
    if before["open"] + SPARE_CONNECTIONS // 2 <= before["most"]:
        yield
        return
    raised = max(before["most"], before["open"]) + SPARE_CONNECTIONS
    names = ("init_connect", "max_connections")
    with server.variables.changing(session, names):
        session.query("SET GLOBAL init_connect = %s, max_connections = %s", _TURN_AWAY, raised)
    try:
        yield
    finally:
        with server.variables.changing(session, names):
            now = session.row(_CONNECTIONS)  # Settings may have changed either of them since.
            if now["most"] == raised:
                session.query("SET GLOBAL max_connections = %s", before["most"])
            if now["greeting"] == _TURN_AWAY:
                session.query("SET GLOBAL init_connect = %s", before["greeting"])
