"""PostgreSQL Primary resource type: promotes the replica on this node, which then accepts writes.

The stored name of the type is ``PostgreSQL Leader``. The resource belongs in an ordinary group with the address that
clients use, and depends on that address. Replicas reach the primary through it, and must still do so during a shutdown
to receive all WAL. Without a floating address they connect to its node for just as long
(:func:`clussvc.groups.promotion.primary_address`).

The order of a promotion is that of :mod:`clussvc.state.replication.sync_set`: begin a term in the replicated log,
promote the server while it acknowledges no commit, and then make commits wait for every other in-sync replica. From
then on the :mod:`sync standby manager <.replication.sync>` maintains the synchronous set. To demote the server, it is
stopped with all its sessions, and its replica resource restarts it as a standby.

In a suspension the server is frozen with the replica resource, to which its processes belong. The term continues after
a resume, because no other node has had the group. Otherwise the frozen server is killed, as in a crash.
"""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.causes import ServerExited
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.conditions import Condition
from clussvc.model.resources.traits import Capability
from clussvc.model.suggestions import command
from clussvc.plugin.replication.keeper import recorded_set
from clussvc.plugin.replication.replay_wait import REPORT_INTERVAL_S, await_replay
from clussvc.plugin.replication.switchover import Demotion, await_comparison, begin_term, require_current_data
from clussvc.plugin.types.base import Copies, Resource, ResourceType
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.postgresql.config.changes import node_list_verdicts
from clussvc.resources.types.postgresql.monitoring.logical_slots import check_logical_slots
from clussvc.resources.types.postgresql.monitoring.unlogged import UnloggedTableWatch
from clussvc.resources.types.postgresql.replication import blockers, promotion
from clussvc.resources.types.postgresql.replication.branches import begin_branch
from clussvc.resources.types.postgresql.replication.catch_up import CatchUp
from clussvc.resources.types.postgresql.replication.durability import MODE_PROPERTIES
from clussvc.resources.types.postgresql.replication.peers import Peer
from clussvc.resources.types.postgresql.replication.standby_cluster import is_standby_cluster
from clussvc.resources.types.postgresql.replication.sync import BEGIN_SEGMENT, SyncStandbyManager
from clussvc.resources.types.postgresql.replication.takeover import RESUME, hasten_replay
from clussvc.resources.types.postgresql.replication.unused_database import record_unused
from clussvc.resources.types.postgresql.server import data_directory as data
from clussvc.resources.types.postgresql.server import unlogged_rows
from clussvc.resources.types.postgresql.server.connection import (
    NO_LIMIT_MS,
    SERVER_FULL,
    KeptSession,
    SqlSession,
    driver_problems,
)
from clussvc.resources.types.postgresql.server.data_sets import make_wal_directory
from clussvc.resources.types.postgresql.server.health import STALL_TIMEOUT_S, WriteProbe, check_server, free_connections
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.resources.types.postgresql.server.origin import Origin, origin_of, record_origin
from clussvc.resources.types.postgresql.server.recovery import describe_recovery, recovery_state, wait_while_recovering
from clussvc.resources.types.postgresql.server.shutdown import only_archiver_remains, shutdown_checkpoint
from clussvc.resources.types.postgresql.server.timelines import fill_gaps, newest_timeline
from clussvc.resources.types.postgresql.server.user_access import signal_process
from clussvc.resources.types.postgresql.server.waiting import wait_for
from clussvc.state.hooks.results import Verdict
from clussvc.state.hooks.views import Change
from clussvc.state.replication.modes import mode_problems
from clussvc.system.guarded import GuardedPath
from clussvc.system.process.tree import started_at
from clussvc.system.syscalls import pidfd_open

REPLICA_TYPE: Final = "PostgreSQL Copy"
FREE_BYTES_MIN: Final = 16 << 20
"""The size of one WAL segment."""
QUERY_TIMEOUT_MS: Final = 20_000
RECOVERY_TIMEOUT_MS: Final = 30_000


