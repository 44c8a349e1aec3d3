"""The server of one node through its life as a replica and as the primary: start, promotion, demotion and rebuild."""

from __future__ import annotations

import contextlib
import threading
import time
from collections import deque
from collections.abc import Callable
from dataclasses import replace
from enum import Enum, auto
from functools import partial
from typing import Final

from clussvc.plugin.replication import CommitRule, is_in_sync
from clussvc.plugin.takeover import Backlog
from clussvc.plugin.types import ClusterError, Resource, ServerExited, error_text, update_warning
from clussvc.resources.types.mariadb import facts
from clussvc.resources.types.mariadb.integrity import lineage
from clussvc.resources.types.mariadb.integrity.crash_check import CrashCheck
from clussvc.resources.types.mariadb.integrity.inspector import Inspector
from clussvc.resources.types.mariadb.replication import clone
from clussvc.resources.types.mariadb.replication.channel import IDLE_TIMEOUT_S, Channel, Credentials, Listener
from clussvc.resources.types.mariadb.replication.cloner import Cloner
from clussvc.resources.types.mariadb.replication.drain import Drain, measure_backlog, replay_error
from clussvc.resources.types.mariadb.replication.follower import (
    REBUILD_CAUSES,
    UNCERTAIN,
    Follower,
    ask_primary,
)
from clussvc.resources.types.mariadb.replication.source import ReplicationSource
from clussvc.resources.types.mariadb.server import demotion, reply_gate, settings
from clussvc.resources.types.mariadb.server.layout import Layout
from clussvc.resources.types.mariadb.server.process import NO_LIMIT_MS, Server
from clussvc.resources.types.mariadb.server.upgrade import upgrade_if_needed

ELECTION_WAIT_S: Final = 3.0
"""How long a crashed primary waits for a successor before it recovers as if it were to be the primary again."""
LEAVE_WAIT_S: Final = 5.0
"""How long a finished clone waits for the replica to leave the synchronous set."""
REBUILDS_MAX: Final = 3
REBUILD_PERIOD_S: Final = 600.0
"""At most REBUILDS_MAX automatic rebuilds happen in this time, because each loads the primary and may keep data."""


class Recovery(Enum):
    """What a crash recovery does with transactions that are in the binary log, but not committed in InnoDB."""

    COMMIT = auto()
    TRUNCATE = auto()


