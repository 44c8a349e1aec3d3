"""State table of a resource monitor: the state of each resource, and how the outcomes of calls change it.

:mod:`clussvc.monitor.runner` describes the states and invariants. Commands from the service are applied by
:mod:`clussvc.monitor.commands`. Stop timeouts and other call timeouts are handled in ``_handle_timeout``.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from functools import partial
from typing import Final

from clussvc.model.errors import ClusterError, ProgramCrashed
from clussvc.model.facts.resources.causes import CallStillHung, CallTimedOut
from clussvc.model.facts.resources.details import ResumeFailed, StartFailed, StopFailed
from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import (
    BringOnline,
    LogLevel,
    MonitorReport,
    ResourceLogged,
    ResourceReported,
)
from clussvc.model.resources.failures import IGNORED_FAILURE
from clussvc.model.resources.stops import with_time_advice
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.monitor.calls.interrupted_start import stop_during_start
from clussvc.monitor.calls.pool import Call, CallKind, CallOutcome, CallPool
from clussvc.monitor.calls.timeouts import CallTracker, short_timeout_ms
from clussvc.monitor.entry_points import TERMINATE_TIMEOUT_MS, EntryPoints
from clussvc.monitor.failsafe.terminator import abort_calls
from clussvc.monitor.handle.resource_handle import KILL_MARGIN_MS
from clussvc.monitor.poll_schedule import Poll, PollKind, PollSchedule
from clussvc.monitor.process.tags import ProcessTags
from clussvc.monitor.resource_slot import ResourceSlot, Termination
from clussvc.plugin.sdk.errors import describe_error
from clussvc.system import masking
from clussvc.system.clock import steady_ms
from clussvc.system.syscalls import monotonic_ms

_BEFORE_OFFLINE: Final = frozenset({CallKind.OFFLINE, CallKind.POLL, CallKind.RELOAD})
"""Calls that may be running while a resource is OFFLINE_PENDING, including the offline call itself."""


class StateTable:
    """The states of all resources in one monitor. Used only by the main loop."""

    def __init__(
        self,
        *,
        pool: CallPool,
        entry: EntryPoints,
        schedule: PollSchedule,
        marks: ProcessTags,
        report: Callable[[MonitorReport], None],
        is_terminating_all: Callable[[], bool],
        lease_runs: Callable[[], bool],
        bring_online: Callable[[ResourceSlot, BringOnline], None],
        on_closed: Callable[[ResourceSlot], None],
    ) -> None:
        """``is_terminating_all`` reports whether a terminate-all is in progress. ``bring_online`` executes a command
        that had to wait for a call to return.
        """
        self.slots: dict[ResourceId, ResourceSlot] = {}
        self.calls = CallTracker(pool, self._handle_timeout, self._is_paused)
        self.schedule = schedule
        self._entry = entry
        self._marks = marks
        self._report = report
        self._is_terminating_all = is_terminating_all
        self._lease_runs = lease_runs
        self._bring_online = bring_online
        self._on_closed = on_closed

    def _is_paused(self, slot: ResourceSlot) -> bool:
        """Return whether the resource is suspended or may be about to be, so that its health checks mean nothing."""
        return slot.suspension is not None or (slot.spec.suspend_ms > 0 and not self._lease_runs())

    def begin_online(self, slot: ResourceSlot, permit: int, reason: StateChangeReason) -> None:
        """Start a resource under a permit from the start gate."""
        slot.state = ResourceState.ONLINE_PENDING
        slot.want_open = slot.has_started = False
        slot.suspension, slot.not_suspended, slot.unreported_failure, slot.ignored_failure = None, "", "", ""
        expected = slot.expected is not None and slot.want_expect is None
        slot.expected = slot.want_expect = None
        slot.handle.begin_run(slot.spec, permit, reason)
        self.report_state(slot)
        work = partial(self._entry.arrive if expected else self._entry.online, slot)
        self.calls.begin(slot, CallKind.ONLINE, work, slot.spec.pending_timeout_ms)

    def stop_starting(self, slot: ResourceSlot) -> None:
        """Begin the planned stop of a resource whose online call has not returned."""
        start = slot.call
        if start is None or start.aborted or not start.started:
            self.terminate(slot, ResourceState.OFFLINE, "")
            return
        slot.state = ResourceState.OFFLINE_PENDING
        self.report_state(slot)
        work = partial(stop_during_start, self._entry, slot, start)
        self.calls.begin(slot, CallKind.OFFLINE, work, slot.spec.pending_timeout_ms + KILL_MARGIN_MS)

    # --- Outcomes of calls --------------------------------------------------------------------------------------------

    def finish(self, call: Call, outcome: CallOutcome) -> None:
        """Handle a call that has returned."""
        if call.kind is CallKind.SUSPEND:
            self._suspend_returned(call)
        slot = self.calls.returned(call)
        if slot is None:
            return
        if call.kind is CallKind.TERMINATE:
            self._terminated(slot, call, outcome)
        elif call.kind is CallKind.EVENT:
            if isinstance(outcome, Exception):
                slot.handle.log_error(f"an event handler failed: {describe_error(outcome)}")
        elif call.kind is CallKind.CLOSE:
            # Accept the result of close even after its timeout; calling close again would not help.
            self._closed(slot, outcome)
        elif call.kind is CallKind.RESUME:
            self._resumed(slot, call, outcome)
        elif call.kind is CallKind.ONLINE and slot.call is not None and not slot.call.aborted:
            return  # A planned stop has taken over.
        elif call.aborted or call.timed_out:
            # Undo whatever the call's last step created. A termination in progress either waited for the call or is
            # repeated.
            if call.started and call.kind is not CallKind.OPEN and slot.state is not ResourceState.ONLINE:
                self.terminate(slot, None, "")
        else:
            self._finished[call.kind](self, slot, outcome)
        self.advance(slot)

    def _suspend_returned(self, call: Call) -> None:
        slot = self.slots.get(call.resource) if call.resource is not None else None
        if slot is not None and slot.suspend_call is call:
            slot.suspend_call = None
            if call.aborted and call.started:
                self.terminate(slot, None, "")  # Its last step may have come after the termination.

    def _resumed(self, slot: ResourceSlot, call: Call, outcome: CallOutcome) -> None:
        suspension = slot.suspension
        if call.aborted or suspension is None:
            self.terminate(slot, None, "")  # Its last step may have come after the termination.
        elif isinstance(outcome, Exception):
            self.terminate(slot, ResourceState.FAILED, ResumeFailed(failure=describe_error(outcome)))
        elif not slot.handle.end_suspension():
            self.terminate(slot, ResourceState.FAILED, "the lease of this node expired while it was resuming")
        else:
            failure, slot.unreported_failure, slot.suspension = slot.unreported_failure, "", None
            slot.resume_call = None
            if slot.call is not None and slot.call.since_ms is not None:
                slot.call.since_ms = monotonic_ms()
            self.report_state(slot, "resumed")
            for handler in suspension.handlers:
                self.run_event_handler(slot.spec.resource, handler)
            if failure:
                self.fail(slot, failure)
        slot.resume_call = None

    def _opened(self, slot: ResourceSlot, outcome: CallOutcome) -> None:
        if isinstance(outcome, Exception):
            self.log(slot, LogLevel.ERROR, f"open failed: {describe_error(outcome)}")

    def _came_online(self, slot: ResourceSlot, outcome: CallOutcome) -> None:
        if slot.state is not ResourceState.ONLINE_PENDING:
            return  # An event has failed the resource meanwhile, and that was reported.
        if isinstance(outcome, Exception):
            slot.handle.end_run()
            slot.state = ResourceState.FAILED
            self.report_state(slot, StartFailed(failure=describe_error(outcome)))
        else:
            slot.state = ResourceState.ONLINE
            # The poll makes a replica start replicating.
            slot.want_is_alive = slot.want_is_alive or bool(slot.spec.copies)
            self.start_polling(slot)
            self.report_state(slot, slot.online_detail)

    def _went_offline(self, slot: ResourceSlot, outcome: CallOutcome) -> None:
        if slot.state is not ResourceState.OFFLINE_PENDING:
            return
        if isinstance(outcome, Exception):
            reason = f"its stop failed: {describe_error(outcome)}"
            has_timed_out = isinstance(outcome, ClusterError) and outcome.code == "command-stuck"
            slot.handle.report_kill(with_time_advice(reason) if has_timed_out else reason)
            self.terminate(
                slot, ResourceState.OFFLINE, f"offline failed, so it was terminated: {describe_error(outcome)}"
            )
        elif not slot.has_started:
            self.terminate(slot, ResourceState.OFFLINE, "")  # This undoes what is left of the start.
        else:
            slot.state = ResourceState.OFFLINE
            self.report_state(slot)

    def _polled(self, slot: ResourceSlot, outcome: CallOutcome) -> None:
        if self._is_paused(slot):
            return
        if isinstance(outcome, ProgramCrashed):
            slot.handle.exited_in_run = slot.handle.run_number
        if isinstance(outcome, Exception):
            self.fail(slot, describe_error(outcome))
        elif outcome is not True:
            self.fail(slot, slot.handle.explain_failure() or "is_alive returned false")
        else:
            slot.ignored_failure = ""
            slot.handle.clear_warning(IGNORED_FAILURE)

    def _reloaded(self, slot: ResourceSlot, outcome: CallOutcome) -> None:
        if isinstance(outcome, Exception):
            text = f"{describe_error(outcome)}; it keeps running with the previous values"
            self.log(slot, LogLevel.ERROR, f"reload failed: {text}")
        # The change may be wrong, so check the resource now rather than at the next poll.
        slot.want_is_alive = True

    def _closed(self, slot: ResourceSlot, outcome: CallOutcome) -> None:
        if isinstance(outcome, Exception):
            self.log(slot, LogLevel.WARNING, f"close failed: {describe_error(outcome)}")
        if slot.want_close and self.slots.get(slot.spec.resource) is slot:
            self.schedule.forget(slot.spec.resource)
            self._marks.forget(slot.spec.resource)
            masking.know_properties(slot.spec.resource)
            del self.slots[slot.spec.resource]
            self._on_closed(slot)

    _finished: Final = {
        CallKind.OPEN: _opened,
        CallKind.ONLINE: _came_online,
        CallKind.OFFLINE: _went_offline,
        CallKind.POLL: _polled,
        CallKind.RELOAD: _reloaded,
    }

    def advance(self, slot: ResourceSlot) -> None:
        """Start the most urgent pending work once the current call and termination have finished."""
        if self.slots.get(slot.spec.resource) is not slot:
            return  # The resource was closed, so it has no pending work.
        if slot.call is not None or slot.termination is not None:
            if slot.hung and slot.queued is not None:
                self.refuse_hung(slot)
            return
        if slot.suspension is not None and slot.state is ResourceState.ONLINE:
            return
        if slot.want_close:
            self.calls.begin(slot, CallKind.CLOSE, lambda: self._entry.close(slot), short_timeout_ms(slot))
        elif slot.state is ResourceState.OFFLINE_PENDING:
            self.calls.begin(slot, CallKind.OFFLINE, lambda: self._entry.offline(slot), slot.spec.pending_timeout_ms)
        elif slot.queued is not None:
            command, slot.queued = slot.queued, None
            self._bring_online(slot, command)
        elif slot.want_expect is not None and slot.expected is not None:
            permit, slot.want_expect, slot.want_open = slot.want_expect, None, False
            slot.handle.begin_run(slot.spec, permit, StateChangeReason.MOVE)
            work = partial(self._entry.expect, slot, slot.expected)
            self.calls.begin(slot, CallKind.OPEN, work, short_timeout_ms(slot))
        elif slot.want_open and slot.state is ResourceState.OFFLINE:
            slot.want_open = False
            slot.handle.renew(slot.spec)
            self.calls.begin(slot, CallKind.OPEN, lambda: self._entry.open_offline(slot), short_timeout_ms(slot))
        elif slot.want_reload and slot.state is ResourceState.ONLINE:
            slot.want_reload = False
            slot.handle.follow_renames(slot.spec)
            slot.handle.report_restart_pending(slot.spec)
            if changed := slot.handle.changed_in(slot.spec):
                work = partial(self._entry.reload, slot, slot.spec, changed)
                self.calls.begin(slot, CallKind.RELOAD, work, short_timeout_ms(slot))
            elif slot.want_is_alive:
                self._poll(slot.spec.resource, PollKind.IS_ALIVE)
        elif slot.want_is_alive and slot.state is ResourceState.ONLINE:
            self._poll(slot.spec.resource, PollKind.IS_ALIVE)

    def rest_offline_workers(self) -> None:
        """End the workers of the resources that have stopped, with the threads and the memory that they have left."""
        for slot in self.slots.values():
            hosted = slot.handle.hosted
            is_idle = slot.call is None and slot.termination is None and slot.expected is None and not slot.is_inherited
            if hosted is not None and hosted.pid and is_idle and slot.state is ResourceState.OFFLINE:
                self.calls.begin(slot, CallKind.CLOSE, partial(self._entry.rest, slot), short_timeout_ms(slot))

    # --- Terminating one resource -------------------------------------------------------------------------------------

    def terminate(self, slot: ResourceSlot, report: ResourceState | None, detail: str) -> None:
        """Terminate a resource at once. ``report`` is the state to report afterwards, or None to report nothing."""
        self.schedule.forget(slot.spec.resource)
        slot.handle.end_run()
        slot.expected = slot.want_expect = None
        if slot.suspension is not None:
            slot.suspension = None
            slot.state = ResourceState.FAILED if slot.state is ResourceState.ONLINE else slot.state
        aborted = abort_calls(slot)
        if slot.termination is not None:
            slot.termination.report, slot.termination.detail = (
                report or slot.termination.report,
                detail or slot.termination.detail,
            )
            return
        call = self.calls.begin(
            slot, CallKind.TERMINATE, lambda: self._entry.terminate(slot, aborted), TERMINATE_TIMEOUT_MS
        )
        slot.termination = Termination(call=call, report=report, detail=detail)

    def _terminated(self, slot: ResourceSlot, call: Call, outcome: CallOutcome) -> None:
        termination = slot.termination
        if termination is None or termination.call is not call:
            return  # A hung terminate has returned late; the resource was already swept without it.
        slot.termination = None
        if isinstance(outcome, Exception):
            slot.state = ResourceState.FAILED
            self.report_state(slot, StopFailed(failure=describe_error(outcome)))
        elif termination.report is not None:
            slot.state = termination.report
            self.report_state(slot, termination.detail, terminated=termination.report is ResourceState.FAILED)
        elif slot.state is ResourceState.FAILED:
            slot.state = ResourceState.OFFLINE

    def handle_all_terminated(self, reason: str, left: Sequence[ResourceId], kept: Collection[ResourceId] = ()) -> None:
        """Update the states after a terminate-all, which bypasses this table.

        ``left`` could not be terminated, and ``kept`` were suspended instead.
        """
        for slot in self.slots.values():
            if slot.spec.resource in kept:
                continue
            slot.suspension = None
            slot.queued = slot.expected = slot.want_expect = None
            if slot.state is not ResourceState.OFFLINE:
                self.schedule.forget(slot.spec.resource)
                slot.handle.end_run()
                slot.state = ResourceState.FAILED if slot.spec.resource in left else ResourceState.OFFLINE
                detail = f"terminated: {reason}"
                if slot.state is ResourceState.FAILED and slot.not_suspended:
                    # The service ends the suspension on this report, so the report has to carry the cause.
                    detail = f"it could be neither suspended nor terminated: {slot.not_suspended}"
                self.report_state(slot, detail)
            if slot.termination is not None:
                slot.termination.report = None

    # --- Failures and timeouts ----------------------------------------------------------------------------------------

    def fail(self, slot: ResourceSlot, reason: str) -> None:
        """Mark a resource as failed. The service decides what happens next."""
        if slot.termination is not None or self._is_terminating_all() or slot.suspension is not None:
            # Unless the resource is suspended, the failure is caused by the termination in progress.
            slot.unreported_failure = slot.unreported_failure or reason
            return
        if slot.state is ResourceState.ONLINE_PENDING:
            if slot.call is not None:
                slot.call.abort()
        elif slot.state is not ResourceState.ONLINE:
            return
        elif slot.spec.maintenance:
            reason = slot.handle.describe_exit() or reason
            if not slot.ignored_failure:
                slot.handle.raise_warning(IGNORED_FAILURE, reason)
            if slot.ignored_failure != reason:
                slot.ignored_failure = reason
                self.log(slot, LogLevel.WARNING, f"it has failed, which is ignored in maintenance mode: {reason}")
            return
        self.schedule.forget(slot.spec.resource)
        slot.handle.end_run()
        slot.state = ResourceState.FAILED
        self.report_state(slot, reason)

    def refuse_hung(self, slot: ResourceSlot) -> None:
        """Refuse a request because the resource is in hang mode."""
        slot.queued = None
        slot.state = ResourceState.FAILED
        self.report_state(slot, CallStillHung())

    def _handle_timeout(self, slot: ResourceSlot, call: Call) -> None:
        text = CallTimedOut(call=call.kind.value, limit_ms=call.timeout_ms)
        self.log(slot, LogLevel.ERROR, text)
        call.give_up()
        if call.kind is CallKind.TERMINATE and slot.termination is not None and slot.termination.call is call:
            sweep = self.calls.begin(slot, CallKind.TERMINATE, lambda: self._entry.force(slot), TERMINATE_TIMEOUT_MS)
            slot.termination.call = sweep
            slot.termination.detail = slot.termination.detail or StopFailed(failure=text)
        elif call.kind is CallKind.ONLINE and slot.state is ResourceState.ONLINE_PENDING:
            self.terminate(slot, ResourceState.FAILED, StartFailed(failure=text))
        elif slot.state is ResourceState.OFFLINE_PENDING and call.kind in _BEFORE_OFFLINE:
            reason = f"{call.kind.value} did not return within {call.timeout_ms / 1000:g} s"
            # A check or a reload that outlasts the whole timeout hangs, and more time would not help.
            slot.handle.report_kill(with_time_advice(reason) if call.kind is CallKind.OFFLINE else reason)
            self.terminate(slot, ResourceState.OFFLINE, f"{text}, so it was terminated")
        elif call.kind is CallKind.RESUME and not call.aborted:
            self.terminate(slot, ResourceState.FAILED, ResumeFailed(failure=text))
        elif call.kind in (CallKind.POLL, CallKind.RELOAD, CallKind.EVENT):
            call.abort()
            self.fail(slot, text)
        elif call.kind is CallKind.OPEN:
            call.abort()
        if slot.queued is not None:
            self.refuse_hung(slot)

    # --- Health checks ------------------------------------------------------------------------------------------------

    def start_polling(self, slot: ResourceSlot) -> None:
        """Schedule the looks-alive and is-alive polls of a resource."""
        spec = slot.spec
        self.schedule.watch(spec.resource, spec.looks_alive_interval_ms, spec.is_alive_interval_ms)

    def poll_all(self, polls: Sequence[Poll]) -> None:
        """Run the polls that are due."""
        for resource, kind in polls:
            self._poll(resource, kind)

    def _poll(self, resource: ResourceId, kind: PollKind) -> None:
        slot = self.slots.get(resource)
        if slot is None or slot.state is not ResourceState.ONLINE or slot.termination is not None or slot.want_close:
            return
        if slot.call is not None or slot.handle.suspended:
            slot.want_is_alive = slot.want_is_alive or kind is PollKind.IS_ALIVE
            return
        if slot.ignored_failure:
            kind = PollKind.IS_ALIVE  # Only the thorough check can show that the resource has recovered.
        if kind is PollKind.IS_ALIVE:
            slot.want_is_alive = False
        limit_ms = max(short_timeout_ms(slot), slot.poll_timeout_ms)
        self.calls.begin(slot, CallKind.POLL, lambda: self._entry.poll(slot, kind), limit_ms)

    # --- Reports from resource types ----------------------------------------------------------------------------------

    def run_event_handler(self, resource: ResourceId, handler: Callable[[], None]) -> bool:
        """Run an event handler of a resource. Returns False if the resource is no longer known."""
        slot = self.slots.get(resource)
        if slot is None:
            return False
        if (suspension := slot.suspension) is not None:
            suspension.handlers.append(handler)
        else:
            self.calls.begin(slot, CallKind.EVENT, handler, short_timeout_ms(slot))
        return True

    def progressed(self, resource: ResourceId, detail: str, call: Call | None) -> None:
        """Restart the pending timeout after a progress report. ``call`` is the call that reported, if any."""
        slot = self.slots.get(resource)
        current = None if slot is None else slot.stop_call or slot.call
        if slot is None or not slot.state.pending or current is None or current.timed_out:
            return
        if call is not None and call is not current:
            return  # The report comes from an aborted call of an earlier request.
        current.since_ms = monotonic_ms()
        self.report_state(slot, detail)

    def failed(self, resource: ResourceId, run: int, reason: str) -> None:
        """Handle a failure reported for the run with this number."""
        slot = self.slots.get(resource)
        if slot is not None and slot.handle.run_number == run:
            self.fail(slot, reason)

    # --- Reporting to the service -------------------------------------------------------------------------------------

    def report_state(self, slot: ResourceSlot, detail: str = "", *, terminated: bool = False) -> None:
        """Report the state of a resource."""
        self._report(
            ResourceReported(
                resource=slot.spec.resource,
                epoch=slot.epoch,
                state=slot.state,
                detail=detail,
                terminated=terminated,
                exited=slot.state is ResourceState.FAILED and slot.handle.exited_in_run == slot.handle.run_number,
                at_ms=steady_ms(),
            )
        )

    def log(self, slot: ResourceSlot, level: LogLevel, text: str) -> None:
        """Write to the service log on behalf of a resource."""
        self._report(ResourceLogged(resource=slot.spec.resource, level=level, text=text))
