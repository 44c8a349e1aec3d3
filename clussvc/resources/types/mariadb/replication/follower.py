"""The replica's end of the replication: follows the primary, undoes manual changes, and asks for a rebuild."""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable
from typing import Any, Final

from clussvc.plugin.replication import Primary, ReplicationTls, is_in_sync
from clussvc.plugin.types import ClusterError, Resource, error_text, exception_text
from clussvc.resources.types.mariadb import facts
from clussvc.resources.types.mariadb.integrity.crash_check import CrashCheck
from clussvc.resources.types.mariadb.integrity.system_tables import restore_engines
from clussvc.resources.types.mariadb.replication.channel import IDLE_TIMEOUT_S, Channel, Credentials
from clussvc.resources.types.mariadb.replication.pruning import ListPruner
from clussvc.resources.types.mariadb.replication.upstream import NOT_CONNECTED, Source, Upstream
from clussvc.resources.types.mariadb.server import events, settings
from clussvc.resources.types.mariadb.server.accounts import STREAMER, acknowledger
from clussvc.resources.types.mariadb.server.gtid import History
from clussvc.resources.types.mariadb.server.layout import Layout
from clussvc.resources.types.mariadb.server.process import Server
from clussvc.resources.types.mariadb.server.settings import net_timeout_s

CHECK_INTERVAL_S: Final = 0.5
RETRY_S: Final = 0.02
CONNECT_TIMEOUT_S: Final = 1.0
REPORT_TIMEOUT_S: Final = 4.0
BROKEN_AFTER_S: Final = 10.0
"""A replica is cloned once it has failed at the same transaction for this long."""
DIVERGED: Final = "diverged"
OUTDATED: Final = "outdated"
UNCERTAIN: Final = "crashed"
BROKEN: Final = "broken"
REBUILD_CAUSES: Final = {
    UNCERTAIN: "its data may differ from those of the primary after a crash",
    DIVERGED: "it has transactions that the primary lacks, or is another database",
    OUTDATED: "the primary no longer has the binary logs that it needs",
    BROKEN: "it cannot apply a transaction of the primary",
}
"""By the label under which the data are kept."""


class PrimaryBusyError(OSError):
    """The primary's node has accepted a request, but has not answered in time."""


def connect(resource: Resource, layout: Layout, address: str, timeout_s: float | None = None) -> Channel:
    """Open a channel to the primary's node. By default, it outlasts a tolerated pause of that node."""
    channel = Channel.connect(address, layout.peer_port, Credentials.of(resource, layout.secret), CONNECT_TIMEOUT_S)
    channel.set_timeout(timeout_s or resource.waits.outlasting_s(IDLE_TIMEOUT_S))
    return channel


def ask_primary(resource: Resource, layout: Layout, address: str) -> dict[str, Any]:
    """Return the ``history`` of the primary, and whether it was ``forced``. Raises OSError if it is not the primary."""
    with contextlib.closing(connect(resource, layout, address, REPORT_TIMEOUT_S)) as channel:
        channel.send({"request": "history", "address": address})
        try:
            return channel.receive()
        except TimeoutError:
            raise PrimaryBusyError("its server does not answer") from None