class PostgreSQLPrimary(ResourceType):
    """The primary role of a replicated PostgreSQL database."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="PostgreSQL Leader",
        description="Promotes the PostgreSQL Replica on its node to primary. With synchronous replication a failover "
        "loses no commit.",
        private=(
            PropertyInfo(
                name="Of", kind="S", required=True, doc="The name of the PostgreSQL Replica resource to promote."
            ),
            PropertyInfo(
                name="Initialize",
                kind="D",
                default=0,
                maximum=1,
                doc="1: create a database if there has been no primary yet and this node has no data; it then "
                "becomes 0.",
                state="one-shot",
            ),
            PropertyInfo(
                name="Asynchronous",
                kind="D",
                default=0,
                maximum=1,
                doc="1: commits wait for no replica, and a failover loses the newest ones.",
                reloadable=True,
            ),
            PropertyInfo(
                name="Timeline",
                kind="D",
                default=1,
                doc="The timeline of the data at their first promotion. Set automatically.",
                state="runtime",
            ),
            *MODE_PROPERTIES,
        ),
        looks_alive_interval_ms=1_000,
        is_alive_interval_ms=10_000,
        leads="Of",
        version=5,
        capabilities=(Capability.NEEDS_PEERS,),
    )
    processes_only: ClassVar[bool] = True
    suspension_limits: ClassVar[str] = "It is resumed only together with the replica that it has promoted."

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._sync: SyncStandbyManager | None = None
        self._probe: WriteProbe | None = None
        self._unlogged: UnloggedTableWatch | None = None
        self._record: dict[str, Any] = {}
        self._standby: ReplicaLayout | None = None
        """In a standby cluster: the local replica, which is only watched."""
        self._pidfd = -1
        self._demotion = Demotion(resource)
        self._senders: dict[int, int | None] = {}
        self._out_of_sync_senders: dict[int, int | None] = {}
        self._recovery: tuple[str, int] | None = None
        """The state of the crash recovery when the server last failed to answer."""

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Refuse durability modes that contradict each other."""
        return mode_problems(values)

    @classmethod
    def check_change(cls, change: Change) -> Iterable[Verdict]:
        """Refuse the name of an unknown node."""
        return node_list_verdicts(change)

    def open(self) -> None:
        """Load the client library before a failover needs it."""
        driver_problems()

    def online(self) -> None:
        """Promote the local replica, in an order that loses no acknowledged commit."""
        layout = ReplicaLayout.of(self.resource.provider(REPLICA_TYPE).properties)
        self._standby = layout if is_standby_cluster(self.resource.provider(REPLICA_TYPE).properties) else None
        if self._standby:
            wait_for(self.resource, layout.responds, "the standby did not answer", limit_ms=NO_LIMIT_MS)
            return
        kept = KeptSession(layout.connect)
        if not layout.has_data or origin_of(layout) is not Origin.RESTORE:
            require_current_data(self.resource, RECOVERY_TIMEOUT_MS)
            with blockers.ending_readers(self.resource, layout):
                await_replay(self.resource, lambda: hasten_replay(layout, kept))
        else:
            await_comparison(self.resource)
        copies = begin_term(self.resource)
        if not copies.nodes and not layout.has_data:
            self._make_data(layout)
        with blockers.ending_readers(self.resource, layout):
            self._take_over(layout, kept, copies)
        self._probe = WriteProbe(layout)
        self._unlogged = UnloggedTableWatch(self.resource, layout)
        self._unlogged.start()
        check_logical_slots(self.resource, layout)

    def _take_over(self, layout: ReplicaLayout, session: KeptSession, copies: Copies) -> None:
        copies = self._check_data(layout, session, copies)
        first, me = not copies.nodes, self.resource.node_name
        if first or copies.history.forced:
            begin_branch(layout)
        if first:
            copies = self._begin_history(layout, copies)
        timeline = promotion.next_timeline(self.resource, layout, copies, first=first)
        kept = recorded_set(copies).with_nodes(copies.nodes - (copies.down - {me}))
        copies = self.resource.tell_copies(
            kept.nodes, term=copies.term, timeline=timeline, read_quorum=kept.read_quorum
        )
        server = layout.postmaster_pid()
        self.stop_during_start = "finish"
        self._record = {"folder": str(layout.directory), "port": layout.port, "user": layout.user}
        self._record |= {"server": server, "started": started_at(server)}
        self.resource.remember(self._record)
        self._pidfd = pidfd_open(server)
        self.resource.watch_fd(self._pidfd, self._on_exit)
        self._sync = sync = SyncStandbyManager(self.resource, layout, session, copies, self._on_deposed)
        wait_for(
            self.resource,
            lambda: self._with_free_connection(layout, lambda: sync.query("select 1")),
            "the server did not answer",
            limit_ms=QUERY_TIMEOUT_MS,
            every_ms=20,
        )
        self._promote(layout, sync, copies, timeline)

    def _check_data(self, layout: ReplicaLayout, kept: KeptSession, copies: Copies) -> Copies:
        """Wait for the local standby, and refuse to promote it unless it has what the cluster recorded."""
        me = self.resource.node_name
        if me in copies.nodes:
            copies = promotion.await_positions(self.resource, copies)
        if copies.nodes and me not in copies.nodes:
            raise ClusterError(
                "not-in-step",
                f"the replica on {me} is out of sync and may lack commits. Move the group to a node that is in sync",
            )
        if not data.version_of(layout.data):
            self._await_data(layout, copies)
        restoring = layout.has_data and origin_of(layout) is Origin.RESTORE
        while restoring and copies.history.position:
            copies = promotion.await_confirmation(self.resource, copies)
        session = self._await_standby(layout, kept, copies, restoring=restoring)
        if restoring:
            promotion.finish_restore(self.resource, layout, session)
            return copies
        session.query(RESUME)
        if recorded_set(copies).read_quorum == 1 or CatchUp(self.resource, layout, session, copies).run():
            if recorded := copies.history.position:
                promotion.require_position(self.resource, layout, session, recorded)
            return copies
        return self._check_data(layout, kept, self.resource.tell_copies(None))

    def _await_standby(
        self, layout: ReplicaLayout, kept: KeptSession, copies: Copies, *, restoring: bool
    ) -> SqlSession:
        """Wait for a session with the local standby. Give up on a long recovery only if another node can take over."""
        resource, me, session = self.resource, self.resource.node_name, None
        others = copies.nodes - copies.down - {me, *resource.excluded_nodes}

        report_at_s = time.monotonic() + REPORT_INTERVAL_S

        def connect() -> SqlSession | None:
            nonlocal report_at_s
            if time.monotonic() >= report_at_s:
                report_at_s = time.monotonic() + REPORT_INTERVAL_S
                state = recovery_state(layout.data)
                progress = f" ({describe_recovery(state)})" if state else ""
                resource.report_waiting(f"the replica on {me} to accept connections{progress}")
            return self._with_free_connection(layout, lambda: self._standby_session(layout, kept))

        problem = f"the replica on {me} must be online, but its server did not accept connections"
        if restoring or others:
            try:
                limit_ms = NO_LIMIT_MS if restoring else RECOVERY_TIMEOUT_MS
                session = wait_for(resource, connect, problem, limit_ms=limit_ms, every_ms=20)
            except ClusterError as error:
                recovers = error.code == "not-in-time" and recovery_state(layout.data) is not None
                if not recovers or any(Peer(resource, layout, node).responds() for node in others):
                    raise
        session = session or wait_while_recovering(resource, layout.data, connect, problem, every_ms=20)
        assert session is not None
        return session

    def _await_data(self, layout: ReplicaLayout, copies: Copies) -> None:
        """Fail for an empty data directory. If other nodes are in sync, first give its disk time to be mounted."""
        problem = f"{layout.data} on {self.resource.node_name} has no PG_VERSION, so there is no database to promote"
        if len(copies.nodes) > 1:
            self.resource.raise_warning("data", problem)
            with contextlib.suppress(ClusterError):
                self.resource.wait_until(lambda: data.version_of(layout.data), limit_ms=RECOVERY_TIMEOUT_MS)
            self.resource.clear_warning("data")
        if not data.version_of(layout.data):
            raise ClusterError(
                "no-data",
                f"{problem}. Put the data there, or take the group offline and promote a node that has them",
            )

    def _promote(self, layout: ReplicaLayout, sync: SyncStandbyManager, copies: Copies, timeline: int) -> None:
        origin = origin_of(layout)

        def promotion_finished() -> bool:
            return sync.query("select pg_is_in_recovery()") == [("f",)]

        with unlogged_rows.restoring(self.resource, layout):
            skipped = fill_gaps(layout.data, timeline, lambda name, text: layout.write(f"data/pg_wal/{name}", text))
            layout.clear_standby_mark()
            sync.start_promotion()
            wait_while_recovering(
                self.resource, layout.data, promotion_finished, "the promotion did not finish", every_ms=5
            )
        if not origin.is_own:
            record_origin(layout, Origin.ADOPTED)
        promotion.clear_recovery_targets(layout, sync.query)
        # Do not archive placeholders for timelines that are known to have run: the archive has their real history
        # files.
        sync.begin([each for each in skipped if each > copies.history.started])

    def prepare_offline(self) -> None:
        """Run a checkpoint while clients are still served, and wait for synchronous replicas that are reconnecting."""
        if self._standby:
            return
        self._demotion.begin()
        with self._layout.connect(self.resource.pending_timeout_ms / 2_000) as session:
            in_sync = self._sync.in_sync if self._sync is not None else frozenset()
            session.query(BEGIN_SEGMENT)
            session.query("checkpoint")
            if self._sync is not None:
                self._sync.await_standbys(session)
                self._sync.await_return(session, in_sync)
                self._out_of_sync_senders = {pid: started_at(pid) for pid in self._sync.out_of_sync_senders(session)}
            self._senders = blockers.logical_senders(session)
        if self._unlogged is not None:
            self._unlogged.check()
        check_logical_slots(self.resource, self._layout)

    def offline(self) -> None:
        """Shut down cleanly, so that the replicas receive all WAL and the next primary continues from its end."""
        if self._record:
            layout, server = self._layout, int(self._record["server"])
            if self._sync is not None:
                self._sync.finish()
            self._stop_threads()
            if started_at(server) == self._record["started"]:
                self._shut_down(layout, server)
                if only_archiver_remains(layout.data):
                    # The server can no longer write. The replica resource ends it, and archives the remaining WAL.
                    self._record = {}
                    self.resource.forget()
        self.terminate()
        self._demotion.await_replicas()

    def _shut_down(self, layout: ReplicaLayout, server: int) -> None:
        """Stop the server, and record its final position. Its WAL senders may time out before they deliver that."""
        known = shutdown_checkpoint(layout.data)
        # If this node does not return, a synchronous replica may take over as in a failover.
        binding = bool(self.resource.properties["Asynchronous"])

        def has_stopped() -> bool:
            nonlocal known
            has_exited = started_at(server) != self._record["started"] or only_archiver_remains(layout.data)
            if (final := shutdown_checkpoint(layout.data)) and final != known:
                known = final
                self._demotion.record(promotion.position_text(final), binding=binding)
            return has_exited

        layout.mark_stopped(server)
        signal_process(server, layout.user, signal.SIGINT)
        limit_ms = self.resource.stop_left_ms()
        with (
            blockers.ending_senders(self._senders, layout.user),
            blockers.ending_senders(self._out_of_sync_senders, layout.user, blockers.OUT_OF_SYNC_TIMEOUT_S),
        ):
            wait_for(self.resource, has_stopped, "the primary did not stop", limit_ms=limit_ms, every_ms=5)

    def terminate(self) -> None:
        """Kill the server, so that it accepts no more writes."""
        self._stop_threads()
        record = self._record
        if record:
            self.clean(record)
            self._record = {}
            self.resource.forget()

    def close(self) -> None:
        """Stop watching the server process."""
        pidfd, self._pidfd = self._pidfd, -1
        if pidfd >= 0:
            self.resource.unwatch_fd(pidfd)
            os.close(pidfd)

    def suspend(self) -> None:
        """Make the sync standby manager distrust the answer to a request that is in progress."""
        if self._sync is not None:
            self._sync.note_suspension()

    def resume(self) -> None:
        """Check that the promoted server has survived, and do not count the suspension as a stalled disk."""
        if self._standby:
            return
        if not self._record or started_at(self._record["server"]) != self._record["started"]:
            raise ClusterError("not-alive", "the database server was stopped during the suspension")
        if self._probe is not None:
            self._probe.restart_clock()

    def looks_alive(self) -> bool:
        """Check that the promoted server runs and, if another replica could take over, that it has disk space."""
        if self._standby:
            return self._standby.responds()
        if (sync := self._sync) and sync.has_sync_standby and self._layout.data.free_bytes() < FREE_BYTES_MIN:
            raise ClusterError("disk-full", f"the disk of {self._layout.data} is full: free some space, or enlarge it")
        if sync and self._probe is not None:
            self._probe.report_serving(self.resource)
            self._check_writes(stalled=self._probe.is_stalled(self.resource.waits), can_fail_over=sync.has_sync_standby)
        return bool(self._record) and started_at(self._record["server"]) == self._record["started"]

    def is_alive(self) -> bool:
        """Check that the server answers as a primary. Waits for one that is in crash recovery after a backend died."""
        if self._standby:
            problem = "the standby did not answer"
            return wait_for(self.resource, self._standby.responds, problem, limit_ms=QUERY_TIMEOUT_MS)
        problem = "the server did not answer as a primary"
        if not self.looks_alive():
            return False
        check_logical_slots(self.resource, self._layout)
        try:
            return wait_for(self.resource, self.answers_as_primary, problem, limit_ms=QUERY_TIMEOUT_MS)
        except ClusterError:
            before, self._recovery = self._recovery, recovery_state(self._layout.data)
            if self._recovery in (None, before) or (self._sync and self._sync.has_sync_standby):
                raise
        # No other node can take over, and a restart would begin the advancing recovery again.
        return self.resource.report_health(Condition.LOADING, describe_recovery(self._recovery))

    @classmethod
    def cgroups_to_kill(cls, record: Mapping[str, Any]) -> tuple[str, ...]:
        """Return no cgroups: the server's processes belong to the replica, in the same monitor."""
        return ()

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """Kill the server that was the primary."""
        ReplicaLayout.of({"Folder": record["folder"], "Port": record["port"], "User": record["user"]}).kill_primary(
            record["server"], record["started"]
        )

    # --- helpers --------------------------------------------------------------------------------------------------

    @property
    def _layout(self) -> ReplicaLayout:
        return ReplicaLayout.of(
            {"Folder": self._record["folder"], "Port": self._record["port"], "User": self._record["user"]}
        )

    def _make_data(self, layout: ReplicaLayout) -> None:
        if not self.resource.properties["Initialize"]:
            raise ClusterError(
                "no-data",
                f"there has been no primary yet, and {layout.data} has no data: move the group to the node that has "
                f"them, or create a new database: {command('resource', 'set', self.resource.name)} Initialize=1",
            )
        layout.make_directory()  # The replica may not have started yet.
        programs = data.find_programs(str(self.resource.provider(REPLICA_TYPE).ProgramFolder))
        wal = self.resource.provider(REPLICA_TYPE).properties.get("WalFolder")

        def mark(new: GuardedPath) -> None:
            record_origin(layout, Origin.MADE, new)
            record_unused(layout, new)

        # Small segments: a new primary copies its last WAL segment and sends all of it to each replica while clients
        # wait.
        data.initdb(
            self.resource,
            layout.data,
            programs,
            layout.user,
            "--wal-segsize=4",
            *([f"--waldir={make_wal_directory(layout, str(wal))}"] if wal else []),
            mark=mark,
        )
        self.resource.log_information(f"a new database was created in {layout.data}")

    def _begin_history(self, layout: ReplicaLayout, copies: Copies) -> Copies:
        """Make this node's data the first state of the replicated database. From now on only its replicas can be
        promoted.
        """
        self.resource.properties["Timeline"] = newest_timeline(layout.data)
        self.resource.properties["Initialize"] = 0
        return self.resource.tell_copies({self.resource.node_name}, term=copies.term)

    def _standby_session(self, layout: ReplicaLayout, kept: KeptSession) -> SqlSession | None:
        """Return a session if the local server is a standby.

        A server that was promoted outside the cluster is killed, so that it restarts as a standby, and None is
        returned.
        """
        session = kept.open()
        if session.query("select pg_is_in_recovery()") == [("t",)]:
            return session
        session.close()
        server = layout.postmaster_pid()
        self.resource.log_warning("the database server was promoted outside the cluster, and is restarted as a standby")
        layout.clear_standby_mark()
        layout.kill_primary(server, started_at(server))
        return None

    def _with_free_connection[T](self, layout: ReplicaLayout, connect: Callable[[], T]) -> T:
        """Call ``connect``. If readers use all connections, terminate some of them for the next attempt."""
        try:
            return connect()
        except ClusterError as error:
            if error.code == SERVER_FULL:
                free_connections(layout)
            raise

    def answers_as_primary(self) -> bool:
        """Return whether the server answers and is not in recovery. A refusal counts as an answer."""
        return check_server(self.resource, self._layout, as_primary=True)

    def _check_writes(self, *, stalled: bool, can_fail_over: bool) -> None:
        if not stalled:
            self.resource.clear_warning("writes")
            return
        problem = (
            f"the server has not completed a write to {self._layout.data} for {STALL_TIMEOUT_S:g} s. Check its disk"
        )
        if can_fail_over:
            raise ClusterError("disk-stalled", problem)
        self.resource.raise_warning("writes", f"{problem}. No other node is in sync to take over")

    def _on_exit(self) -> None:
        self.resource.unwatch_fd(self._pidfd)
        if self._sync is not None:
            self._sync.stop()
        self.resource.failed(ServerExited(error="the database server has exited"))

    def _on_deposed(self, reason: str) -> None:
        """Kill the server, because the replicated log allows another replica to be promoted."""
        record = self._record
        if record:
            self.clean(record)
        self.resource.failed(f"this node is no longer the primary: {reason}")

    def _stop_threads(self) -> None:
        sync, self._sync = self._sync, None
        if sync is not None:
            sync.stop()
        if self._probe is not None:
            self._probe.stop()
        if self._unlogged is not None:
            self._unlogged.stop()
        self.close()
