"""Ends the sessions and workers that would hold up a promotion, a shutdown or the return of a replica."""

from __future__ import annotations

import contextlib
import signal
import threading
from collections.abc import Iterator
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.types.base import Resource
from clussvc.resources.types.postgresql import facts
from clussvc.resources.types.postgresql.server.connection import SERVER_FULL, SqlSession
from clussvc.resources.types.postgresql.server.health import free_connections
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.resources.types.postgresql.server.user_access import signal_process
from clussvc.system.process.tree import started_at

POLL_INTERVAL_S: Final = 0.25
"""An ordinary promotion is over before the first poll."""
SUBSCRIBER_TIMEOUT_S: Final = 2.0
OUT_OF_SYNC_TIMEOUT_S: Final = 0.5
SIGNAL_INTERVAL_S: Final = 0.05
END_READERS: Final = """
select pg_terminate_backend(pid) from pg_stat_activity
where backend_type = 'client backend' and xact_start is not null and application_name <> 'clussvc'
  and pg_is_in_recovery() and exists (
    select from pg_stat_activity where backend_type = 'startup'
      and (wait_event_type in ('Lock', 'BufferPin') or wait_event like 'RecoveryConflict%'))
"""
END_EXCESS_COMMITS: Final = """
select pg_terminate_backend(pid) from (
  select pid from pg_stat_activity where wait_event = 'SyncRep' and backend_type = 'client backend' order by query_start
  limit greatest(0,
    (select count(*) from pg_stat_activity where backend_type = 'client backend')
    + (select sum(setting::int) from pg_settings where name like '%reserved_connections')
    + least(10, current_setting('max_connections')::int / 4) - current_setting('max_connections')::int)) as oldest
"""
"""Keeps some connections free while strict mode blocks commits, because a replica needs one to rejoin. A waiting commit
keeps its connection even after its client has left. Terminating it sends no acknowledgement.
"""
END_SLOT_SYNC: Final = "select pg_terminate_backend(pid) from pg_stat_activity where backend_type = 'slotsync worker'"
"""A promotion waits for this worker, which may itself be waiting for a primary that has crashed."""


@contextlib.contextmanager
def ending_readers(resource: Resource, layout: ReplicaLayout) -> Iterator[None]:
    """Within the block, end the open transactions of readers whenever the replay waits for one."""
    done = threading.Event()

    def watch() -> None:
        while not done.wait(POLL_INTERVAL_S):
            try:
                with layout.connect() as session:
                    if ended := session.query(END_READERS):
                        resource.report_event(facts.ReadersEnded(sessions=len(ended)))
            except ClusterError as error:
                if error.code == SERVER_FULL and not done.is_set():
                    free_connections(layout)

    threading.Thread(target=watch, name="blocking readers", daemon=True).start()
    try:
        yield
    finally:
        done.set()


def logical_senders(session: SqlSession) -> dict[int, int | None]:
    """Return the process id and start time of each WAL sender that serves a logical slot."""
    rows = session.query("select active_pid from pg_replication_slots where slot_type = 'logical' and active")
    return {int(pid): started_at(int(pid)) for (pid,) in rows}


@contextlib.contextmanager
def ending_senders(senders: dict[int, int | None], user: str, after_s: float = SUBSCRIBER_TIMEOUT_S) -> Iterator[None]:
    """End these WAL senders if the shutdown in the block is slow.

    They would wait without limit for a blocked subscriber, or for a replica that has just failed.
    """
    done = threading.Event()

    def end() -> None:
        pause_s = after_s
        # After the first signal, a sender can block while it writes its error message to a full socket.
        while not done.wait(pause_s):
            pause_s = SIGNAL_INTERVAL_S
            for pid, started in senders.items():
                if started is not None and started_at(pid) == started:
                    signal_process(pid, user, signal.SIGTERM)

    if senders:
        threading.Thread(target=end, name="blocking senders", daemon=True).start()
    try:
        yield
    finally:
        done.set()
