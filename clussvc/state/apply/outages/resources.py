"""Records the outages in which a resource of a group is missing: failures, stops, and the loss of the owner."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from clussvc.model.facts.outages import ResourceLost, StoppedToMove, StoppedToRestart
from clussvc.model.facts.resources.causes import ForcedFailure, MonitorFailed, ProcessEnded, ServerExited
from clussvc.model.facts.resources.details import StartFailed, StaysFailed
from clussvc.model.facts.serving import ResourceNotServing
from clussvc.model.hot_values import replace
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.levels import FACTS_LEVEL
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.outage import Outage
from clussvc.model.resources.failures import IGNORED_FAILURE
from clussvc.model.states import MoveCause, ResourceState
from clussvc.state.apply.outages import intervals, losses, starts
from clussvc.state.apply.outages.recording import STOPPED, Recording, is_up, wanted_resources
from clussvc.state.constraints.dependencies import instances_or_self, named
from clussvc.state.resources.known_types import type_of
from clussvc.state.updates import GroupRun, ResourceFailure

_NOTICED_AT_ONCE: Final = (ProcessEnded, ServerExited, MonitorFailed, ForcedFailure)
_STILL_RUNNING: Final = (MonitorFailed, ForcedFailure)
"""After these failures a resource may serve until it is terminated."""
_EXIT_MS: Final = 200
"""How long a server or a monitor may take to exit after clients have lost it. A monitor's programs die first."""
_REPORT_MS: Final = 40
"""The usual delay of a report. Nothing is in doubt for so short a time."""
_TERMINATION_MS: Final = 80
"""The time that is allowed for a termination which is not reported."""
_STUCK_MS: Final = 5_000
"""How much longer than the detection time the reports of a member are assumed to be stuck at most."""
_SAME_TIME_MS: Final = 5
"""How much two reports of one event may differ in its time."""


@dataclass(slots=True)
class Evidence:
    """What the state reports of an entry say about one group."""

    failures: list[tuple[NodeId, ResourceFailure]] = field(default_factory=list)
    ages_ms: dict[ResourceId, int] = field(default_factory=dict)
    runs: list[tuple[NodeId, GroupRun]] = field(default_factory=list)
    is_released: bool = False
    stopped_ago_ms: int = 0
    """The age of the stop that a release reports."""


