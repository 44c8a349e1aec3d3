"""The persistent reservation of the quorum disk, where the device has such a thing: who was shut out writes no more."""

from __future__ import annotations

from clussvc.quorum_disk import arbitration
from clussvc.quorum_disk.layout import Slot
from clussvc.quorum_disk.messages import Clear, DiskFailed, Preempt, Register, Release, Reserve
from clussvc.quorum_disk.tasks import Task

CONFLICT = "reservation-conflict"
"""The code of a device that refuses this node."""


class Reservation:
    """This node's part in it. With the key 0, for a device without reservations, nothing is ever asked."""

    def __init__(self, key: int) -> None:
        self._key = key
        self._registered = False

    def lost(self) -> None:
        """The device refuses this node, so it is no registrant any more."""
        self._registered = False

    def register(self) -> Task:
        """Who was preempted is no registrant any more and could write nothing."""
        if self._key and not self._registered:
            yield Register(key=self._key)
            self._registered = True

    def take(self, former: Slot | None, slots: arbitration.Slots) -> Task:
        """Have the device refuse every write of the owner before."""
        if not self._key:
            return
        if former is not None and former.key not in (0, self._key):
            yield from self._preempt(former.key)
        try:
            # Harmless when preempting has brought the reservation already.
            yield Reserve(key=self._key)
            return
        except DiskFailed as failure:
            if failure.code != CONFLICT:
                raise
        # Held by a node that was chosen and has never said so; who is preempted needlessly registers again.
        for slot in slots.values():
            if slot.key not in (0, self._key):
                yield from self._preempt(slot.key)
        try:
            yield Reserve(key=self._key)
        except DiskFailed as failure:
            if failure.code != CONFLICT:
                raise
            # By a key that no slot names, or by an earlier session of this very node, whose registration the device
            # keeps apart. Only the node that was chosen comes here, and the hold of the one before is over.
            yield Clear(key=self._key)
            yield Register(key=self._key)
            yield Reserve(key=self._key)

    def give_back(self) -> Task:
        """The next owner needs no force then."""
        if self._key:
            yield Release(key=self._key)

    def clear(self) -> Task:
        """Nobody in this cluster needs the disk any more."""
        if self._key:
            yield Clear(key=self._key)

    def _preempt(self, victim: int) -> Task:
        try:
            yield Preempt(key=self._key, victim=victim)
        except DiskFailed as failure:
            # The victim is not registered any more, such as after a loss of power of the device.
            if failure.code != CONFLICT:
                raise
