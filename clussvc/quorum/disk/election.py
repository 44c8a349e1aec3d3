"""Quorum disk election: polls the owner's slot, and elects a new owner when it stops changing.

The rules are in :mod:`clussvc.quorum.disk.arbitration`. This module orders the reads and writes.
"""

from __future__ import annotations

from collections.abc import Generator
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from clussvc.model.errors import ClusterError
from clussvc.model.facts.nodes.devices import DiskIsCopy, TooFarBehindDisk
from clussvc.model.ids import NodeId
from clussvc.model.quorum import NODE_NUMBER_MAX
from clussvc.quorum.disk import arbitration
from clussvc.quorum.disk.applied_log import AppliedLog
from clussvc.quorum.disk.arbitration import OwnerWatch
from clussvc.quorum.disk.health import STALE, DiskHealth
from clussvc.quorum.disk.layout import NodeSlot, Superblock
from clussvc.quorum.disk.reservation import DiskReservation
from clussvc.quorum.disk.slots import SlotAccess
from clussvc.quorum.disk.tasks import DiskContext, DiskOutbox, Request, Withdrawn

if TYPE_CHECKING:
    import random


@dataclass(frozen=True, slots=True, kw_only=True)
class Elected:
    """Result of an election that this node has won. It may now claim the disk."""

    epoch: int
    slots: arbitration.Slots
    former: NodeSlot | None
    """The previous owner's slot; None if the disk has never had an owner."""
    former_over_ms: int
    """When the previous owner's disk lease expired."""


class DiskCandidate:
    """A node that does not own the disk and may stand for election."""

    def __init__(
        self,
        node: NodeId,
        context: DiskContext,
        block: Superblock,
        applied_log: AppliedLog,
        slots: SlotAccess,
        reservation: DiskReservation,
        out: DiskOutbox,
        health: DiskHealth,
        rng: random.Random,
    ) -> None:
        self._node = node
        self._context = context
        self._block = block
        self._applied = applied_log
        self._slots = slots
        self._reservation = reservation
        self._out = out
        self._health = health
        self._rng = rng
        self._watch = OwnerWatch(node, context.timing.hold_ms, context.timing.drift_ppm)
        self.next_poll_ms = context.now_ms
        self._replaced_over_ms = 0
        """When any disk lease that was renewed before the disk was replaced has expired."""

    def reset(self) -> None:
        """Discard all observations, after this node has lost the disk."""
        timing = self._context.timing
        self._watch = OwnerWatch(self._node, timing.hold_ms, timing.drift_ppm, given_up=self._watch.given_up)
        self.next_poll_ms = max(self.next_poll_ms, self._context.now_ms + timing.poll_ms)

    def disk_replaced(self) -> None:
        """Discard all observations and wait for one disk lease, because a copy of the disk may not show the current
        lease.
        """
        lease_wait_ms = self._watch.lease_wait_ms
        self.reset()
        self._replaced_over_ms = self._context.now_ms + max(lease_wait_ms, self._watch.lease_wait_ms)

    def read_current(self, nodes: int = NODE_NUMBER_MAX) -> Generator[Request, bytes, arbitration.Slots]:
        """Read the slots. Raises ClusterError(``quorum-stale``) if they are missing a write that the owner has
        reported.
        """
        wrote = self._context.owner_wrote
        slots = yield from self._slots.read(max(nodes, wrote[0] if wrote else 0))
        if wrote is not None and not self._slots.reset_wanted and is_stale(slots, *wrote):
            raise ClusterError(STALE, DiskIsCopy())
        return slots

    def poll(self) -> Generator[Request, bytes, Elected | None]:
        """Read the slots once. Then run an election if allowed, or record that this node wants the disk."""
        self.next_poll_ms = self._context.now_ms + self._context.timing.poll_ms
        slots = yield from self.read_current()
        self._health.passed(has_owner=False)
        self._watch.observe(slots, self._context.now_ms)
        owner = self._watch.owner
        if self._context.now_ms < self._replaced_over_ms:
            return None
        if self._watch.may_start_election(self._context.now_ms, client_networks=self._context.client_networks):
            return (yield from self._run_election(slots))
        if owner is not None and owner.node != self._node and owner.held:
            yield from self._reservation.register()
            yield from self._slots.write(lambda mine: replace(mine, wants=True))
        return None

    def _run_election(self, slots: arbitration.Slots) -> Generator[Request, bytes, Elected | None]:
        if self._watch.owner is None and self._applied.index < self._block.base_index:
            behind = TooFarBehindDisk()
            self._out.put_problem("quorum-behind", behind)
            self._health.failed("quorum-behind", behind)
            return None
        yield from self._reservation.register()
        epoch = arbitration.next_epoch(slots, given_up=self._watch.given_up)
        ballot = arbitration.next_ballot(slots, self._node, epoch)
        self._slots.reset_ballot(epoch)
        yield from self._slots.write(lambda mine: replace(mine, wants=True, contested=epoch, ballot=ballot))
        slots = yield from self._slots.read()
        self._check(slots, epoch, ballot)
        choice = arbitration.choice_of(slots, self._node, epoch)
        yield from self._slots.write(lambda mine: replace(mine, accepted=ballot, choice=choice))
        slots = yield from self._slots.read()
        self._check(slots, epoch, ballot)
        if choice != self._node:
            self._watch.chosen(epoch, self._context.now_ms)
            return None
        over_ms = max(self._watch.over_ms(), self._replaced_over_ms)
        return Elected(epoch=epoch, slots=slots, former=self._watch.owner, former_over_ms=over_ms)

    def _check(self, slots: arbitration.Slots, epoch: int, ballot: int) -> None:
        """Raise Withdrawn if this node must abandon the election."""
        moved = self._watch.observe(slots, self._context.now_ms)
        if moved or not self._context.election_wanted or arbitration.overtaken(slots, self._node, epoch):
            raise Withdrawn
        if arbitration.outvoted(slots, self._node, epoch, ballot):
            # Back off randomly, or two candidates could outvote each other indefinitely.
            self.next_poll_ms = self._context.now_ms + self._rng.randint(1, 2 * self._context.timing.poll_ms)
            raise Withdrawn


def is_stale(slots: arbitration.Slots, owner: NodeId, counter: int) -> bool:
    """Whether the slots are older than a write that the owner has made."""
    return owner not in slots or slots[owner].counter < counter
