"""Quorum disk arbitration: challenge and defense, with an election that is safe under any timing.

The owner *defends* the disk by rewriting its slot with an increasing counter. It acts as owner only while its *disk
lease* is valid: for ``hold_ms`` from the start of the newest such write, on its own clock, and only if the slots that
it read after that write showed no election for a later epoch.

A node that receives no grants *watches* the owner's slot. If the slot stays unchanged for longer than a disk lease,
measured from the end of the first read that showed its current counter, the lease has expired on any clock. The node
then starts an election for the next epoch. Disk Paxos (Gafni and Lamport, 2003; here with one disk) decides among
several candidates. In one election, a node's slot holds a ballot, the newest accepted ballot and the corresponding
choice:

1. Write a ballot higher than any seen, then read all slots. If another node has a higher ballot, retry later. Otherwise
the choice is that of the highest accepted ballot, or this node if there is none.
2. Write the ballot as accepted, with the choice, then read all slots. If there is no higher ballot, the choice is
final.

Every read in an election also checks the owner's slot. If it has changed, the election is abandoned. Therefore:

* At most one node is ever elected for an epoch, however slow any node is.
* The elected node writes its claim and reads all slots before it acts. If an election for a later epoch has begun, it
  does not act. Otherwise any later candidate sees the claim as a change. So a renewing owner and a challenger cannot
  both continue.
* The previous owner's disk lease has expired when the elected node starts acting, so the leases that it granted end one
  lease later.

With persistent reservations, the new owner also preempts the previous owner's key, so the device rejects its late
writes. Without them, late writes only reach unused areas (:mod:`clussvc.quorum.disk.layout`), and nothing written after
the disk lease has expired is acknowledged.

**Better connected nodes.** A node that cannot reach the owner but sees its slot change records in its own slot that it
*wants* the disk, and how many of its client networks work. An owner with none yields to a node that has some (as in
MSCS 2003; in 2000 the owner always won). A challenger with none waits longer, so that others go first.

The owner's periodic write is a disk heartbeat.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from clussvc.model.ids import NodeId
from clussvc.model.quorum import NODE_NUMBER_MAX
from clussvc.quorum.disk.layout import PAIRS, LogLocation, NodeSlot

HANDICAP_LEASES = 1
"""Extra disk leases that a node without working client networks waits before it starts an election."""

Slots = Mapping[NodeId, NodeSlot]


def owner_of(slots: Slots) -> NodeSlot | None:
    """Return the slot of the most recent owner, whether or not it still holds the disk."""
    return max((slot for slot in slots.values() if slot.epoch), key=lambda slot: slot.epoch, default=None)


def log_of(slots: Slots) -> LogLocation | None:
    """Return the location of the log, or None if the disk has never had an owner."""
    return max((slot.log for slot in slots.values() if slot.log), key=lambda log: log.epoch, default=None)


def pair_for(slots: Slots) -> int:
    """Choose the pair of areas for the next owner: the least recently claimed one that does not hold the log.

    An owner that was overtaken while writing its snapshot may still have a write in flight. A slot shows only its
    node's last claim, so an old or missing claim proves nothing. In that case the pairs are used in rotation.
    """
    log = log_of(slots)
    claimed = {free: 0 for free in range(PAIRS) if log is None or free != log.area // 2}
    newest, last = max(((slot.epoch, slot.pair) for slot in slots.values() if slot.epoch), default=(0, -1))
    for slot in slots.values():
        for pair in (slot.pair, slot.scrubbed_pair):
            if pair is not None and pair in claimed and slot.epoch >= newest - 1:
                claimed[pair] = max(claimed[pair], slot.epoch)
    return min(claimed, key=lambda pair: (claimed[pair], (pair - last - 1) % PAIRS))


def next_epoch(slots: Slots, *, given_up: int = 0) -> int:
    """Return the epoch of the next election. ``given_up`` is an epoch whose elected node never claimed the disk."""
    owned = max((slot.epoch for slot in slots.values()), default=0)
    contested = max((slot.contested for slot in slots.values()), default=0)
    return max(owned + 1, contested, given_up + 1)


def overtaken(slots: Slots, me: NodeId, epoch: int) -> bool:
    """Return whether another node is a candidate for, or has won, a later epoch."""
    return any(max(slot.contested, slot.epoch) > epoch for slot in slots.values() if slot.node != me)


def claimed_twice(slots: Slots, me: NodeId, epoch: int) -> bool:
    """Return whether another node has claimed the same epoch, which is possible only on a disk that was rolled back."""
    return any(slot.epoch == epoch for slot in slots.values() if slot.node != me)


def next_ballot(slots: Slots, me: NodeId, epoch: int) -> int:
    """Return a ballot that is higher than all known ones and unique to this node."""
    highest = max((slot.ballot for slot in slots.values() if slot.contested == epoch), default=0)
    return (highest // (NODE_NUMBER_MAX + 1) + 1) * (NODE_NUMBER_MAX + 1) + me


def outvoted(slots: Slots, me: NodeId, epoch: int, ballot: int) -> bool:
    """Return whether another node has a higher ballot for this epoch."""
    return any(slot.contested == epoch and slot.ballot > ballot for slot in slots.values() if slot.node != me)


def choice_of(slots: Slots, me: NodeId, epoch: int) -> NodeId:
    """Return the node to propose: the choice that may already be final, otherwise this node."""
    accepted = max(
        (slot for slot in slots.values() if slot.contested == epoch and slot.accepted),
        key=lambda slot: slot.accepted,
        default=None,
    )
    return accepted.choice if accepted is not None and accepted.choice else me


DEMANDS_DISK = 0xFFFF
"""The number of client networks that a node states when it knows that the owner receives nothing. Any owner yields."""


def better_connected_node(slots: Slots, before: Slots, me: NodeId) -> NodeId | None:
    """Return the live node with the most client networks that wants the disk. An owner without any yields to it."""
    wanting = [
        slot
        for slot in slots.values()
        if slot.node != me
        if slot.wants and slot.client_networks
        if slot.node in before and before[slot.node].counter != slot.counter
    ]
    best = max(wanting, key=lambda slot: (slot.client_networks, -slot.node), default=None)
    return best.node if best else None


@dataclass(slots=True)
class OwnerWatch:
    """Measures how long the owner's slot has been unchanged, on this node's clock."""

    me: NodeId
    own_hold_ms: int
    drift_ppm: int
    owner: NodeSlot | None = None
    since_ms: int = -1
    """End of the first read that showed the owner's slot in its current state; -1 before the first read."""
    given_up: int = 0
    """An epoch whose elected node never claimed the disk."""
    _signature: tuple[object, ...] = (None,)
    _chosen: tuple[int, int] | None = None

    def observe(self, slots: Slots, now_ms: int) -> bool:
        """Record a read that has just finished. Return whether the owner or its slot has changed."""
        owner = owner_of(slots)
        signature: tuple[object, ...] = (owner.node, owner.epoch) if owner else ()
        if owner is not None and owner.node != self.me:
            # A former owner also writes its slot when it wants the disk, so the counter matters only while it holds it.
            signature += (owner.held, owner.boot, owner.counter) if owner.held else (owner.held,)
        moved = signature != self._signature
        self.owner = owner
        if moved:
            self.since_ms, self._signature = now_ms, signature
            if owner is not None and self._chosen is not None and owner.epoch >= self._chosen[0]:
                self._chosen = None
        return moved

    def chosen(self, epoch: int, now_ms: int) -> None:
        """Record that another node was elected for ``epoch``, and give it time to claim the disk."""
        if self._chosen is None or self._chosen[0] != epoch:
            self._chosen = epoch, now_ms

    @property
    def lease_wait_ms(self) -> int:
        """Time without a new counter after which the owner's disk lease has expired, allowing for clock drift."""
        hold_ms = self.owner.hold_ms if self.owner is not None and self.owner.held else self.own_hold_ms
        return hold_ms + 1 + hold_ms * self.drift_ppm // 1_000_000

    def over_ms(self) -> int:
        """Return when the owner's disk lease has certainly expired if its slot stays unchanged.

        The owner grants no leases after that time.
        """
        assert self.since_ms >= 0, "nothing was read yet"
        if self.owner is None or not self.owner.held:
            return self.since_ms
        return self.since_ms + self.lease_wait_ms

    def may_start_election(self, now_ms: int, *, client_networks: int) -> bool:
        """Return whether an election may start now. Advances ``given_up`` if an elected node has not claimed
        the disk.
        """
        if self.since_ms < 0:
            return False
        handicap_ms = 0 if client_networks else HANDICAP_LEASES * self.lease_wait_ms
        if now_ms < self.over_ms() + handicap_ms:
            return False
        if self._chosen is not None:
            epoch, at_ms = self._chosen
            if now_ms < at_ms + self.lease_wait_ms:
                return False
            self.given_up, self._chosen = max(self.given_up, epoch), None
        return True
