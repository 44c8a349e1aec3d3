"""The primary's end of the replication: whom commits wait for, and how far the replicas have come."""

from __future__ import annotations

import threading
import time
from dataclasses import dataclass
from typing import Final

from clussvc.plugin.replication import CommitRule, Observation, ReplicaConnection
from clussvc.plugin.types import ClusterError, Resource
from clussvc.resources.types.mariadb import facts
from clussvc.resources.types.mariadb.replication.channel import IDLE_TIMEOUT_S, Channel
from clussvc.resources.types.mariadb.replication.progress import BinlogMeter, Progress
from clussvc.resources.types.mariadb.replication.unacknowledged import HeldReplies, LockReleaser
from clussvc.resources.types.mariadb.replication.watchdog import WAITING, Watchdog
from clussvc.resources.types.mariadb.server import settings
from clussvc.resources.types.mariadb.server.accounts import ACKNOWLEDGER_PREFIX
from clussvc.resources.types.mariadb.server.gtid import History
from clussvc.resources.types.mariadb.server.process import Server

ANSWER_WAIT_S: Final = 0.02
"""How long a poll waits for the replicas' answers. A later answer counts at the next poll."""
ANSWER_LIFETIME_S: Final = 2.0
NEAR_BYTES: Final = 64 << 10
"""A replica fetches its relay log again when it begins to acknowledge. Commits wait for it once it is this close."""
STRANGER_CHECK_S: Final = 2.0
_STATUS: Final = "SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_master%'"
_DUMPS: Final = "SELECT user FROM information_schema.processlist WHERE command IN ('Binlog Dump', 'Killed')"


@dataclass(slots=True, kw_only=True)
class _Link:
    """The channel from one replica's node."""

    asked: bool = True
    progress: Progress | None = None
    answered_s: float = 0.0


