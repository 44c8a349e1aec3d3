"""Quorum disk owner: claims the disk, takes over the log, renews the disk lease, and loses or releases the disk.

States::

                 election won                log read, own snapshot written
    FOLLOWING ----------------> TAKING_OVER --------------------------------> OWNER
        ^                            |                                          |
        +---- lease expired, overtaken, rejected by the device, released -------+
"""

from __future__ import annotations

from collections.abc import Generator
from dataclasses import replace
from typing import TYPE_CHECKING

from clussvc.model.errors import ClusterError
from clussvc.model.facts.nodes.devices import DiskRejectsNode, DiskReleased, DiskTakenOver, QuorumWasSwitched
from clussvc.model.ids import NodeId
from clussvc.model.quorum import NODE_NUMBER_MAX
from clussvc.quorum.disk import arbitration, layout
from clussvc.quorum.disk.applied_log import AppliedLog
from clussvc.quorum.disk.election import DiskCandidate, Elected
from clussvc.quorum.disk.encryption import DiskCipher
from clussvc.quorum.disk.followers import DiskFollowers
from clussvc.quorum.disk.health import CHECK_MS, HUNG_MS, STALE, DiskHealth
from clussvc.quorum.disk.layout import LogLocation, Superblock
from clussvc.quorum.disk.messages import (
    DiskFailed,
    DiskLost,
    DiskRewritten,
    Diverged,
    OwnerKnown,
    Read,
    Write,
    YieldDisk,
)
from clussvc.quorum.disk.owner_lease import DiskRole, OwnerLease
from clussvc.quorum.disk.owner_tracker import OwnerTracker
from clussvc.quorum.disk.reader import LogReader
from clussvc.quorum.disk.reservation import CONFLICT, DiskReservation
from clussvc.quorum.disk.scrubber import DiskScrubber
from clussvc.quorum.disk.slots import SlotAccess
from clussvc.quorum.disk.tasks import (
    RENEWING,
    RETRY_MS,
    WATCHING,
    WRITING,
    DiskContext,
    DiskOutbox,
    Request,
    Task,
    TaskScheduler,
    Withdrawn,
)
from clussvc.quorum.disk.writer import DiskLogWriter

if TYPE_CHECKING:
    import random

TAKEOVER_RETRY_MS = 10_000
"""Pause after a failure to take over the log."""
UNSUITABLE_RETRY_MS = 1_000
"""Pause after finding a disk that is unusable or belongs to another cluster."""
RESET_INDEX_JUMP = 1_000_000
"""Increase of the index when a damaged log is reset. It exceeds anything that another node can have applied."""


class ConversionInterrupted(Exception):
    """This node has converted the log, but lost the disk meanwhile. Its state may never have reached the disk."""


