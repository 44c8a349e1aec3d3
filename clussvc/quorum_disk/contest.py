"""Watching the owner of the quorum disk, and the contest for the next ownership when it seems to be gone.

The rules are those of :mod:`clussvc.quorum_disk.arbitration`; here is the order in which a node reads and writes.
"""

from __future__ import annotations

from collections.abc import Generator
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.quorum import NODE_NUMBER_MAX
from clussvc.quorum_disk import arbitration
from clussvc.quorum_disk.arbitration import Watch
from clussvc.quorum_disk.health import STALE, DiskHealth
from clussvc.quorum_disk.history import History
from clussvc.quorum_disk.layout import Slot, Superblock
from clussvc.quorum_disk.messages import BY_FORCE
from clussvc.quorum_disk.reservation import Reservation
from clussvc.quorum_disk.slots import SlotAccess
from clussvc.quorum_disk.tasks import Outbox, Present, Request, Withdrawn

if TYPE_CHECKING:
    import random


@dataclass(frozen=True, slots=True, kw_only=True)
class Chosen:
    """This node may claim the disk."""

    epoch: int
    slots: arbitration.Slots
    former: Slot | None
    """Who owned it before; None: nobody ever did."""
    former_over_ms: int
    """From then on the one before acted as the owner no more."""


class Candidate:
    """A node that follows, or nobody to follow."""

    def __init__(
        self,
        node: NodeId,
        present: Present,
        block: Superblock,
        history: History,
        slots: SlotAccess,
        reservation: Reservation,
        out: Outbox,
        health: DiskHealth,
        rng: random.Random,
    ) -> None:
        self._node = node
        self._present = present
        self._block = block
        self._history = history
        self._slots = slots
        self._reservation = reservation
        self._out = out
        self._health = health
        self._rng = rng
        self._watch = Watch(node, present.timing.hold_ms, present.timing.drift_ppm)
        self.next_look_ms = present.now_ms
        self._replaced_over_ms = 0
        """When a hold has ended that its owner renewed on the disk before it was replaced."""

    def begin_anew(self) -> None:
        """This node has lost the disk: nothing that it has seen before counts."""
        timing = self._present.timing
        self._watch = Watch(self._node, timing.hold_ms, timing.drift_ppm, given_up=self._watch.given_up)
        self.next_look_ms = max(self.next_look_ms, self._present.now_ms + timing.poll_ms)

    def disk_replaced(self) -> None:
        """Forget what was read, and wait for one hold: the slots of a copy do not show the hold that runs now."""
        stands_still_ms = self._watch.stands_still_ms
        self.begin_anew()
        self._replaced_over_ms = self._present.now_ms + max(stands_still_ms, self._watch.stands_still_ms)

    def read_current(self, nodes: int = NODE_NUMBER_MAX) -> Generator[Request, bytes, arbitration.Slots]:
        """Read the slots. Raises ClusterError(``quorum-stale``) if they lack a write that the owner reported before."""
        wrote = self._present.owner_wrote
        slots = yield from self._slots.read(max(nodes, wrote[0] if wrote else 0))
        if wrote is not None and not self._slots.reset_wanted and is_stale(slots, *wrote):
            raise ClusterError(
                STALE,
                "the quorum disk that this node sees lacks what the owner has written: it is a copy, or was restored"
                " from one. Give all nodes the same disk under that name. If no node owns the disk any more, start the"
                f" last owner with 'clussvc run /resetquorumlog', or {BY_FORCE}",
            )
        return slots

    def look(self) -> Generator[Request, bytes, Chosen | None]:
        """Look at the slots once; contest, or say what this node wants."""
        self.next_look_ms = self._present.now_ms + self._present.timing.poll_ms
        slots = yield from self.read_current()
        self._health.passed(has_owner=False)
        self._watch.see(slots, self._present.now_ms)
        owner = self._watch.owner
        if self._present.now_ms < self._replaced_over_ms:
            return None
        if self._watch.may_contest(self._present.now_ms, client_networks=self._present.client_networks):
            return (yield from self._contest(slots))
        if owner is not None and owner.node != self._node and owner.held:
            yield from self._reservation.register()
            yield from self._slots.say(lambda mine: replace(mine, wants=True))
        return None

    def _contest(self, slots: arbitration.Slots) -> Generator[Request, bytes, Chosen | None]:
        if self._watch.owner is None and self._history.index < self._block.base_index:
            behind = (
                "the quorum disk is empty, and this node lacks entries to begin its log. Start a node that was up when"
                f" this disk was chosen; if there is none any more, {BY_FORCE}"
            )
            self._out.put_trouble("quorum-behind", behind)
            self._health.failed("quorum-behind", behind)
            return None
        yield from self._reservation.register()
        epoch = arbitration.epoch_to_contest(slots, given_up=self._watch.given_up)
        ballot = arbitration.next_ballot(slots, self._node, epoch)
        self._slots.forget_contest(epoch)
        yield from self._slots.say(lambda mine: replace(mine, wants=True, contested=epoch, ballot=ballot))
        slots = yield from self._slots.read()
        self._check(slots, epoch, ballot)
        choice = arbitration.choice_of(slots, self._node, epoch)
        yield from self._slots.say(lambda mine: replace(mine, accepted=ballot, choice=choice))
        slots = yield from self._slots.read()
        self._check(slots, epoch, ballot)
        if choice != self._node:
            self._watch.chosen(epoch, self._present.now_ms)
            return None
        over_ms = max(self._watch.over_ms(), self._replaced_over_ms)
        return Chosen(epoch=epoch, slots=slots, former=self._watch.owner, former_over_ms=over_ms)

    def _check(self, slots: arbitration.Slots, epoch: int, ballot: int) -> None:
        """Raises Withdrawn if this node must not go on."""
        moved = self._watch.see(slots, self._present.now_ms)
        if moved or not self._present.contest_wanted or arbitration.overtaken(slots, self._node, epoch):
            raise Withdrawn
        if arbitration.outvoted(slots, self._node, epoch, ballot):
            # Two that always begin at the same time would always outvote each other.
            self.next_look_ms = self._present.now_ms + self._rng.randint(1, 2 * self._present.timing.poll_ms)
            raise Withdrawn


def is_stale(slots: arbitration.Slots, owner: NodeId, counter: int) -> bool:
    """Whether the slots are older than a write that the owner has made."""
    return owner not in slots or slots[owner].counter < counter
