"""Records the outages in which a resource of a group is missing: failures, stops, and the loss of the owner."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final

from clussvc.model.facts.outages import ResourceLost, StoppedToMove, StoppedToRestart
from clussvc.model.facts.resources.causes import ForcedFailure, MonitorFailed, ProcessEnded, ServerExited
from clussvc.model.facts.resources.details import StartFailed, StaysFailed
from clussvc.model.hot_values import replace
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.outage import Outage
from clussvc.model.resources.failures import IGNORED_FAILURE
from clussvc.model.states import MoveCause, ResourceState
from clussvc.state.apply.outages import intervals, losses
from clussvc.state.apply.outages.recording import STOPPED, Recording, is_up, wanted_resources
from clussvc.state.constraints.dependencies import instances_or_self, named
from clussvc.state.resources.known_types import type_of
from clussvc.state.updates import ResourceFailure

_NOTICED_AT_ONCE: Final = (ProcessEnded, ServerExited, MonitorFailed, ForcedFailure)
_STILL_RUNNING: Final = (MonitorFailed, ForcedFailure)
"""After these failures a resource may serve until it is terminated."""
_CLEANUP_MS: Final = 200
"""The exit of a monitor or of a server is reported only after the processes that it has left have ended."""


@dataclass(slots=True)
class Evidence:
    """What the state reports of an entry say about one group."""

    failures: list[tuple[NodeId, ResourceFailure]] = field(default_factory=list)
    ages_ms: dict[ResourceId, int] = field(default_factory=dict)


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

    def record(self, loss: Outage | None) -> None:
        """Record the changes. ``loss`` is that of the group's owner in this entry."""
        self._note_wanted()
        for node, failure in sorted(self._evidence.failures, key=lambda reported: -reported[1].ago_ms):
            self._record_failure(node, failure)
        if loss is None or loss.planned:
            self._record_stops()
        else:
            self._record_loss(loss)
        self._note_requests()
        if not self._wanted and self._editor.in_service:
            at_ms = self._editor.leave_service(self._at_ms)
            self._recording.note_change(self._group, "in-service", "offline", at_ms)
        elif self._watched and all(map(is_up, self._watched)):
            self._record_recovery()

    def _earlier(self, resource: Resource) -> Resource:
        return self._recording.before.resources.get(resource.id, resource)

    def _note_wanted(self) -> None:
        track = self._editor.track
        if bool(self._wanted) != bool(track.wanted_ms):
            self._editor.track = replace(track, wanted_ms=self._at_ms if self._wanted else 0)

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

    def _doubt_until(self, until_ms: int) -> None:
        """Allow for a start that has succeeded without a report, if the owner was starting the group."""
        outage, old = self._editor.open, self._old
        if outage is None or STOPPED not in self._editor.track.impairments or old.released or old.waiting or old.halted:
            return
        if not any(StaysFailed.occurs_in(self._earlier(resource).detail) for resource in self._wanted):
            self._editor.outages[-1] = intervals.with_doubt(outage, self._confirmed_ms, until_ms)

    def _record_failure(self, node: NodeId, failure: ResourceFailure) -> None:
        resource = next((resource for resource in self._watched if resource.id == failure.resource), None)
        if resource is None:
            return
        editor, failed_ms = self._editor, self._at_ms - max(0, failure.ago_ms)
        outage = self._failure(resource, node, failure.detail, failed_ms)
        following = next((known for known in editor.outages if known.began_ms > failed_ms), None)
        if following is not None or self._old.owned != node or failed_ms < editor.track.confirmed_ms:
            # The report comes after the next outage has begun, and does not say whether a restart succeeded before.
            editor.add(intervals.ended(outage, failed_ms, following.began_ms if following else failed_ms))
            return
        could_not_start = StartFailed.occurs_in(failure.detail)
        if not could_not_start:
            self._doubt_until(failed_ms)
        has_restarted = failure.count > 1 + could_not_start
        self._begin(intervals.with_doubt(outage, failed_ms, self._at_ms) if has_restarted else outage)

    def _failure(self, resource: Resource, node: NodeId | None, detail: str, failed_ms: int) -> Outage:
        config = self._recording.after
        earliest_ms = failed_ms
        if is_up(self._earlier(resource)) and not any(kind.occurs_in(detail) for kind in _NOTICED_AT_ONCE):
            earliest_ms -= resource.is_alive_poll_interval_ms or type_of(config, resource).is_alive_interval_ms
        elif MonitorFailed.occurs_in(detail) or ServerExited.occurs_in(detail):
            earliest_ms -= _CLEANUP_MS
        name = config.node_name(node)
        cause = ResourceLost(resource=resource.name, node=name, detail=detail)
        outage = self._editor.outage(cause, name, (earliest_ms, failed_ms, failed_ms))
        return replace(outage, certain=not _is_still_running(detail))

    def _record_loss(self, loss: Outage) -> None:
        editor = self._editor
        start_ms = loss.earliest_ms, loss.began_ms, loss.latest_ms
        outage = intervals.not_before(editor.outage(loss.cause, loss.node, start_ms), editor.track.confirmed_ms)
        losses.record_earlier_loss(editor, loss, self._confirmed_ms)
        if not self._wanted and not editor.in_service:
            return
        if self._old.waiting and not editor.in_service:
            return
        self._recording.enter_service(self._group, outage.earliest_ms)
        if (known := editor.open) is not None:
            self._doubt_until(outage.latest_ms)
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
            self._begin(replace(self._stop(lost), certain=has_stopped))
            return
        outage = editor.open if STOPPED in editor.track.impairments else None
        if has_stopped and outage is not None and not outage.certain and not outage.continued:
            editor.outages[-1] = replace(outage, certain=True, latest_ms=max(outage.began_ms, self._at_ms))

    def _stop(self, lost: list[Resource]) -> Outage:
        node, move = self._recording.before.node_name(self._old.owner), self._old.move
        ages_ms = [self._evidence.ages_ms[resource.id] for resource in lost if resource.id in self._evidence.ages_ms]
        if ages_ms:
            earliest_ms = began_ms = self._at_ms - max(ages_ms)
        else:
            earliest_ms = max(self._confirmed_ms, self._editor.track.requested_ms)
            began_ms = earliest_ms if self._editor.track.requested_ms else self._at_ms
        start_ms = earliest_ms, began_ms, self._at_ms
        if move is None:
            return self._editor.outage(StoppedToRestart(resource=lost[0].name, node=node), node, start_ms, planned=True)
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
        cut_short = next((outage for outage in reversed(editor.outages) if outage.ended_ms is not None), None)
        if has_started and cut_short is not None and not cut_short.recovered and cut_short.ended_ms is not None:
            position = editor.outages.index(cut_short)
            editor.outages[position] = intervals.ended(
                cut_short,
                min(earliest_end_ms, cut_short.earliest_end_ms or ended_ms),
                min(ended_ms, cut_short.ended_ms),
            )
        if self._wanted:
            self._recording.enter_service(self._group, ended_ms)
            editor.restore(STOPPED, earliest_end_ms, ended_ms)


def _is_still_running(failure: str) -> bool:
    return any(kind.occurs_in(failure) for kind in _STILL_RUNNING)


def _may_serve(resource: Resource) -> bool:
    if resource.state is ResourceState.FAILED:
        return _is_still_running(resource.detail)
    return resource.state in (ResourceState.ONLINE, ResourceState.OFFLINE_PENDING)
