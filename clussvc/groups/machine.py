"""The owner's sequencer: in which order the resources of one group are started and stopped.

*Where* a group runs is decided by the coordinator. *How and when* is decided here, on the owner, without asking
anybody. Every call of :meth:`GroupMachine.step` looks at the whole group and says what can be done now: a resource
comes online as soon as all its providers are online, goes offline as soon as all its dependents are stopped, so
independent branches proceed in parallel. There is no stored plan that could become wrong; after any event the next step
is computed anew. When a resource is lost, everything above it is stopped from the top down before it starts again.

When the group is to leave this node (a move was decided, the node is stopping), everything is stopped and the group is
*released*. Once released, this machine never starts anything again (rule R1): the same node may own the group again
only under a higher epoch, which is another machine.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from clussvc.groups import unproven
from clussvc.groups.reasons import why_it_came, why_it_stops
from clussvc.model.config import Group, Resource
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.monitoring import BringOnline, ResourceReported, TakeOffline, TerminateResource
from clussvc.model.states import MoveCause, ResourceState, StateChangeReason
from clussvc.resources.balancing import drains_connections
from clussvc.resources.dependency import above, lacks
from clussvc.resources.machine import LocalResource
from clussvc.resources.restart_policy import Streak

COMMANDS_PER_STEP_MAX = 250
"""The rest follows in the next step, which comes at once: between two of them the node's lease is looked after."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FailoverWish:
    """A resource whose restart policy is exhausted."""

    resource: ResourceId
    because: str


@dataclass(slots=True)
class Step:
    """What to do now."""

    commands: list[BringOnline | TakeOffline | TerminateResource] = field(default_factory=list)
    wishes: list[FailoverWish] = field(default_factory=list)
    proven: dict[ResourceId, int] = field(default_factory=dict)
    """Resources that have now run with the values of these changes."""
    released: bool = False
    """Everything is stopped and the group may be given away."""
    next_ms: int | None = None
    """When to look again although nothing happened: a pause before a restart, or before a failed resource is tried
    again."""

    def look_again(self, at_ms: int) -> None:
        """At that moment at the latest."""
        self.next_ms = at_ms if self.next_ms is None else min(self.next_ms, at_ms)


@dataclass(frozen=True, slots=True, kw_only=True)
class _Support:
    """What lies below a resource: whether all of it is online as far as is known, and whether that is certain now."""

    holds: bool
    is_certain: bool


