"""Copies the committed transactions of the local server from its binary logs into the repository."""

from __future__ import annotations

import contextlib
import fcntl
import time
from collections.abc import Iterator
from dataclasses import replace

from clussvc.plugin.types import ClusterError
from clussvc.resources.types.mariadb.backup import binlog
from clussvc.resources.types.mariadb.backup.files import write_stream
from clussvc.resources.types.mariadb.backup.records import Segment, Timeline, common
from clussvc.resources.types.mariadb.backup.repository import Repository
from clussvc.resources.types.mariadb.server.events import enabled_events
from clussvc.resources.types.mariadb.server.gtid import Gtid, History
from clussvc.resources.types.mariadb.server.layout import Layout
from clussvc.resources.types.mariadb.server.session import Session


@contextlib.contextmanager
def locked(layout: Layout, activity: str) -> Iterator[None]:
    """Wait until no other process on this node does the same."""
    with (layout.run / f"{activity}.lock").open("a") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def logged_history(session: Session) -> History:
    """Query the transactions that the server has logged."""
    return History.parse(session.value("SELECT @@global.gtid_binlog_state"))


def archived_part(repository: Repository, history: History) -> History:
    """Return how far the stanza has this history. Fails if it belongs to another database."""
    known = History.parse(*(timeline.history for timeline in repository.timelines()))
    shared = common(known, history)
    if known and not shared:
        raise _other_database(repository)
    return shared


def unarchived_logs(archived: History, session: Session, names: list[str]) -> list[str]:
    """Return those of the server's binary logs that may have transactions which the archive lacks."""
    for index in reversed(range(len(names))):
        start = _position_before(session, names[index])
        if start is None:
            return names[index + 1 :] or names[-1:]
        if archived.contains(start):
            return names[index:]
    return names


def _position_before(session: Session, name: str) -> History | None:
    text = session.value("SELECT BINLOG_GTID_POS(%s, %s)", name, binlog.FIRST_OFFSET)
    return None if text is None else History.parse(text)


def _other_database(repository: Repository) -> ClusterError:
    problem = f"{repository.directory} belongs to another database, or RESET MASTER has erased this one's history"
    return ClusterError("other-database", f"{problem}. Run 'cluster mariadb setup-backups' with another --stanza")


class Archiver:
    """Archives for one server. An interrupted run is repeated from the last record of the timeline."""

    def __init__(self, repository: Repository, layout: Layout, session: Session) -> None:
        self._repository = repository
        self._layout = layout
        self._session = session

    def run(self) -> Timeline:
        """Archive everything that is committed, and return the server's timeline."""
        with locked(self._layout, "archive"):
            timeline = self._own_timeline()
            now_s = int(time.time())
            ends = self._committed_ends()
            for name in unarchived_logs(History.parse(timeline.history), self._session, list(ends)):
                timeline = self._skip_gap(timeline, name)
                timeline = self._copy(timeline, name, ends[name])
            timeline = replace(timeline, archived_s=now_s)
            self._repository.update_timeline(timeline)
            return timeline

    def _own_timeline(self) -> Timeline:
        repository = self._repository
        server = int(self._session.value("SELECT @@global.server_id"))
        history = logged_history(self._session)
        timelines = repository.timelines()
        newest = max(repository.timeline_numbers(), default=0)
        if timelines and (timelines[-1].number, timelines[-1].server) == (newest, server):
            if not history.contains(History.parse(timelines[-1].history).position):
                raise _other_database(repository)
            return timelines[-1]
        archived = archived_part(repository, history)
        floors = [timeline.floor for timeline in timelines if history.contains(History.parse(timeline.floor))]
        floor = History.parse(*floors) if archived else history
        # If somebody has deleted timelines, their numbers must not return.
        number = 1 + max([newest, *(backup.timeline for backup in repository.backups())])
        timeline = Timeline(number=number, server=server, history=str(archived or history), floor=str(floor.position))
        repository.add_timeline(timeline)
        return timeline

    def _committed_ends(self) -> dict[str, int]:
        """Return the length of each binary log, without the commits that still wait for a replica."""
        rows = self._session.query("SHOW STATUS LIKE 'Binlog_snapshot%'")
        snapshot = {row["Variable_name"]: row["Value"] for row in rows}
        ends = {}
        for row in self._session.query("SHOW BINARY LOGS"):
            if row["Log_name"] == snapshot["Binlog_snapshot_file"]:
                ends[row["Log_name"]] = min(int(snapshot["Binlog_snapshot_position"]), row["File_size"])
                break
            ends[row["Log_name"]] = row["File_size"]
        return ends

    def _skip_gap(self, timeline: Timeline, name: str) -> Timeline:
        """Raise the floor if transactions before this file were purged unarchived. A backup is then due."""
        archived = History.parse(timeline.history)
        start = _position_before(self._session, name)
        if start is None:
            raise ClusterError("archive-failed", f"the binary log {name} cannot be read. Run FLUSH BINARY LOGS")
        if archived.contains(start):
            return timeline
        history = archived | logged_history(self._session).until(start)
        return replace(timeline, history=str(history), floor=str(start))

    def _copy(self, timeline: Timeline, name: str, limit: int) -> Timeline:
        """Store the new transactions of one binary log as a segment."""
        archived = History.parse(timeline.history)
        end = timeline.offset if name == timeline.file else binlog.FIRST_OFFSET
        start = 0
        newest_s = 0
        last: dict[tuple[int, int], Gtid] = {}
        number = timeline.segments + 1
        with (self._layout.data / name).open("rb") as file:
            for transaction in binlog.transactions(file, end, limit):
                gtid = transaction.gtid
                end = transaction.end
                if start or not archived.contains(History((gtid,))):
                    start = start or transaction.start
                    newest_s = max(newest_s, transaction.time_s)
                    last[gtid.domain, gtid.server] = gtid
            if not start:
                return replace(timeline, file=name, offset=end)
            path = self._repository.segment_path(timeline.number, number)
            stream = write_stream(path, binlog.excerpt(file, start, end), self._repository.key)
        contents = History.parse(*map(str, last.values()))
        segment = Segment(
            timeline=timeline.number,
            number=number,
            before=str(archived.position),
            contents=str(contents),
            newest_s=min(newest_s, int(time.time())),  # A session can set its timestamp to the future.
            events=enabled_events(self._session),
            stream=stream,
        )
        self._repository.add_segment(segment)
        timeline = replace(timeline, history=str(archived | contents), segments=number, file=name, offset=end)
        self._repository.update_timeline(timeline)
        return timeline
