"""Finds the resources whose monitors need a new specification after a change of the configuration."""

from __future__ import annotations

from collections.abc import Container, Iterable

from clussvc.groups.mirrors import mirror_view
from clussvc.groups.owner.group_table import GroupTable
from clussvc.groups.owner.step_schedule import StepSchedule
from clussvc.groups.owner.suspension import suspension_limit_ms
from clussvc.groups.promotion import primary_address, replica_context
from clussvc.groups.server_identity import server_identity
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.model.programs.task_runs import is_task
from clussvc.model.resources.data.durability import Durability
from clussvc.model.resources.traits import Capability
from clussvc.model.states import ResourceState
from clussvc.state.instances import replicas_of
from clussvc.state.replication.exclusions import down_nodes, exclusions, has_modes
from clussvc.state.replication.strictness import durability_of
from clussvc.state.resources.checkpoints import size_limits
from clussvc.state.resources.known_types import has_capability

_RUNNING = (ResourceState.ONLINE, ResourceState.ONLINE_PENDING)


class SpecChanges:
    """The resources whose specification is sent again in the next step."""

    def __init__(self, table: GroupTable, schedule: StepSchedule) -> None:
        self._table = table
        self._schedule = schedule
        self._pending: list[ResourceId] = []
        self._replica_contexts: dict[ResourceId, tuple[object, ...]] = {}
        """For each local replica, what it was last told of its replica set, its primary and its certificate."""
        self._modes: dict[ResourceId, tuple[dict[NodeId, str], Durability, tuple[str, ...]]] = {}
        """For each local primary, the excluded nodes, the mode and the down nodes that were last sent to it."""

    def inherit(self, former: SpecChanges, kept: Container[ResourceId]) -> None:
        """Take over the unsent changes of the resources that keep running from the previous incarnation."""
        self._pending = [resource for resource in former._pending if resource in kept]

    @property
    def has_pending(self) -> bool:
        """Whether :meth:`take` would return anything."""
        return bool(self._pending)

    def take(self) -> list[ResourceId]:
        """Return the resources whose specification has changed since the last call."""
        pending = self._pending
        self._pending = []
        return pending

    def resend(self, resource: ResourceId) -> None:
        """Resend the specification of a resource."""
        self._pending.append(resource)

    def resend_group(self, group: GroupId) -> None:
        """Resend the specification of all running resources of a group."""
        self._schedule.mark_dirty(group)
        for resource in self._table.members(group):
            local = self._table.sequencers[group].locals.get(resource.id)
            if local is not None and local.state in _RUNNING:
                self._pending.append(resource.id)

    def follow_members(self, before: list[Resource], now: list[Resource]) -> None:
        """Process a change of the resources of one owned group."""
        self._note_properties(before, now)
        self._note_alternatives(before, now)

    def follow(self, before: Config | None, now: Config, touched: Iterable[GroupId]) -> None:
        """Process the rest of a new configuration. The table must have its sequencers already."""
        if before is None:
            self._note_primaries(now)
            return
        if before.checkpoints is not now.checkpoints:
            self._note_checkpoints(before, now)
        if before.holds.keys() != now.holds.keys():
            self._note_maintenance(before, now)
        self._note_suspension_limits(before, now, touched)
        if before.resources is not now.resources or before.groups is not now.groups or before.nodes is not now.nodes:
            self._note_primaries(now)

    def _note_properties(self, before: list[Resource], now: list[Resource]) -> None:
        """Resend the specification of running resources whose name, properties, timeout or maintenance flag changed."""
        known = {resource.id: resource for resource in before}
        for resource in now:
            old = known.get(resource.id)
            local = self._table.sequencers[resource.group].locals.get(resource.id)
            if old is None or local is None:
                continue
            is_same = (old.maintenance, old.pending_timeout_ms) == (resource.maintenance, resource.pending_timeout_ms)
            is_same = is_same and old.required_mounts == resource.required_mounts
            is_same = is_same and old.name == resource.name  # A primary finds its replica by name.
            if is_same and _runs_with_same_values(old, resource):
                continue
            if local.state is ResourceState.OFFLINE_PENDING and is_task(resource):
                self._pending.append(resource.id)  # Its stop waits until the record of its run is stored.
            if old.pinned and resource.restarting:
                continue  # It would report that it needs the restart that it is about to get.
            if local.state in _RUNNING:
                self._pending.append(resource.id)

    def _note_alternatives(self, before: list[Resource], now: list[Resource]) -> None:
        """Notify running network names when an alternative in their group starts or stops."""
        optional = {member for resource in now for members in resource.alternatives for member in members}
        if not optional:
            return
        started_or_stopped = _online_ids(before) ^ _online_ids(now)
        if not started_or_stopped & optional:
            return
        for resource in now:
            is_name = Capability.PUBLISHES_ADDRESSES in self._table.capabilities(resource)
            if is_name and self._table.is_online(resource.id):
                self._pending.append(resource.id)

    def _note_checkpoints(self, before: Config, now: Config) -> None:
        """Notify the monitors of running resources immediately when their checkpoints or size limits change."""
        differences = _checkpoint_facts(before) ^ _checkpoint_facts(now)
        for resource in sorted({resource for resource, *_ in differences} & now.resources.keys()):
            sequencer = self._table.sequencer_of(resource)
            if sequencer is not None and sequencer.locals[resource].state in _RUNNING:
                self._pending.append(resource)
                self._schedule.mark_dirty(sequencer.group)

    def _note_maintenance(self, before: Config, now: Config) -> None:
        for group in self._table.owned.values():
            if bool(maintenance_reason(before, group)) != bool(maintenance_reason(now, group)):
                self.resend_group(group.id)

    def _note_suspension_limits(self, before: Config, now: Config, touched: Iterable[GroupId]) -> None:
        owned = self._table.owned
        changed = set(touched)
        if any(key in owned and owned[key].instance_of is None for key in changed):
            # The limit of a replica follows that of its primary.
            changed.update(group.id for group in owned.values() if group.instance_of is not None)
        for key in sorted(changed):
            if key not in owned or key not in before.groups:
                continue
            if suspension_limit_ms(before, before.groups[key]) != suspension_limit_ms(now, owned[key]):
                self.resend_group(key)

    def _note_primaries(self, config: Config) -> None:
        """Notify the local replicas immediately when their primary changes, and a primary when its mode does."""
        former_contexts = self._replica_contexts
        former_modes = self._modes
        self._replica_contexts = {}
        self._modes = {}
        instances = {group.id for group in self._table.owned.values() if group.instance_of is not None}
        leading = {known.name for known in config.types.values() if known.declaration.leads} if instances else ()
        for leader in config.resources.values() if leading else ():
            if leader.type not in leading:
                continue
            if leader.group in self._table.sequencers and has_modes(config, leader):
                self._modes[leader.id] = (
                    exclusions(config, leader),
                    durability_of(config, leader),
                    down_nodes(config, leader),
                )
                if self._modes[leader.id] != former_modes.get(leader.id, ({}, Durability(), ())):
                    self.resend_group(leader.group)
            # Before the first term, a replica only needs to know that it has a primary resource.
            has_view = leader.term or has_capability(config, leader, Capability.COMPARES_COPIES)
            for replica in replicas_of(config, leader):
                if replica.group in instances:
                    address = primary_address(config, replica, self._table.node) if has_view else ""
                    identity = server_identity(config, replica, self._table.node)
                    context = (*replica_context(config, replica), address, mirror_view(config, replica), identity)
                    self._replica_contexts[replica.id] = context
                    if context != former_contexts.get(replica.id):
                        self._pending.append(replica.id)
                        self._schedule.mark_dirty(replica.group)


def _online_ids(resources: Iterable[Resource]) -> set[ResourceId]:
    return {resource.id for resource in resources if resource.state is ResourceState.ONLINE}


def _checkpoint_facts(config: Config) -> set[tuple[ResourceId, str, bool, bool, int]]:
    """Return what a monitor must know of each checkpoint.

    A checkpoint that was removed and added again in one change differs only in having no content, so that is included.
    """
    limits = size_limits(config)
    return {
        (checkpoint.resource, checkpoint.id, checkpoint.secret, not checkpoint.content, limits[checkpoint.id])
        for checkpoint in config.checkpoints.values()
    }


def _runs_with_same_values(old: Resource, new: Resource) -> bool:
    if (old.private, old.pinned, old.reload_failure) == (new.private, new.pinned, new.reload_failure):
        return True  # Most changes are of the state, and this is much faster.
    return old.effective_private == new.effective_private
