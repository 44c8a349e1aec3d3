"""One node of the replicated log, driven by hand: no thread, no clock, no socket of its own.

A step is: messages in, guard's timer, proposals to the leader, one tick of the library, sync, messages out. Whoever
drives it (a thread, a simulator) decides when. What the library cannot be trusted with is done here, beside the guard:

* one replicated method whose body never raises; anything unexpected ends the process;
* an own table of pending proposals with deadlines, own forwarding to the leader, and unknown outcomes called unknown
  (``proposals``);
* membership computed from snapshot and journal at start, changed by one node at a time, and only by a settled leader
  (``members``);
* snapshots with a checksum; a state that cannot be restored ends the process.

Every error of the disk and every broken invariant ends in :meth:`RaftNode._die`: the node falls silent, reports once to
``on_fatal`` and answers all waiting proposals with *unknown*.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from clussvc.global_update.raft import wire
from clussvc.global_update.raft.beginning import JOURNAL_NAME, SNAPSHOT_NAME
from clussvc.global_update.raft.entries import Entry, is_command
from clussvc.global_update.raft.failure import Failure, tell
from clussvc.global_update.raft.guard import BATCH_BYTES, Guard
from clussvc.global_update.raft.inbox import Inbox
from clussvc.global_update.raft.journal import Journal, JournalIdentity, reconcile
from clussvc.global_update.raft.leadership import LEASE_SHARE
from clussvc.global_update.raft.library import (
    RaftPeer,
    Surroundings,
    SyncObj,
    SyncObjConf,
    install,
    replicated,
    surrounded_by,
)
from clussvc.global_update.raft.link import RaftFatal
from clussvc.global_update.raft.members import Members
from clussvc.global_update.raft.proposals import Proposals
from clussvc.global_update.raft.snapshot_file import Snapshot, decode_snapshot, encode_snapshot
from clussvc.global_update.raft.storage import DiskStorage, Storage
from clussvc.global_update.raft.values import (
    NO_PAST,
    Done,
    Outcome,
    OutcomeKind,
    Past,
    RaftSettings,
    Reached,
    StateMachine,
)
from clussvc.model.errors import ClusterError
from clussvc.quorum.stand_in import Decision

FRAMES_PER_STEP_MAX = 512

LEASE_LEFT_S = 0.15
"""So much of its lease a leader must have left when it reads replies, or a short delay would cost it the lead."""
BUSY_STEP_S = 0.05
"""The longest pause between two steps while something is under way."""
_NEVER_S = 1e12


@dataclass(frozen=True, slots=True, kw_only=True)
class RaftStatistics:
    """A snapshot of one node's counters."""

    term: int
    leader: int | None
    is_leader: bool
    applied_index: int
    commit_index: int
    log_first: int
    log_last: int
    journal_bytes: int
    pending: int
    inbox_frames: int
    elections_started: int
    snapshots_written: int
    snapshots_installed: int
    drops: tuple[tuple[str, int], ...]


class _Library(SyncObj):  # type: ignore[misc]  # The library has no types.
    """The library's node with the one replicated method."""

    def __init__(self, owner: RaftNode, *args: Any, **kwargs: Any) -> None:
        self._owner = owner
        super().__init__(*args, **kwargs)

    @replicated  # type: ignore[untyped-decorator]
    def put(self, text: str) -> bytes:
        """Apply one command."""
        return self._owner._apply(text)


