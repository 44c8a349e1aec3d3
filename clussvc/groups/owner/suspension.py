"""One suspended group, and the proof that it needs from the replicated log in order to resume (rule R1).

A suspended group counts as released, so it may have run on another node meanwhile. Its frozen memory would then be out
of date, and must never act again. See docs/decisions/suspension.md.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from clussvc.groups.resources.state_machine import LocalResource
from clussvc.model.config import Config
from clussvc.model.facts.groups.resuming import (
    AssignedMeanwhile,
    ChangedMeanwhile,
    DeletedMeanwhile,
    MustStop,
    OtherInstanceAssigned,
    QuorumReplaced,
    RequestedMeanwhile,
)
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.monitor_messages import ResourceReported
from clussvc.model.objects.groups import AUTOMATIC_DELAY, AUTOMATIC_DELAY_MS_MAX, Group
from clussvc.model.objects.resources import Resource
from clussvc.model.states import ResourceState
from clussvc.state.instances import primary_resource_of, replicas_of
from clussvc.state.paths.implied import (
    with_implied,
)

RETURN_MS = 30_000
"""How long a suspension outlasts the group's FailoverDelay, for failure detection and readmission."""


def suspension_limit_ms(config: Config, group: Group) -> int:
    """Return how long the group may stay suspended; 0 if it is terminated instead.

    A primary cannot resume without the replica that it promoted, so replicas are kept for at least as long.
    """
    own_ms = _own_limit_ms(config, group)
    if not own_ms or group.instance_of is None:
        return own_ms
    primaries = filter(None, (primary_resource_of(config, each) for each in config.resources_of(group.id)))
    return max([own_ms, *(_own_limit_ms(config, config.groups[each.group]) for each in primaries)])


def _own_limit_ms(config: Config, group: Group) -> int:
    if not group.suspend_timeout_s:
        return 0
    delay_ms = AUTOMATIC_DELAY_MS_MAX if group.failover_delay_s == AUTOMATIC_DELAY else group.failover_delay_s * 1_000
    return max(group.suspend_timeout_s * 1_000, delay_ms + RETURN_MS if delay_ms > 0 else 0)


@dataclass(slots=True, kw_only=True)
class HeldResource:
    """A resource that its monitor holds suspended, or is resuming or terminating."""

    definition: Resource
    """Its entry in the configuration when it was suspended."""
    monitor: str
    epoch: int
    """The epoch of the last command. Reports with another epoch are stale."""
    resuming: bool = False
    resumed: bool = False
    failure: ResourceReported | None = None
    """The report of a resume that has failed, if the rest of the group continues without the resource."""
    terminating: bool = False
    retry_ms: int = 0
    """When a failed termination is retried."""


@dataclass(slots=True, kw_only=True)
class Suspension:
    """A group that was running on this node when its incarnation ended. Times are on the node's own clock."""

    group: Group
    """Its entry in the configuration at that time."""
    generation: int
    """The generation of the log in which ``group.tenure`` was read."""
    locals: Mapping[ResourceId, LocalResource]
    """The state of all its resources, which the next sequencer inherits."""
    held: dict[ResourceId, HeldResource]
    replica_groups: frozenset[GroupId]
    """The groups of the replicas that its resources may have promoted on this node."""
    cause: str
    since_ms: int
    limit_ms: int
    epoch: int
    """The newest epoch of any command for the group."""
    stalled_from_ms: int | None = None
    """When the stall of this node began that caused the suspension, if one did."""
    confirmed_by: set[str] = field(default_factory=set)
    """The monitors that have confirmed the suspension."""
    proven: bool = False
    """The log has allowed the resume in the current incarnation."""
    terminated_because: str = ""
    """Why it can no longer resume. Once set, it is never cleared."""

    @property
    def stall_ms(self) -> int:
        """The part of the stall that preceded the suspension. A monitor that was not stalled begins it earlier."""
        return 0 if self.stalled_from_ms is None else max(0, self.since_ms - self.stalled_from_ms)


def begin_suspension(
    config: Config,
    group: Group,
    locals_: Mapping[ResourceId, LocalResource],
    *,
    cause: str,
    now_ms: int,
    awaits_turn: bool = False,
) -> Suspension | None:
    """Return the suspension of an owned group, or None if none of its resources is running."""
    running = {resource: local for resource, local in locals_.items() if not local.stopped}
    held = {
        resource: HeldResource(
            definition=with_implied(config, config.resources[resource]), monitor=local.monitor, epoch=local.epoch
        )
        for resource, local in running.items()
        if resource in config.resources
    }
    if not held:
        return None
    limit_ms, obstacle = suspension_limit_ms(config, group), ""
    if not limit_ms:
        obstacle = "its SuspendTimeout is 0"
    elif group.move is not None and not awaits_turn:
        obstacle = "it was moving to another node"
    elif len(held) < len(running) or any(each.state is not ResourceState.ONLINE for each in running.values()):
        obstacle = "one of its resources was starting, stopping or had just failed"
    return Suspension(
        group=group,
        generation=config.quorum.generation,
        locals=locals_,
        held=held,
        replica_groups=frozenset(one.group for each in held.values() for one in replicas_of(config, each.definition)),
        cause=cause,
        since_ms=now_ms,
        limit_ms=limit_ms,
        epoch=group.epoch,
        terminated_because=obstacle,
    )


def resume_obstacle(config: Config, suspension: Suspension, node: NodeId) -> str:
    """Return why the group can never resume, or an empty string if it still may."""
    group = config.groups.get(suspension.group.id)
    if group is None:
        return DeletedMeanwhile()
    if config.quorum.generation != suspension.generation:
        # A forced quorum may have dropped entries, so that the same tenure number means something else.
        return QuorumReplaced()
    if group.tenure != suspension.group.tenure:
        if group.owner != node:
            return AssignedMeanwhile(node=config.node_name(group.owner))
        return AssignedMeanwhile()
    if group.waiting and group.move is not None:
        return MustStop(because=group.move.because)
    if group.instance_of is not None:
        for other in config.instances_of(group.instance_of):
            if other.id != group.id and other.owned == node:
                return OtherInstanceAssigned(instance=other.name)
    return next(filter(None, (_change(config, each.definition) for each in suspension.held.values())), "")


def _change(config: Config, before: Resource) -> str:
    """Describe a change to a suspended resource after which it must not continue.

    An administrator who took it offline may have worked on its data, and its old address may belong to another group.
    """
    now = config.resources.get(before.id)
    if now is None:
        return DeletedMeanwhile(resource=before.name)
    if not now.persistent_state:
        return RequestedMeanwhile(resource=now.name, online=False)
    if now.online_ticket != before.online_ticket:
        return RequestedMeanwhile(resource=now.name, online=True)
    if now.private != before.private or now.effective_private != before.effective_private:
        return ChangedMeanwhile(resource=now.name)
    return ""


def is_assigned_back(config: Config, suspension: Suspension, node: NodeId) -> bool:
    """Return whether the log assigns the group to this node again. The node must be a member.

    Its admission released all of its groups, so such an assignment was made to the current incarnation. A
    constrained group also waits for its providers and for room, as it does before a start.
    """
    group = config.groups.get(suspension.group.id)
    return group is not None and group.owned == node and not group.waiting
