"""PostgreSQL Leader: online means that the copy on this node leads, and accepts what clients write.

It belongs into an ordinary group with the address that clients use, and depends on it: copies reach the leader by that
address, and must still do so while it stops, to have everything then.

The order is that of :mod:`clussvc.resources.copies`: a term of the log, then the promotion of a server that
acknowledges nothing, then one that waits for every other copy that may lead. From then on a :mod:`keeper
<clussvc.resources.types.postgresql_keeper>` looks after the copies. A server that leads no more is ended with all its
sessions; its copy starts it again, as a copy.
"""

from __future__ import annotations

import os
import shutil
import signal
from collections.abc import Callable, Mapping
from typing import Any, ClassVar, Final, TypeVar

from clussvc.model.errors import ClusterError
from clussvc.resources.monitor.processes import started_at
from clussvc.resources.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types import postgresql_data as data
from clussvc.resources.types import postgresql_promotion as promotion
from clussvc.resources.types.base import Copies, Resource, ResourceType
from clussvc.resources.types.postgresql_health import STALL_LIMIT_S, WriteProbe, free_connections
from clussvc.resources.types.postgresql_home import Home
from clussvc.resources.types.postgresql_keeper import Keeper, make_slot
from clussvc.resources.types.postgresql_origin import Origin, origin_of, record_origin
from clussvc.resources.types.postgresql_talk import NO_LIMIT_MS, SERVER_FULL, Talk
from clussvc.resources.types.postgresql_timelines import fill_gaps, newest_timeline
from clussvc.resources.types.postgresql_waiting import wait_for

COPY: Final = "PostgreSQL Copy"
ROOM_BYTES_MIN: Final = 16 << 20
"""One file of its log."""
ASK_LIMIT_MS: Final = 20_000
RECOVER_LIMIT_MS: Final = 30_000

T = TypeVar("T")