class ReplicationSource:
    """One term of the local server as the primary."""

    def __init__(self, resource: Resource, server: Server) -> None:
        self._resource, self._server, self._sql = resource, server, server.control
        self.rule = CommitRule(count=1)
        self.events: tuple[str, ...] | None = None
        """The enabled scheduled events, for the replicas."""
        self._meter = BinlogMeter(server.layout.data)
        self._links: dict[str, _Link] = {}
        self._changed = threading.Condition()
        self._is_over = False
        self._counters: dict[str, int] = {}
        self._acknowledging: set[str] = set()
        self._stranger_check_s = 0.0
        self._logged = server.logged(self._sql)
        self._was_erased = False
        self._confirmed: dict[str, int] = {}
        self._replies = HeldReplies(server)
        self._watchdog = Watchdog(resource, server, self._awaited_progress)
        self._releaser = LockReleaser(server, self.lacks_acknowledger)

    def start(self) -> None:
        """Start the threads."""
        self._watchdog.start()
        self._releaser.start()

    def close(self) -> None:
        """End the channels of the replicas, and the threads."""
        self._watchdog.stop()
        self._releaser.stop()
        with self._changed:
            self._is_over = True
            self._changed.notify_all()

    def serve(self, node: str, channel: Channel) -> None:
        """Ask a replica's node for its progress at every poll, until the term is over."""
        link = self._links[node] = _Link()
        try:
            while not self._is_over and self._links.get(node) is link:
                is_awaited = self.rule.count > 0 and node in self.rule.replicas
                channel.set_timeout(self._resource.waits.outlasting_s(IDLE_TIMEOUT_S))
                channel.send({"events": self.events, "awaited": is_awaited, "blocked": self.lacks_acknowledger()})
                message = channel.receive()
                with self._changed:
                    link.progress = Progress.decode(message) if message else None
                    link.asked, link.answered_s = False, time.monotonic()
                    self._changed.notify_all()
                    self._changed.wait_for(lambda: link.asked or self._is_over, ANSWER_LIFETIME_S)
        finally:
            with self._changed:
                if self._links.get(node) is link:
                    del self._links[node]

    def lacks_acknowledger(self) -> bool:
        """Return whether commits wait although no replica acknowledges them, as in strict mode."""
        rule = self.rule
        links = [self._links.get(node) for node in rule.replicas]
        reports = [link.progress for link in links if link is not None]
        return rule.count > 0 and not any(report is not None and report.acknowledges for report in reports)

    def set_rule(self, rule: CommitRule) -> None:
        """Make commits wait as the rule says. MariaDB itself knows only whether to wait for one replica or for none."""
        assert rule.count <= 1
        assert len(rule.replicas) <= 1
        if rule.count:
            self._replies.require_replica()
            settings.restore_variables(self._sql, settings.GUARDED)
            if self._status()["status"] == "OFF":
                # It may be enabled, and have fallen back to asynchronous replication. One statement, for a short gap.
                self._sql.query("SET GLOBAL rpl_semi_sync_master_enabled = 0, rpl_semi_sync_master_enabled = 1")
        else:
            # First, because a waiting GRANT holds the locks of the account tables.
            self._sql.query("SET GLOBAL rpl_semi_sync_master_enabled = 0")
            self._replies.release_all()
        self.rule, self._counters = rule, {}
        self._acknowledging &= rule.replicas
        self._server.accounts.admit(self._server.layout, rule.replicas)

    def observe(self) -> Observation:
        """Poll the server and the replicas' nodes."""
        written = self._meter.written()
        position = self._position()
        if position is None:
            self._fail_once_alone()
            return Observation(written=written)
        if self.rule.replicas and self._server.layout.is_full:
            # The replica cannot get a half-written transaction. It must stay in sync, to take over.
            raise ClusterError("disk-full", "the primary's disk is full")
        reports = self._collect()
        replicas = []
        for node, progress in reports.items():
            confirmed = written if progress.received.contains(position) else self._meter.count(progress.received_at)
            replayed = confirmed if progress.applied_at is None else self._meter.count(progress.applied_at)
            if not progress.acknowledges:
                self._acknowledging.discard(node)
            elif self.rule.count or written - confirmed <= NEAR_BYTES:
                self._acknowledging.add(node)
            connection = ReplicaConnection(
                name=node,
                confirmed=confirmed,
                replayed=min(replayed, confirmed),
                acknowledges=node in self._acknowledging,
            )
            replicas.append(connection)
            self._confirmed[node] = confirmed
        awaited = [reports[node] for node in self.rule.replicas & reports.keys()]
        # A replica that does not acknowledge yet discards its relay log when it begins to.
        received = [progress.received for progress in awaited if progress.acknowledges]
        connecting = self._links.keys() - reports.keys()
        return Observation(written=written, replicas=replicas, connecting=connecting, has_rule=self._check(received))

    def _position(self) -> History | None:
        """Return the server's position, or None once its history was erased, because it then uses its GTIDs again."""
        logged = self._server.logged(self._sql)
        self._was_erased |= not logged.contains(self._logged)
        if not self._was_erased:
            self._logged = logged
        return None if self._was_erased else logged.position

    def _fail_once_alone(self) -> None:
        """Fail a server whose history was erased, as soon as no replica can be promoted in its place.

        RESET MASTER acknowledges the commits that wait for a replica, so only this server is sure to have them.
        """
        problem = "the primary's GTID history was erased, for example by RESET MASTER. Use PURGE BINARY LOGS"
        if self._is_over:
            return
        try:
            self._server.layout.write(self._server.layout.reset_mark, str(self._logged))
        finally:
            if not self.rule.replicas:
                self._resource.failed(problem)
                self._server.kill()

    def _awaited_progress(self) -> dict[str, int] | None:
        """Leave out a replica that has only been invited. It could not take over from a primary that is killed."""
        return {node: self._confirmed.get(node, 0) for node in self.rule.replicas & self._acknowledging} or None

    def _collect(self) -> dict[str, Progress]:
        with self._changed:
            links = dict(self._links)
            responsive = [link for link in links.values() if not link.asked]
            for link in responsive:
                link.asked = True
            self._changed.notify_all()
            self._changed.wait_for(lambda: not any(link.asked for link in responsive), ANSWER_WAIT_S)
            oldest_s = time.monotonic() - ANSWER_LIFETIME_S
            return {
                node: link.progress
                for node, link in links.items()
                if link.progress is not None and link.progress.source == self._server.id and link.answered_s > oldest_s
            }

    def _status(self) -> dict[str, str]:
        rows = self._sql.query(_STATUS)
        return {row["Variable_name"].removeprefix("Rpl_semi_sync_master_"): row["Value"] for row in rows}

    def _check(self, received: list[History]) -> bool:
        """Return whether the server has followed the rule since the last poll, and correct its settings."""
        changed = settings.restore_variables(self._sql, settings.GUARDED)
        if changed:
            self._resource.report_event(facts.VariablesRestored(variables=tuple(changed), on_primary=True))
        status = self._status()
        if not self.rule.count:
            return status["status"] == "OFF"
        before = self._counters
        self._counters = now = {name: int(status[name]) for name in ("yes_tx", "no_tx", "wait_sessions")}
        if status["status"] == "OFF" or self._has_stranger(int(status["clients"])):
            return False
        if before and now["no_tx"] > before["no_tx"] and not self._server.gate.is_active:
            return False
        self._replies.confirm(now["no_tx"], received)
        if before.get("wait_sessions") and now["wait_sessions"] and now["yes_tx"] == before["yes_tx"]:
            self._release_received(received)
        return True

    def _has_stranger(self, clients: int) -> bool:
        """Return whether a replica acknowledges that has no account for that. The answer is True only now and then."""
        if clients <= len(self.rule.replicas):
            self._resource.clear_warning("durability:acknowledger")
            return False
        if time.monotonic() < self._stranger_check_s:
            return False
        self._stranger_check_s = time.monotonic() + STRANGER_CHECK_S
        admitted = sum(row["user"].startswith(ACKNOWLEDGER_PREFIX) for row in self._sql.query(_DUMPS))
        if int(self._status()["clients"]) <= admitted:
            return False
        self._resource.raise_warning(
            "durability:acknowledger",
            facts.ForeignAcknowledger(),
        )
        return True

    def _release_received(self, received: list[History]) -> None:
        """End the wait of commits that the acknowledger has. It does not repeat an acknowledgement that was lost."""
        waiting = self._sql.query(WAITING)
        position = self._position()
        if position is None or not any(history.contains(position) for history in received):
            return
        for row in waiting:
            self._sql.kill("QUERY ID", row["query_id"])