class RaftNode:
    """A member of the log. Not thread-safe: one thread owns it."""

    def __init__(
        self,
        *,
        node_id: int,
        cluster_id: str,
        members: frozenset[int],
        folder: Path,
        first_boot: bool,
        state_machine: StateMachine,
        settings: RaftSettings,
        send: Callable[[int, bytes], None],
        now_s: Callable[[], float],
        rng: random.Random,
        on_fatal: Callable[[Exception], None],
        joining: bool = False,
        begun: bool = False,
        storage: Storage | None = None,
        past: Past = NO_PAST,
        wall_s: Callable[[], float] = lambda: 0.0,
    ) -> None:
        """Open or create the journal in ``folder`` and restore the state of the snapshot beside it.

        ``begun``: this node has never taken part in this log, and begins with the snapshot (:func:`beginning`).
        ``members`` and ``joining`` count at the first boot only, and are remembered: the founding members (the same on
        each of them), or for a node that joins a running cluster all its members and itself, with ``joining`` set.
        ``send`` must not block and may drop; ``now_s`` is monotonic, ``wall_s`` the time since 1970. Raises
        ClusterError when files are missing, damaged or foreign, or another release of the library is installed.
        """
        settings.validate()
        install()
        if node_id not in members:
            raise ValueError(f"node {node_id} is not among the members {sorted(members)}")
        self._node_id, self._cluster_id = node_id, cluster_id
        self._state_machine = state_machine
        self._settings = settings
        self._now_s = now_s
        self._on_fatal = on_fatal
        self._storage = storage if storage is not None else DiskStorage()
        self._snapshot_path = folder / SNAPSHOT_NAME
        self._failure = Failure()
        self._closed = self._replaying = False
        self._applied = self._snapshots_written = self._snapshots_installed = 0
        self._proposals = Proposals(
            node_id, settings, self._failure, boot=rng.getrandbits(62), now_s=now_s, applied=lambda: self._applied
        )
        self._fallback_from_s = float("inf")
        """From when on a leader steps down by times that were changed."""
        self._inbox = Inbox(frames_max=settings.inbox_frames_max, bytes_max=settings.inbox_bytes_max)
        snapshot = self._open_journal(folder, members, first_boot=first_boot, joining=joining, begun=begun)
        self._surroundings = Surroundings(now_s=now_s, rng=rng, journal=self._journal)
        try:
            reconcile(self._journal, snapshot, self._snapshot_path)
            base = self._journal.identity.members if snapshot is None else snapshot.members
            self._members = Members(self._journal, frozenset(base), self._failure, now_s)
            self._guard = self._make_guard(send, rng, wall_s, past, snapshot)
            self._raft = self._start_library(folder, snapshot)
        except BaseException:
            self._journal.close()
            raise
        self._proposals.attach(self._guard, self._raft)

    def _open_journal(
        self, folder: Path, members: frozenset[int], *, first_boot: bool, joining: bool, begun: bool
    ) -> Snapshot | None:
        """The answer is the snapshot beside it."""
        folder.mkdir(parents=True, exist_ok=True)
        identity = JournalIdentity(
            cluster_id=self._cluster_id, node_id=self._node_id, members=tuple(sorted(members)), joining=joining
        )
        snapshot = self._stored_snapshot()
        if snapshot is not None and first_boot and not begun and self._storage.read(folder / JOURNAL_NAME) is None:
            raise ClusterError(
                "folder-not-empty",
                f"{self._snapshot_path} exists without a journal; a new node needs an empty folder {folder}.",
            )
        self._journal = Journal(folder / JOURNAL_NAME, identity, self._storage, create=first_boot)
        return snapshot

    def _make_guard(
        self,
        send: Callable[[int, bytes], None],
        rng: random.Random,
        wall_s: Callable[[], float],
        past: Past,
        snapshot: Snapshot | None,
    ) -> Guard:
        return Guard(
            node_id=self._node_id,
            settings=self._settings,
            journal=self._journal,
            now_s=self._now_s,
            rng=rng,
            send=send,
            read_snapshot=self._snapshot_to_send,
            decode_snapshot=self._received_snapshot,
            on_forward=self._proposals.receive,
            on_reminder=self._reminded,
            joining=self._journal.identity.joining,
            # Who has a log for itself has promised nothing to others.
            has_forgotten=past.has_forgotten and self._members.now() != {self._node_id},
            wall_s=wall_s,
            seen=self._place_of(past.applied, snapshot),
        )

    def _start_library(self, folder: Path, snapshot: Snapshot | None) -> Any:
        settings = self._settings
        configuration = self._library_settings = SyncObjConf(
            autoTick=False,
            appendEntriesUseBatch=False,
            appendEntriesBatchSizeBytes=BATCH_BYTES,
            commandsQueueSize=2 * settings.pending_max,
            commandsWaitLeader=False,
            **_library_times(settings),
            dynamicMembershipChange=True,
            # Compaction is asked for by :meth:`_compact_if_due`, never by the library's own counting.
            logCompactionMinEntries=2**40,
            logCompactionMinTime=_NEVER_S,
            logCompactionBatchSize=65_536,
            logCompactionSplit=False,
            useFork=False,
            journalFile=str(folder / JOURNAL_NAME),
            fullDumpFile=str(self._snapshot_path),
            serializer=self._write_snapshot,
            deserializer=self._load_snapshot,
            onStateChanged=self._guard.state_changed,
            bindAddress=None,
            password=None,
        )
        with surrounded_by(self._surroundings):
            return self._first_tick(folder, snapshot, configuration)

    def _first_tick(self, folder: Path, snapshot: Snapshot | None, configuration: SyncObjConf) -> Any:
        """It restores the snapshot; nothing may be received before."""
        others = [self._guard.peer(node) for node in sorted(self._members.now() - {self._node_id})]
        raft = _Library(
            self,
            self._guard.peer(self._node_id),
            others,
            configuration,
            nodeClass=self._node_for,
            transport=self._guard,
        )
        self._guard.attach(raft)
        if self._members.now() == {self._node_id}:
            self._guard.raise_term()
            # Alone there is nobody to wait for: the library's own message asks for an election at the next tick. It
            # accepts it from its leader only, and there is none yet.
            self._guard.time_out()
        self._replaying = True
        try:
            raft.doTick(0)
        except RaftFatal as error:
            raise ClusterError("log-unusable", f"The replicated log in {folder} cannot be used: {error}") from error
        finally:
            self._replaying = False
        # A node that is alone leads, commits and applies what follows the snapshot in the same tick.
        if snapshot is not None and raft.raftLastApplied < snapshot.index:
            self._failure.remember(
                ClusterError("log-unusable", f"The library did not accept the snapshot {self._snapshot_path}.")
            )
        failure = self._failure.error
        if failure is not None:
            raise (
                failure if isinstance(failure, ClusterError) else ClusterError("log-unusable", str(failure))
            ) from failure
        return raft

    # --- driving ------------------------------------------------------------------------------------------------------

    def receive(self, sender: int, frame: bytes) -> None:
        """Take a frame from an authenticated node for the next step. Beyond the bounds it is dropped."""
        if self._failure.error is not None or self._closed:
            return
        self._inbox.put(sender, frame)

    def count_dropped_frames(self, count: int) -> None:
        """Count frames for which whoever drives this node had no room, among those for which there is none here."""
        self._inbox.dropped += count

    def step(self) -> None:
        """Do all that is due now."""
        if self._failure.error is not None or self._closed:
            return
        try:
            with surrounded_by(self._surroundings):
                self._step()
        except Exception as error:  # noqa: BLE001 (whatever it is, this node may not go on)
            self._die(error)

    def _step(self) -> None:
        for _ in range(min(len(self._inbox), FRAMES_PER_STEP_MAX)):
            sender, frame = self._inbox.take()
            try:
                message = wire.decode(frame)
            except wire.FrameError:
                self._guard.drops["unreadable frame"] += 1
                continue
            self._guard.receive(sender, message)
            self._failure.raise_if_any()
        self._guard.timer()
        self._expire()
        self._proposals.route()
        self._compact_if_due()
        # Entries that are applied in this tick have changed the membership when they were appended; applying them again
        # would bring back a change that a later entry has undone. Only a change asked for right now may take effect.
        # A leader that asks for one has none unapplied in its log.
        self._replaying = not (self._members.submitted and self._guard.is_leader)
        # What this node tells of as applied it has on its disk; the others hold it to that
        # (docs/decisions/nodes-put-back.md).
        self._journal.sync()
        try:
            self._journal.raise_floor(int(self._raft.raftLastApplied))
            self._raft.doTick(0)
        finally:
            self._replaying = self._members.submitted = False
        self._failure.raise_if_any()
        self._check_members()
        if self._guard.has_forgotten and self._state_machine.readmitted:
            # Somebody has written that after this node had forgotten, and a majority without it has it on its disks. So
            # all that it can have promised before is in the log up to there, or will never count
            # (docs/decisions/nodes-put-back.md).
            self._guard.remember()
        self._guard.flush()
        self._proposals.settle()
        self._failure.raise_if_any()

    def next_wake_s(self) -> float:
        """The latest time of the next step, if nothing is received or proposed before."""
        now = self._now_s()
        if self._failure.error is not None or self._closed:
            return now + 1.0
        alone = self.members == {self._node_id} and self._raft.raftCommitIndex < self._journal.last_index
        if self._inbox or alone or self._guard.owes_a_step:
            return now
        wake = min(self._guard.next_wake_s(), self._proposals.deadline_s)
        # With work under way the library is asked again soon; without, only messages and the guard's times matter.
        idle = self._proposals.idle and not self._members.changing and self._guard.idle
        return (
            wake if idle and self._raft.raftLastApplied >= self._raft.raftCommitIndex else min(wake, now + BUSY_STEP_S)
        )

    def replies_due_s(self) -> float | None:
        """None: whatever a peer says may matter at once. Otherwise this node leads and nobody waits for anything, so
        replies only extend its lease, and are early enough at that time: with the next heartbeat if the lease is long
        enough for that (then infinity), or soon after this node has spoken last."""
        if self._failure.error is not None or self._closed or not self._guard.is_leader or not self._guard.idle:
            return None
        waits = self._members.changing or self._inbox or not self._proposals.idle
        if waits or self._raft.raftLastApplied < self._journal.last_index:
            return None
        settings = self._settings
        if LEASE_SHARE * settings.election_timeout_s - 2 * settings.heartbeat_s >= LEASE_LEFT_S:
            return float("inf")
        return self._guard.appended_s + settings.heartbeat_s / 4

    def peer_connected(self, node_id: int) -> None:
        """The network below can reach a node now."""
        if self._failure.error is None and not self._closed:
            with surrounded_by(self._surroundings):
                self._guard.peer_connected(node_id)

    def peer_disconnected(self, node_id: int) -> None:
        """The network below has lost a node. Forwarded proposals that wait for it are sent again, to whoever leads."""
        if self._failure.error is not None or self._closed:
            return
        with surrounded_by(self._surroundings):
            self._guard.peer_disconnected(node_id)
        if node_id != self._node_id:
            self._proposals.send_again(node_id)

    def set_timing(self, *, heartbeat_ms: int, election_timeout_ms: int) -> None:
        """Speak and be patient by other times from now on. Raises ValueError as RaftSettings does.

        While the nodes differ, a patient one may keep to a leader that others have given up, or ask in vain; both end
        when all have read of the change.
        """
        former = self._settings
        fresh = replace(former, heartbeat_ms=heartbeat_ms, election_timeout_ms=election_timeout_ms)
        fresh.validate()
        self._settings = self._proposals.settings = fresh
        self._guard.set_settings(fresh)
        self._set_library_times(fresh)
        # A leader has had no answer for as long as it did not speak; by shorter times it would step down for that.
        self._library_settings.leaderFallbackTimeout = max(former.election_timeout_s_max, fresh.election_timeout_s_max)
        self._fallback_from_s = self._now_s() + former.election_timeout_s_max

    def _set_library_times(self, settings: RaftSettings) -> None:
        """The library reads these anew whenever it needs them."""
        for name, value in _library_times(settings).items():
            setattr(self._library_settings, name, value)

    def forget_leader(self, node_id: int) -> None:
        """The process of that node is certainly over; if it led, an election need not wait for its silence."""
        if self._failure.error is None and not self._closed:
            with surrounded_by(self._surroundings):
                self._guard.forget_leader(node_id)

    def use_decision(self, decision: Decision) -> None:
        """The witness has decided this (docs/decisions/tie-breakers.md)."""
        if self._failure.error is None and not self._closed:
            self._guard.use_decision(decision)

    def fail(self, error: Exception) -> None:
        """End for good, because whoever drives this node cannot go on; as after an error of its own."""
        if self._failure.error is None and not self._closed:
            self._die(error)

    def close(self) -> None:
        """Release the files. Waiting proposals end as unknown, or refused when they never left."""
        if self._closed:
            return
        self._closed = True
        if self._failure.error is None:
            with surrounded_by(self._surroundings):
                self._raft.destroy()
        self._journal.close()
        self._fail_all("the node was stopped")

    # --- proposing ----------------------------------------------------------------------------------------------------

    def propose(self, command: bytes, timeout_s: float, done: Done) -> None:
        """Have a command applied on all nodes; ``done`` is called once, during a later step or at once for a refusal.

        Without a leader the proposal waits; it is refused when it could not be sent within ``timeout_s`` seconds. An
        attempt whose answer is lost is repeated, so the state machine must recognise requests that it has applied.
        """
        refusal = self._refusal(command)
        if refusal is not None:
            tell(done, Outcome(kind=OutcomeKind.REFUSED, detail=refusal))
            return
        self._proposals.add(command, timeout_s, done)

    def _refusal(self, command: bytes) -> str | None:
        if self._failure.error is not None or self._closed:
            return "this node's log has stopped"
        if len(command) > self._settings.command_bytes_max:
            return f"the command has {len(command)} bytes; at most {self._settings.command_bytes_max} are allowed"
        if len(self._proposals) >= self._settings.pending_max:
            return f"{len(self._proposals)} proposals are waiting already; try again later"
        return None

    def _expire(self) -> None:
        if self._now_s() >= self._fallback_from_s:
            self._fallback_from_s = float("inf")
            self._set_library_times(self._settings)
        self._proposals.expire()
        self._members.expire()

    def _fail_all(self, why: str) -> None:
        self._proposals.fail_all(why)
        self._members.fail(why)

    # --- membership ---------------------------------------------------------------------------------------------------

    def add_member(self, node_id: int, done: Done) -> None:
        """Let a node count; on the leader only. From then on it is needed for majorities, so it must be reachable."""
        self._change(node_id, done, adding=True)

    def remove_member(self, node_id: int, done: Done) -> None:
        """Let a node count no longer; on the leader only, which cannot remove itself. Stop it afterwards."""
        self._change(node_id, done, adding=False)

    def _change(self, node_id: int, done: Done, *, adding: bool) -> None:
        refusal = self._change_refusal(node_id, adding=adding)
        if refusal is not None:
            tell(done, Outcome(kind=OutcomeKind.REFUSED, detail=refusal))
            return
        changed = self._members.begin(done)
        act = self._raft.addNodeToCluster if adding else self._raft.removeNodeFromCluster
        with surrounded_by(self._surroundings):
            act(self._guard.peer(node_id), changed)

    def _change_refusal(self, node_id: int, *, adding: bool) -> str | None:
        if self._failure.error is not None or self._closed:
            return "this node's log has stopped"
        if not self.is_leader_with_lease:
            leader = self.leader
            other = f"; ask node {leader}" if leader not in (None, self._node_id) else ""
            return f"node {self._node_id} is not a settled leader{other}"
        return self._members.refusal(
            node_id,
            adding=adding,
            applied=self._raft.raftLastApplied,
            decision=self._guard.decision,
            reachable=self._guard.reachable,
        )

    def _place_of(self, command: int, snapshot: Snapshot | None) -> int:
        """The index of a command by its number, or of the last entry before it that the journal has."""
        left, place = command - (snapshot.applied if snapshot is not None else 0), 0
        for entry in self._journal[0 : len(self._journal)]:
            if left <= 0:
                break
            if snapshot is None or entry[1] > snapshot.index:
                left -= is_command(entry)
                place = entry[1]
        return place

    def _node_for(self, text: str) -> RaftPeer:
        """The library's factory of nodes, called when it reads a membership entry.

        While it replays entries that are in force already it gets this node itself, which it never adds or removes.
        """
        return self._guard.peer(self._node_id if self._replaying else int(text))

    def _check_members(self) -> None:
        mine, theirs = self._members.now() - {self._node_id}, self._guard.all_others
        if mine != theirs:
            raise RaftFatal(f"the library counts {sorted(theirs)} as other members, the log says {sorted(mine)}")

    # --- state, snapshots and the end ---------------------------------------------------------------------------------

    def _apply(self, text: str) -> bytes:
        """The body of the one replicated method, called by the library in log order."""
        self._failure.raise_if_any()
        retired = self._state_machine.retired
        try:
            result = self._state_machine.apply(self._applied + 1, text.encode("latin-1"))
        except BaseException as error:
            # The library would try the same command again and again. The exception leaves its loop, and the node ends.
            self._failure.remember(error if isinstance(error, Exception) else RuntimeError(repr(error)))
            raise RaftFatal(f"command {self._applied + 1} could not be applied: {error!r}") from error
        # What follows the last command has no number; the log of the next quorum goes on with the next one.
        self._applied += 0 if retired else 1
        return result

    def _compact_if_due(self) -> None:
        settled = self._raft.raftLastApplied - self._journal.first_index
        if settled >= self._settings.compaction_entries or (
            settled >= 10 and self._journal.size_bytes > self._settings.compaction_bytes
        ):
            self._raft.forceLogCompaction()

    def _write_snapshot(self, path: str, data: tuple[Entry, Entry, Iterable[RaftPeer]]) -> None:
        """The library's serializer; it renames the file afterwards. It swallows what is raised, so it is remembered."""
        last, previous, _ = data
        try:
            snapshot = Snapshot(
                cluster_id=self._cluster_id,
                previous=previous,
                last=last,
                members=tuple(sorted(self._members.at(last[1]))),
                applied=self._applied,
                image=self._state_machine.snapshot(),
            )
            self._storage.write_synced(Path(path), encode_snapshot(snapshot))
        except Exception as error:
            self._failure.remember(error)
            raise
        # The library trims the journal in its next tick, up to exactly these entries. Until then older changes are
        # counted on top of newer members, which is harmless: for each node the last change decides.
        self._members.base = frozenset(snapshot.members)
        # The entry that admitted this node may be trimmed before anybody looks for it.
        self._guard.log_replaced(self._members.base)
        self._snapshots_written += 1

    def _load_snapshot(self, path: str) -> tuple[Entry, Entry, list[RaftPeer]]:
        """The library's deserializer, at start and when a snapshot was received; failures are remembered, as above."""
        try:
            self._storage.sync_file(Path(path))
            self._storage.sync_folder(Path(path).parent)
            snapshot = self._stored_snapshot()
            assert snapshot is not None, f"{path} has vanished"
            self._state_machine.restore(snapshot.applied, snapshot.image)
        except Exception as error:
            self._failure.remember(error)
            raise
        self._applied = snapshot.applied
        if not self._guard.installing:
            members = self._members.now()
        else:
            members = self._members.base = frozenset(snapshot.members)
            self._snapshots_installed += 1
            self._proposals.state_replaced()
        self._guard.log_replaced(frozenset(snapshot.members))
        return snapshot.last, snapshot.previous, [self._guard.peer(node) for node in sorted(members)]

    def _stored_snapshot(self) -> Snapshot | None:
        data = self._storage.read(self._snapshot_path)
        return None if data is None else decode_snapshot(data, cluster_id=self._cluster_id, source=self._snapshot_path)

    def _snapshot_to_send(self) -> tuple[Snapshot, bytes] | None:
        data = self._storage.read(self._snapshot_path)
        if data is None:
            return None
        return decode_snapshot(data, cluster_id=self._cluster_id, source=self._snapshot_path), data

    def _received_snapshot(self, blob: bytes, sender: int) -> Snapshot:
        return decode_snapshot(blob, cluster_id=self._cluster_id, source=f"received from node {sender}")

    def _die(self, error: Exception) -> None:
        self._failure.remember(error)
        cause = self._failure.error
        assert cause is not None
        self._inbox.clear()
        self._journal.close()
        self._fail_all(f"this node's log has failed: {cause}")
        self._on_fatal(cause)

    # --- what others may know -----------------------------------------------------------------------------------------

    @property
    def node_id(self) -> int:
        """This node."""
        return self._node_id

    @property
    def failure(self) -> Exception | None:
        """Why this node has stopped for good; None while it works."""
        return self._failure.error

    @property
    def has_forgotten(self) -> bool:
        """Whether this node has promised more than it knows of, so that its vote is void."""
        return self._guard.has_forgotten

    def forget(self) -> None:
        """It has turned out that it has."""
        if self._failure.error is None and not self._closed and self.members != {self._node_id}:
            with surrounded_by(self._surroundings):
                self._guard.forget()

    def remind(self, node_id: int, applied: int) -> None:
        """Tell a node that it has said that it had applied so many commands."""
        if self._failure.error is None and not self._closed:
            self._guard.say(node_id, wire.Reminder(applied))

    def _reminded(self, applied: int) -> None:
        machine = self._state_machine
        if self._guard.is_leader or machine.retired or machine.readmitted:
            # A leader has the newest log that a majority knows of, and who was admitted has read it.
            return
        last = int(self._raft.raftLastApplied)
        held = self._applied + sum(is_command(entry) for entry in self._journal[0:] if entry[1] > last)
        if held < applied and self.members != {self._node_id}:
            self._guard.forget()

    @property
    def reached(self) -> Reached:
        """How far this node has gone, as far as it is on its disk."""
        return self._journal.getCurrentTerm(), self._journal.last_term, self._journal.last_index

    @property
    def members(self) -> frozenset[int]:
        """The nodes that count, by the newest entry of the log, committed or not."""
        return self._members.now()

    @property
    def leader(self) -> int | None:
        """Who leads, as far as this node has heard; it may be mistaken."""
        return self._guard.leader() if self._failure.error is None else None

    @property
    def is_leader_with_lease(self) -> bool:
        """Whether this node certainly is the only leader now, and has applied all that was committed before it led."""
        if self._failure.error is not None or self._closed or not self._guard.is_leader:
            return False
        settled = self._journal.term_at(self._raft.raftLastApplied) == self._raft.raftCurrentTerm
        return settled and self._guard.lease_until_s() > self._now_s()

    @property
    def lease_until_s(self) -> float:
        """Until when, on this node's clock, no other node can have been elected; minus infinity without leadership."""
        return self._guard.lease_until_s()

    @property
    def applied_index(self) -> int:
        """Number of commands applied."""
        return self._applied

    def statistics(self) -> RaftStatistics:
        """Counters of this node."""
        drops = dict(self._guard.drops)
        if self._inbox.dropped:
            drops["inbox full"] = self._inbox.dropped
        return RaftStatistics(
            term=self._raft.raftCurrentTerm,
            leader=self.leader,
            is_leader=self._guard.is_leader,
            applied_index=self._applied,
            commit_index=self._raft.raftCommitIndex,
            log_first=self._journal.first_index,
            log_last=self._journal.last_index,
            journal_bytes=self._journal.size_bytes,
            pending=len(self._proposals),
            inbox_frames=len(self._inbox),
            elections_started=self._guard.elections_started,
            snapshots_written=self._snapshots_written,
            snapshots_installed=self._snapshots_installed,
            drops=tuple(sorted(drops.items())),
        )


def _library_times(settings: RaftSettings) -> dict[str, float]:
    """The times of the library, by the names of its options."""
    least = settings.election_timeout_s
    return {
        "appendEntriesPeriod": settings.heartbeat_s,
        "raftMinTimeout": least,
        "raftMaxTimeout": 1.05 * least,
        "connectionTimeout": settings.election_timeout_s_max,
        "leaderFallbackTimeout": settings.election_timeout_s_max,
    }
