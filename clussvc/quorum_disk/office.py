"""Owning the quorum disk: claiming it, taking the log over, renewing the hold, and losing or leaving it.

```
               contest won                    log read, own image written
  FOLLOWING ----------------> TAKING_OVER ---------------------------------> OWNER
      ^                            |                                            |
      +---- hold over, overtaken, refused by the device, given back ------------+
```
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.quorum import NODE_NUMBER_MAX
from clussvc.quorum_disk import arbitration, layout
from clussvc.quorum_disk.contest import Candidate, Chosen
from clussvc.quorum_disk.followers import Followers
from clussvc.quorum_disk.following import Following
from clussvc.quorum_disk.health import CHECK_MS, HUNG_MS, STALE, DiskHealth
from clussvc.quorum_disk.history import History
from clussvc.quorum_disk.layout import LogPlace, Superblock
from clussvc.quorum_disk.messages import DiskFailed, DiskRewritten, Diverged, GiveWay, Lost, OwnerKnown, Read, Write
from clussvc.quorum_disk.reading import LogReader
from clussvc.quorum_disk.reservation import CONFLICT, Reservation
from clussvc.quorum_disk.slots import SlotAccess
from clussvc.quorum_disk.tasks import (
    RENEWING,
    RETRY_MS,
    WATCHING,
    WRITING,
    Outbox,
    Present,
    Task,
    Tasks,
    Withdrawn,
)
from clussvc.quorum_disk.tenure import Role, Tenure
from clussvc.quorum_disk.writing import LEFT, LogWriter

if TYPE_CHECKING:
    import random

HOPELESS_MS = 10_000
"""Pause after a log that could not be taken over."""
UNSUITABLE_MS = 1_000
"""Pause after a disk was found that is not the cluster's, or cannot be used."""
RESET_LEAP = 1_000_000
"""By how much the index grows when a damaged log is given up: more than any node can have applied besides."""


