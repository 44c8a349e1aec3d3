"""PostgreSQL standby promotion: the checks that precede it, and the choice of its timeline.

A promotion also ends a point-in-time recovery (PITR) from the WAL archive.
"""

from __future__ import annotations

import signal
from collections.abc import Callable, Collection
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.replicas.statuses import AwaitsConfirmation
from clussvc.model.resources.replicas import ReplicaStatus, WalPosition
from clussvc.model.suggestions import command
from clussvc.plugin.types.base import Copies, Resource
from clussvc.resources.types.postgresql import facts
from clussvc.resources.types.postgresql.server.conf_files import AUTO_CONF, STOP_TARGETS, read_settings
from clussvc.resources.types.postgresql.server.connection import NO_LIMIT_MS, Row, SqlSession
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.resources.types.postgresql.server.replay import Replay
from clussvc.resources.types.postgresql.server.timelines import describe, history_name, newest_timeline
from clussvc.resources.types.postgresql.server.user_access import signal_process

CONFIRM_EVERY_MS: Final = 1_000


def position_text(position: WalPosition) -> str:
    """Encode a position for ``has_position``."""
    return f"{position.system}:{position.timeline}:{position.offset}"


def parse_position(text: str) -> WalPosition:
    """Decode the result of :func:`position_text`."""
    system, timeline, offset = text.split(":")
    return WalPosition(system=system, timeline=int(timeline), offset=int(offset))


def await_confirmation(resource: Resource, copies: Copies) -> Copies:
    """Wait until an administrator confirms a restored backup with /forceleader, and begin the next term.

    This waits instead of failing, because a failure would move the group to a node that still has the data which the
    restore is meant to undo.
    """
    node = resource.node_name
    text = AwaitsConfirmation(command=command("resource", "promote", resource.name, node, "--force"))
    resource.log_warning(f"the database on {node} {text}")

    def term_is_over() -> bool:
        resource.tell_standings([ReplicaStatus(node=node, fitness=0, words=text)])
        try:
            resource.tell_copies(copies.nodes, term=copies.term)
        except ClusterError as error:
            return error.code == "copies-refused"
        return False

    resource.wait_until(term_is_over, limit_ms=NO_LIMIT_MS, every_ms=CONFIRM_EVERY_MS)
    return resource.tell_copies(None)


def await_positions(resource: Resource, copies: Copies) -> Copies:
    """After a forced start, wait until all nodes have reported their WAL or an administrator uses /forceleader."""

    def decided() -> bool:
        try:
            history = resource.tell_copies(copies.nodes, term=copies.term).history
        except ClusterError as error:
            return error.code == "copies-refused"
        if not history.awaited:
            return True
        resource.raise_warning(
            "forced-start",
            facts.AwaitsPositions(
                nodes=history.awaited,
                command=command("resource", "promote", resource.name, resource.node_name, "--force"),
            ),
        )
        return False

    if not copies.history.awaited:
        return copies
    resource.wait_until(decided, limit_ms=NO_LIMIT_MS, every_ms=CONFIRM_EVERY_MS)
    resource.clear_warning("forced-start")
    return resource.tell_copies(None)


def finish_restore(resource: Resource, layout: ReplicaLayout, session: SqlSession) -> None:
    """Wait until a restore has reached its target or, without one, the end of the archive."""
    replay = Replay(layout).wait(resource, session)
    targets = [name for name in STOP_TARGETS if session.query(f"show {name}") != [("",)]]
    if targets and not replay.paused:
        raise ClusterError(
            "data-unusable",
            f"the restore in {layout.data} ran out of WAL at {describe(replay.lineage.end)}, before its {targets[0]}."
            " Check restore_command and the target",
        )
    resource.log_information(f"the restore ends at {describe(replay.lineage.end)}")


def require_position(resource: Resource, layout: ReplicaLayout, session: SqlSession, recorded: WalPosition) -> None:
    """Raise ClusterError(``data-outdated``) unless the data on this node contain the recorded position."""
    replay = Replay(layout).wait(resource, session, until=recorded)
    if replay.lineage.contains(recorded):
        return
    end, node = replay.lineage.end, resource.node_name
    if end.system != recorded.system:
        problem = f"are another database (system {end.system}) than the recorded one ({recorded.system})"
    else:
        problem = f"lack commits: they end at {describe(end)}, not at {describe(recorded)}"
    raise ClusterError(
        "data-outdated",
        f"the data on {node} {problem}. Start a node with current data, or accept the loss:"
        f" {command('resource', 'promote', resource.name)} {node} --force",
    )


def next_timeline(resource: Resource, layout: ReplicaLayout, copies: Copies, *, first: bool) -> int:
    """Return the timeline for this promotion. No earlier primary has used it, even one unknown to this node."""
    if first or copies.history.allotted:
        used = copies.history.allotted
    else:
        # The primaries of an old database recorded no timeline, and numbered them by their terms.
        used = int(str(resource.properties["Timeline"])) + copies.term - 1
    return max(used, newest_timeline(layout.data)) + 1


def clear_recovery_targets(layout: ReplicaLayout, run_query: Callable[[str], list[Row]]) -> None:
    """Remove the settings of a finished restore, which base backups and rewinds would copy to other nodes."""
    for name in read_settings(layout.data / AUTO_CONF, user=layout.user):
        if name.startswith("recovery_target"):
            run_query(f"alter system reset {name}")


class SkippedTimelines:
    """Hands placeholder history files to the archiver, so that a restore finds the timeline that follows them."""

    def __init__(self, layout: ReplicaLayout, timelines: Collection[int]) -> None:
        self._layout = layout
        self._waiting = sorted(timelines)

    def archive(self, run_query: Callable[[str], list[Row]], current: int) -> None:
        """Take the next step. Only one file is pending at a time, and only once archiving is known to work."""
        status = self._layout.data / "pg_wal" / "archive_status"
        if not self._waiting or not (status / f"{history_name(current)}.done").exists():
            return
        name = history_name(self._waiting[-1])
        ready, done = status / f"{name}.ready", status / f"{name}.done"
        if ready.exists() and run_query("select last_failed_wal from pg_stat_archiver") == [(name,)]:
            ready.replace(done)  # The archive has a file of this name. Retrying would hold up all later WAL.
        if done.exists():
            self._waiting.pop()
            self.archive(run_query, current)
        elif not ready.exists():
            self._layout.write(f"data/pg_wal/archive_status/{ready.name}", "")
            for (pid,) in run_query("select pid from pg_stat_activity where backend_type = 'archiver'"):
                # Otherwise it checks for new files only once a minute.
                signal_process(int(pid), self._layout.user, signal.SIGUSR1)
