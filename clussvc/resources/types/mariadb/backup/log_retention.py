"""Purges the binary logs of one server, by age and by free space.

The server's own expiry is off, because it knows neither the archive nor the disk. Replicas keep unarchived logs too,
since one of them archives those after a failover.
"""

from __future__ import annotations

import contextlib
import shutil
import time
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from clussvc.plugin.types import Resource
from clussvc.resources.types.mariadb.backup import options
from clussvc.resources.types.mariadb.backup.client import BackupTool
from clussvc.resources.types.mariadb.backup.task import RETRY_S, Task
from clussvc.resources.types.mariadb.server import settings
from clussvc.resources.types.mariadb.server.layout import Layout
from clussvc.resources.types.mariadb.server.process import Server

RESERVE_SHARE: Final = 0.1
RESERVE_BYTES_MAX: Final = 10 << 30
WRITABLE_BYTES_MIN: Final = 1 << 20
"""A purge rewrites the index of the logs. On a full disk it would wait, and block all commits meanwhile."""
EXPIRY_INTERVAL_S: Final = 60.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Log:
    """A binary log that the server has closed."""

    name: str
    size_bytes: int
    is_expired: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Space:
    """The space on the disk of the logs."""

    total_bytes: int
    free_bytes: int

    @property
    def reserve_bytes(self) -> int:
        """What archived logs must leave free. Those that are not archived may take half of it."""
        return min(int(self.total_bytes * RESERVE_SHARE), RESERVE_BYTES_MAX)

    @property
    def is_low(self) -> bool:
        """Whether less than the reserve is free."""
        return self.free_bytes < self.reserve_bytes


def logs_to_purge(logs: Sequence[Log], archived: Collection[str], space: Space) -> list[Log]:
    """Return the logs that must go. ``logs`` begins with the oldest, and the server can only purge from there."""
    free_bytes = space.free_bytes
    purged = []
    for log in logs:
        if log.name in archived:
            must_go = log.is_expired or free_bytes < space.reserve_bytes
        else:
            must_go = free_bytes < space.reserve_bytes // 2
        if not must_go:
            break
        purged.append(log)
        free_bytes += log.size_bytes
    return purged


class LogRetention:
    """The purging for one run of the resource. A hanging repository delays only the purging of archived logs."""

    def __init__(self, resource: Resource) -> None:
        self._resource = resource
        self._purging = Task(RETRY_S)
        self._querying = Task(RETRY_S)
        self._archived: tuple[int, Collection[str]] = (0, ())
        """A server id, and the logs of that run of the server that are known to be archived."""
        self._expire_at_s = 0.0
        self._query_at_s = 0.0
        self._settings: object = None
        self._logged_error = ""

    def poll(self, server: Server, values: Mapping[str, Any]) -> None:
        """Start a purge if one may be due. Raises OSError."""
        self._log_error()
        if server.layout.settings != self._settings:
            self._settings = server.layout.settings
            self._expire_at_s = 0.0
        space = _space_of(server.layout)
        is_due = space.is_low or time.monotonic() >= self._expire_at_s
        if is_due and self._purging.is_ready and space.free_bytes >= WRITABLE_BYTES_MIN:
            self._expire_at_s = time.monotonic() + EXPIRY_INTERVAL_S
            self._purging.start(lambda: self._purge(server, values, space))

    def _log_error(self) -> None:
        error = self._purging.error or self._querying.error
        if error and error != self._logged_error:
            self._resource.log_warning(f"binary logs cannot be purged, which is tried again: {error}")
        self._logged_error = error

    def _purge(self, server: Server, values: Mapping[str, Any], space: Space) -> None:
        with contextlib.closing(server.new_session()) as session:
            names = [row["Log_name"] for row in session.query("SHOW BINARY LOGS")]
            logs = _describe(server.layout, names[:-1])
            if not logs or not (space.is_low or logs[0].is_expired):
                return
            archived = self._archived_logs(server, values, names) if options.is_configured(values) else names
            purged = logs_to_purge(logs, archived, space)
            if not purged:
                return
            session.query("PURGE BINARY LOGS TO %s", names[len(purged)])
            left = {row["Log_name"] for row in session.query("SHOW BINARY LOGS")}  # It spares those that are in use.
        self._report(server.layout, [log for log in purged if log.name not in left], archived)

    def _archived_logs(self, server: Server, values: Mapping[str, Any], names: Sequence[str]) -> Collection[str]:
        """Return what is known to be archived, and query the repository for the next purge."""
        server_id, known = self._archived
        archived = known if server_id == server.id else ()
        if names[-2] not in archived and self._querying.is_ready and time.monotonic() >= self._query_at_s:
            self._query_at_s = time.monotonic() + RETRY_S
            self._querying.start(lambda: self._query(server, values))
        return archived

    def _query(self, server: Server, values: Mapping[str, Any]) -> None:
        archived = server.id, BackupTool.for_resource(self._resource, values).call("archived_logs")
        if archived != self._archived:
            self._archived = archived
            self._expire_at_s = 0.0

    def _report(self, layout: Layout, purged: Sequence[Log], archived: Collection[str]) -> None:
        problem = f"the disk of {layout.folder} is almost full"
        if any(log.name not in archived for log in purged):
            self._resource.report_event(f"{problem}, so binary logs were purged that may not be archived")
        elif any(not log.is_expired for log in purged):
            self._resource.log_warning(f"{problem}, so binary logs were purged early, up to {purged[-1].name}")


def _space_of(layout: Layout) -> Space:
    with layout.data.pinned() as directory:
        usage = shutil.disk_usage(directory)  # unguarded: it is pinned
    return Space(total_bytes=usage.total, free_bytes=usage.free)


def _describe(layout: Layout, names: Sequence[str]) -> list[Log]:
    retention_s = settings.log_retention_s(layout)
    logs = []
    for name in names:
        try:
            status = (layout.data / name).lstat()
        except FileNotFoundError:  # Somebody has deleted it by hand, and the purge removes it from the index.
            logs.append(Log(name=name, size_bytes=0, is_expired=True))
            continue
        is_expired = 0 < retention_s < time.time() - status.st_mtime
        logs.append(Log(name=name, size_bytes=status.st_size, is_expired=is_expired))
    return logs