class Office:
    """What this node does as the owner, and to become it."""

    def __init__(
        self,
        node: NodeId,
        present: Present,
        tenure: Tenure,
        history: History,
        followers: Followers,
        following: Following,
        out: Outbox,
        *,
        block: Superblock,
        boot: int,
        born_ms: int,
        key: int,
        log_bytes_max: int,
        reset_log: bool,
        standby_reads: bool,
        rng: random.Random,
    ) -> None:
        self._node = node
        self._present = present
        self._tenure = tenure
        self._history = history
        self._followers = followers
        self._following = following
        self._out = out
        self._block = block
        self._slots = SlotAccess(
            node,
            present,
            tenure,
            block,
            boot=boot,
            born_ms=born_ms,
            key=key,
            reset=reset_log,
            rolled_back=self._replaced,
        )
        self._health = DiskHealth(out, enabled=standby_reads)
        self._reservation = Reservation(key)
        self._candidate = Candidate(
            node, present, block, history, self._slots, self._reservation, out, self._health, rng
        )
        self._reader = LogReader(block, history)
        self.writer = LogWriter(present, tenure, history, self._slots, block, log_bytes_max=log_bytes_max)
        self._tasks = Tasks(present, out, failed=self._failed)
        self._yielding = False
        """Whether the disk is given back at the next renewal."""
        self._next_renew_ms = 0
        self._slots_before: arbitration.Slots = {}
        self._gave_way_to: NodeId | None = None
        self._standby_reads = standby_reads
        self._next_check_ms = present.now_ms
        self._rival: NodeId | None = None
        """A node that claims to be the owner while this node's hold runs."""
        self._rewrite_due = False
        """Whether the disk may lack entries that this node, its owner, has written."""

    # --- the turns of the log ---------------------------------------------------------------------------------------

    def answered(self, answer: bytes | DiskFailed) -> None:
        """What the device says to the request under way; empty for everything but a read."""
        self._slots.answered(answer)
        if isinstance(answer, DiskFailed):
            self._out.put_trouble(answer.code, answer.detail)
            if answer.code != CONFLICT:
                self._health.failed(answer.code, answer.detail)
            if answer.replaced:
                self._replaced()
        elif not self._health.content_is_bad:
            self._out.put_trouble("", "")
        self._tasks.answered(answer)

    def begin_due(self) -> None:
        """Begin the tasks whose time has come."""
        if self._history.retired:
            return
        under_way, now_ms = self._tasks.under_way, self._present.now_ms
        if self._tasks.unanswered_ms >= HUNG_MS:
            self._health.failed("device-lost", f"the quorum disk has not answered for {HUNG_MS // 1000} s")
        if self._tenure.role is Role.FOLLOWING:
            if self._present.contest_wanted and not under_way and now_ms >= self._candidate.next_look_ms:
                self._tasks.begin(WATCHING, self._look())
            elif self._checks_as_standby and not under_way and now_ms >= self._next_check_ms:
                self._tasks.begin(WATCHING, self._check_as_standby())
            return
        if RENEWING not in under_way and now_ms >= self._next_renew_ms:
            self._tasks.begin(RENEWING, self._renew())
        if self._tenure.role is not Role.OWNER:
            return
        if WRITING not in under_way and (self._rewrite_due or self.writer.wanted):
            self._tasks.begin(WRITING, self._rewrite() if self._rewrite_due else self._append())
        if WATCHING not in under_way and now_ms >= self._next_check_ms:
            self._tasks.begin(WATCHING, self._check_as_owner())

    def ask(self) -> None:
        """Give the device its next request."""
        self._tasks.ask(self._slots.spell)

    def look_now(self) -> None:
        """Look after the disk without a pause."""
        self._candidate.next_look_ms = self._present.now_ms

    def give_back(self) -> None:
        """Let another node have the disk."""
        if self._tenure.role is not Role.FOLLOWING:
            self._yielding = True
            self._next_renew_ms = self._present.now_ms

    def meet_rival(self, node: NodeId) -> None:
        """Renew at once. If the disk shows the other node as successor, only this node's clock has stood still. If it
        does not, the two use different disks, and this node's history is void."""
        self._rival, self._next_renew_ms = node, self._present.now_ms

    def _stop_for_rival(self) -> None:
        if self._rival is not None:
            raise Diverged(
                f"node {self._rival} owns the quorum disk while this node does too: the two use different copies of the"
                " disk"
            )

    @property
    def defends(self) -> bool:
        """Whether this node owns the disk and is not about to give it back."""
        return self._tenure.role is Role.OWNER and not self._yielding

    @property
    def idle(self) -> bool:
        """Whether nothing is to be done with the disk."""
        return not self._tasks.under_way

    @property
    def deadlines_ms(self) -> list[int]:
        """When something is due; it may be past."""
        times = [*self._tasks.pauses_ms, *self.writer.deadlines_ms]
        if self._tenure.role is not Role.FOLLOWING:
            times += [self._tenure.hold_until_ms, self._next_renew_ms, self._followers.next_speech_ms]
        elif self._present.contest_wanted and not self._history.retired:
            times.append(self._candidate.next_look_ms)
        return times

    def _failed(self, error: DiskFailed | ClusterError) -> None:
        """A task has ended before its time."""
        now_ms, follows = self._present.now_ms, self._tenure.role is Role.FOLLOWING
        if isinstance(error, DiskFailed):
            if error.code == CONFLICT:
                self._reservation.lost()
                self._rival = None
                if not follows:
                    self.lose(f"the quorum disk refuses this node: {error.detail}")
            elif error.code != "device-lost":
                # It is another disk, or a damaged one, and each look opens it anew.
                self._candidate.next_look_ms = now_ms + UNSUITABLE_MS
            return
        # The log cannot be taken over, or not be written any more: another node may fare better.
        self._out.put_trouble(error.code, error.message)
        self._health.failed(error.code, error.message)
        self._candidate.next_look_ms = now_ms + (UNSUITABLE_MS if error.code == STALE else HOPELESS_MS)
        if error.code == "device-unsuitable" and not follows:
            # It is another one's disk by now; not even this node's slot may be written there.
            self.lose(error.message)
        self._yielding = self._tenure.role is not Role.FOLLOWING

    # --- checking that the disk is still the same -------------------------------------------------------------------

    @property
    def _checks_as_standby(self) -> bool:
        return self._standby_reads and not self._present.contest_wanted

    def _check_as_standby(self) -> Task:
        """Read the slots, so that a disk which this node could not take over is reported before that is needed."""
        self._next_check_ms = self._present.now_ms + CHECK_MS
        yield from self._candidate.read_current(self._slots_in_use)
        self._health.passed(has_owner=self._following.leader is not None)

    def _check_as_owner(self) -> Task:
        """Detect a restore that overwrote the log after it had passed the slots."""
        self._next_check_ms = self._present.now_ms + CHECK_MS
        if not (yield from self.writer.end_is_intact()):
            self._replaced()

    def _replaced(self) -> None:
        """The disk is another file or device now, or has gone back to an earlier state."""
        self._candidate.disk_replaced()
        if self._tenure.role is not Role.FOLLOWING:
            self._rewrite_due = True
            self._next_renew_ms = min(self._next_renew_ms, self._present.now_ms + RETRY_MS)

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
        return min(NODE_NUMBER_MAX, max(self._history.state.highest_node, self._node))

    def _is_overtaken(self, slots: arbitration.Slots, epoch: int) -> bool:
        return arbitration.overtaken(slots, self._node, epoch) or arbitration.claimed_twice(slots, self._node, epoch)

    # --- claiming and taking over -----------------------------------------------------------------------------------

    def _look(self) -> Task:
        """Look after the disk once, and take it if this node is chosen."""
        chosen = yield from self._candidate.look()
        if chosen is not None:
            yield from self._claim(chosen)

    def _claim(self, chosen: Chosen) -> Task:
        """This node is chosen: shut the owner before it out, say that the disk is taken, and read the log."""
        tenure, epoch = self._tenure, chosen.epoch
        yield from self._reservation.take(chosen.former, chosen.slots)
        began_ms, hold_ms, pair = self._present.now_ms, self._present.timing.hold_ms, arbitration.pair_for(chosen.slots)
        tenure.claimed_ms = began_ms
        yield from self._slots.say(lambda mine: replace(mine, wants=False, epoch=epoch, held=True, pair=pair))
        said_ms = self._slots.mine.hold_ms
        slots = yield from self._slots.read()
        if self._is_overtaken(slots, epoch):
            raise Withdrawn
        tenure.role, tenure.epoch = Role.TAKING_OVER, epoch
        tenure.hold_until_ms = began_ms + min(hold_ms, said_ms)
        self._next_renew_ms = began_ms + self._present.timing.renew_ms
        tenure.before = chosen.former.node if chosen.former is not None else None
        tenure.before_over_ms = chosen.former_over_ms
        self._slots_before, self._gave_way_to, self._yielding = {}, None, False
        self._rewrite_due = False
        try:
            yield from self._take_over(arbitration.log_of(slots))
        except (DiskFailed, Withdrawn):
            # Give it back at the next renewal; somebody else may fare better with it.
            if tenure.role is Role.TAKING_OVER:
                self._yielding = True
            raise

    def _take_over(self, place: LogPlace | None) -> Task:
        if place is not None:
            try:
                yield from self._reader.read(place)
            except ClusterError as error:
                if error.code != "quorum-damaged" or not self._slots.reset_wanted:
                    raise
                self._begin_anew(place)
            except Diverged:
                if not self._slots.reset_wanted:
                    raise
                self._begin_anew(place)
        self._slots.reset_wanted = False
        if self._history.retired:
            # The cluster has another quorum, of which this node has just read.
            self.retire()
            return
        yield from self.writer.write_image(generation=0, area=2 * self._slots.mine.pair)
        if self._tenure.role is not Role.TAKING_OVER:
            return
        self._tenure.role = Role.OWNER
        self._following.lead(self._node, self._tenure.epoch)
        self._followers.begin()
        self._out.put(OwnerKnown(node=self._node))
        self._out.put(self._tenure.held)

    def _begin_anew(self, place: LogPlace) -> None:
        """An administrator has said so: what this node has goes on, and what the damaged log had besides is given up.

        The index leaps, so that every other node takes the image, whatever it has applied.
        """
        image = self._history.state.snapshot_for_reset()
        if not image:
            raise ClusterError(
                "quorum-damaged",
                "this node has no configuration from which the log on the quorum disk could be made anew; start another"
                " node with --resetquorumlog",
            )
        index = max(place.tail_index, place.image_index, self._history.index) + RESET_LEAP
        self._history.restore(index, image)

    # --- owning -----------------------------------------------------------------------------------------------------

    def _append(self) -> Task:
        yield from self.writer.append()
        if self._history.retired:
            self.retire()

    def _renew(self) -> Task:
        """Defend: write the slot, look at the others'."""
        began_ms, epoch, hold_ms = self._present.now_ms, self._tenure.epoch, self._present.timing.hold_ms
        self._next_renew_ms = began_ms + self._present.timing.renew_ms
        had_rival = self._rival is not None
        if self._yielding:
            yield from self._slots.say(lambda mine: replace(mine, held=False, wants=False))
            yield from self._reservation.give_back()
            self.lose("it was given back")
            return
        try:
            yield from self._slots.say(self.writer.with_tail)
            # How long the slot tells others to wait; the timings may have changed since this began.
            said_ms = self._slots.mine.hold_ms
            slots = yield from self._slots.read(self._slots_in_use)
        except DiskFailed as failure:
            if failure.code == "device-lost":
                self._next_renew_ms = self._present.now_ms + RETRY_MS
            raise
        if self._is_overtaken(slots, epoch):
            self._rival = None
            self.lose("another node contests the quorum disk, since it has not seen this one renew its hold")
            return
        if had_rival:
            self._stop_for_rival()
        self._tenure.hold_until_ms = max(self._tenure.hold_until_ms, began_ms + min(hold_ms, said_ms))
        if self._tenure.role is Role.OWNER:
            self._out.put(self._tenure.held)
            self._health.passed(has_owner=True)
            self._consider_giving_way(slots)

    def _consider_giving_way(self, slots: arbitration.Slots) -> None:
        better = arbitration.wishes_to_serve(slots, self._slots_before, self._node)
        self._slots_before = slots
        if self._present.client_networks:
            better = None
        if better is not None and better != self._gave_way_to:
            self._out.put(GiveWay(to=better))
        self._gave_way_to = better

    # --- the end ----------------------------------------------------------------------------------------------------

    def lose(self, because: str) -> None:
        """This node owns the disk no more."""
        self._stop_for_rival()
        tenure, was_owner = self._tenure, self._tenure.role is Role.OWNER
        tenure.role = Role.FOLLOWING
        tenure.bound_until_ms, tenure.hold_until_ms = tenure.hold_until_ms, -1
        self._yielding = False
        self._candidate.begin_anew()
        self._tasks.give_up()
        self.writer.fail(because)
        if was_owner:
            self._following.follow_nobody()
            self._out.put(Lost(because=because))

    def retire(self) -> None:
        """The last entry is applied. The others have it from here, from nodes that act by the new quorum already, or
        from the disk itself, which stays as it is."""
        held = self._tenure.role is not Role.FOLLOWING
        if self._tenure.role is Role.OWNER:
            self._followers.send_last_entries()
        if held:
            self.lose(LEFT)
            self._tasks.begin(RENEWING, self._leave())
        self._following.follow_nobody()

    def _leave(self) -> Task:
        """Say that the disk is free; if that fails, whoever wants it has to use force."""
        yield from self._slots.say(lambda mine: replace(mine, held=False, wants=False))
        data = yield Read(sector=0, count=1)
        block = layout.decode_superblock(data)
        if block is not None and block.disk == self._block.disk:
            yield Write(sector=0, data=layout.encode_superblock(replace(block, left=True)))
        yield from self._reservation.clear()