class LocalReplica:
    """One run of the replica resource."""

    def __init__(self, resource: Resource, layout: Layout) -> None:
        self._resource, self.layout = resource, layout
        self.source: ReplicationSource | None = None
        """Set while the server is the primary."""
        self.is_restarting = True
        """Whether the server is being started or replaced, so that it need not answer."""
        self.is_cloning = False
        self.server: Server
        self.follower: Follower
        self._crash_check: CrashCheck
        self._inspector: Inspector | None = None
        self._started: tuple[Server, Follower | None] | None = None
        self._donor = clone.Donor(resource)
        self._drain = Drain()
        self._rule = CommitRule(count=1)
        self._cloner = Cloner(resource)
        self._rebuilt_s: deque[float] = deque(maxlen=REBUILDS_MAX)
        self._old_term_has_ended = False
        self._stopping = threading.Event()
        self._listener = Listener(layout.peer_port, lambda: Credentials.of(resource, self.layout.secret), self._serve)

    # --- Starting and stopping ------------------------------------------------------------------------------------

    def start(self) -> None:
        """Get data if there are none, and start the server as a replica."""
        while True:
            self._wait_until(self._get_data)
            self.layout.incoming.remove_tree(ignore_errors=True)  # A crash may have interrupted a clone.
            self._wait_until(self._has_space)
            recovery = self._wait_until(partial(self._choose_recovery, time.monotonic() + ELECTION_WAIT_S))
            self._crash_check = CrashCheck(self.layout)
            try:
                self._start_server(truncate=recovery is Recovery.TRUNCATE)
                break
            except ClusterError as error:
                if error.code != "start-failed" or self.layout.has_data:
                    raise
        if recovery is Recovery.TRUNCATE:
            self._cloner.note_failover(self.layout.era, self.server.history(self.server.probe))
        self.follower.start()
        self.is_restarting = False

    def _wait_until[Result](self, condition: Callable[[], Result]) -> Result:
        return self._resource.wait_until(condition, limit_ms=NO_LIMIT_MS, every_ms=50)

    def wait_stopping(self, limit_s: float) -> bool:
        """Wait at most this long for ``stop``, and return whether it was called."""
        return self._stopping.wait(limit_s)

    def stop(self) -> Server | None:
        """Stop the threads, and return the server if one was started."""
        self._stopping.set()
        self._listener.close()
        if self._inspector is not None:
            self._inspector.stop()
        if (source := self.source) is not None:
            source.close()
        server, follower = self._started or (None, None)
        if follower is not None:
            follower.stop()
        return server

    @property
    def _primary_address(self) -> str:
        """The address of the primary's node, if that is another one."""
        address = self._resource.primary_address
        return address if any(address == known for _, known in self._resource.peer_addresses) else ""

    def _take_changes(self) -> None:
        """Use properties that were changed while the replica waited for data. They are not reloaded during a start."""
        latest = Layout.of({name: self._resource.properties.latest(name) or "" for name in ("Password", "Settings")})
        if latest.secret and not settings.problems(latest.settings):
            self.layout = replace(self.layout, secret=latest.secret, settings=latest.settings)

    def _get_data(self) -> bool:
        self._take_changes()
        layout = self.layout
        if layout.has_data:
            return True
        if not self._primary_address or is_in_sync(self._resource):
            self._resource.report_waiting(f"a primary to clone, because {layout.data} has no database")
        elif self._fetch():
            self._cloner.install(layout, self._primary_address, "incomplete", "it had no complete database")
        return layout.has_data

    def _has_space(self) -> bool:
        """Check the disk. A server that starts on a full one hangs, and tries again only once a minute."""
        is_full = self.layout.is_full
        if is_full:
            self._resource.report_waiting(f"free space, because the disk of {self.layout.folder} is full")
        return not is_full

    def _choose_recovery(self, deadline_s: float) -> Recovery | None:
        """Return how the server is to recover, or None if that is still open.

        A crashed primary may have logged transactions that no replica has. Dropping them saves a rebuild, but also
        drops the last acknowledged ones. It is safe only once a successor that has those no longer counts on this node.
        """
        if not self.layout.primary_mark.exists():
            return Recovery.COMMIT
        if (address := self._primary_address) and not is_in_sync(self._resource):
            with contextlib.suppress(OSError):
                primary, era = ask_primary(self._resource, self.layout, address), self.layout.era
                is_successor = not primary["forced"] and primary.get("era", era) == era
                return Recovery.TRUNCATE if is_successor else Recovery.COMMIT
        # Right after the crash, the Raft log still names this node. Only a later election means that it was chosen.
        is_named = bool(self._resource.primary_address) and not self._primary_address
        self._old_term_has_ended |= not is_named
        is_chosen = is_named and self._old_term_has_ended
        return Recovery.COMMIT if is_chosen or time.monotonic() > deadline_s else None

    def _start_server(self, *, truncate: bool) -> None:
        resource = self._resource
        self.server = server = Server(resource, self.layout, self._on_exit, truncate=truncate)
        self._started = server, None

        def has_recovered() -> bool:
            if not self.is_cloning:
                resource.report_waiting("MariaDB to start, which includes its crash recovery")
            return not server.runs or self._stopping.is_set() or server.answers()

        resource.wait_until(has_recovered, limit_ms=NO_LIMIT_MS, every_ms=50)
        if not server.runs and truncate:
            self._start_server(truncate=False)  # For example, the last transaction was not transactional.
            return
        if not server.runs:
            problem = self._describe_exit()
            if not self._stopping.is_set():
                self._cloner.discard_if_unstarted(self.layout, problem)
            raise ClusterError("start-failed", problem)
        server.settle()
        update_warning(resource, "durability:reply-gate", "" if server.gate.is_active else reply_gate.INACTIVE)
        self._crash_check.conclude(server, is_truncated=truncate)
        upgrade_if_needed(resource, server)
        self._cloner.finish(self.layout)
        self._inspector = Inspector(resource, server, self._crash_check)
        self._inspector.start()
        self.layout.primary_mark.unlink(missing_ok=True)
        self.follower = Follower(resource, server, self._crash_check, self._rebuild)
        self._started = server, self.follower

    def _describe_exit(self) -> str:
        errors = [line.partition("[ERROR] ")[2] for line in self._resource.last_output().splitlines()]
        causes = [error for error in errors if error and error != "Aborting"][-3:]
        if self.layout.is_full:
            causes = [f"the disk of {self.layout.folder} is full; free some space"]
        return "; ".join([f"mariadbd {self.server.process.describe_end()}", *causes])

    def _on_exit(self) -> None:
        if not self.is_restarting and not self._stopping.is_set() and not self.server.runs:
            self._resource.failed(ServerExited(error=self._describe_exit()))

    # --- Rebuilding -----------------------------------------------------------------------------------------------

    def _fetch(self) -> bool:
        return self._cloner.fetch(self.layout, self._primary_address, self._note_clone)

    def _note_clone(self, subject: str) -> None:
        if not self.is_cloning:
            self._resource.report_waiting(subject)

    def _rebuild(self, reason: str) -> None:
        """Clone the primary while the server still runs, and then restart it with the new data."""
        resource, old = self._resource, self.follower
        if len(self._rebuilt_s) == REBUILDS_MAX and time.monotonic() < self._rebuilt_s[0] + REBUILD_PERIOD_S:
            warning = facts.ClonedTooOften(
                clones=REBUILDS_MAX, period_ms=round(REBUILD_PERIOD_S * 1000), cause=REBUILD_CAUSES[reason]
            )
            resource.raise_warning("clone", warning)
            return
        self.is_cloning = True
        try:
            if not self._fetch():
                return
            self._leave_sync_set(old)
            with old.lock:
                if old.is_primary or is_in_sync(resource) or self._stopping.is_set():
                    return
                self.is_restarting = True
            self._rebuilt_s.append(time.monotonic())
            self._replace_server(old, reason)
        except (OSError, ClusterError) as error:
            if not self.is_restarting:
                raise
            resource.failed(f"the rebuild failed: {error_text(error)}")
        finally:
            if not self._stopping.is_set():  # The next run removes it, and may be using the directory already.
                self.layout.incoming.remove_tree(ignore_errors=True)
            self.is_cloning = False

    def _leave_sync_set(self, follower: Follower) -> None:
        follower.stands_in = False
        deadline_s = time.monotonic() + self._resource.waits.outlasting_s(LEAVE_WAIT_S)
        while follower.awaits_clone and is_in_sync(self._resource) and time.monotonic() < deadline_s:
            if self._stopping.wait(0.05):
                return

    def _replace_server(self, old: Follower, reason: str) -> None:
        assert self._inspector is not None
        self._inspector.stop()
        self.server.shut_down()
        if self.server.process.wait(self._resource.pending_timeout_ms) is None:
            self.server.kill()
            self.server.process.wait(NO_LIMIT_MS)
        cause = self._crash_check.doubt if reason == UNCERTAIN else REBUILD_CAUSES[reason]
        self._cloner.install(self.layout, self._primary_address, reason, cause)
        self._crash_check = CrashCheck(self.layout)
        self._start_server(truncate=False)
        self.is_restarting = False
        self.follower.set_acknowledging(old.acknowledges)
        self.follower.follow(old.leader)
        self.follower.start()
        old.stop()

    # --- The primary role -----------------------------------------------------------------------------------------

    def set_rule(self, rule: CommitRule) -> None:
        """Apply the rule. Before the promotion it is only noted, because it would also block the relay log."""
        self._rule = rule
        if (source := self.source) is not None:
            source.set_rule(rule)

    def backlog(self) -> Backlog | None:
        """Query what is left of the relay log."""
        return measure_backlog(self.follower.upstream, self.server)

    def hasten_replay(self) -> Backlog | None:
        """Take one step towards the end of the relay log. It is left to ``promote`` to report a failure."""
        follower = self.follower
        if follower.leader is not None:
            follower.follow(None)
        with follower.lock:
            if self.is_restarting or self._drain.step(follower.upstream, self.server):
                return None
        return None if replay_error(follower.upstream) else self.backlog()

    def promote(self) -> None:
        """Apply the relay log, and accept writes."""
        follower, server = self.follower, self.server
        follower.follow(None)
        with follower.lock:
            if self.is_restarting:
                raise ClusterError("not-a-candidate", "the replica is being rebuilt")
            self._drain.finish(follower.upstream, server, self._stopping)
            follower.upstream.forget()
            follower.is_primary = True
            self._accept_data()
            if self.layout.reset_mark.exists():
                # Begin a new history, so that no replica takes its own for a part of it.
                server.control.query("RESET MASTER")
                server.control.query("SET GLOBAL gtid_slave_pos = ''")
                self.layout.reset_mark.unlink()
            if not server.logged(server.control):
                # An empty history would be the ancestor of every database.
                server.control.query("SET STATEMENT sql_log_bin = 1 FOR FLUSH PRIVILEGES")
            self.layout.primary_mark.touch()
            source = ReplicationSource(self._resource, server)
            source.set_rule(self._rule)
            self.source = source
            source.start()
            server.control.query("SET GLOBAL read_only = 0, tx_read_only = 0")
            self.schedule_events()
            assert self._inspector is not None
            self._inspector.set_role(is_primary=True)

    def _accept_data(self) -> None:
        doubt = self._crash_check.accept(self.server)
        if doubt:
            self._resource.report_event(facts.ReplicasInDoubt(doubt=doubt))

    def schedule_events(self) -> None:
        """Switch the primary's event scheduler as Settings says."""
        self.server.control.query("SET GLOBAL event_scheduler = %s", int(settings.runs_events(self.layout)))

    def demote(self) -> None:
        """End all writes. The replicas stay connected."""
        self._donor.abort()
        if self._inspector is not None:
            self._inspector.set_role(is_primary=False)
        demotion.stop_writes(self.server.probe)
        source, self.source = self.source, None
        if source is not None:
            source.close()
        with contextlib.suppress(OSError):  # No client is left that waits for a reply, so this only saves time.
            self.server.gate.open()
        try:
            self.layout.primary_mark.unlink(missing_ok=True)
        except OSError as error:  # The writes have ended. With the mark, the next start recovers as after a crash.
            self._resource.log_warning(f"{self.layout.primary_mark} cannot be removed: {error_text(error)}")
        self.follower.is_primary = False

    def _serve(self, channel: Channel) -> None:
        """Answer a request from another node. A node that is not the primary closes the channel."""
        channel.set_timeout(self._resource.waits.outlasting_s(IDLE_TIMEOUT_S))
        request, source = channel.receive(), self.source
        if source is None or self._resource.suspended:
            return
        if request["request"] == "report":
            source.serve(request["node"], channel)
        elif request["request"] == "history":
            history = self.server.history(self.server.probe)
            is_forced = self.layout.forced_mark.exists()
            origin = {"forced": is_forced, "era": self.layout.era, "lineage": lineage.read(self.layout.data)}
            offer = self.server.tls_offer(request.get("address", ""))
            channel.send({"history": str(history), **origin, **offer})
        elif request["request"] == "clone":
            self._donor.serve(self.server, channel, is_blocked=source.lacks_acknowledger())
