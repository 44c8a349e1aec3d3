"""Promotion after quorum commit: compares the local standby with others, and fetches the WAL that it lacks.

:mod:`clussvc.state.replication.read_quorum` makes the decisions.
"""

from __future__ import annotations

import contextlib
import re
import threading
import time
from typing import Final

from clussvc.model.errors import ClusterError, error_text
from clussvc.model.suggestions import command
from clussvc.plugin.replication.keeper import recorded_set
from clussvc.plugin.types.base import Copies, Resource
from clussvc.resources.types.postgresql import facts
from clussvc.resources.types.postgresql.replication.peers import Peer
from clussvc.resources.types.postgresql.replication.sync import create_slot_sql, node_of
from clussvc.resources.types.postgresql.server.connection import NO_LIMIT_MS, SqlSession, literal
from clussvc.resources.types.postgresql.server.layout import ROLE, ReplicaLayout
from clussvc.resources.types.postgresql.server.replay import Replay
from clussvc.resources.types.postgresql.server.timelines import Lineage
from clussvc.state.replication.read_quorum import PeerReport, Verdict, WalEnd, decide

POLL_INTERVAL_MS: Final = 10
LATE_ANSWER_S: Final = 0.3
"""How long to wait for running replicas that the read quorum does not need. One that is ahead is spared a rewind."""
STATUS_INTERVAL_S: Final = 2.0
STALLED_S: Final = 15.0
"""A source from which nothing has arrived or been replayed for this long is given up."""
FOLLOWERS: Final = f"select application_name from pg_stat_replication where usename = '{ROLE}'"  # noqa: S608


class CatchUp:
    """One attempt to prove that the local standby has every acknowledged commit."""

    def __init__(self, resource: Resource, layout: ReplicaLayout, session: SqlSession, copies: Copies) -> None:
        self._resource, self._session, self._copies = resource, session, copies
        self._peers = {node: Peer(resource, layout, node) for node in copies.nodes - {resource.node_name}}
        self._port = layout.port
        self._replay = Replay(layout)
        self._answers: dict[str, tuple[Lineage, bool] | None] = {}
        """The latest WAL end of each node, and whether it was detached. None if its latest query failed."""
        self._given_up: set[str] = set()
        self._source = ""
        self._progress: object = None
        self._started_s = self._progress_s = self._status_s = time.monotonic()
        self._done = threading.Event()

    def run(self) -> bool:
        """Wait for the proof, however long it takes. Return False if the term ends first, as with /forceleader.

        Raises ClusterError(``data-outdated``) if another node must be promoted instead.
        """
        for node in self._peers:
            threading.Thread(target=self._ask, args=(node,), name="peer query", daemon=True).start()

        def is_proven() -> bool:
            try:
                return self._step()
            except ClusterError as error:
                if error.code != "outcome-unknown":
                    raise
                return False

        try:
            self._resource.wait_until(is_proven, limit_ms=NO_LIMIT_MS, every_ms=POLL_INTERVAL_MS, retry_on=(OSError,))
        except ClusterError as error:
            if error.code != "copies-refused":
                raise
            return False
        finally:
            self._done.set()
            self._resource.clear_warning("read-quorum")
            if self._source:
                with contextlib.suppress(ClusterError):
                    self._stream_from("")
        return True

    def _ask(self, node: str) -> None:
        pause_s, logged = 0.0, ""
        while not self._done.wait(pause_s):
            pause_s = min(pause_s * 1.5 + 0.02, 1.0)
            try:
                follows_us = node in {node_of(name) for (name,) in self._session.query(FOLLOWERS)}
                lineage, receives = self._peers[node].wal_end()
                self._answers[node] = lineage, follows_us or not receives
            except (ClusterError, OSError) as error:
                self._answers[node] = None
                if error_text(error) != logged and not self._done.is_set():
                    logged = error_text(error)
                    self._resource.log_information(f"the WAL position of {node} is unknown: {error_text(error)}")

    def _step(self) -> bool:
        answers, now_s = dict(self._answers), time.monotonic()
        if self._peers.keys() - answers.keys() - self._copies.down and now_s < self._started_s + LATE_ANSWER_S:
            return False
        self._replay.poll(self._session)
        own = self._replay.lineage
        reports = {
            node: PeerReport(
                end=_end(answer[0]),
                detached=answer[1],
                can_supply=answer[0].contains(own.end) and node not in self._given_up,
            )
            for node, answer in answers.items()
            if answer is not None and answer[0].end.system == own.end.system
        }
        verdict, node = decide(_end(own), recorded_set(self._copies), reports)
        if verdict is Verdict.PROMOTE:
            return True
        if verdict is Verdict.YIELD:
            raise ClusterError(
                "data-outdated",
                f"the replica on {self._resource.node_name} may lack commits, and cannot fetch them from {node}."
                f" Move the group to {node}",
            )
        if verdict is Verdict.CATCH_UP:
            self._fetch(node)
        if now_s >= self._status_s + STATUS_INTERVAL_S:
            self._status_s = now_s
            self._report(verdict, {name for name, each in reports.items() if each.detached})
            self._resource.tell_copies(self._copies.nodes, term=self._copies.term)  # Refused once the term is over.
        return False

    def _report(self, verdict: Verdict, counted: set[str]) -> None:
        resource = self._resource
        if verdict is not Verdict.WAIT:
            resource.clear_warning("read-quorum")
            return
        needed = recorded_set(self._copies).read_quorum - 1 - len(counted)
        resource.raise_warning(
            "read-quorum",
            facts.AwaitsReadQuorum(
                node=resource.node_name,
                needed=needed,
                missing=tuple(sorted(self._peers.keys() - counted)),
                port=self._port,
                command=command("resource", "promote", resource.name, resource.node_name, "--force"),
            ),
        )

    def _fetch(self, node: str) -> None:
        progress = node, self._session.query("select pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()")
        if progress != self._progress:
            self._progress, self._progress_s = progress, time.monotonic()
        elif time.monotonic() > self._progress_s + self._resource.waits.outlasting_s(STALLED_S):
            self._given_up.add(node)
        if node != self._source:
            try:
                self._peers[node].query(create_slot_sql(self._resource.node_name))  # Its slot worker drops it later.
            except ClusterError:
                return
            self._resource.log_information(f"fetching later WAL from {node} before the promotion")
            self._source = node
        self._stream_from(self._peers[node].addresses[0])

    def _stream_from(self, address: str) -> None:
        """Point the WAL receiver at an address, or back at the primary's. The replica resource may overwrite that."""
        ((before,),) = self._session.query("show primary_conninfo")
        conninfo = re.sub(r" hostaddr=[^\s']+$", "", before) + (f" hostaddr={address}" if address else "")
        if conninfo != before or not address:
            self._session.query(f"alter system set primary_conninfo = {literal(conninfo)}")
            self._session.query("select pg_reload_conf()")


def _end(lineage: Lineage) -> WalEnd:
    return lineage.end.timeline, lineage.end.offset
