"""What the service commands for a single resource, and when it is refused.

The rules are among the invariants at :mod:`clussvc.resources.monitor.runner`.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, assert_never

from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.monitoring import (
    BringOnline,
    CommandRefused,
    MonitorReport,
    ResourceSpec,
    TakeOffline,
    TerminateResource,
)
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.resources.monitor.books import Books
from clussvc.resources.monitor.calls import short_limit_ms
from clussvc.resources.monitor.deadman import Deadman, StartGate
from clussvc.resources.monitor.endings import Endings
from clussvc.resources.monitor.handle import ResourceHandle
from clussvc.resources.monitor.remains import Remains
from clussvc.resources.monitor.slot import Announcing, Slot
from clussvc.resources.monitor.workers import CallKind

GROUPS_SEEN_MAX: Final = 10_000

Change = BringOnline | TakeOffline | TerminateResource


class Commands:
    """Obeyed by the main loop alone."""

    def __init__(
        self,
        books: Books,
        *,
        gate: StartGate,
        deadman: Deadman,
        endings: Endings,
        remains: Remains,
        make_handle: Callable[[ResourceSpec], ResourceHandle],
        report: Callable[[MonitorReport], None],
    ) -> None:
        self._books = books
        self._gate = gate
        self._deadman = deadman
        self._endings = endings
        self._remains = remains
        self._make_handle = make_handle
        self._report = report
        self._epochs: dict[GroupId, int] = {}

    def open(self, spec: ResourceSpec) -> None:
        """Load the resource, or take over what was changed of it."""
        slot = self._books.slots.get(spec.resource)
        if slot is None:
            slot = self._books.slots[spec.resource] = Slot(spec=spec, handle=self._make_handle(spec))
        if slot.spec.maintenance and not spec.maintenance:
            # What has failed meanwhile may have been told once.
            slot.want_is_alive, slot.excused = True, ""
        if spec.leader is not None and spec.leader != slot.spec.leader:
            slot.want_is_alive = True  # A poll has it follow.
        slot.spec = spec
        slot.want_close = False
        slot.want_reload = slot.state in (ResourceState.ONLINE, ResourceState.ONLINE_PENDING)
        slot.handle.hear(spec)
        if slot.expected != spec.journey:
            self._expect(slot)
        if slot.state is ResourceState.ONLINE:
            self._books.watch(slot)
            self._books.advance(slot)
        elif slot.state is ResourceState.OFFLINE:
            slot.want_open = slot.expected is None
            self._books.advance(slot)

    def _expect(self, slot: Slot) -> None:
        """End what waits for a journey that is off, and get ready for a new one; under a lease, as for any start."""
        if slot.expected is not None:
            self._books.terminate(slot, None, "")
        journey = slot.spec.journey
        comes = journey is not None and journey.address and slot.epoch < journey.epoch
        if comes and self._deadman.lease_runs() and not self._endings.unheard:
            if slot.state is not ResourceState.OFFLINE:  # It has failed here under an earlier epoch.
                self._books.terminate(slot, None, "")
            slot.expected, slot.want_expect = journey, self._gate.permit()

    def close(self, resource: ResourceId) -> None:
        """Forget the resource, after it was terminated if it runs."""
        slot = self._books.slots.get(resource)
        if slot is None:
            return
        slot.want_close, slot.want_open, slot.queued = True, False, None
        if (slot.state is not ResourceState.OFFLINE or slot.expected is not None) and slot.ending is None:
            slot.handle.reason = StateChangeReason.ADMINISTRATOR
            self._books.terminate(slot, ResourceState.OFFLINE, "the resource was closed")
        self._books.advance(slot)

    def change(self, command: Change) -> None:
        """Bring it online, take it offline or terminate it, unless the command comes from a past ownership."""
        slot = self._books.slots.get(command.resource)
        if slot is None or slot.want_close:
            self._refuse(command, "the resource is not open in this monitor")
            return
        newest = self._epochs.get(slot.spec.group, 0)
        if command.epoch < newest:
            self._refuse(command, f"epoch {command.epoch} is older than epoch {newest}, which this monitor has seen")
            return
        if len(self._epochs) >= GROUPS_SEEN_MAX and slot.spec.group not in self._epochs:
            used = {other.spec.group for other in self._books.slots.values()}
            self._epochs = {group: epoch for group, epoch in self._epochs.items() if group in used}
        self._epochs[slot.spec.group] = command.epoch
        match command:
            case BringOnline():
                self.bring_online(slot, command)
            case TakeOffline():
                self._take_offline(slot, command)
            case TerminateResource():
                slot.epoch, slot.queued = command.epoch, None
                slot.handle.reason = command.reason
                self._books.terminate(slot, ResourceState.OFFLINE, "")
            case _:
                assert_never(command)

    def announce_again(self) -> None:
        """A node is heard again that could not be: whoever has announced something does so once more."""
        for slot in self._books.slots.values():
            driven: object = slot.driven
            if slot.state is ResourceState.ONLINE and slot.ending is None and isinstance(driven, Announcing):
                self._books.calls.begin(slot, CallKind.EVENT, driven.network_healed, short_limit_ms(slot))

    def bring_online(self, slot: Slot, command: BringOnline) -> None:
        """Start it, now or when what is under way has ended; refused where nothing may be started."""
        if not self._deadman.lease_runs():
            self._refuse(command, "no lease runs on this node, and without one nothing may be started")
            return
        permit = self._gate.permit()
        if self._endings.unheard:
            why = "everything was terminated on this node, and the cluster service does not know it yet"
            self._refuse(command, why, ending=True)
            return
        if permit is None or self._endings.under_way:
            self._refuse(command, "everything is being terminated on this node")
            return
        if slot.spec.resource in self._remains.busy():
            self._refuse(command, "what an earlier resource monitor has left of it is still being undone")
            return
        slot.epoch = command.epoch
        if slot.state in (ResourceState.ONLINE, ResourceState.ONLINE_PENDING):
            self._books.tell(slot)
        elif slot.hung:
            self._books.refuse_hung(slot)
        elif (slot.call is not None and not self._spare_opening(slot)) or slot.ending is not None:
            slot.queued = command
        elif slot.state is ResourceState.FAILED:
            # What failed may still have processes; they would meet the new ones.
            slot.queued = command
            self._books.terminate(slot, None, "")
        else:
            self._books.begin_online(slot, permit, command.reason)

    def _spare_opening(self, slot: Slot) -> bool:
        """Online opens anew anyway, so an open that still waits for its turn need not take place."""
        call = slot.call if slot.expected is None else None
        return call is not None and call.kind is CallKind.OPEN and self._books.calls.withdraw(slot, call)

    def _take_offline(self, slot: Slot, command: TakeOffline) -> None:
        slot.epoch, slot.queued = command.epoch, None
        slot.handle.reason = command.reason
        if slot.ending is not None:
            slot.ending.report = ResourceState.OFFLINE
        elif slot.state is ResourceState.OFFLINE_PENDING or (
            slot.state is ResourceState.OFFLINE and (slot.call is None or slot.call.kind is CallKind.OPEN)
        ):
            self._books.tell(slot)
        elif slot.state is ResourceState.ONLINE and not slot.hung:
            self._books.schedule.forget(slot.spec.resource)
            slot.state = ResourceState.OFFLINE_PENDING
            self._books.tell(slot)
            self._books.advance(slot)
        else:
            self._books.terminate(slot, ResourceState.OFFLINE, "terminated, since it was not online")

    def _refuse(self, command: Change, why: str, *, ending: bool = False) -> None:
        self._report(CommandRefused(resource=command.resource, epoch=command.epoch, why=why, ending=ending))
