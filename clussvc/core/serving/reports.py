"""Collects why this node's groups do not serve although their resources run, and reports it to the log.

Resources report their own problems through ``Resource.report_serving``. The node adds its pauses and its isolation.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Final

from clussvc.core.context import NodeContext
from clussvc.core.serving.gaps import Gap, GapQueue, Moment
from clussvc.core.serving.isolation import IsolationWatch
from clussvc.core.serving.pauses import PauseWatch
from clussvc.core.serving.silences import SilenceWatch
from clussvc.groups.owner.owned_groups import OwnedGroups
from clussvc.groups.owner.runs import Stop
from clussvc.groups.owner.suspended_groups import SuspendedGroups
from clussvc.model.config import Config
from clussvc.model.facts.outages import ResourceLost, StoppedToRestart
from clussvc.model.facts.serving import OwnerCutOff, OwnerHeardNobody, OwnerPaused, ResourceNotServing
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.monitor_messages import SERVING_LEVEL, ServingChanged
from clussvc.model.objects.resources import Resource
from clussvc.model.security.redaction import without_secrets
from clussvc.model.states import ResourceState
from clussvc.state.constraints.availability import essential_resources
from clussvc.state.instances import replicas_of
from clussvc.state.object_values import secret_texts
from clussvc.state.updates import ReportServing

PURPOSE: Final = "serving"
_STARTED: Final = (ResourceState.ONLINE, ResourceState.OFFLINE_PENDING)
_RUNNING: Final = (ResourceState.ONLINE_PENDING, *_STARTED)


@dataclass(frozen=True, slots=True)
class _Problem:
    text: str
    began: Moment
    continues_start: bool = False
    """It began before the resource was online, so it prolongs an outage and is no new failure."""


class ServingReports:
    """One for each service process. What cannot be reported waits until the node is a member again."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self.pauses = PauseWatch()
        self.silences = SilenceWatch(context)
        self.isolation = IsolationWatch(context)
        self.queue = GapQueue()
        self._problems: dict[tuple[ResourceId, str], _Problem] = {}
        """What the running and the suspended resources have reported, by resource and key."""
        self._incarnation_from_ms = 0
        self._paused: list[GroupId] = []
        self._silenced: list[GroupId] | None = None
        """The groups that ran when the pending pauses and the pending silence ended. They may have stopped since."""

    # --- inputs -----------------------------------------------------------------------------------------------------

    def handle_change(self, change: ServingChanged, groups: OwnedGroups) -> None:
        """Record a resource's report."""
        config, now_ms = self._context.config, self._context.now_ms
        if config is None:
            return
        moment = Moment(*(min(at_ms, now_ms) for at_ms in (change.earliest_ms, change.likely_ms, change.latest_ms)))
        if not change.problem:
            self._end_problem(change.resource, change.key, moment)
            return
        is_starting = groups.state_of(change.resource) is ResourceState.ONLINE_PENDING
        problem = _Problem(without_secrets(change.problem, secret_texts(config)), moment, is_starting)
        self._problems[change.resource, change.key] = problem
        # Its end may be the next event, before any step.
        self._open(self._gaps_of(config, groups, change.resource, change.key))

    def woke_up(self, groups: OwnedGroups, *, ran_ms: int, due_ms: int, now_ms: int) -> None:
        """Record that the core is late, before it handles what has happened meanwhile."""
        was_pending = self.pauses.is_pending
        self.pauses.woke_up(ran_ms=ran_ms, due_ms=due_ms, now_ms=now_ms)
        if self.pauses.is_pending and not was_pending and self._context.config is not None:
            self._paused = [*self._running(self._context.config, groups)]

    def starting(self, resources: Container[ResourceId]) -> None:
        """End the problems of the earlier runs of these resources."""
        for resource, key in [*self._problems]:
            if resource in resources:
                self._end_problem(resource, key, self._now())

    def end_incarnation(self, groups: OwnedGroups) -> None:
        """Keep the stops that could not be reported, and end all gaps, because the outage of the node takes over."""
        for stop in groups.unsettled_stops(self._context.now_ms):
            self._keep_stop(stop)
        self._end_gaps()

    def _keep_stop(self, stop: Stop) -> None:
        config, node = self._context.config, self._context.name
        resource = config.resources.get(stop.resource) if config else None
        if resource is None:
            return
        cause: str = StoppedToRestart(resource=resource.name, node=node)
        if stop.has_failed:
            cause = ResourceLost(resource=resource.name, node=node, detail="")
        gap = Gap(
            group=stop.group,
            key=self._gap_key("stop"),
            cause=cause,
            began=Moment.between(stop.began_ms, stop.began_ms),
            ended=Moment.between(stop.ended_ms, stop.ended_ms),
            certain=False,
            planned=not stop.has_failed,
        )
        self.queue.add(gap)

    def _end_gaps(self) -> None:
        self._silenced = None
        self.pauses.clear()
        self.silences.clear()
        for gap in [*self.queue.open.values()]:
            self.queue.end(gap, self._now())

    def begin_incarnation(self) -> None:
        """Note that the gaps that have persisted begin now."""
        self._end_gaps()
        self._incarnation_from_ms = self._context.now_ms

    def export_state(self) -> dict[ResourceId, dict[str, str]]:
        """Return the resources' problems for an in-place restart. The log must have all gaps."""
        problems: dict[ResourceId, dict[str, str]] = {}
        for (resource, key), problem in self._problems.items():
            problems.setdefault(resource, {})[key] = problem.text
        return problems

    def import_state(self, problems: Mapping[ResourceId, Mapping[str, str]], groups: OwnedGroups) -> None:
        """Continue with the result of :meth:`export_state`."""
        assert self._context.config is not None
        self._incarnation_from_ms = 0  # The incarnation continues, and so do the gaps that began during the restart.
        for resource, texts in problems.items():
            for key, text in texts.items():
                self._problems[resource, key] = _Problem(text, self._now())
                self._open(self._gaps_of(self._context.config, groups, resource, key))

    # --- a member's work after each event ---------------------------------------------------------------------------

    def step(self, config: Config, groups: OwnedGroups, suspended: SuspendedGroups) -> None:
        """Begin and end gaps, and propose those that the log lacks."""
        context, queue = self._context, self.queue
        if not self.silences.is_pending:
            self._silenced = None
        elif self._silenced is None:
            self._silenced = [*self._running(config, groups)]
        pauses, silences = self.pauses.take(context.now_ms), self.silences.take()
        if config.level < SERVING_LEVEL:
            return
        for began, ended_ms in pauses:
            ended = Moment.between(ended_ms, ended_ms)
            for gap in self._gaps_of_node(self._paused, OwnerPaused(node=context.name), began):
                # A stop of the service process alone looks the same, and the resources then keep serving.
                queue.add(replace(gap, ended=ended, certain=False))
        for began, ended in silences:
            for gap in self._gaps_of_node(self._silenced or (), OwnerHeardNobody(node=context.name), began):
                queue.add(replace(gap, ended=ended, certain=False))
        self.isolation.step()
        if self._problems or queue.open or self.isolation.since:
            self._follow_groups(config, groups, suspended)
        if queue.has_news and not context.proposals.is_busy(PURPOSE):
            gaps = queue.batch(context.now_ms)
            update = ReportServing(node=context.node, incarnation=context.admission.incarnation, gaps=gaps)
            queue.request = context.propose(PURPOSE, update, request=queue.request) or queue.request

    def _follow_groups(self, config: Config, groups: OwnedGroups, suspended: SuspendedGroups) -> None:
        """Keep exactly the gaps open that apply to a group which runs here now."""
        gaps: list[Gap] = []
        for resource, key in [*self._problems]:
            if groups.state_of(resource) in _RUNNING:
                gaps += self._gaps_of(config, groups, resource, key)
            elif resource not in suspended:
                del self._problems[resource, key]
        if (since := self.isolation.since) is not None:
            online = self._running(config, groups, (ResourceState.ONLINE,))
            gaps += self._gaps_of_node(online, OwnerCutOff(node=self._context.name), since)
        current = {(gap.group, gap.key) for gap in gaps}
        for identity in sorted(self.queue.open.keys() - current):
            self.queue.end(self.queue.open[identity], self._now())
        self._open(gaps)

    def _open(self, gaps: Iterable[Gap]) -> None:
        for gap in gaps:
            if (gap.group, gap.key) not in self.queue.open:
                self.queue.add(replace(gap, began=gap.began.not_before(self._incarnation_from_ms)))

    def _end_problem(self, resource: ResourceId, key: str, ended: Moment) -> None:
        self._problems.pop((resource, key), None)
        gap_key = self._gap_key(resource, key)
        for gap in [gap for gap in self.queue.open.values() if gap.key == gap_key]:
            self.queue.end(gap, ended)

    def _gaps_of(self, config: Config, groups: OwnedGroups, resource_id: ResourceId, key: str) -> Iterator[Gap]:
        resource, problem = config.resources.get(resource_id), self._problems[resource_id, key]
        if resource is None or groups.state_of(resource_id) not in _STARTED or config.level < SERVING_LEVEL:
            return
        cause = ResourceNotServing(resource=resource.name, node=self._context.name, problem=problem.text)
        for group in self._groups_that_need(config, groups, resource):
            gap_key = self._gap_key(resource_id, key)
            yield Gap(group=group, key=gap_key, cause=cause, began=problem.began, planned=problem.continues_start)

    def _groups_that_need(self, config: Config, groups: OwnedGroups, resource: Resource) -> Iterator[GroupId]:
        """Yield the resource's own group, and those of the primaries that have promoted it."""
        if resource in essential_resources(config, config.groups[resource.group]):
            yield resource.group
        if resource.instance_of is None:
            return
        for group in config.groups_owned_by(self._context.node):
            online = (other for other in config.resources_of(group.id) if _is_online(groups, other))
            if any(resource in replicas_of(config, primary) for primary in online):
                yield group.id

    def _running(
        self, config: Config, groups: OwnedGroups, states: Container[ResourceState] = _RUNNING
    ) -> Iterator[GroupId]:
        for group in config.groups_owned_by(self._context.node):
            if any(groups.state_of(resource.id) in states for resource in config.resources_of(group.id)):
                yield group.id

    def _gaps_of_node(
        self, groups: Iterable[GroupId], cause: OwnerPaused | OwnerHeardNobody | OwnerCutOff, began: Moment
    ) -> list[Gap]:
        return [Gap(group=group, key=self._gap_key(cause.code), cause=cause, began=began) for group in groups]

    def _gap_key(self, *parts: str) -> str:
        """Return a key that differs from those of the group's next owner, whose gaps may be reported first."""
        return " ".join((str(self._context.node), *parts))

    def _now(self) -> Moment:
        return Moment.between(self._context.now_ms, self._context.now_ms)


def _is_online(groups: OwnedGroups, resource: Resource) -> bool:
    return groups.state_of(resource.id) is ResourceState.ONLINE