class PostgreSQLLeader(ResourceType):
    """See the module."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="PostgreSQL Leader",
        description="Makes the PostgreSQL Copy on its node the leader of all; no commit is lost when another follows.",
        private=(
            PropertyInfo(name="Of", kind="S", required=True, doc="The PostgreSQL Copy that it leads, by name."),
            PropertyInfo(
                name="Initialize",
                kind="D",
                default=0,
                maximum=1,
                doc="1: if nobody has led yet and this node has no data, a new database is made; then it becomes 0.",
            ),
            PropertyInfo(
                name="Asynchronous",
                kind="D",
                default=0,
                maximum=1,
                doc="1: commits wait for no copy, and the newest ones are lost at a failure. From the next online on.",
            ),
            PropertyInfo(
                name="Timeline", kind="D", default=1, doc="That of the data when they were first led; filled in then."
            ),
        ),
        looks_alive_interval_ms=1_000,
        is_alive_interval_ms=10_000,
        leads="Of",
        version=2,
    )

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._keeper: Keeper | None = None
        self._probe: WriteProbe | None = None
        self._record: dict[str, Any] = {}
        self._watched = -1

    def online(self) -> None:
        """Become the leader, in the order that loses nothing."""
        home = Home.of(self.resource.provider(COPY).properties)
        copies = self.resource.tell_copies(None)
        if not copies.nodes and not home.has_data:
            self._make_data(home)
        copies = self._check_data(home, copies)
        first, me = not copies.nodes, self.resource.node_name
        if first:
            copies = self._begin(home, copies)
        timeline = promotion.next_timeline(self.resource, home, copies, first=first)
        if copies.history is not None or copies.down - {me}:
            copies = self.resource.tell_copies(copies.nodes - (copies.down - {me}), term=copies.term, timeline=timeline)
        server = home.server()
        self._record = {"folder": str(home.folder), "port": home.port, "user": home.user}
        self._record |= {"server": server, "started": started_at(server)}
        self.resource.remember(self._record)
        self._watched = os.pidfd_open(server)
        self.resource.watch_fd(self._watched, self._ended)
        self._keeper = keeper = Keeper(self.resource, home, copies, self._refused)
        wait_for(
            self.resource,
            lambda: self._with_room(home, lambda: keeper.ask("select 1")),
            "the server did not answer",
            limit_ms=ASK_LIMIT_MS,
            every_ms=20,
        )
        for node in copies.nodes - {me}:
            keeper.ask(make_slot(node))  # They connect while this one is being promoted.
        self._promote(home, keeper, copies, timeline)
        self._probe = WriteProbe(home)

    def _check_data(self, home: Home, copies: Copies) -> Copies:
        """Wait for the local standby, and refuse to promote it unless it has what the cluster recorded."""
        me = self.resource.node_name
        if me in copies.nodes:
            copies = promotion.await_positions(self.resource, copies)
        if copies.nodes and me not in copies.nodes:
            raise ClusterError("not-in-step", f"the data on {me} may lack commits. Move the group to a node in step")
        if copies.nodes == {me} and not data.version_of(home.data):
            raise ClusterError(
                "no-data",
                f"{home.data} on {me} has no PG_VERSION, so there is no database to promote. Put the data there, or"
                " take the group offline and use /forceleader for a node that has them",
            )
        restoring = home.has_data and origin_of(home) is Origin.RESTORE
        while restoring and promotion.recorded_position(copies):
            copies = promotion.await_confirmation(self.resource, copies)
        # Where others may lead, they need not wait for a server that has much to recover.
        limit_ms = NO_LIMIT_MS if restoring else RECOVER_LIMIT_MS if len(copies.nodes) > 1 else None

        def standby_session() -> Talk | None:
            return self._with_room(home, lambda: self._standby_session(home))

        problem = f"the copy on {me} must be online, but its server did not accept connections"
        talk = wait_for(self.resource, standby_session, problem, limit_ms=limit_ms, every_ms=20)
        assert talk is not None
        with talk:
            if restoring:
                promotion.finish_restore(self.resource, home, talk)
            elif recorded := promotion.recorded_position(copies):
                promotion.require_position(self.resource, home, talk, recorded)
        return copies

    def _promote(self, home: Home, keeper: Keeper, copies: Copies, timeline: int) -> None:
        origin = origin_of(home)
        skipped = fill_gaps(home.data, timeline, lambda name, text: home.write(f"data/pg_wal/{name}", text))
        home.cease_to_follow()
        keeper.ask("select pg_promote(false)")

        def promotion_finished() -> bool:
            return keeper.ask("select pg_is_in_recovery()") == [("f",)]

        wait_for(self.resource, promotion_finished, "the promotion did not finish", every_ms=5)
        if not origin.is_own:
            record_origin(home, Origin.ADOPTED)
        promotion.clear_recovery_targets(home, keeper.ask)
        # The archive has the real history file of a timeline that is known to have run.
        started = copies.history.started if copies.history else 0
        keeper.start([each for each in skipped if each > started])
        if copies.history is None and keeper.timeline > int(str(self.resource.properties["Timeline"])) + copies.term:
            self.resource.properties["Timeline"] = keeper.timeline - copies.term

    def prepare_offline(self) -> None:
        """Write what is to be written while clients are still served."""
        with self._home.talk(self.resource.pending_timeout_ms / 2_000) as talk:
            talk.ask("checkpoint")

    def offline(self) -> None:
        """Stop in order: then the copies have everything, and the next leader continues where this one ends."""
        if self._record:
            home, server = self._home, int(self._record["server"])
            if self._keeper is not None:
                self._keeper.finish()
            self._stop_keeper()
            if started_at(server) == self._record["started"]:
                home.say_stopped(server)
                os.kill(server, signal.SIGINT)
                limit_ms = self.resource.pending_timeout_ms * 3 // 4
                wait_for(
                    self.resource,
                    lambda: started_at(server) != self._record["started"],
                    "the primary did not stop",
                    limit_ms=limit_ms,
                    every_ms=5,
                )
        self.terminate()

    def terminate(self) -> None:
        """Accept nothing any more."""
        self._stop_keeper()
        record = self._record
        if record:
            self.clean(record)
            self._record = {}
            self.resource.forget()

    def close(self) -> None:
        """Watch the server no more."""
        watched, self._watched = self._watched, -1
        if watched >= 0:
            self.resource.unwatch_fd(watched)
            os.close(watched)

    def looks_alive(self) -> bool:
        """Whether the server that was promoted runs; and has room to write, if another one could lead instead."""
        if (keeper := self._keeper) and keeper.has_heirs and shutil.disk_usage(self._home.data).free < ROOM_BYTES_MIN:
            raise ClusterError("disk-full", f"the disk of {self._home.data} is full: free some space, or enlarge it")
        if keeper and self._probe is not None:
            self._mind_writes(stalled=self._probe.is_stalled, can_fail_over=keeper.has_heirs)
        return bool(self._record) and started_at(self._record["server"]) == self._record["started"]

    def is_alive(self) -> bool:
        """Whether it leads and answers. A server that mends itself after the end of a session is waited for."""
        problem = "the server did not answer as a primary"
        return self.looks_alive() and bool(
            wait_for(self.resource, self.answers_as_primary, problem, limit_ms=ASK_LIMIT_MS)
        )

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """End the server that led."""
        Home.of({"Folder": record["folder"], "Port": record["port"], "User": record["user"]}).end_leader(
            record["server"], record["started"]
        )

    # --- helpers --------------------------------------------------------------------------------------------------

    @property
    def _home(self) -> Home:
        return Home.of({"Folder": self._record["folder"], "Port": self._record["port"], "User": self._record["user"]})

    def _make_data(self, home: Home) -> None:
        if not self.resource.properties["Initialize"]:
            raise ClusterError(
                "no-data",
                f"nobody has led yet, and there are no data in {home.data}: move the group to the node that has them,"
                " or set Initialize=1 to make a new database",
            )
        programs = data.find_programs(str(self.resource.provider(COPY).ProgramFolder))
        # A new leader copies the last file of its log and sends it whole to each copy, while clients wait.
        data.make_data(
            self.resource,
            home.data,
            programs,
            home.user,
            "--wal-segsize=4",
            mark=lambda new: record_origin(home, Origin.MADE, new),
        )
        self.resource.log_information(f"a new database was made in {home.data}")

    def _begin(self, home: Home, copies: Copies) -> Copies:
        """Nobody has led yet: the data here are the first ones, and from now on only who has them may lead."""
        self.resource.properties["Timeline"] = newest_timeline(home.data)
        self.resource.properties["Initialize"] = 0
        return self.resource.tell_copies({self.resource.node_name}, term=copies.term)

    def _standby_session(self, home: Home) -> Talk | None:
        """A session with the server here if it is a standby. One that leads without the cluster comes back as one."""
        talk = home.talk()
        if talk.ask("select pg_is_in_recovery()") == [("t",)]:
            return talk
        talk.close()
        server = home.server()
        self.resource.log_warning("somebody has promoted the database server, which the cluster undoes")
        home.cease_to_follow()
        home.end_leader(server, started_at(server))
        return None

    def _with_room(self, home: Home, connect: Callable[[], T]) -> T:
        """Call ``connect``. If readers use all connections, end some of them for the next attempt."""
        try:
            return connect()
        except ClusterError as error:
            if error.code == SERVER_FULL:
                free_connections(home)
            raise

    def answers_as_primary(self) -> bool:
        """Whether the server answers and is not in recovery. A failover would not help one that is only full."""
        try:
            with self._home.talk() as talk:
                primary = talk.ask("select not pg_is_in_recovery()") == [("t",)]
        except ClusterError as error:
            if error.code != SERVER_FULL:
                raise
            self.resource.raise_warning(
                "connections",
                "all connections are in use, including those reserved for superusers. Connect applications as ordinary"
                " users, or raise max_connections",
            )
            return True
        self.resource.clear_warning("connections")
        return primary

    def _mind_writes(self, *, stalled: bool, can_fail_over: bool) -> None:
        if not stalled:
            self.resource.clear_warning("writes")
            return
        problem = f"the server has not completed a write to {self._home.data} for {STALL_LIMIT_S:g} s. Check its disk"
        if can_fail_over:
            raise ClusterError("disk-stalled", problem)
        self.resource.raise_warning("writes", f"{problem}. No other node is in step to take over")

    def _ended(self) -> None:
        self.resource.unwatch_fd(self._watched)
        if self._keeper is not None:
            self._keeper.stop()
        self.resource.failed("the database server has ended")

    def _refused(self, why: str) -> None:
        """The log lets another one lead."""
        record = self._record
        if record:
            self.clean(record)
        self.resource.failed(f"it leads no more: {why}")

    def _stop_keeper(self) -> None:
        keeper, self._keeper = self._keeper, None
        if keeper is not None:
            keeper.stop()
        if self._probe is not None:
            self._probe.stop()
        self.close()