class ResourceOutages:
    """Compares the resources of a failover group or an instance before and after an entry."""

    def __init__(self, recording: Recording, group: Group, evidence: Evidence) -> None:
        self._recording = recording
        self._at_ms = recording.at_ms
        self._group = group
        self._old = recording.before.groups.get(group.id, group)
        self._evidence = evidence
        self._editor = recording.group(group)
        self._wanted = wanted_resources(recording.after, group.id)
        self._watched = self._wanted or list(recording.after.resources_of(group.id))
        """A late report can show that a group was already down when it was taken offline."""
        self._confirmed_ms = min(
            self._at_ms, max(recording.confirmed_ms(self._old.owner), self._editor.track.confirmed_ms)
        )
        """The log had the true states at this time."""
        self._stopped_ms = self._time_ms(evidence.stopped_ago_ms)
        """What the entry shows as stopped had stopped by this time."""
        self._has_runs = recording.before.level >= FACTS_LEVEL

    def record(self, loss: Outage | None) -> None:
        """Record the changes. ``loss`` is that of the group's owner in this entry."""
        self._note_wanted()
        if self._evidence.failures or self._evidence.runs:
            self._record_reported_events()
        if loss is None or loss.planned:
            if not self._old.released:
                self._record_interrupted_start()
                self._record_extended_start()
            self._record_stops()
        else:
            self._record_loss(loss)
        self._note_requests()
        if not self._wanted and self._editor.in_service:
            at_ms = self._editor.leave_service(self._at_ms)
            self._recording.note_change(self._group, "in-service", "offline", at_ms)
        elif self._watched and all(map(is_up, self._watched)) and not self._awaits_states():
            self._record_recovery()

    def _earlier(self, resource: Resource) -> Resource:
        return self._recording.before.resources.get(resource.id, resource)

    def _awaits_states(self) -> bool:
        """Return whether the entry has a failure or a stop without the states that followed it."""
        evidence = self._evidence
        return self._has_runs and bool(evidence.failures or evidence.runs) and not evidence.ages_ms

    def _note_wanted(self) -> None:
        editor, wanted_ms = self._editor, self._editor.track.wanted_ms
        if bool(self._wanted) == bool(wanted_ms):
            return
        editor.track = replace(editor.track, wanted_ms=self._at_ms if self._wanted else 0)
        if not self._wanted and not editor.in_service:
            editor.abandon_start(wanted_ms, self._at_ms)
        elif self._wanted and not editor.in_service:
            self._record_unfinished_stop()

    def _record_unfinished_stop(self) -> None:
        """Put a group in service that is wanted again while it may still serve. Its stop becomes a restart."""
        stopping = [resource for resource in self._wanted if resource.state is ResourceState.OFFLINE_PENDING]
        if stopping and all(map(_may_serve, self._wanted)):
            self._begin(replace(self._stop(stopping[0], self._at_ms, self._at_ms), certain=False))

    def _note_requests(self) -> None:
        editor, group = self._editor, self._group
        is_requested = group.move is not None or any(resource.restarting for resource in self._wanted)
        if is_requested != bool(editor.track.requested_ms):
            editor.track = replace(editor.track, requested_ms=self._at_ms if is_requested else 0)
        if group.epoch != self._old.epoch:
            editor.track = replace(editor.track, confirmed_ms=self._at_ms)
            if (outage := editor.open) is not None:
                owner = self._recording.after.node_name(group.owner)
                editor.outages[-1] = replace(outage, assigned_ms=self._at_ms, new_node=owner)

    def _begin(self, outage: Outage) -> None:
        if self._wanted:
            self._recording.enter_service(self._group, outage.began_ms)
        self._editor.impair(STOPPED, outage)

    # --- what the owner has not confirmed ---------------------------------------------------------------------------

    def _was_starting(self) -> bool:
        return starts.is_starting(self._recording.before, self._old)

    def _record_interrupted_start(self) -> None:
        """Allow for a start that succeeded just before it was called off, unless the owner will report that run."""
        editor = self._editor
        from_ms = max(self._confirmed_ms, editor.track.wanted_ms)
        if self._at_ms - from_ms <= _REPORT_MS or not self._is_start_interrupted():
            return
        if editor.in_service:
            editor.doubt(from_ms, self._at_ms)
        elif self._wanted:
            self._begin(replace(self._stop(self._wanted[0], from_ms, self._at_ms), certain=False))

    def _record_extended_start(self) -> None:
        """Allow for a start that succeeded just before further resources became wanted, and is reported after that."""
        is_extended = any(not self._earlier(resource).persistent_state for resource in self._wanted)
        if not is_extended or self._at_ms - self._confirmed_ms <= _REPORT_MS:
            return
        is_leaving = self._old.move is not None and self._has_reported_stop()
        if self._was_starting() and not is_leaving:
            self._editor.doubt(self._confirmed_ms, self._at_ms)

    def _has_reported_stop(self) -> bool:
        """Return whether the owner has reported a stop in progress since a move or a restart was requested."""
        knew_of_request = 0 < self._editor.track.requested_ms <= self._confirmed_ms
        return knew_of_request and starts.is_stopping(self._recording.before, self._old)

    def _is_start_interrupted(self) -> bool:
        has_left = self._group.released or self._group.epoch != self._old.epoch
        has_all_runs = self._has_runs and (self._evidence.is_released or not has_left)
        if has_all_runs or not self._was_starting():
            return False
        before, after = self._recording.before, self._recording.after
        if not has_left:
            return starts.is_called_off(before, after, self._old)
        return not starts.awaits_restart(wanted_resources(before, self._old.id)) and not self._has_reported_stop()

    # --- failures and runs ------------------------------------------------------------------------------------------

    def _record_reported_events(self) -> None:
        """Record the failures, and the starts and ends of runs, in the order in which they happened."""
        events: list[tuple[int, int, Callable[[], None]]] = []
        for node, failure in self._evidence.failures:
            events.append((self._time_ms(failure.ago_ms), 1, partial(self._record_failure, node, failure)))
        for node, run in self._evidence.runs:
            if run.began_ago_ms is not None:
                began_ms = self._time_ms(run.began_ago_ms)
                events.append((began_ms, 0, partial(self._record_run, node, run, began_ms)))
            if run.ended_ago_ms is not None:
                ended_ms = self._time_ms(run.ended_ago_ms)
                events.append((ended_ms, 2, partial(self._record_end_of_run, node, run, ended_ms)))
        for *_, record in sorted(events, key=lambda event: event[:2]):
            record()

    def _time_ms(self, ago_ms: int) -> int:
        return self._at_ms - max(0, ago_ms)

    def _is_current(self, node: NodeId, at_ms: int) -> bool:
        """Return whether an event on this node is newer than the group's assignment and its latest outage."""
        editor = self._editor
        if self._old.owned != node or at_ms < editor.track.confirmed_ms:
            return False
        return all(outage.began_ms <= at_ms for outage in editor.outages)

    def _add_late(self, outage: Outage) -> None:
        ages_ms = (run.began_ago_ms for _, run in self._evidence.runs if run.began_ago_ms is not None)
        self._editor.add_late(outage, map(self._time_ms, ages_ms))

    def _record_run(self, node: NodeId, run: GroupRun, began_ms: int) -> None:
        """End the outage before a run. A row that cannot be split any more gets a doubt instead."""
        editor, ended_ms = self._editor, self._time_ms(run.ended_ago_ms or 0)
        if self._is_current(node, began_ms) and self._wanted and ended_ms > editor.track.wanted_ms:
            self._recording.enter_service(self._group, began_ms)
            editor.restore(STOPPED, began_ms, began_ms)
        self._shorten_abandoned_outage(began_ms, began_ms)
        editor.doubt(began_ms + _SAME_TIME_MS, ended_ms - _SAME_TIME_MS)

    def _record_end_of_run(self, node: NodeId, run: GroupRun, ended_ms: int) -> None:
        """Begin the outage after a run, unless a failure or an earlier report has done so."""
        editor = self._editor
        if any(abs(outage.began_ms - ended_ms) <= _SAME_TIME_MS for outage in editor.outages) or not self._watched:
            return
        resource = next((resource for resource in self._watched if resource.id == run.resource), self._watched[0])
        if run.has_failed:
            details = (failure.detail for _, failure in self._evidence.failures if failure.resource == run.resource)
            detail = next(details, "")
            outage = self._failure(resource, node, detail, ended_ms)
            outage = replace(outage, certain=bool(detail) and outage.certain)
        else:
            outage = replace(self._stop(resource, ended_ms, ended_ms), certain=False)
        if not self._is_current(node, ended_ms) or ended_ms < editor.track.wanted_ms:
            self._add_late(outage)
        elif STOPPED not in editor.track.impairments:
            self._begin(outage)

    def _record_failure(self, node: NodeId, failure: ResourceFailure) -> None:
        resource = next((resource for resource in self._watched if resource.id == failure.resource), None)
        if resource is None:
            return
        editor, failed_ms = self._editor, self._time_ms(failure.ago_ms)
        outage = self._failure(resource, node, failure.detail, failed_ms)
        self._complete_cause(outage)
        if not self._is_current(node, failed_ms):
            self._add_late(outage)
            return
        could_not_start = StartFailed.occurs_in(failure.detail)
        if not self._has_runs and not could_not_start and self._was_starting():
            editor.doubt(self._confirmed_ms, failed_ms)
        self._begin(outage)
        is_first_attempt = could_not_start and failure.count == 1 and self._has_failed(resource)
        if not self._has_runs and not is_first_attempt and self._at_ms - failed_ms > _REPORT_MS:
            editor.doubt(failed_ms, self._at_ms)

    def _complete_cause(self, failure: Outage) -> None:
        """Add the details to an outage of which the log had only the end of the run."""
        outages = self._editor.outages
        for position, known in enumerate(outages):
            is_bare = isinstance(known.cause, ResourceLost) and not known.cause.detail
            if is_bare and abs(known.began_ms - failure.began_ms) <= _SAME_TIME_MS:
                outages[position] = replace(known, cause=failure.cause)

    def _has_failed(self, resource: Resource) -> bool:
        return resource.state is ResourceState.FAILED and resource.state is not self._earlier(resource).state

    def _failure(self, resource: Resource, node: NodeId | None, detail: str, failed_ms: int) -> Outage:
        config = self._recording.after
        earliest_ms = failed_ms
        was_checked = bool(detail) and not any(kind.occurs_in(detail) for kind in _NOTICED_AT_ONCE)
        if is_up(self._earlier(resource)) and was_checked:
            earliest_ms -= resource.is_alive_poll_interval_ms or type_of(config, resource).is_alive_interval_ms
        elif MonitorFailed.occurs_in(detail) or ServerExited.occurs_in(detail):
            earliest_ms -= _EXIT_MS
        name = config.node_name(node)
        cause = ResourceLost(resource=resource.name, node=name, detail=detail)
        outage = self._editor.outage(cause, name, (earliest_ms, failed_ms, failed_ms))
        return replace(outage, certain=not _is_still_running(detail))

    # --- losses, stops and recoveries -------------------------------------------------------------------------------

    def _record_loss(self, loss: Outage) -> None:
        editor = self._editor
        start_ms = loss.earliest_ms, loss.began_ms, loss.latest_ms
        outage = intervals.not_before(editor.outage(loss.cause, loss.node, start_ms), editor.track.confirmed_ms)
        losses.record_earlier_loss(editor, loss, self._confirmed_ms)
        if not self._wanted and not editor.in_service:
            return
        if self._old.waiting and not editor.in_service:
            return
        if not editor.in_service:
            editor.abandon_start(max(self._confirmed_ms, editor.track.wanted_ms), outage.earliest_ms)
        self._recording.enter_service(self._group, outage.earliest_ms)
        if (known := editor.open) is not None:
            if isinstance(known.cause, ResourceNotServing):  # The owner has reported since then.
                outage = intervals.not_before(outage, known.earliest_ms)
            if self._was_starting():
                editor.doubt(self._confirmed_ms, outage.latest_ms)
            editor.outages[-1] = replace(editor.outages[-1], setback=known.setback if known.failed_ms else loss.cause)
        self._begin(outage)

    def _record_stops(self) -> None:
        editor = self._editor
        lost = [resource for resource in self._watched if is_up(self._earlier(resource)) and not is_up(resource)]
        failed = next((resource for resource in lost if IGNORED_FAILURE in resource.warnings), None)
        if failed is not None:
            self._begin(self._failure(failed, self._old.owner, failed.warnings[IGNORED_FAILURE], self._at_ms))
            return
        is_first_start = self._wanted and not editor.in_service and not editor.track.requested_ms
        has_stopped = not all(map(_may_serve, self._watched))
        if lost and not is_first_start and STOPPED not in editor.track.impairments:
            # A resource that is stopping may still serve.
            self._begin(replace(self._reported_stop(lost), certain=has_stopped))
            return
        outage = editor.open if STOPPED in editor.track.impairments else None
        if outage is None or outage.certain or outage.continued:
            return
        latest_ms = max(outage.began_ms, self._stopped_ms)
        if has_stopped:
            editor.outages[-1] = replace(outage, certain=True, latest_ms=latest_ms)
        elif any(StaysFailed.occurs_in(resource.detail) for resource in self._watched):
            # Its termination changes no state, so no report will follow.
            editor.outages[-1] = replace(outage, certain=True, latest_ms=latest_ms + self._termination_ms())

    def _termination_ms(self) -> int:
        """Return how long a failed resource may still serve. A dead monitor's may do so until they are released."""
        if not any(MonitorFailed.occurs_in(resource.detail) for resource in self._watched):
            return _TERMINATION_MS
        timing = self._recording.after.timing
        return timing.lease_ms + timing.release_budget_ms + _TERMINATION_MS

    def _reported_stop(self, lost: list[Resource]) -> Outage:
        ages_ms = [self._evidence.ages_ms[resource.id] for resource in lost if resource.id in self._evidence.ages_ms]
        if ages_ms:
            earliest_ms = began_ms = self._at_ms - max(ages_ms)
        else:
            # Reports leave out a released group, so a later one does not show that it still ran.
            running_ms = self._confirmed_ms if self._confirmed_ms <= self._stopped_ms else 0
            earliest_ms = max(running_ms, self._editor.track.requested_ms)
            began_ms = earliest_ms if self._editor.track.requested_ms else self._at_ms
            if self._evidence.is_released and not self._has_runs and self._at_ms - earliest_ms > _REPORT_MS:
                # The release has overtaken the report of the stop, and perhaps those of earlier failures.
                stuck_ms = _STUCK_MS + self._recording.before.timing.down_after_ms()
                earliest_ms = max(self._confirmed_ms, earliest_ms - stuck_ms)
        return self._stop(lost[0], earliest_ms, began_ms)

    def _stop(self, resource: Resource, earliest_ms: int, began_ms: int) -> Outage:
        node, move = self._recording.before.node_name(self._old.owner), self._old.move
        start_ms = earliest_ms, began_ms, max(began_ms, self._stopped_ms)
        if move is None:
            return self._editor.outage(
                StoppedToRestart(resource=resource.name, node=node), node, start_ms, planned=True
            )
        cause = StoppedToMove(group=self._group.name, node=node, because=move.because)
        return self._editor.outage(cause, node, start_ms, planned=not self._follows_failure(move.cause))

    def _follows_failure(self, cause: MoveCause) -> bool:
        if cause is not MoveCause.DEPENDENCY:
            return cause in (MoveCause.RESOURCE_FAILURE, MoveCause.NETWORK_FAILURE)
        config = self._recording.before
        providers = named(config, self._group.provider_names)
        instances = (instance for provider in providers for instance in instances_or_self(config, provider))
        tracks = (config.outages.groups.get(instance.id) for instance in instances)
        latest = (track.outages[-1] for track in tracks if track is not None and track.outages)
        return any(
            (not outage.planned or outage.failed_ms)
            and (outage.ended_ms or self._at_ms) >= self._editor.track.requested_ms
            for outage in latest
        )

    def _record_recovery(self) -> None:
        """Note that all resources are online. That may have ended an outage before the group was taken offline."""
        editor, known_ms = self._editor, self._evidence.ages_ms
        ages_ms = [known_ms[resource.id] for resource in self._watched if resource.id in known_ms]
        has_started = self._evidence.failures or not all(is_up(self._earlier(resource)) for resource in self._watched)
        ended_ms = self._at_ms - min(ages_ms, default=0)
        earliest_end_ms = self._confirmed_ms if has_started and not ages_ms else ended_ms
        if has_started:
            self._shorten_abandoned_outage(earliest_end_ms, ended_ms)
        if self._wanted:
            self._recording.enter_service(self._group, ended_ms)
            editor.restore(STOPPED, earliest_end_ms, ended_ms)

    def _shorten_abandoned_outage(self, earliest_end_ms: int, ended_ms: int) -> None:
        """Apply a recovery that is reported after the group was taken offline."""
        outages = self._editor.outages
        begun = (outage for outage in reversed(outages) if outage.ended_ms is not None and outage.began_ms <= ended_ms)
        outage = next(begun, None)
        if outage is None or outage.recovered or outage.ended_ms is None:
            return
        earliest_end_ms = min(earliest_end_ms, outage.earliest_end_ms or ended_ms)
        outages[outages.index(outage)] = intervals.ended(outage, earliest_end_ms, min(ended_ms, outage.ended_ms))


def _is_still_running(failure: str) -> bool:
    return any(kind.occurs_in(failure) for kind in _STILL_RUNNING)


def _may_serve(resource: Resource) -> bool:
    if resource.state is ResourceState.FAILED:
        return _is_still_running(resource.detail)
    return resource.state in (ResourceState.ONLINE, ResourceState.OFFLINE_PENDING)
