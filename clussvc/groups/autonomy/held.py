"""The autonomous instances that this node holds, across its incarnations.

The sequencers know nothing of autonomy. They follow a *local configuration*, which differs from the replicated one:

| the instance | in the local configuration |
|---|---|
| is assigned to this member | unchanged |
| is *detached*: the node is no member, or has not got it back yet | still owned, without what waits for the log |
| is *retiring*: it is no longer this node's, or has missed a change | still owned, with a move that stops it |
| is assigned while a sibling is retiring | not owned yet |

On a node that is not a member, it shows no other group as owned.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Protocol

from clussvc.groups.autonomy.permits import PeersConsulted, Permit, own_instances
from clussvc.model.config import Config
from clussvc.model.facts.nodes.phases import ServiceIsStopping
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.groups import Group, Move
from clussvc.model.objects.resources import Resource
from clussvc.model.states import MoveCause, StartWait
from clussvc.nlb.balancers import settings_fixed_at_start
from clussvc.state.result import with_groups, with_resources

_NOT_CONSULTED = PeersConsulted(permit=Permit(), may_start=False)


class LocalGroups(Protocol):
    """What the sequencers know about the groups on this node."""

    def has_released(self, group: GroupId) -> bool:
        """Return whether the group has stopped for a move."""

    @property
    def has_orphans(self) -> bool:
        """Whether resources of groups that no longer exist are being terminated."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Standing:
    """The state of the node, as far as it matters here."""

    index: int
    is_active: bool
    is_stopping: bool


@dataclass(slots=True, kw_only=True)
class _Held:
    group: Group
    """The instance as of its last assignment here, or as of its start without one."""
    settings: Mapping[ResourceId, Mapping[str, PropertyValue]]
    """The settings of its resources at that time."""
    detached_ms: int | None = None
    was_started: bool = False
    """It need not wait for the coordinator's permission to start."""
    retirement: Move | None = None


class HeldInstances:
    """Decides which autonomous instances run on one node."""

    def __init__(self, node: NodeId) -> None:
        self._node = node
        self._held: dict[GroupId, _Held] = {}
        self._vacating: set[GroupId | None] = set()
        """The parallel groups of removed instances that may still run here."""
        self.consulted = _NOT_CONSULTED
        self.returned: dict[GroupId, int] = {}
        """The instances that were assigned to this node again, with the time at which each was detached."""

    def __bool__(self) -> bool:
        return bool(self._held or self._vacating)

    @property
    def groups(self) -> frozenset[GroupId]:
        """All instances that this node holds."""
        return frozenset(self._held)

    @property
    def detached(self) -> frozenset[GroupId]:
        """Those about which the log accepts no report."""
        return frozenset(key for key, held in self._held.items() if held.detached_ms is not None)

    def forget_stopped(self, local: LocalGroups) -> bool:
        """Forget the instances that have finished retiring, and return whether there were any."""
        stopped = [key for key, held in self._held.items() if held.retirement and local.has_released(key)]
        for key in stopped:
            del self._held[key]
        if self._vacating and not local.has_orphans:
            self._vacating.clear()
            return True
        return bool(stopped)

    def review(self, config: Config, standing: Standing, now_ms: int) -> None:
        """Take, detach and retire instances."""
        if standing.is_active:
            self.consulted = _NOT_CONSULTED
        own = {instance.id for instance in own_instances(config, self._node)}
        for key, held in list(self._held.items()):
            if key not in config.groups:
                self._vacating.add(self._held.pop(key).group.instance_of)
            elif held.retirement is None:
                self._review_held(config, held, standing, now_ms, is_own=key in own)
        may_start = self.consulted.may_start and not standing.is_stopping
        for instance in self._candidates(config):
            if self._is_assigned(instance, standing):
                self._held[instance.id] = _Held(group=instance, settings=_settings(config, instance))
            elif may_start and instance.id in own:
                self._held[instance.id] = _Held(
                    group=instance, settings=_settings(config, instance), detached_ms=now_ms, was_started=True
                )

    def _candidates(self, config: Config) -> list[Group]:
        taken = self._vacating | {held.group.instance_of for held in self._held.values()}
        parents = (parent for parent in config.parallel_groups if parent.id not in taken)
        return [instance for parent in parents for instance in config.instances_of(parent.id) if instance.autonomous]

    def _is_assigned(self, instance: Group, standing: Standing) -> bool:
        return standing.is_active and instance.autonomous and instance.owned == self._node

    def _review_held(self, config: Config, held: _Held, standing: Standing, now_ms: int, *, is_own: bool) -> None:
        instance = config.groups[held.group.id]
        if self._is_assigned(instance, standing):
            self._reassign(config, held, instance)
            return
        if held.detached_ms is None:
            held.detached_ms = now_ms
        held.was_started = True
        if standing.is_stopping:
            held.retirement = Move(to=None, cause=MoveCause.NODE_STOPPING, because=ServiceIsStopping())
        elif not is_own:
            held.retirement = instance.move or _stop("it is no longer this node's")

    def _reassign(self, config: Config, held: _Held, instance: Group) -> None:
        settings = _settings(config, instance)
        if held.detached_ms is not None:
            if any(settings.get(key, former) != former for key, former in held.settings.items()):
                # Deployments and restarts pass over a node that is down, and expect it to start with the new values.
                held.retirement = _stop("its settings were changed while its node was away")
                return
            self.returned[instance.id] = held.detached_ms
        held.group = instance
        held.settings = settings
        held.detached_ms = None
        held.was_started = held.was_started and instance.waiting

    def local_config(self, config: Config, standing: Standing) -> Config:
        """Return the configuration for the sequencers. It is ``config`` itself while all instances are assigned."""
        groups = [replace(group, released=True) for group in self._withheld(config, standing)]
        resources: list[Resource] = []
        for key, held in self._held.items():
            if held.detached_ms is not None:
                groups.append(
                    replace(held.group, released=False, move=held.retirement, failover=None, wait=StartWait.NONE)
                )
                resources += [self._detached(config, resource, standing) for resource in config.resources_of(key)]
            elif held.was_started:
                groups.append(replace(held.group, wait=StartWait.NONE))
        local = with_resources(with_groups(config, groups), resources)
        # Only the log can say that a deleted resource has stopped, so nothing may wait for that.
        return local if standing.is_active else replace(local, deleted={})

    def _withheld(self, config: Config, standing: Standing) -> list[Group]:
        leaving = self._vacating | {held.group.instance_of for held in self._held.values() if held.retirement}
        if standing.is_active and not leaving:
            return []
        others = (group for group in config.groups_owned_by(self._node) if group.id not in self._held)
        return [group for group in others if not standing.is_active or (group.instance_of or group.id) in leaving]

    def _detached(self, config: Config, resource: Resource, standing: Standing) -> Resource:
        is_barred = self.consulted.permit.bars(resource.id, (config.quorum.generation, standing.index))
        return replace(resource, restarting=False, persistent_state=resource.persistent_state and not is_barred)


def _stop(because: str) -> Move:
    return Move(to=None, cause=MoveCause.OWNERS_CHANGED, because=because)


def _settings(config: Config, instance: Group) -> dict[ResourceId, Mapping[str, PropertyValue]]:
    return {resource.id: settings_fixed_at_start(resource) for resource in config.resources_of(instance.id)}
