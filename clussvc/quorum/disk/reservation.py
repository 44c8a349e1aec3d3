"""SCSI-3 persistent reservation of the quorum disk, which makes the device reject a former owner's writes.

This is I/O fencing (disk fencing) for the quorum disk.
"""

from __future__ import annotations

from clussvc.quorum.disk import arbitration
from clussvc.quorum.disk.layout import NodeSlot
from clussvc.quorum.disk.messages import Clear, DiskFailed, Preempt, Register, Release, Reserve
from clussvc.quorum.disk.tasks import Task

CONFLICT = "reservation-conflict"
"""Error code of a device that rejects this node."""


class DiskReservation:
    """This node's registration and reservation. With key 0, for a device without reservations, it sends no requests."""

    def __init__(self, key: int) -> None:
        self._key = key
        self._registered = False

    def lost(self) -> None:
        """Record that the device has rejected this node, which is therefore no longer registered."""
        self._registered = False

    def register(self) -> Task:
        """Register if necessary. A preempted node cannot write until it registers again."""
        if self._key and not self._registered:
            yield Register(key=self._key)
            self._registered = True

    def acquire(self, former: NodeSlot | None, slots: arbitration.Slots) -> Task:
        """Take the reservation, so that the device rejects all writes from the previous owner."""
        if not self._key:
            return
        if former is not None and former.key not in (0, self._key):
            yield from self._preempt(former.key)
        try:
            # This does nothing if preempting has already transferred the reservation.
            yield Reserve(key=self._key)
            return
        except DiskFailed as failure:
            if failure.code != CONFLICT:
                raise
        # The holder was elected but never wrote its claim. A node that is preempted needlessly registers again.
        for slot in slots.values():
            if slot.key not in (0, self._key):
                yield from self._preempt(slot.key)
        try:
            yield Reserve(key=self._key)
        except DiskFailed as failure:
            if failure.code != CONFLICT:
                raise
            # The holder is a key that no slot names, or an earlier session of this node that the device treats as
            # separate. Clearing is safe: only the elected node gets here, and the previous disk lease has expired.
            yield Clear(key=self._key)
            yield Register(key=self._key)
            yield Reserve(key=self._key)

    def release(self) -> Task:
        """Release the reservation, so that the next owner need not preempt it."""
        if self._key:
            yield Release(key=self._key)

    def clear(self) -> Task:
        """Remove all registrations, because the cluster no longer uses the disk."""
        if self._key:
            yield Clear(key=self._key)

    def _preempt(self, victim: int) -> Task:
        try:
            yield Preempt(key=self._key, victim=victim)
        except DiskFailed as failure:
            # The victim is no longer registered, for example after the device lost power.
            if failure.code != CONFLICT:
                raise