class DiskOwner:
    """Runs this node's disk tasks, both as a candidate and as the owner."""

    _has_converted = False

    def __init__(
        self,
        node: NodeId,
        context: DiskContext,
        lease: OwnerLease,
        applied_log: AppliedLog,
        followers: DiskFollowers,
        tracker: OwnerTracker,
        out: DiskOutbox,
        *,
        block: Superblock,
        cipher: DiskCipher,
        boot: int,
        service_started_ms: int,
        key: int,
        log_bytes_max: int,
        reset_log: bool,
        standby_reads: bool,
        rng: random.Random,
    ) -> None:
        self._node = node
        self._context = context
        self._lease = lease
        self._applied = applied_log
        self._followers = followers
        self._tracker, self._out = tracker, out
        self._block = block
        self._slots = SlotAccess(
            node,
            context,
            lease,
            block,
            boot=boot,
            service_started_ms=service_started_ms,
            key=key,
            reset=reset_log,
            rolled_back=self._replaced,
        )
        self._health = DiskHealth(out, enabled=standby_reads)
        self._reservation = DiskReservation(key)
        self._candidate = DiskCandidate(
            node, context, block, applied_log, self._slots, self._reservation, out, self._health, rng
        )
        self._reader = LogReader(block, applied_log, cipher)
        self.writer = DiskLogWriter(
            context, lease, applied_log, self._slots, block, cipher, log_bytes_max=log_bytes_max
        )
        self._scrubber = DiskScrubber(context, self._slots, self.writer, block)
        self._tasks = TaskScheduler(context, out, failed=self._failed)
        self._yielding = False
        """Whether to release the disk at the next renewal."""
        self._next_renew_ms = 0
        self._slots_before: arbitration.Slots = {}
        self._yielded_to: NodeId | None = None
        self._standby_reads = standby_reads
        self._next_check_ms = context.now_ms
        self._rival: NodeId | None = None
        """A node that claims to be the owner while this node's disk lease is valid."""
        self._rewrite_due = False
        """Whether the disk may be missing entries that this node has written as its owner."""

    # --- calls from QuorumDiskLog -------------------------------------------------------------------------------------

    def answered(self, answer: bytes | DiskFailed) -> None:
        """Handle the device's reply to the outstanding request. The reply is empty except for a read."""
        self._slots.answered(answer)
        if isinstance(answer, DiskFailed):
            self._out.put_problem(answer.code, answer.detail)
            if answer.code != CONFLICT:
                self._health.failed(answer.code, answer.detail)
            if answer.replaced:
                self._replaced()
        elif not self._health.content_is_bad:
            self._out.put_problem("", "")
        self._tasks.answered(answer)

    def begin_due(self) -> None:
        """Start the tasks that are due."""
        if self._applied.retired:
            return
        running, now_ms = self._tasks.running_priorities, self._context.now_ms
        if self._tasks.unanswered_ms >= HUNG_MS:
            self._health.failed("device-lost", f"the quorum disk has not responded for {HUNG_MS // 1000} s")
        if self._lease.role is DiskRole.FOLLOWING:
            if self._context.election_wanted and not running and now_ms >= self._candidate.next_poll_ms:
                self._tasks.begin(WATCHING, self._poll())
            elif self._checks_as_standby and not running and now_ms >= self._next_check_ms:
                self._tasks.begin(WATCHING, self._check_as_standby())
            return
        if RENEWING not in running and now_ms >= self._next_renew_ms:
            self._tasks.begin(RENEWING, self._renew())
        if self._lease.role is not DiskRole.OWNER:
            return
        if WRITING not in running and (task := self._next_writing_task()) is not None:
            self._tasks.begin(WRITING, task)
        if WATCHING not in running and now_ms >= self._next_check_ms:
            self._tasks.begin(WATCHING, self._check_as_owner())

    def _next_writing_task(self) -> Task | None:
        if self._rewrite_due:
            return self._rewrite()
        may_compact = self._context.now_ms >= self.writer.spare_unsafe_until_ms and not self._yielding
        if self.writer.key_is_outdated and may_compact:
            return self.writer.replace_log()
        if self.writer.wanted:
            return self._append()
        if self._scrubber.wanted and not self._yielding:
            return self._scrubber.step(self._still_owns)
        return None

    def issue_request(self) -> None:
        """Issue the next device request."""
        self._tasks.issue_request(self._slots.encode_write)

    def poll_now(self) -> None:
        """Poll the disk immediately."""
        self._candidate.next_poll_ms = self._context.now_ms

    def give_back(self) -> None:
        """Release the disk at the next opportunity."""
        if self._lease.role is not DiskRole.FOLLOWING:
            self._yielding = True
            self._next_renew_ms = self._context.now_ms

    def check_rival(self, node: NodeId) -> None:
        """Renew immediately, because another node claims to be the owner.

        If the disk shows that node as the successor, this node's clock was merely paused. Otherwise the two nodes use
        different disks, and this node's history is invalid.
        """
        self._rival, self._next_renew_ms = node, self._context.now_ms

    def _stop_for_rival(self) -> None:
        if self._rival is not None:
            raise Diverged(
                f"both node {self._rival} and this node own the quorum disk, so they use different copies of it"
            )

    @property
    def defends(self) -> bool:
        """Whether this node owns the disk and is not about to release it."""
        return self._lease.role is DiskRole.OWNER and not self._yielding

    @property
    def idle(self) -> bool:
        """Whether no disk task is running."""
        return not self._tasks.running_priorities

    @property
    def deadlines_ms(self) -> list[int]:
        """The times at which something is due. They may be in the past."""
        times = [*self._tasks.pauses_ms, *self.writer.deadlines_ms]
        if self._lease.role is not DiskRole.FOLLOWING:
            times += [self._lease.until_ms, self._next_renew_ms, self._followers.next_announce_ms]
        elif self._context.election_wanted and not self._applied.retired:
            times.append(self._candidate.next_poll_ms)
        return times

    def _failed(self, error: DiskFailed | ClusterError) -> None:
        """Handle a task that has failed."""
        now_ms, follows = self._context.now_ms, self._lease.role is DiskRole.FOLLOWING
        if isinstance(error, DiskFailed):
            if error.code == CONFLICT:
                self._reservation.lost()
                self._rival = None
                if not follows:
                    self.lose(DiskRejectsNode(error=error.detail))
            elif error.code != "device-lost":
                # The disk is the wrong one or is damaged, and every poll reopens it.
                self._candidate.next_poll_ms = now_ms + UNSUITABLE_RETRY_MS
            return
        # This node cannot take over or write the log. Another node may do better.
        self._out.put_problem(error.code, error.message)
        self._health.failed(error.code, error.message)
        self._candidate.next_poll_ms = now_ms + (UNSUITABLE_RETRY_MS if error.code == STALE else TAKEOVER_RETRY_MS)
        if error.code == "device-unsuitable" and not follows:
            # The disk now belongs to something else, so not even this node's slot may be written.
            self.lose(error.message)
        self._yielding = self._lease.role is not DiskRole.FOLLOWING

    # --- checking that the disk is still the same -------------------------------------------------------------------

    @property
    def _checks_as_standby(self) -> bool:
        return self._standby_reads and not self._context.election_wanted

    def _check_as_standby(self) -> Task:
        """Read the slots, so that a problem with the disk is reported before this node has to take it over."""
        self._next_check_ms = self._context.now_ms + CHECK_MS
        yield from self._candidate.read_current(self._slots_in_use)
        self._health.passed(has_owner=self._tracker.leader is not None)

    def _check_as_owner(self) -> Task:
        """Read back the end of the log, to detect a restore that overwrote the log after it had overwritten
        the slots.
        """
        self._next_check_ms = self._context.now_ms + CHECK_MS
        if not (yield from self.writer.end_is_intact()):
            self._replaced()

    def _replaced(self) -> None:
        """Handle a disk that was replaced by another file or device, or rolled back."""
        self._candidate.disk_replaced()
        if self._lease.role is not DiskRole.FOLLOWING:
            self._rewrite_due = True
            self._next_renew_ms = min(self._next_renew_ms, self._context.now_ms + RETRY_MS)

    def _rewrite(self) -> Task:
        """Write the whole state again. The owner has every acknowledged entry, so nothing is lost."""
        self._rewrite_due = False
        try:
            yield from self.writer.replace_log()
        except DiskFailed:
            self._rewrite_due = True
            raise
        if not self._rewrite_due:
            self._out.put(DiskRewritten())

    @property
    def _slots_in_use(self) -> int:
        return min(NODE_NUMBER_MAX, max(self._applied.state.highest_node, self._node))

    def _is_overtaken(self, slots: arbitration.Slots, epoch: int) -> bool:
        return arbitration.overtaken(slots, self._node, epoch) or arbitration.claimed_twice(slots, self._node, epoch)

    # --- claiming and taking over -----------------------------------------------------------------------------------

    def _poll(self) -> Task:
        """Poll the disk once, and claim it if this node is elected."""
        elected = yield from self._candidate.poll()
        if elected is not None:
            yield from self._claim(elected)

    def _claim(self, elected: Elected) -> Task:
        """Fence off the previous owner, write the claim and take over the log."""
        lease, epoch = self._lease, elected.epoch
        yield from self._reservation.acquire(elected.former, elected.slots)
        began_ms, hold_ms, pair = (
            self._context.now_ms,
            self._context.timing.hold_ms,
            arbitration.pair_for(elected.slots),
        )
        lease.claimed_ms = began_ms
        yield from self._slots.write(lambda mine: replace(mine, wants=False, epoch=epoch, held=True, pair=pair))
        written_ms = self._slots.mine.hold_ms
        slots = yield from self._slots.read()
        if self._is_overtaken(slots, epoch):
            raise Withdrawn
        lease.role, lease.epoch = DiskRole.TAKING_OVER, epoch
        lease.until_ms = began_ms + min(hold_ms, written_ms)
        self._next_renew_ms = began_ms + self._context.timing.renew_ms
        lease.previous_owner = elected.former.node if elected.former is not None else None
        lease.previous_over_ms = elected.former_over_ms
        self._slots_before, self._yielded_to, self._yielding = {}, None, False
        self._rewrite_due = False
        try:
            yield from self._take_over(arbitration.log_of(slots))
        except DiskFailed, Withdrawn:
            # Release the disk at the next renewal. Another node may do better.
            if lease.role is DiskRole.TAKING_OVER:
                self._yielding = True
            raise

    def _take_over(self, location: LogLocation | None) -> Task:
        if self._has_converted:
            raise ConversionInterrupted
        if location is not None:
            try:
                yield from self._reader.read(location)
            except ClusterError as error:
                if error.code != "quorum-damaged" or not self._slots.reset_wanted:
                    raise
                self._reset_log(location)
            except Diverged:
                if not self._slots.reset_wanted:
                    raise
                self._reset_log(location)
        self._slots.reset_wanted = False
        if self._applied.retired:
            # The log has just revealed that the cluster switched to another quorum.
            self.retire()
            return
        if self._applied.state.needs_conversion:
            self._has_converted = True
            self._applied.restore(self._applied.index + 1, self._applied.state.snapshot())
        yield from self.writer.write_snapshot(location, generation=0, area=2 * self._slots.mine.pair)
        if self._lease.role is not DiskRole.TAKING_OVER:
            return
        self._lease.role = DiskRole.OWNER
        self._tracker.lead(self._node, self._lease.epoch)
        self._followers.begin()
        self._out.put(OwnerKnown(node=self._node))
        self._out.put(self._lease.event)

    def _reset_log(self, location: LogLocation) -> None:
        """Reset the log to this node's state, as the administrator requested. Other entries of the damaged log are
        lost.

        The index jumps ahead, so that every other node installs the snapshot regardless of what it has applied.
        """
        snapshot = self._applied.state.snapshot_for_reset()
        if not snapshot:
            raise ClusterError(
                "quorum-damaged",
                "this node has no configuration from which to recreate the log on the quorum disk; start another "
                "node with --resetquorumlog",
            )
        index = max(location.tail_index, location.image_index, self._applied.index) + RESET_INDEX_JUMP
        self._applied.restore(index, snapshot)

    # --- owning -----------------------------------------------------------------------------------------------------

    def _append(self) -> Task:
        yield from self.writer.append(self._still_owns)
        if self._applied.retired:
            self.retire()

    def _still_owns(self) -> Generator[Request, bytes, bool]:
        """Read the slots, and end the ownership unless every later owner will find what this node has written.

        The disk lease does not prove that, because the clock of a paused virtual machine may have stopped.
        """
        while True:
            try:
                slots = yield from self._slots.read(self._slots_in_use)
                break
            except DiskFailed as failure:
                if failure.code == CONFLICT:
                    raise
            except ClusterError as error:
                self.lose(error.message)
                raise
        return not self._lose_if_overtaken(slots, self._lease.epoch)

    def _lose_if_overtaken(self, slots: arbitration.Slots, epoch: int) -> bool:
        if not self._is_overtaken(slots, epoch):
            return False
        self._rival = None
        self.lose(DiskTakenOver())
        return True

    def _renew(self) -> Task:
        """Renew the disk lease: write this node's slot, then read the others."""
        began_ms, epoch, hold_ms = self._context.now_ms, self._lease.epoch, self._context.timing.hold_ms
        self._next_renew_ms = began_ms + self._context.timing.renew_ms
        had_rival = self._rival is not None
        if self._yielding:
            yield from self._slots.write(lambda mine: replace(mine, held=False, wants=False))
            yield from self._reservation.release()
            self.lose(DiskReleased())
            return
        try:
            yield from self._slots.write(self.writer.with_tail)
            # Use the disk lease stored in the slot, which is how long other nodes wait. The timing may have changed
            # during the write.
            written_ms = self._slots.mine.hold_ms
            slots = yield from self._slots.read(self._slots_in_use)
        except DiskFailed as failure:
            if failure.code == "device-lost":
                self._next_renew_ms = self._context.now_ms + RETRY_MS
            raise
        if self._lose_if_overtaken(slots, epoch):
            return
        if had_rival:
            self._stop_for_rival()
        self._lease.until_ms = max(self._lease.until_ms, began_ms + min(hold_ms, written_ms))
        if self._lease.role is DiskRole.OWNER:
            self._out.put(replace(self._lease.event, renewal_ms=self._context.now_ms - began_ms))
            self._health.passed(has_owner=True)
            self._consider_yielding(slots)

    def _consider_yielding(self, slots: arbitration.Slots) -> None:
        better = arbitration.better_connected_node(slots, self._slots_before, self._node)
        self._slots_before = slots
        demanded = better is not None and slots[better].client_networks == arbitration.DEMANDS_DISK
        if self._context.client_networks and not demanded:
            better = None
        if better is not None and better != self._yielded_to:
            self._out.put(YieldDisk(to=better))
        self._yielded_to = better

    # --- losing and leaving the disk ----------------------------------------------------------------------------------

    def lose(self, because: str) -> None:
        """End this node's ownership of the disk."""
        self._stop_for_rival()
        lease, was_owner = self._lease, self._lease.role is DiskRole.OWNER
        lease.role = DiskRole.FOLLOWING
        lease.bound_until_ms, lease.until_ms = lease.until_ms, -1
        self._yielding = False
        self._candidate.reset()
        self._tasks.cancel_all()
        self.writer.fail(because)
        if was_owner:
            self._tracker.forget_owner()
            self._out.put(DiskLost(because=because))

    def retire(self) -> None:
        """Stop after the log's last entry.

        Other nodes get that entry from this node, from nodes that already use the new quorum, or from the disk, whose
        log stays until all nodes have it (:mod:`clussvc.consensus.disk.erasure`).
        """
        held = self._lease.role is not DiskRole.FOLLOWING
        if self._lease.role is DiskRole.OWNER:
            self._followers.send_last_entries()
        if held:
            self.lose(QuorumWasSwitched())
            self._tasks.begin(RENEWING, self._leave())
        self._tracker.forget_owner()

    def _leave(self) -> Task:
        """Mark the disk as free. If that fails, reusing the disk requires /force."""
        yield from self._slots.write(lambda mine: replace(mine, held=False, wants=False))
        data = yield Read(sector=0, count=1)
        block = layout.decode_superblock(data)
        if block is not None and block.disk == self._block.disk:
            yield Write(sector=0, data=layout.encode_superblock(replace(block, left=True)))
        yield from self._reservation.clear()
