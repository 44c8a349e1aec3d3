"""The replicated log on a quorum disk: one node's state machine, with no device, clock or socket.

The inputs are device replies, messages from other nodes and the time. :meth:`QuorumDiskLog.take` returns the resulting
actions. This module connects the parts:

* ``tasks`` schedules device requests.
* ``slots`` and ``reservation`` manage this node's records on the disk.
* ``election`` and ``owner`` win and keep ownership.
* ``reader`` and ``writer`` access the log on the disk, through ``encryption``. ``scrubber`` overwrites earlier logs.
* ``followers`` and ``owner_tracker`` are the sending and receiving ends of replication.

Invariants:

* An entry is applied, acknowledged and replicated only after the device has reported it durable, a later read has shown
  no later epoch, and only if the disk lease is still valid. The outcome of any other written entry is unknown.
* A disk lease starts when the slot write is issued. It counts only after a later read has shown no election for a later
  epoch.
* A log is continued only after it has been read to its end. A damaged log is never taken over.
* A switch to another quorum is the log's last entry. A node that has applied it *retires*: it no longer owns, grants,
  appends, applies or stands for election, and it releases the disk (docs/decisions/change-of-quorum.md).
* Every node applies every entry in order, without gaps, and only on top of the same history. A node whose history
  differs from the owner's, or that meets a second owner, raises Diverged (docs/decisions/quorum-disk.md).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, assert_never

from clussvc.model.facts.nodes.devices import DiskHasOtherOwner, DiskLeaseExpired
from clussvc.model.ids import NodeId
from clussvc.model.quorum import NODE_NUMBER_MAX
from clussvc.model.settings import DiskTiming
from clussvc.quorum.disk import layout
from clussvc.quorum.disk.applied_log import AppliedLog
from clussvc.quorum.disk.encryption import DiskCipher
from clussvc.quorum.disk.followers import DiskFollowers
from clussvc.quorum.disk.layout import BATCH_BYTES_MAX, Superblock
from clussvc.quorum.disk.messages import (
    Ack,
    CommandCallback,
    DiskAction,
    DiskFailed,
    DiskStateMachine,
    Entries,
    Forward,
    ForwardResult,
    LogMark,
    LogMessage,
    OwnerAnnouncement,
    ProposalResult,
    SlotWritten,
    SnapshotChunk,
)
from clussvc.quorum.disk.owner import DiskOwner
from clussvc.quorum.disk.owner_lease import DiskRole, OwnerLease
from clussvc.quorum.disk.owner_tracker import OwnerTracker
from clussvc.quorum.disk.proposals import ForwardedCommands, PendingCommand
from clussvc.quorum.disk.tasks import DiskContext, DiskOutbox
from clussvc.quorum.disk.writer import QUORUM_CHANGED

if TYPE_CHECKING:
    import random

FORWARDED_MS = 10_000
"""How long a command forwarded by another node may wait for the disk."""


class QuorumDiskLog:
    """One node's quorum disk log. Not thread-safe. ``now_ms`` must never decrease."""

    def __init__(
        self,
        *,
        node: NodeId,
        boot: int,
        key: int,
        superblock: Superblock,
        cipher: DiskCipher,
        timing: DiskTiming,
        state: DiskStateMachine,
        index: int,
        log_bytes_max: int,
        rng: random.Random,
        now_ms: int,
        service_started_ms: int | None = None,
        reset_log: bool = False,
        standby_reads: bool = True,
    ) -> None:
        """Create the log.

        ``key`` is the persistent reservation key, or 0 if the device has no reservations. ``index`` is the last entry
        in ``state``. ``service_started_ms`` is given by a service that switches to this disk while running. With
        ``reset_log``, a damaged log is replaced by ``state``. ``standby_reads`` is whether a node can read the disk
        while another node owns it.
        """
        assert 1 <= node <= NODE_NUMBER_MAX
        self._node = node
        self._boot = boot
        self._context = DiskContext(now_ms=now_ms, timing=timing)
        self._out = DiskOutbox()
        self._lease = OwnerLease()
        self._forwarded = ForwardedCommands(self._context, boot)
        self._applied = AppliedLog(state, index, applied=self._forwarded.applied)
        self._followers = DiskFollowers(self._context, self._lease, self._applied, self._out)
        self._tracker = OwnerTracker(self._context, self._applied, self._forwarded, self._out)
        self._owner = DiskOwner(
            node,
            self._context,
            self._lease,
            self._applied,
            self._followers,
            self._tracker,
            self._out,
            block=superblock,
            cipher=cipher,
            boot=boot,
            service_started_ms=now_ms if service_started_ms is None else service_started_ms,
            key=key,
            log_bytes_max=log_bytes_max,
            reset_log=reset_log,
            standby_reads=standby_reads,
            rng=rng,
        )

    # --- inputs -------------------------------------------------------------------------------------------------------

    def answered(self, answer: bytes | DiskFailed, *, now_ms: int) -> None:
        """Handle the device's reply to the outstanding request. The reply is empty except for a read."""
        self._advance_clock(now_ms)
        self._owner.answered(answer)
        self._pump()

    def tick(self, *, now_ms: int) -> None:
        """Advance the time. Call this after all pending input has been delivered."""
        self._advance_clock(now_ms)
        if self._tracker.leader not in (None, self._node) and self._tracker.timed_out:
            self._tracker.forget_owner()
        self._pump()

    def contest(self, *, wanted: bool, client_networks: int, now_ms: int) -> None:
        """Set whether to poll the disk and take it over if possible, and how many client networks work here."""
        self._advance_clock(now_ms)
        if wanted and not self._context.election_wanted:
            self._owner.poll_now()
        self._context.election_wanted, self._context.client_networks = wanted, client_networks
        self._pump()

    def give_back(self, *, now_ms: int) -> None:
        """Release the disk. The caller must run no resources and grant no more leases."""
        self._advance_clock(now_ms)
        self._owner.give_back()
        self._pump()

    def set_log_bytes(self, log_bytes_max: int, *, now_ms: int) -> None:
        """Set the size at which the log is compacted into a snapshot."""
        self._advance_clock(now_ms)
        self._owner.writer.limit(log_bytes_max)
        self._pump()

    def set_timing(self, timing: DiskTiming, *, now_ms: int) -> None:
        """Switch to another timing. The current disk lease keeps its expiry time."""
        self._advance_clock(now_ms)
        self._context.timing = timing
        self._pump()

    def propose(self, command: bytes, *, timeout_ms: int, done: CommandCallback, now_ms: int) -> None:
        """Propose a command. ``done`` is called with the result."""
        self._advance_clock(now_ms)
        leader = self._tracker.leader
        waiting = PendingCommand(command=command, done=done, deadline_ms=now_ms + timeout_ms)
        if self._applied.retired:
            done(ProposalResult.NOT_APPLIED, QUORUM_CHANGED)
        elif layout.batch_bytes([command]) > BATCH_BYTES_MAX:
            done(ProposalResult.NOT_APPLIED, f"a command of {len(command)} bytes is too long for the log")
        elif self._lease.role is DiskRole.OWNER:
            self._owner.writer.enqueue(waiting)
        elif leader is None or leader not in self._followers:
            done(ProposalResult.NOT_APPLIED, "no owner of the quorum disk is known")
        elif self._forwarded.full:
            done(ProposalResult.NOT_APPLIED, "too many proposals of this node are pending")
        else:
            request = self._forwarded.add(waiting)
            self._followers.send(leader, Forward(boot=self._boot, request=request, command=command))
        self._pump()

    def peer_connected(self, node: NodeId, *, now_ms: int) -> None:
        """Record that a connection to another node is open."""
        self._advance_clock(now_ms)
        if self._applied.retired:
            return
        self._followers.connect(node)
        if self._lease.role is DiskRole.OWNER:
            self._followers.announce(node)
        self._pump()

    def peer_disconnected(self, node: NodeId, *, now_ms: int) -> None:
        """Record that the connection to another node has closed."""
        self._advance_clock(now_ms)
        self._followers.disconnect(node)
        if node == self._tracker.leader:
            self._tracker.forget_owner()
        self._pump()

    def received(self, sender: NodeId, message: LogMessage, *, now_ms: int) -> None:
        """Handle a message from another node. ``sender`` must be authenticated."""
        self._advance_clock(now_ms)
        if self._applied.retired and not isinstance(message, Forward):
            return
        match message:
            case OwnerAnnouncement():
                self._accept_owner(sender, message.epoch)
            case Entries():
                self._receive_entries(sender, message)
            case SnapshotChunk():
                self._receive_snapshot(sender, message)
            case Ack():
                if self._lease.role is DiskRole.OWNER:
                    self._followers.confirm(sender, message)
            case Forward():
                self._receive_forward(sender, message)
            case ForwardResult():
                self._forwarded.answered(message, applied_index=self._applied.index)
            case LogMark():
                if (sender, message.epoch) == (self._tracker.leader, self._tracker.epoch):
                    self._applied.check_mark(message.index, message.mark)
            case SlotWritten():
                if (sender, message.epoch) == (self._tracker.leader, self._tracker.epoch):
                    self._context.owner_wrote = sender, message.counter
            case _:
                assert_never(message)
        self._pump()

    # --- outputs ------------------------------------------------------------------------------------------------------

    def take(self) -> list[DiskAction]:
        """Return and clear the pending actions, in order."""
        return self._out.take()

    @property
    def deadline_ms(self) -> int:
        """When the next :meth:`tick` is due."""
        now_ms = self._context.now_ms
        return max(now_ms + 1, min([now_ms + 1_000, *self._owner.deadlines_ms, *self._forwarded.deadlines_ms]))

    @property
    def role(self) -> DiskRole:
        """This node's current role on the disk."""
        return self._lease.role

    @property
    def epoch(self) -> int:
        """The current or last epoch in which this node was the owner."""
        return self._lease.epoch

    @property
    def index(self) -> int:
        """The last entry that this node has applied."""
        return self._applied.index

    @property
    def finished(self) -> bool:
        """Whether the log has retired and no work remains."""
        return self._applied.retired and self._owner.idle

    @property
    def leader(self) -> NodeId | None:
        """The disk's owner, as far as this node knows."""
        return self._tracker.leader

    # --- time -------------------------------------------------------------------------------------------------------

    def _advance_clock(self, now_ms: int) -> None:
        """Advance the time and expire the disk lease. Every input does this first."""
        assert now_ms >= self._context.now_ms, (now_ms, self._context.now_ms)
        self._context.now_ms = now_ms
        if self._lease.role is not DiskRole.FOLLOWING and now_ms >= self._lease.until_ms:
            self._owner.lose(DiskLeaseExpired())
        self._forwarded.expire()
        self._owner.writer.expire()

    def _pump(self) -> None:
        """Start the tasks that are due, and issue the next device request."""
        self._owner.begin_due()
        if self._lease.role is DiskRole.OWNER:
            self._followers.serve()
        self._owner.issue_request()

    # --- messages from other nodes ------------------------------------------------------------------------------------

    def _accept_owner(self, sender: NodeId, epoch: int) -> bool:
        """Handle the sender's claim to be the owner. Return False if a later owner is known."""
        role = self._lease.role
        if self._check_rival(sender, epoch):
            return False
        # A restored disk may have an owner with an earlier epoch than this node has seen.
        leaderless = role is DiskRole.FOLLOWING and self._tracker.leader is None and self._tracker.timed_out
        if (epoch < self._tracker.epoch and not leaderless) or (role is DiskRole.OWNER and epoch <= self._lease.epoch):
            return False
        if role is not DiskRole.FOLLOWING and epoch > self._lease.epoch:
            self._owner.lose(DiskHasOtherOwner())
        self._tracker.record_contact()
        self._tracker.follow(sender, epoch)
        self._followers.send(sender, Ack(epoch=epoch, index=self._applied.index))
        return True

    def _check_rival(self, sender: NodeId, epoch: int) -> bool:
        """Return whether the sender is a second owner that takes precedence: by later epoch, then by lower
        node number.
        """
        rival = self._owner.defends and (epoch, self._node) > (self._lease.epoch, sender)
        if rival:
            self._owner.check_rival(sender)
        return rival

    def _is_from_owner(self, sender: NodeId, epoch: int) -> bool:
        if (sender, epoch) != (self._tracker.leader, self._tracker.epoch):
            return self._accept_owner(sender, epoch)
        self._tracker.record_contact()
        return True

    def _receive_entries(self, sender: NodeId, entries: Entries) -> None:
        applied_log = self._applied
        if self._is_from_owner(sender, entries.epoch) and entries.first_index <= applied_log.index + 1:
            for number, command in enumerate(entries.commands):
                if entries.first_index + number == applied_log.index + 1 and not applied_log.retired:
                    applied_log.apply(applied_log.index + 1, command)
            self._followers.send(sender, Ack(epoch=entries.epoch, index=applied_log.index))
            if applied_log.retired:
                self._owner.retire()

    def _receive_snapshot(self, sender: NodeId, chunk: SnapshotChunk) -> None:
        if self._is_from_owner(sender, chunk.epoch) and self._tracker.add_chunk(chunk):
            self._followers.send(sender, Ack(epoch=chunk.epoch, index=self._applied.index))

    def _receive_forward(self, sender: NodeId, forward: Forward) -> None:
        def done(fate: ProposalResult, detail: str) -> None:
            answer = ForwardResult(
                boot=forward.boot, request=forward.request, fate=fate, index=waiting.index, detail=detail
            )
            self._followers.send(sender, answer)

        waiting = PendingCommand(command=forward.command, done=done, deadline_ms=self._context.now_ms + FORWARDED_MS)
        if self._lease.role is not DiskRole.OWNER:
            done(ProposalResult.NOT_APPLIED, "this node does not own the quorum disk")
        elif layout.batch_bytes([forward.command]) > BATCH_BYTES_MAX:
            done(ProposalResult.NOT_APPLIED, "the command is too long for the log")
        else:
            self._owner.writer.enqueue(waiting)