class Follower:
    """Two threads for one run of the server. One changes the replication, and the other reports to the primary."""

    def __init__(
        self, resource: Resource, server: Server, crash_check: CrashCheck, rebuild: Callable[[str], None]
    ) -> None:
        """``rebuild`` is called in the follower's thread, with a key of REBUILD_CAUSES."""
        self._resource, self._server, self._rebuild = resource, server, rebuild
        self.upstream = Upstream(server)
        self._crash_check = crash_check
        self._pruner = ListPruner(server.control)
        self._is_primary_blocked: bool | None = None
        """Whether the primary's commits lack an acknowledger; None until it has reported that."""
        self.stands_in = False
        """Whether the replica offers to acknowledge although its data are in doubt."""
        self.lock = threading.RLock()
        """Held while the replication or the role is changed."""
        self.is_primary = False
        self.leader: Primary | None = None
        self._acknowledges = False
        self._checked: tuple[Primary, History] | None = None
        """The primary whose history contained this server's, and what this server had written itself by then."""
        self._primary_authority = ""
        self._primary_tls = ReplicationTls.UNKNOWN
        """The protection that the checked primary allows."""
        self._is_awaited = True
        self._stuck: tuple[History, float] | None = None
        """The position at which the SQL thread has failed, and since when."""
        self._problem = ""
        self._error = ""
        """Why the last step has failed."""
        self._events: list[str] | None = None
        self._applied_events: tuple[list[str] | None, History] = None, History()
        self._channel: Channel | None = None
        self._channel_address = ""
        self._wake, self._wake_reporter, self._stopping = threading.Event(), threading.Event(), threading.Event()

    def start(self) -> None:
        """Start the threads."""
        threading.Thread(target=self._run, name="mariadb follower", daemon=True).start()
        threading.Thread(target=self._run_reporter, name="mariadb reporter", daemon=True).start()

    def stop(self) -> None:
        """End the threads."""
        self._stopping.set()
        self.follow(None)

    def follow(self, leader: Primary | None) -> None:
        """Replicate from this primary, or from none."""
        self.leader, self._problem, self._events = leader, "", None
        self._is_primary_blocked = None
        if (channel := self._channel) is not None:
            channel.interrupt()
        self._wake.set()
        self._wake_reporter.set()

    @property
    def acknowledges(self) -> bool:
        """Whether the primary wants this replica's acknowledgements."""
        return self._acknowledges

    def set_acknowledging(self, acknowledges: bool) -> None:
        """Reconnect with or without acknowledging."""
        self._acknowledges = acknowledges
        self._wake.set()

    @property
    def awaits_clone(self) -> bool:
        """Whether the data are in doubt, and have met a primary whose data are to replace them."""
        return bool(self._crash_check.doubt) and self._checked is not None

    @property
    def _is_withdrawn(self) -> bool:
        return bool(self._crash_check.doubt) and not self.stands_in

    def problem(self) -> str:
        """Return why the replica does not replicate, or ""."""
        if self._is_withdrawn and not self._problem:
            return f"it is about to be cloned, because {self._crash_check.doubt}"
        problem = self._problem or self.upstream.problem()
        return f"{problem}: {self._error}" if problem == NOT_CONNECTED and self._error else problem

    @property
    def _may_act(self) -> bool:
        return self._resource.may_serve and not self._resource.suspended and self._server.runs

    def _address(self, leader: Primary) -> str:
        """Prefer the address on a network that works."""
        address = self._resource.primary_address
        return address if (leader.node, address) in self._resource.peer_addresses else leader.address

    def _run(self) -> None:
        pause_s = 0.0
        while not self._stopping.is_set():
            self._wake.wait(pause_s)
            self._wake.clear()
            pause_s = CHECK_INTERVAL_S
            self._leave_failed_network()
            try:
                if self._may_act and not self._stopping.is_set() and not self._step():
                    pause_s = RETRY_S
                self._error = ""
            except Exception as error:  # noqa: BLE001 -- without this thread, the replica would never follow again
                text = exception_text(error)
                if text != self._error and self._may_act:
                    self._resource.log_warning(f"following the primary: {text}")
                self._error = text

    def _leave_failed_network(self) -> None:
        """End the report channel if the primary is now reached at another address. Its timeout would be too late."""
        leader, channel = self.leader, self._channel
        if leader is not None and channel is not None and self._channel_address != self._address(leader):
            channel.interrupt()

    def _step(self) -> bool:
        """Bring the replication closer to what is wanted. Return False if there is more to do."""
        with self.lock:
            leader = self.leader
            self._report_doubt()
            if self.is_primary:
                return True
            self._guard()
            if leader is None:
                self.upstream.hold()
                return True
            own = History(tuple(gtid for gtid in self._history().gtids if gtid.server == self._server.id))
            is_checked = self._checked == (leader, own)
            if not is_checked:
                self.upstream.hold()
        if is_checked and self._primary_authority and self.upstream.has_tls_error():  # ssl_ca may have been replaced.
            self._accept_offer(ask_primary(self._resource, self._server.layout, self._address(leader)))
        cause = OUTDATED if is_checked and self.upstream.lacks_binlogs() else ""
        if not is_checked and not self._is_ancestor_of(leader):
            cause = DIVERGED
        if cause:
            self._problem = REBUILD_CAUSES[cause]
            if not is_in_sync(self._resource):
                self._rebuild(cause)
            return True
        with self.lock:
            if self.is_primary or self.leader != leader:
                return False
            self._checked, self._problem = (leader, own), ""
            self._report_doubt()
            is_done = self.upstream.follow(self._source(leader), lambda: is_in_sync(self._resource))
            self._copy_events()
            self._pruner.step()
            has_failed = bool(self.upstream.apply_error())
        if self._crash_check.doubt:
            self._replace_doubtful_data(can_replicate=not has_failed)
        elif self._is_broken() and not is_in_sync(self._resource):
            self._rebuild(BROKEN)
        return is_done or has_failed

    def _is_broken(self) -> bool:
        """Return whether restarts of the SQL thread do not help, as after a dump of the system tables was loaded."""
        if not self.upstream.has_conflict():
            return False
        position = self._history().position
        if self._stuck is None or self._stuck[0] != position:
            self._stuck = position, time.monotonic()
        return time.monotonic() - self._stuck[1] >= BROKEN_AFTER_S

    def _report_doubt(self) -> None:
        """Warn until the clone. A replica that acknowledges in the meantime is listed as in sync."""
        if self.awaits_clone:
            self._resource.raise_warning("doubt", facts.AwaitsClone(doubt=self._crash_check.doubt))
        else:
            self._resource.clear_warning("doubt")

    def _replace_doubtful_data(self, *, can_replicate: bool) -> None:
        """Clone the primary. If nobody else acknowledges its commits, do that, so that they need not wait for it."""
        if self._is_primary_blocked is None:
            return
        if self._is_primary_blocked and can_replicate:
            self.stands_in = True
            return
        self.stands_in = self.stands_in and self._acknowledges
        self._rebuild(UNCERTAIN)

    def _history(self) -> History:
        return self._server.history(self._server.control)

    def _is_ancestor_of(self, leader: Primary) -> bool:
        """Return whether the primary has everything that this server has. Data without a history are unrelated."""
        ends, layout = self.upstream.ends(), self._server.layout
        try:
            answer = ask_primary(self._resource, layout, self._address(leader))
        except PrimaryBusyError:
            self._problem = f"the primary's server on {leader.node} does not answer; a lock may block it"
            raise
        except OSError as error:
            self._problem = f"it cannot reach port {layout.peer_port} on {leader.node}: {error_text(error)}"
            raise
        self._crash_check.compare_lineage(answer["lineage"])
        self._accept_offer(answer)
        theirs = History.parse(answer["history"])
        is_ancestor = bool(ends) and not layout.reset_mark.exists() and theirs.contains(ends)
        if not is_ancestor and not self._problem:
            self._resource.log_warning(f"this server has the GTIDs {ends}, and {leader.node} has {theirs}")
        if is_ancestor and "era" in answer:
            layout.set_era(answer["era"])
        return is_ancestor

    def _accept_offer(self, answer: dict[str, Any]) -> None:
        """Note what the primary's running server allows. Under 0.5.0, it has no certificate but that of Settings."""
        layout, authority = self._server.layout, answer.get("authority", "")
        tls = ReplicationTls(answer.get("tls") or settings.tls_of(layout, has_certificate=False))
        if tls is ReplicationTls.VERIFIED and not authority and self._resource.server_certificate() is None:
            tls = ReplicationTls.UNVERIFIED
        self._primary_tls, self._primary_authority = tls, authority

    @property
    def tls(self) -> ReplicationTls:
        """The protection of the connection to the primary. On the primary, that which its replicas get."""
        if self.is_primary:
            return ReplicationTls(self._server.tls_offer(self._resource.primary_address)["tls"])
        return self._primary_tls

    def _source(self, leader: Primary) -> Source:
        acknowledges = self._acknowledges
        user = acknowledger(self._resource.node_name) if acknowledges else STREAMER
        password = self._server.layout.password(user)
        address = self._address(leader)
        return Source(
            address=address,
            term=leader.term,
            user=user,
            password=password,
            acknowledge=acknowledges,
            tls=self._primary_tls,
            authority=self._primary_authority,
            net_timeout_s=net_timeout_s(self._resource.waits),
        )

    def _guard(self) -> None:
        expected = {**settings.GUARDED, "read_only": 1, "tx_read_only": 1, "event_scheduler": 0}
        if changed := settings.restore_variables(self._server.control, expected):
            self._resource.report_event(facts.VariablesRestored(variables=tuple(changed), on_primary=False))
        # It syncs after every event, which is too slow to catch up with a primary that does not wait.
        settings.restore_variables(self._server.control, {"sync_relay_log": int(self._is_awaited)})

    def _copy_events(self) -> None:
        """Enable the primary's events, again after every replicated write, which may have created one."""
        wanted = self._events
        if wanted is not None and (wanted, history := self._history()) != self._applied_events:
            restore_engines(self._server.layout.data, self._server.control)
            events.enable_exactly(self._server.control, wanted)
            self._applied_events = wanted, history

    def _run_reporter(self) -> None:
        while not self._stopping.is_set():
            self._wake_reporter.clear()
            leader, started_s = self.leader, time.monotonic()
            if leader is not None and self._may_act:
                with contextlib.suppress(OSError, ClusterError):
                    self._report_to(leader)
            self._wake_reporter.wait(started_s + CHECK_INTERVAL_S - time.monotonic())

    def _report_to(self, leader: Primary) -> None:
        address = self._address(leader)
        channel = connect(self._resource, self._server.layout, address, REPORT_TIMEOUT_S)
        with contextlib.closing(channel):
            self._channel, self._channel_address = channel, address
            channel.send({"request": "report", "node": self._resource.node_name})
            while self.leader == leader:
                # The primary drops a replica whose channel is closed, so the channel must outlast its pause.
                channel.set_timeout(self._resource.waits.outlasting_s(REPORT_TIMEOUT_S))
                message = channel.receive()
                self._events = message.get("events")
                self._is_primary_blocked = bool(message.get("blocked"))
                if self._is_awaited != message.get("awaited"):
                    self._is_awaited = bool(message.get("awaited"))
                    self._wake.set()
                is_usable = self._may_act and not self._problem and not self._is_withdrawn
                progress = self.upstream.progress() if is_usable else None
                channel.send(progress.encode() if progress else {})