class GroupMachine:
    """One group under one ownership epoch on its owner."""

    def __init__(self, *, group: GroupId, epoch: int, streaks: Mapping[ResourceId, Streak] | None = None) -> None:
        """``streaks``: the failures in a row that this node remembers of earlier epochs."""
        self.group = group
        self.epoch = epoch
        self.released = False
        self._arrived = False
        self.locals: dict[ResourceId, LocalResource] = {}
        self._streaks = streaks if streaks is not None else {}
        self._seen: dict[ResourceId, Resource] = {}

    def take_report(self, report: ResourceReported, resource: Resource | None, now_ms: int) -> None:
        """Take in a report about one of the group's resources; ``resource`` None if it was deleted meanwhile."""
        local = self.locals.get(report.resource)
        if local is None:
            return
        if resource is None:
            # A deleted resource is only waited for until it is gone.
            if report.state is ResourceState.OFFLINE or report.terminated:
                del self.locals[report.resource]
            elif report.state is ResourceState.FAILED and local.terminating:
                local.termination_failed(report.detail, now_ms)
            return
        alone = report.state is ResourceState.FAILED and self._fails_alone(resource)
        local.take_report(report, resource, now_ms, alone=alone)

    def _fails_alone(self, resource: Resource) -> bool:
        members = [each for each in self._seen.values() if each.id in self.locals]
        return self.locals[resource.id].unproven and unproven.others_would_suffer(resource, members, self.locals)

    def monitor_died(self, resource: Resource, why: str, now_ms: int) -> None:
        """The resource's monitor is gone: what ran has failed, and the next monitor terminates it unasked."""
        local = self.locals.get(resource.id)
        if local is None or local.stopped:
            return
        if local.state in (ResourceState.ONLINE, ResourceState.ONLINE_PENDING):
            alone = local.state is ResourceState.ONLINE_PENDING and self._fails_alone(resource)
            local.fail(why, resource, now_ms, terminated=False, alone=alone)
        local.begin_terminate(local.epoch)

    def step(
        self, group: Group, resources: Sequence[Resource], now_ms: int, *, ready: Callable[[ResourceId], bool]
    ) -> Step:
        """What can be done now. ``ready`` says whether a resource's monitor takes commands."""
        assert (group.id, group.epoch) == (self.group, self.epoch), (group.id, group.epoch, self.epoch)
        step = Step()
        if self.released:
            step.released = True
            return step
        self._meet(group, resources, now_ms, step)
        self._follow_unproven(group, resources, now_ms, step)
        wanted = self._wanted(group, resources)
        offline = {resource.id for resource in resources if self.locals[resource.id].state is not ResourceState.ONLINE}
        unready = {resource.id for resource in resources if not ready(resource.id)}
        going = offline | {resource.id for resource in resources if resource.id not in wanted}
        unsupported = above(going, resources)
        # What a monitor ran that has died is not known to run any more, though its failure is told only when the next
        # monitor has cleaned up. Nothing is started upon it; what stands on it already waits for that word.
        uncertain = above(going | unready, resources) if unready else unsupported
        coming, dependents = wanted & offline, _dependents(resources, wanted - unsupported)
        stop_order = self._drains_first(resources, wanted, dependents)
        for resource in resources:
            if resource.id in unready:
                continue
            if len(step.commands) >= COMMANDS_PER_STEP_MAX:
                step.look_again(now_ms)
                break
            local = self.locals[resource.id]
            if resource.id in wanted:
                is_certain = resource.id not in uncertain and not self._awaits_others(resource, coming)
                support = _Support(holds=resource.id not in unsupported, is_certain=is_certain)
                self._towards_online(resource, local, now_ms, step, dependents, support)
            else:
                reason = why_it_stops(group, resource, local)
                self._towards_offline(resource, local, step, stop_order, reason)
        self._sweep_deleted(resources, now_ms, step, ready)
        if group.move is not None and all(local.stopped for local in self.locals.values()):
            self.released = step.released = True
        return step

    # --- parts of a step --------------------------------------------------------------------------------------------

    def _meet(self, group: Group, resources: Sequence[Resource], now_ms: int, step: Step) -> None:
        """Make the acquaintance of new resources, take in new tickets and ended pauses."""
        changed = self._changed(resources)
        arrives, self._arrived = not self._arrived, True
        for resource in resources:
            local = self.locals.get(resource.id)
            if local is None:
                local = self.locals[resource.id] = LocalResource(
                    epoch=self.epoch,
                    online_ticket=resource.online_ticket,
                    fail_ticket=resource.fail_ticket,
                    streak=self._streaks.get(resource.id) or Streak(),
                    start_reason=why_it_came(group) if arrives else StateChangeReason.ADMINISTRATOR,
                    unproven=not arrives,
                )
            if local.online_ticket != resource.online_ticket:
                local.online_ticket = resource.online_ticket
                local.start_reason = StateChangeReason.ADMINISTRATOR
                local.begin_anew()
            if local.fail_ticket != resource.fail_ticket:
                local.fail_ticket = resource.fail_ticket
                if local.state is ResourceState.ONLINE:
                    local.fail("made to fail by an administrator", resource, now_ms, terminated=False)
            if (local.stays_failed or local.start_at_ms is not None) and not resource.persistent_state:
                # Nobody wants it online any more, so its failure is settled: it ends up Offline, and stays there.
                local.begin_anew()
            if changed:
                local.hurry()
            self._await_retry(group, local, now_ms, step)
            _await_termination(local, now_ms, step)
            if local.wants_failover:
                step.wishes.append(FailoverWish(resource=resource.id, because=local.wants_failover))

    def _follow_unproven(self, group: Group, resources: Sequence[Resource], now_ms: int, step: Step) -> None:
        """Note which resources have not run with their present values, and report those that now have."""
        runs = any(local.state is ResourceState.ONLINE for local in self.locals.values())
        # A failover that cuts the first start of a group short proves nothing.
        planned = group.move is not None and group.move.cause is not MoveCause.RESOURCE_FAILURE
        for resource in resources:
            local = self.locals[resource.id]
            if (due_ms := unproven.follow(resource, local, now_ms, group_runs=runs)) is not None:
                if planned or not resource.persistent_state:
                    local.has_run()
                else:
                    step.look_again(due_ms)
            if resource.unproven and not local.unproven and local.change_told != local.change:
                step.proven[resource.id] = local.change_told = local.change

    def _changed(self, resources: Sequence[Resource]) -> bool:
        """Whether anything was set on any of the resources since the last step that can make a difference."""
        changed = False
        for resource in resources:
            before = self._seen.get(resource.id)
            if before is not resource:
                changed = changed or (before is not None and _needs(before) != _needs(resource))
                self._seen[resource.id] = resource
        return changed

    def _await_retry(self, group: Group, local: LocalResource, now_ms: int, step: Step) -> None:
        """The pause before a resource that stays failed is tried again here; not while its group may be about to move,
        or is to do nothing at all."""
        if local.retry_at_ms is None or local.wants_failover or group.failover is not None or group.halted:
            return
        if now_ms >= local.retry_at_ms:
            local.try_again()
            local.start_reason = StateChangeReason.RESTART
        else:
            step.look_again(local.retry_at_ms)

    def _wanted(self, group: Group, resources: Sequence[Resource]) -> set[ResourceId]:
        """The resources that should be online here: wanted themselves, and so are all their providers."""
        if group.move is not None or group.halted:
            return set()
        wanted = {
            resource.id
            for resource in resources
            if resource.persistent_state and not self.locals[resource.id].stays_failed
        }
        return wanted - above({resource.id for resource in resources} - wanted, resources)

    def _drains_first(
        self, resources: Sequence[Resource], wanted: set[ResourceId], dependents: dict[ResourceId, list[ResourceId]]
    ) -> dict[ResourceId, list[ResourceId]]:
        """Return what has to stop before each resource, with draining load-balancing hosts ahead of all others.

        Open connections need their server until the host has drained, whichever of the two depends on the other.
        """
        draining = [
            each.id
            for each in resources
            if each.id not in wanted
            and drains_connections(each)
            and self.locals[each.id].state in (ResourceState.ONLINE, ResourceState.OFFLINE_PENDING)
        ]
        if not draining:
            return dependents
        running = (each.id for each in resources if self.locals[each.id].state is ResourceState.ONLINE)
        return dependents | {
            each: [] if each in draining else [*dependents.get(each, ()), *draining] for each in running
        }

    def _awaits_others(self, resource: Resource, coming: set[ResourceId]) -> bool:
        """It begins with all its alternatives that come at their first attempt, since it may not look again."""
        return any(
            one in coming and not self.locals[one].last_failure for each in resource.alternatives for one in each
        )

    def _towards_online(
        self,
        resource: Resource,
        local: LocalResource,
        now_ms: int,
        step: Step,
        dependents: dict[ResourceId, list[ResourceId]],
        support: _Support,
    ) -> None:
        if local.state is ResourceState.OFFLINE and local.start_at_ms is not None and now_ms < local.start_at_ms:
            step.look_again(local.start_at_ms)
        elif local.state is ResourceState.OFFLINE:
            # What stood on it when it was lost has to be stopped before it starts again.
            if support.is_certain and self._free(resource, dependents):
                local.begin_online(self.epoch)
                step.commands.append(BringOnline(resource=resource.id, epoch=self.epoch, reason=local.start_reason))
        elif local.state is ResourceState.FAILED or not support.holds:
            # It failed itself, or something below it did: it has to stop before it can start again.
            if local.state is not ResourceState.FAILED:
                local.start_reason = StateChangeReason.DEPENDENCY
            self._terminate(resource, local, step, dependents, local.start_reason)

    def _towards_offline(
        self,
        resource: Resource,
        local: LocalResource,
        step: Step,
        dependents: dict[ResourceId, list[ResourceId]],
        reason: StateChangeReason,
    ) -> None:
        local.start_at_ms = None
        local.start_reason = reason
        if local.state is ResourceState.ONLINE:
            if lacks(resource, [one for one in resource.depends_on if self.locals[one].state is ResourceState.FAILED]):
                self._terminate(resource, local, step, dependents, reason)
            elif self._free(resource, dependents):
                local.begin_offline(self.epoch)
                step.commands.append(TakeOffline(resource=resource.id, epoch=self.epoch, reason=reason))
        elif local.state in (ResourceState.ONLINE_PENDING, ResourceState.FAILED):
            self._terminate(resource, local, step, dependents, reason)

    def _terminate(
        self,
        resource: Resource,
        local: LocalResource,
        step: Step,
        dependents: dict[ResourceId, list[ResourceId]],
        reason: StateChangeReason,
    ) -> None:
        if local.stopped or local.terminating or local.state is ResourceState.OFFLINE_PENDING:
            return
        if local.terminate_again_ms is not None:
            return
        if self._free(resource, dependents):
            local.begin_terminate(self.epoch)
            step.commands.append(TerminateResource(resource=resource.id, epoch=self.epoch, reason=reason))

    def _free(self, resource: Resource, dependents: dict[ResourceId, list[ResourceId]]) -> bool:
        return all(self.locals[dependent].stopped for dependent in dependents.get(resource.id, ()))

    def _sweep_deleted(
        self, resources: Sequence[Resource], now_ms: int, step: Step, ready: Callable[[ResourceId], bool]
    ) -> None:
        """Terminate what was deleted while it ran; it is forgotten when the monitor says that it is gone."""
        known = {resource.id for resource in resources}
        for deleted in [resource for resource in self.locals if resource not in known]:
            local = self.locals[deleted]
            _await_termination(local, now_ms, step)
            if local.stopped:
                del self.locals[deleted]
            elif len(step.commands) >= COMMANDS_PER_STEP_MAX:
                step.look_again(now_ms)
            elif not local.terminating and local.terminate_again_ms is None and ready(deleted):
                local.begin_terminate(self.epoch)
                step.commands.append(
                    TerminateResource(resource=deleted, epoch=self.epoch, reason=StateChangeReason.ADMINISTRATOR)
                )


def _await_termination(local: LocalResource, now_ms: int, step: Step) -> None:
    """The pause before something that could not be terminated is terminated again."""
    if local.terminate_again_ms is None:
        return
    if now_ms >= local.terminate_again_ms:
        local.terminate_again_ms = None
    else:
        step.look_again(local.terminate_again_ms)


def _needs(resource: Resource) -> tuple[object, ...]:
    """What was set of a resource and decides whether it starts."""
    return resource.private, resource.depends_on, resource.pending_timeout_ms


def _dependents(resources: Sequence[Resource], carried: set[ResourceId]) -> dict[ResourceId, list[ResourceId]]:
    """Who has to stop before each. ``carried`` are wanted, and have enough below them that runs and stays."""
    found: dict[ResourceId, list[ResourceId]] = {}
    for resource in resources:
        for provider in resource.depends_on:
            if not (resource.alternatives and resource.id in carried):
                found.setdefault(provider, []).append(resource.id)
    return found
