"""The books of a monitor: where each resource stands, and what the outcomes of its calls make of it.

The states and the invariants are told at :mod:`clussvc.resources.monitor.runner`; what the service commands is entered
by :mod:`clussvc.resources.monitor.commands`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from clussvc.model.ids import ResourceId
from clussvc.model.monitoring import BringOnline, LogLevel, MonitorReport, ResourceLogged, ResourceReported
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.resources.monitor.calls import Calls, short_limit_ms
from clussvc.resources.monitor.ender import ABORTABLE
from clussvc.resources.monitor.entry_points import TERMINATE_LIMIT_MS, EntryPoints, words
from clussvc.resources.monitor.kernel import monotonic_ms
from clussvc.resources.monitor.marks import Marks
from clussvc.resources.monitor.schedule import Poll, PollKind, PollSchedule
from clussvc.resources.monitor.slot import Ending, Slot
from clussvc.resources.monitor.workers import Call, CallKind, CallPool, Outcome

_BEFORE_OFFLINE: Final = frozenset({CallKind.OFFLINE, CallKind.POLL, CallKind.RELOAD})
"""What may be under way when a resource is to go offline, itself included."""


class Books:
    """Kept by the main loop alone."""

    def __init__(
        self,
        *,
        pool: CallPool,
        entry: EntryPoints,
        schedule: PollSchedule,
        marks: Marks,
        report: Callable[[MonitorReport], None],
        all_ends: Callable[[], bool],
        bring_online: Callable[[Slot, BringOnline], None],
    ) -> None:
        """``all_ends`` says whether everything is being terminated; ``bring_online`` obeys a command that had to wait
        for a call to return."""
        self.slots: dict[ResourceId, Slot] = {}
        self.calls = Calls(pool, self._overrun)
        self.schedule = schedule
        self._entry = entry
        self._marks = marks
        self._report = report
        self._all_ends = all_ends
        self._bring_online = bring_online

    def begin_online(self, slot: Slot, permit: int, reason: StateChangeReason) -> None:
        """Start it, under a permit of the gate."""
        slot.state = ResourceState.ONLINE_PENDING
        slot.want_open = False
        expected = slot.expected is not None and slot.want_expect is None
        slot.expected = slot.want_expect = None
        slot.handle.begin(slot.spec, permit, reason)
        self.tell(slot)
        work = partial(self._entry.arrive if expected else self._entry.online, slot)
        self.calls.begin(slot, CallKind.ONLINE, work, slot.spec.pending_timeout_ms)

    # --- outcomes of calls ----------------------------------------------------------------------------------------

    def finish(self, call: Call, outcome: Outcome) -> None:
        """A call has returned."""
        slot = self.calls.returned(call)
        if slot is None:
            return
        if call.kind is CallKind.TERMINATE:
            self._terminated(slot, call, outcome)
        elif call.kind is CallKind.EVENT:
            if isinstance(outcome, Exception):
                self.log(slot, LogLevel.ERROR, f"an event handler failed: {words(outcome)}")
        elif call.kind is CallKind.CLOSE:
            # However late it returns; closing once more would be no better.
            self._closed(slot, outcome)
        elif call.aborted or call.overrun:
            # Whatever its last step made is undone; a termination that runs has waited for it already, or starts anew.
            if call.begun and call.kind is not CallKind.OPEN and slot.state is not ResourceState.ONLINE:
                self.terminate(slot, None, "")
        else:
            self._finished[call.kind](self, slot, outcome)
        self.advance(slot)

    def _opened(self, slot: Slot, outcome: Outcome) -> None:
        if isinstance(outcome, Exception):
            self.log(slot, LogLevel.ERROR, f"open failed: {words(outcome)}")

    def _came_online(self, slot: Slot, outcome: Outcome) -> None:
        if slot.state is not ResourceState.ONLINE_PENDING:
            return  # It failed by an event in the meantime, and that was reported.
        if isinstance(outcome, Exception):
            slot.handle.end()
            slot.state = ResourceState.FAILED
            self.tell(slot, f"online failed: {words(outcome)}")
        else:
            slot.state = ResourceState.ONLINE
            slot.want_is_alive = slot.want_is_alive or bool(slot.spec.copies)  # A poll has it follow.
            self.watch(slot)
            self.tell(slot)

    def _went_offline(self, slot: Slot, outcome: Outcome) -> None:
        if slot.state is not ResourceState.OFFLINE_PENDING:
            return
        if isinstance(outcome, Exception):
            self.terminate(slot, ResourceState.OFFLINE, f"offline failed, so it was terminated: {words(outcome)}")
        else:
            slot.state = ResourceState.OFFLINE
            self.tell(slot)

    def _polled(self, slot: Slot, outcome: Outcome) -> None:
        if isinstance(outcome, Exception):
            self.fail(slot, words(outcome))
        elif outcome is not True:
            self.fail(slot, "is_alive says no")

    def _reloaded(self, slot: Slot, outcome: Outcome) -> None:
        if isinstance(outcome, Exception):
            text = f"{words(outcome)}; it runs on with the previous values"
            self.log(slot, LogLevel.ERROR, f"reload failed: {text}")
        # What was changed may be wrong, and nobody should have to wait for the next poll to learn it.
        slot.want_is_alive = True

    def _closed(self, slot: Slot, outcome: Outcome) -> None:
        if isinstance(outcome, Exception):
            self.log(slot, LogLevel.WARNING, f"close failed: {words(outcome)}")
        if slot.want_close and self.slots.get(slot.spec.resource) is slot:
            self.schedule.forget(slot.spec.resource)
            self._marks.forget(slot.spec.resource)
            del self.slots[slot.spec.resource]

    _finished: Final = {
        CallKind.OPEN: _opened,
        CallKind.ONLINE: _came_online,
        CallKind.OFFLINE: _went_offline,
        CallKind.POLL: _polled,
        CallKind.RELOAD: _reloaded,
    }

    def advance(self, slot: Slot) -> None:
        """Start what waits for the present call and termination to be over, the most urgent first."""
        if self.slots.get(slot.spec.resource) is not slot:
            return  # It was closed, and nothing can wait for it any more.
        if slot.call is not None or slot.ending is not None:
            if slot.hung and slot.queued is not None:
                self.refuse_hung(slot)
            return
        if slot.want_close:
            self.calls.begin(slot, CallKind.CLOSE, lambda: self._entry.close(slot), short_limit_ms(slot))
        elif slot.state is ResourceState.OFFLINE_PENDING:
            self.calls.begin(slot, CallKind.OFFLINE, lambda: self._entry.offline(slot), slot.spec.pending_timeout_ms)
        elif slot.queued is not None:
            command, slot.queued = slot.queued, None
            self._bring_online(slot, command)
        elif slot.want_expect is not None and slot.expected is not None:
            permit, slot.want_expect, slot.want_open = slot.want_expect, None, False
            slot.handle.begin(slot.spec, permit, StateChangeReason.MOVE)
            work = partial(self._entry.expect, slot, slot.expected)
            self.calls.begin(slot, CallKind.OPEN, work, short_limit_ms(slot))
        elif slot.want_open and slot.state is ResourceState.OFFLINE:
            slot.want_open = False
            slot.handle.renew(slot.spec)
            self.calls.begin(slot, CallKind.OPEN, lambda: self._entry.open(slot), short_limit_ms(slot))
        elif slot.want_reload and slot.state is ResourceState.ONLINE:
            slot.want_reload = False
            if changed := slot.handle.changed_in(slot.spec):
                work = partial(self._entry.reload, slot, slot.spec, changed)
                self.calls.begin(slot, CallKind.RELOAD, work, short_limit_ms(slot))
            elif slot.want_is_alive:
                self._poll(slot.spec.resource, PollKind.IS_ALIVE)
        elif slot.want_is_alive and slot.state is ResourceState.ONLINE:
            self._poll(slot.spec.resource, PollKind.IS_ALIVE)

    # --- ending one resource --------------------------------------------------------------------------------------

    def terminate(self, slot: Slot, report: ResourceState | None, detail: str) -> None:
        """Stop the resource at once; ``report`` is the state to tell afterwards, None to tell nothing."""
        self.schedule.forget(slot.spec.resource)
        slot.handle.end()
        slot.expected = slot.want_expect = None
        aborted = slot.call if slot.call is not None and slot.call.kind in ABORTABLE else None
        if aborted is not None:
            aborted.abort()
        if slot.ending is not None:
            slot.ending.report, slot.ending.detail = report or slot.ending.report, detail or slot.ending.detail
            return
        call = self.calls.begin(
            slot, CallKind.TERMINATE, lambda: self._entry.terminate(slot, aborted), TERMINATE_LIMIT_MS
        )
        slot.ending = Ending(call=call, report=report, detail=detail)

    def _terminated(self, slot: Slot, call: Call, outcome: Outcome) -> None:
        ending = slot.ending
        if ending is None or ending.call is not call:
            return  # A hung terminate that came back late; its resource was swept without it.
        slot.ending = None
        if isinstance(outcome, Exception):
            slot.state = ResourceState.FAILED
            self.tell(slot, f"it could not be terminated: {words(outcome)}")
        elif ending.report is not None:
            slot.state = ending.report
            self.tell(slot, ending.detail, terminated=ending.report is ResourceState.FAILED)
        elif slot.state is ResourceState.FAILED:
            slot.state = ResourceState.OFFLINE

    def all_ended(self, why: str, left: Sequence[ResourceId]) -> None:
        """Everything was terminated without asking the books; ``left`` could not be."""
        for slot in self.slots.values():
            slot.queued = slot.expected = slot.want_expect = None
            if slot.state is not ResourceState.OFFLINE:
                self.schedule.forget(slot.spec.resource)
                slot.handle.end()
                slot.state = ResourceState.FAILED if slot.spec.resource in left else ResourceState.OFFLINE
                self.tell(slot, f"terminated: {why}")
            if slot.ending is not None:
                slot.ending.report = None

    # --- trouble --------------------------------------------------------------------------------------------------

    def fail(self, slot: Slot, why: str) -> None:
        """It failed by itself. Deciding what comes next is the service's business."""
        if slot.ending is not None or self._all_ends():
            return  # It is being ended, which is why.
        if slot.state is ResourceState.ONLINE_PENDING:
            if slot.call is not None:
                slot.call.abort()
        elif slot.state is not ResourceState.ONLINE:
            return
        elif slot.spec.maintenance:
            if slot.excused != why:
                slot.excused = why
                self.log(slot, LogLevel.WARNING, f"it has failed, which counts for nothing during maintenance: {why}")
            return
        self.schedule.forget(slot.spec.resource)
        slot.handle.end()
        slot.state = ResourceState.FAILED
        self.tell(slot, why)

    def refuse_hung(self, slot: Slot) -> None:
        """It is in hang mode, and what was asked for cannot be done."""
        slot.queued = None
        slot.state = ResourceState.FAILED
        self.tell(
            slot,
            "the request was refused because an earlier call of the resource has not returned (event 1233);"
            " it is accepted again when the call returns",
        )

    def _overrun(self, slot: Slot, call: Call) -> None:
        text = f"{call.kind.value} did not return within its limit of {call.limit_ms} ms (event 1232)"
        self.log(slot, LogLevel.ERROR, text)
        if call.kind is CallKind.TERMINATE and slot.ending is not None and slot.ending.call is call:
            sweep = self.calls.begin(slot, CallKind.TERMINATE, lambda: self._entry.sweep(slot), TERMINATE_LIMIT_MS)
            slot.ending.call, slot.ending.detail = sweep, slot.ending.detail or text
        elif call.kind is CallKind.ONLINE and slot.state is ResourceState.ONLINE_PENDING:
            self.terminate(slot, ResourceState.FAILED, text)
        elif slot.state is ResourceState.OFFLINE_PENDING and call.kind in _BEFORE_OFFLINE:
            self.terminate(slot, ResourceState.OFFLINE, f"{text}, so it was terminated")
        elif call.kind in (CallKind.POLL, CallKind.RELOAD, CallKind.EVENT):
            call.abort()
            self.fail(slot, text)
        elif call.kind is CallKind.OPEN:
            call.abort()
        if slot.queued is not None:
            self.refuse_hung(slot)

    # --- polls ----------------------------------------------------------------------------------------------------

    def watch(self, slot: Slot) -> None:
        """Poll it from now on."""
        spec = slot.spec
        self.schedule.watch(spec.resource, spec.looks_alive_interval_ms, spec.is_alive_interval_ms)

    def poll_all(self, polls: Sequence[Poll]) -> None:
        """These polls are due."""
        for resource, kind in polls:
            self._poll(resource, kind)

    def _poll(self, resource: ResourceId, kind: PollKind) -> None:
        slot = self.slots.get(resource)
        if slot is None or slot.state is not ResourceState.ONLINE or slot.ending is not None or slot.want_close:
            return
        if slot.call is not None:
            slot.want_is_alive = slot.want_is_alive or kind is PollKind.IS_ALIVE
            return
        if kind is PollKind.IS_ALIVE:
            slot.want_is_alive = False
        self.calls.begin(slot, CallKind.POLL, lambda: self._entry.poll(slot, kind), short_limit_ms(slot))

    # --- what types say -------------------------------------------------------------------------------------------

    def ring(self, resource: ResourceId, handler: Callable[[], None]) -> bool:
        """Run an event handler of a resource; False when it is not known any more."""
        slot = self.slots.get(resource)
        if slot is None:
            return False
        self.calls.begin(slot, CallKind.EVENT, handler, short_limit_ms(slot))
        return True

    def progressed(self, resource: ResourceId, checkpoint: int, call: Call | None) -> None:
        """A pending resource has got on, by the word of this call if it was one."""
        slot = self.slots.get(resource)
        if slot is None or not slot.state.pending or slot.call is None or slot.call.overrun:
            return
        if call is not None and call is not slot.call:
            return  # An aborted call of an earlier request.
        slot.call.since_ms = monotonic_ms()
        self.tell(slot, f"checkpoint {checkpoint}")

    def failed(self, resource: ResourceId, run: int, why: str) -> None:
        """The resource has failed during its run of that number."""
        slot = self.slots.get(resource)
        if slot is not None and slot.handle.run_number == run:
            self.fail(slot, why)

    # --- telling --------------------------------------------------------------------------------------------------

    def tell(self, slot: Slot, detail: str = "", *, terminated: bool = False) -> None:
        """Report the state of a resource."""
        self._report(
            ResourceReported(
                resource=slot.spec.resource,
                epoch=slot.epoch,
                state=slot.state,
                detail=detail,
                terminated=terminated,
                exited=slot.state is ResourceState.FAILED and slot.handle.exited_in_run == slot.handle.run_number,
            )
        )

    def log(self, slot: Slot, level: LogLevel, text: str) -> None:
        """Write to the cluster log in the name of a resource."""
        self._report(ResourceLogged(resource=slot.spec.resource, level=level, text=text))
