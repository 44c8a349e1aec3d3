"""The groups that this node owns, with one sequencer each. This is the owner's half of rule R1.

A sequencer exists only for a group that the replicated log assigns to this node in its current epoch, and only while
the node is a member. The sequencers' results are turned into commands for resource monitors and updates for the log.
Autonomous instances are the exception; see :mod:`clussvc.groups.autonomy.held`.

The epoch acts as a fencing token: the log refuses ownership updates that carry an earlier one.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Container, Iterable, Mapping
from dataclasses import dataclass, field

from clussvc.groups.change_reasons import move_reason
from clussvc.groups.live_migration import migrations
from clussvc.groups.mirrors import mirror_view
from clussvc.groups.networks import peer_addresses, properties_on_node
from clussvc.groups.owner.deleted import NO_DELETIONS, deletions_in
from clussvc.groups.owner.failure_queue import FailureQueue
from clussvc.groups.owner.group_changes import update_groups
from clussvc.groups.owner.handover import outlasts_primary
from clussvc.groups.owner.sequencer import COMMANDS_PER_STEP_MAX, FailoverTrigger, Sequencer, Step
from clussvc.groups.owner.serving import follows_group, group_serves
from clussvc.groups.owner.start_records import automatic_delay_report, begin_start, record_start, unreported_start
from clussvc.groups.owner.suspended_groups import SuspendedGroups
from clussvc.groups.owner.suspension import Suspension, begin_suspension, suspension_limit_ms
from clussvc.groups.owner.write_through import with_dirsync
from clussvc.groups.preparations import PreparationIndex
from clussvc.groups.promotion import primary_address, replica_context
from clussvc.groups.providers import providers_of, with_short_ttl
from clussvc.groups.resources.monitor_pool import DEFAULT_MONITOR, autonomous_monitor, is_autonomous, package_monitor
from clussvc.groups.resources.restart_policy import RestartBackoff, count_recent
from clussvc.groups.resources.state_machine import LocalResource
from clussvc.groups.server_identity import server_identity
from clussvc.groups.start_causes import StartCauses
from clussvc.groups.switchover import awaits_demotion
from clussvc.groups.takeover import awaits_test
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.monitor_messages import (
    BringOnline,
    LiveMigration,
    MonitorCommandRefused,
    ResourceReported,
    ResourceSpec,
    TakeOffline,
    TerminateResource,
    mount_entries,
    secret_names_entry,
)
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.model.programs.task_runs import is_task
from clussvc.model.resources.durability import Durability
from clussvc.model.resources.traits import Capability
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.model.user_input.programs import LIVENESS_CHECK
from clussvc.model.view import LocalResourceView
from clussvc.state.constraints.availability import stopping_dependents
from clussvc.state.instances import primary_resource_of, replicas_of
from clussvc.state.paths.foreign import foreign_mounts
from clussvc.state.replication.exclusions import exclusions, has_modes
from clussvc.state.replication.strictness import durability_of, with_strictness
from clussvc.state.resources.checkpoints import checkpoint_specs, size_limits
from clussvc.state.resources.known_types import find_type, has_capability, type_of
from clussvc.state.secret_values import marked_names
from clussvc.state.updates import (
    GroupReleased,
    ReportStartTime,
    ReportStates,
    RequestFailover,
    ResourceFailure,
    ResourceStatus,
)

LINES_PER_REPORT_MAX = 250
"""Maximum number of state changes and failures in one log entry. The rest follow in the next entry. Even with the
longest details the entry stays below its size limit.
"""

RESOURCES_PER_STEP_MAX = 500
"""Limit on the resources that one step examines, counted by whole groups. The other groups follow in the next step,
which is due immediately. With thousands of resources, one step would otherwise outlast the lease.
"""

SUSPENSION_MARGIN_MS = 5_000
"""How much later than the service a monitor ends a suspension by itself."""

MonitorReady = Callable[[ResourceId], bool]


@dataclass(slots=True)
class StepResult:
    """The combined result of stepping the sequencers."""

    commands: list[BringOnline | TakeOffline | TerminateResource] = field(default_factory=list)
    failovers: list[RequestFailover] = field(default_factory=list)
    releases: list[GroupReleased] = field(default_factory=list)
    start_times: list[ReportStartTime] = field(default_factory=list)
    stable: dict[ResourceId, int] = field(default_factory=dict)
    respecified: list[ResourceId] = field(default_factory=list)
    """Resources whose specification changed, because they moved to another group or were reconfigured while running.
    Their monitors must receive the new specification before any command.
    """
    migrating: list[ResourceId] = field(default_factory=list)
    """Resources whose live migration has started, changed or ended. Their monitors must receive the new specification
    too.
    """
    report_due: bool = False
    """A reported state has changed with time alone."""


class OwnedGroups:
    """All groups that one member owns. Each incarnation of the node creates a new table, but reuses the queue
    ``failures``.
    """

    def __init__(
        self,
        node: NodeId,
        failures: FailureQueue,
        isolated: Container[ResourceId] = frozenset(),
        suspended: SuspendedGroups | None = None,
    ) -> None:
        """Create the table. Resources in ``isolated``, a set that may change, always get a separate monitor."""
        self._isolated = isolated
        self._preparations = PreparationIndex()
        self._suspended = suspended if suspended is not None else SuspendedGroups(node)
        self._blocked: set[GroupId] = set()
        """Groups that are due for a step, but wait for the end of a suspension."""
        self._outlasting: set[GroupId] = set()
        """Groups that must not stop until their dependent groups have stopped."""
        self.detached: frozenset[GroupId] = frozenset()
        """The autonomous instances that run without an assignment. Nothing is proposed about them."""
        self._node = node
        self._failures = failures
        self._sequencers: dict[GroupId, Sequencer] = {}
        self._by_group: dict[GroupId, list[Resource]] = {}
        self._owned: dict[GroupId, Group] = {}
        self._config: Config | None = None
        self._dirty: set[GroupId] = set()
        self._next_ms: dict[GroupId, int] = {}
        self._deferred: set[GroupId] = set()
        """Groups that the last step had no time for. The next step examines them first."""
        self._stepped_ms = 0
        self._unreported: set[GroupId] = set()
        """Groups whose current resource states may not be in the replicated log yet."""
        self._last_definitions: dict[GroupId, tuple[Group, list[Resource]]] = {}
        self._deletions = NO_DELETIONS
        self._start_causes = StartCauses(self._by_group)
        self._orphans: list[TerminateResource] = []
        self._orphan_monitors: dict[ResourceId, str] = {}
        self._respecified: list[ResourceId] = []
        self._ever_failed: dict[ResourceId, LocalResource] = {}
        """The local state of resources that have failed at some time. An entry may belong to an earlier epoch."""
        self._streaks: dict[ResourceId, RestartBackoff] = {}
        """The consecutive failures of each resource on this node, across epochs."""
        self._eligible_nodes: frozenset[NodeId] = frozenset()
        """The nodes that accept groups, according to the newest configuration."""
        self._replica_contexts: dict[ResourceId, tuple[object, ...]] = {}
        """For each local replica, what it was last told of its replica set, its primary and its certificate."""
        self._modes: dict[ResourceId, tuple[dict[NodeId, str], Durability]] = {}
        """For each local primary, the excluded nodes that were last sent to it."""
        self._migrations: dict[ResourceId, LiveMigration] = {}
        self._migrating: set[ResourceId] = set()
        self._migration_types: object = None
        """The resource types under which all groups were last searched for migrations."""

    # --- inputs -----------------------------------------------------------------------------------------------------

    def update_config(self, config: Config) -> None:
        """Process a new configuration: new groups, new epochs and changed resources."""
        if config is self._config:
            return
        before, self._config, owned = self._config, config, self._owned
        touched = update_groups(self._by_group, before, config)
        self._start_causes.follow(before or config, config, touched)
        self._dirty |= self._outlasting
        self._outlasting.clear()
        for deleted in [each for each in self._streaks if each not in config.resources]:
            del self._streaks[deleted]
        self._note_deletions(config)
        regrouped = False
        for group_id in touched:
            group = config.groups.get(group_id)
            is_leased = group_id in owned and not owned[group_id].autonomous
            if group is None and config.deleted and is_leased:
                del owned[group_id]
                # Its sequencer stays until the deleted resources have stopped.
                self._dirty.add(group_id)
                continue
            if group_id in self._sequencers and (group is None or group.owned != self._node or group_id not in owned):
                owned.pop(group_id, None)
                self._drop(group_id)
            if group is None or group.owned != self._node:
                continue
            owned[group_id] = group
            sequencer = self._sequencers.get(group.id)
            if sequencer is not None and group.autonomous and self._continues(sequencer):
                sequencer.epoch = group.epoch
            elif sequencer is None or sequencer.epoch != group.epoch:
                self._sequencers[group.id] = self._new_sequencer(group)
                regrouped = True
            regrouped = self._note_changes(group) or regrouped
        if regrouped:
            self._hand_over_moved()
        if before is not None and before.checkpoints is not config.checkpoints:
            self._note_checkpoints(before, config)
        if before is not None and before.holds.keys() != config.holds.keys():
            self._respecify(
                each
                for each in owned.values()
                if bool(maintenance_reason(before, each)) != bool(maintenance_reason(config, each))
            )
        if before is not None:
            self._note_suspension_limits(before, config, owned, touched)
        if before is None or before.resources is not config.resources or before.groups is not config.groups:
            self._note_primaries(config, owned.values())
            self._note_migrations(config, touched)
        elif before.nodes is not config.nodes:
            self._note_primaries(config, owned.values())
        able = frozenset(node.id for node in config.nodes.values() if node.up and not (node.paused or node.stopping))
        if able - self._eligible_nodes:
            self._request_failovers_again()
        self._eligible_nodes = able

    def _new_sequencer(self, group: Group) -> Sequencer:
        return Sequencer(
            group=group.id,
            epoch=group.epoch,
            streaks=self._streaks,
            capabilities=self._capabilities,
            start_causes=self._start_causes.pending,
        )

    def _continues(self, sequencer: Sequencer) -> bool:
        """Return whether the sequencer runs an autonomous instance, which keeps its state under a new epoch."""
        return not sequencer.released and self._last_definitions[sequencer.group][0].autonomous

    def successor(self) -> OwnedGroups:
        """Return the table for the next incarnation, or the time before it. It has only the autonomous instances."""
        table = OwnedGroups(self._node, self._failures, self._isolated, self._suspended)
        kept: set[ResourceId] = set()
        for key, group in self._owned.items():
            if group.autonomous:
                table._owned[key] = group
                table._sequencers[key] = self._sequencers[key]
                table._last_definitions[key] = self._last_definitions[key]
                self._sequencers[key].rebind(table._streaks, table._capabilities, table._start_causes.pending)
                kept.update(self._sequencers[key].locals)
        table._ever_failed = {key: local for key, local in self._ever_failed.items() if key in kept}
        table._respecified = [key for key in self._respecified if key in kept]
        table._orphan_monitors = {key: name for key, name in self._orphan_monitors.items() if is_autonomous(name)}
        table._orphans = [command for command in self._orphans if command.resource in table._orphan_monitors]
        table.mark_all_dirty()
        return table

    def has_released(self, group: GroupId) -> bool:
        """Return whether the group has stopped for a move."""
        return self._sequencers[group].released

    @property
    def has_orphans(self) -> bool:
        """Whether autonomous resources of groups that no longer exist are being terminated."""
        return any(map(is_autonomous, self._orphan_monitors.values()))

    def _note_deletions(self, config: Config) -> None:
        if (deletions := deletions_in(config)) != self._deletions:
            self._deletions = deletions
            self.mark_all_dirty()

    def export_state(self) -> dict[GroupId, dict[ResourceId, LocalResource]] | None:
        """Return the state for an in-place restart, or None while work is pending that the state would not capture."""
        moves = any(group.move or group.failover for group, _ in self._last_definitions.values())
        unsent = self._orphans or self._orphan_monitors or self._respecified or self._migrating or self._migrations
        released = any(each.released for each in self._sequencers.values())
        if self.detached:
            return None
        if moves or unsent or released or self._dirty or self._suspended or self._deletions.tombstones:
            return None
        return {group: sequencer.locals for group, sequencer in self._sequencers.items()}

    def import_state(self, saved: Mapping[GroupId, Mapping[ResourceId, LocalResource]]) -> None:
        """Restore the result of :meth:`export_state`. First load the configuration that was current at the export."""
        for group, resources in saved.items():
            self._sequencers[group].locals.update(resources)
            self._ever_failed |= {name: local for name, local in resources.items() if local.last_failure}
        self._streaks.update({name: local.streak for name, local in self._ever_failed.items()})

    def suspensions(self, cause: str, now_ms: int) -> list[Suspension]:
        """Return a suspension for each group of which anything runs. This table must not be used afterwards."""
        config = self._config
        if config is None:
            return []
        found = (
            begin_suspension(config, config.groups[group], sequencer.locals, cause=cause, now_ms=now_ms)
            for group, sequencer in self._sequencers.items()
            if group in self._owned and not self._owned[group].autonomous
        )
        return [each for each in found if each is not None]

    def adopt(self, group: GroupId, resumed: Mapping[ResourceId, LocalResource]) -> None:
        """Continue a group that has resumed, with the state that it had when it was suspended."""
        assert self._config is not None
        for local in resumed.values():
            local.epoch = self._sequencers[group].epoch
            local.request_failover_again()
        self.import_state({group: resumed})
        self._respecify([self._config.groups[group]])

    def unblock(self) -> None:
        """Examine the groups that were waiting for a suspension in the next step."""
        self._dirty |= self._blocked
        self._blocked.clear()

    def _request_failovers_again(self) -> None:
        """Repeat the failover requests of resources that exhausted their restarts, because another node is eligible."""
        for sequencer in self._sequencers.values():
            for local in sequencer.locals.values():
                if local.escalated:
                    local.request_failover_again()
                    self._dirty.add(sequencer.group)

    def _drop(self, group: GroupId) -> None:
        """Forget a group that this node no longer owns. Deleted resources that are still stopping are terminated."""
        sequencer = self._sequencers.pop(group)
        self._last_definitions.pop(group, None)
        self._next_ms.pop(group, None)
        for resource, local in sequencer.locals.items():
            if not local.stopped:
                is_deleted = self._config is not None and resource not in self._config.resources
                reason = StateChangeReason.ADMINISTRATOR if is_deleted else StateChangeReason.RUNDOWN
                self._orphans.append(TerminateResource(resource=resource, epoch=sequencer.epoch, reason=reason))
                self._orphan_monitors[resource] = local.monitor

    def _note_changes(self, group: Group) -> bool:
        """Record changes to a group. Return whether it is new on this node or its list of resources has changed."""
        resources = self._by_group.get(group.id, [])
        before = self._last_definitions.get(group.id)
        same = (
            before is not None
            and before[0] is group
            and len(before[1]) == len(resources)
            and all(old is new for old, new in zip(before[1], resources, strict=True))
        )
        if same:
            return False
        self._dirty.add(group.id)
        self._last_definitions[group.id] = (group, resources)
        if before is not None:
            self._note_properties(before[1], resources)
            self._note_alternatives(before[1], resources)
        return before is None or [each.id for each in before[1]] != [each.id for each in resources]

    def _note_properties(self, before: list[Resource], now: list[Resource]) -> None:
        """Resend the specification of running resources whose properties, timeout or maintenance flag have changed."""
        known = {resource.id: resource for resource in before}
        for resource in now:
            old, sequencer = known.get(resource.id), self._sequencers[resource.group]
            local = sequencer.locals.get(resource.id)
            if old is None or local is None:
                continue
            is_same = (old.maintenance, old.pending_timeout_ms) == (resource.maintenance, resource.pending_timeout_ms)
            is_same = is_same and old.required_mounts == resource.required_mounts
            if is_same and old.effective_private == resource.effective_private:
                continue
            if local.state is ResourceState.OFFLINE_PENDING and is_task(resource):
                self._respecified.append(resource.id)  # Its stop waits until the record of its run is stored.
            if old.pinned and resource.restarting:
                continue  # It would report that it needs the restart that it is about to get.
            if local.state in (ResourceState.ONLINE, ResourceState.ONLINE_PENDING):
                self._respecified.append(resource.id)

    def _note_alternatives(self, before: list[Resource], now: list[Resource]) -> None:
        """Notify running network names when an alternative in their group starts or stops."""
        optional = {one for each in now for members in each.alternatives for one in members}
        if not optional:
            return
        old, new = ({each.id for each in one if each.state is ResourceState.ONLINE} for one in (before, now))
        if (old ^ new) & optional:
            names = [resource.id for resource in now if Capability.PUBLISHES_ADDRESSES in self._capabilities(resource)]
            self._respecified += filter(self._runs, names)

    def _note_suspension_limits(
        self, before: Config, now: Config, owned: Mapping[GroupId, Group], touched: Iterable[GroupId]
    ) -> None:
        changed = set(touched)
        if any(each in owned and owned[each].instance_of is None for each in changed):
            # The limit of a replica follows that of its primary.
            changed.update(each.id for each in owned.values() if each.instance_of is not None)
        known = (each for each in sorted(changed) if each in owned and each in before.groups)
        self._respecify(
            owned[each]
            for each in known
            if suspension_limit_ms(before, before.groups[each]) != suspension_limit_ms(now, owned[each])
        )

    def _respecify(self, changed: Iterable[Group]) -> None:
        """Resend the specification of all running resources of these groups."""
        for group in changed:
            self._dirty.add(group.id)
            for resource in self._by_group.get(group.id, ()):
                local = self._sequencers[group.id].locals.get(resource.id)
                if local is not None and local.state in (ResourceState.ONLINE, ResourceState.ONLINE_PENDING):
                    self._respecified.append(resource.id)

    def _note_primaries(self, config: Config, owned: Iterable[Group]) -> None:
        """Notify the local replicas immediately when their primary changes, and a primary when its mode does."""
        before, self._replica_contexts = self._replica_contexts, {}
        modes, self._modes = self._modes, {}
        instances = {group.id for group in owned if group.instance_of is not None}
        leading = {known.name for known in config.types.values() if known.declaration.leads} if instances else ()
        for leader in config.resources.values() if leading else ():
            if leader.type not in leading:
                continue
            if leader.group in self._sequencers and has_modes(config, leader):
                self._modes[leader.id] = exclusions(config, leader), durability_of(config, leader)
                if self._modes[leader.id] != modes.get(leader.id, ({}, Durability())):
                    self._respecify([config.groups[leader.group]])
            # Before the first term, a replica only needs to know that it has a primary resource.
            has_view = leader.term or has_capability(config, leader, Capability.COMPARES_COPIES)
            for replica in replicas_of(config, leader):
                if replica.group in instances:
                    address = primary_address(config, replica, self._node) if has_view else ""
                    identity = server_identity(config, replica, self._node)
                    told = (*replica_context(config, replica), address, mirror_view(config, replica), identity)
                    self._replica_contexts[replica.id] = told
                    if told != before.get(replica.id):
                        self._respecified.append(replica.id)
                        self._dirty.add(replica.group)

    def _note_migrations(self, config: Config, touched: Iterable[GroupId]) -> None:
        """Notify the local resource when its live migration starts or ends, whether this node sends or receives it.

        A sending resource is also notified of every configuration change, because the receiver communicates with it
        through properties.
        """
        before, groups = self._migrations, self._by_group
        if config.types is self._migration_types:
            running = (config.resources[each].group for each in before if each in config.resources)
            groups = {each: groups[each] for each in (*touched, *running) if each in groups}
        self._migration_types, self._migrations = config.types, migrations(config, self._node, groups, before)
        self._migrating |= {resource for resource, _ in before.items() ^ self._migrations.items()}
        self._migrating |= {resource for resource, migration in self._migrations.items() if not migration.address}

    def _note_checkpoints(self, before: Config, now: Config) -> None:
        """Notify the monitors of running resources immediately when their checkpoints or size limits change."""
        # A checkpoint that was removed and added again in one change differs only in having no content, so compare that
        # too.
        old, new = (
            {
                (each.resource, each.id, each.secret, not each.content, room[each.id])
                for each in one.checkpoints.values()
            }
            for one, room in ((before, size_limits(before)), (now, size_limits(now)))
        )
        for resource in sorted({resource for resource, *_ in old ^ new} & now.resources.keys()):
            sequencer = self._sequencer_of(resource)
            running = (ResourceState.ONLINE, ResourceState.ONLINE_PENDING)
            if sequencer is not None and sequencer.locals[resource].state in running:
                self._respecified.append(resource)
                self._dirty.add(sequencer.group)

    def _hand_over_moved(self) -> None:
        """Transfer the local state of resources that were moved to another group on this node."""
        assert self._config is not None
        for sequencer in self._sequencers.values():
            for resource_id in list(sequencer.locals):
                resource = self._config.resources.get(resource_id)
                if resource is None or resource.group == sequencer.group:
                    continue
                target = self._sequencers.get(resource.group)
                if target is not None:
                    target.locals[resource_id] = sequencer.locals.pop(resource_id)
                    self._respecified.append(resource_id)
                    self._dirty |= {sequencer.group, target.group}

    def handle_report(self, report: ResourceReported, now_ms: int) -> None:
        """Handle a monitor's report about a resource."""
        if report.state is ResourceState.OFFLINE or report.terminated:
            self._orphan_monitors.pop(report.resource, None)
        sequencer = self._sequencer_of(report.resource)
        if sequencer is not None and self._config is not None:
            resource = self._config.resources.get(report.resource)
            local = sequencer.locals[report.resource]
            was_starting = local.state is ResourceState.ONLINE_PENDING
            sequencer.handle_report(report, resource, now_ms, self._is_program)
            if resource is not None and was_starting and local.state is ResourceState.ONLINE:
                local.start_record = record_start(self._config, resource, local, self.local)
                local.start_began_ms = None
            self._note_failures(sequencer, (report.resource, *(resource.depends_on if resource else ())))
            self._dirty.add(sequencer.group)

    def local(self, resource: ResourceId) -> LocalResource | None:
        """Return the state of a resource on this node, if it has one."""
        sequencer = self._sequencer_of(resource)
        return sequencer.locals[resource] if sequencer is not None else None

    def _capabilities(self, resource: Resource) -> tuple[Capability, ...]:
        assert self._config is not None
        return type_of(self._config, resource).capabilities

    def _is_program(self, resource: Resource) -> bool:
        """Return whether the resource's type runs a program of the user."""
        info = find_type(self._config, resource.type) if self._config else None
        return info is not None and info.property_named(LIVENESS_CHECK) is not None

    def handle_refusal(self, refused: MonitorCommandRefused, now_ms: int) -> None:
        """Handle a command that a monitor refused. A refused start is a failure; a refused stop leads to
        termination.
        """
        sequencer = self._sequencer_of(refused.resource)
        resource = self._config.resources.get(refused.resource) if self._config else None
        if sequencer is None:
            return
        local = sequencer.locals[refused.resource]
        if refused.epoch != local.epoch:
            return
        if local.state is ResourceState.ONLINE_PENDING and not local.terminating and resource is not None:
            sequencer.fail(resource, refused.why, now_ms)
        elif local.state is ResourceState.OFFLINE_PENDING and not local.terminating:
            local.state, local.detail, local.dirty = ResourceState.FAILED, refused.why, True
        self._note_failures(sequencer, (refused.resource,))
        self._dirty.add(sequencer.group)

    def monitor_died(self, monitor: str, reason: str, now_ms: int) -> None:
        """Mark all resources of a dead monitor as failed. They may keep running until the next monitor
        terminates them.
        """
        for sequencer in self._sequencers.values():
            for resource_id, local in sequencer.locals.items():
                resource = self._config.resources.get(resource_id) if self._config else None
                if local.monitor == monitor and resource is not None:
                    sequencer.monitor_died(resource, reason, now_ms)
                    self._dirty.add(sequencer.group)
            self._note_failures(sequencer, sequencer.locals)

    def monitor_cleaned(self, monitor: str, undoing: Collection[ResourceId], now_ms: int) -> None:
        """Record that the monitor that replaced a dead one has terminated all its resources, except those in
        ``undoing``, whose cleanup is still in progress.
        """
        for resource, last_monitor in list(self._orphan_monitors.items()):
            if last_monitor == monitor and resource not in undoing:
                del self._orphan_monitors[resource]
        for sequencer in self._sequencers.values():
            for resource, local in list(sequencer.locals.items()):
                if local.monitor == monitor and not local.stopped and resource not in undoing:
                    self.cleanup_finished(resource, "", now_ms)

    def cleanup_finished(self, resource: ResourceId, error: str, now_ms: int) -> None:
        """Record the result of cleaning up a resource after its monitor died. ``error`` is empty on success."""
        sequencer = self._sequencer_of(resource)
        epoch = sequencer.locals[resource].epoch if sequencer is not None else 0
        state = ResourceState.FAILED if error else ResourceState.OFFLINE
        self.handle_report(ResourceReported(resource=resource, epoch=epoch, state=state, detail=error), now_ms)

    def _note_failures(self, sequencer: Sequencer, resources: Iterable[ResourceId]) -> None:
        """Move new failures to the failure queue, which keeps them until they are in the event history."""
        for resource in resources:
            local = sequencer.locals.get(resource)
            if local is None or not local.untold:
                continue
            self._ever_failed[resource] = local
            self._streaks[resource] = local.streak
            for failure in local.untold:
                told = ResourceFailure(resource=resource, detail=failure.detail, because=failure.because)
                self._failures.add(told, failure.at_ms)
            local.untold.clear()

    def mark_all_dirty(self) -> None:
        """Make the next step examine every group, because a monitor has become ready."""
        self._dirty |= set(self._sequencers)

    # --- outputs ----------------------------------------------------------------------------------------------------

    def has_work(self, now_ms: int) -> bool:
        """Return whether :meth:`step` has anything to do now."""
        if self._dirty or self._deferred or self._orphans or self._respecified or self._migrating:
            return True
        return bool(self._next_ms) and min(self._next_ms.values()) <= now_ms

    def step(self, now_ms: int, *, ready: MonitorReady) -> StepResult:
        """Step the groups that have changed or whose timers are due, and return what to do."""
        wanted = StepResult()
        config = self._config
        if config is None:
            return wanted
        wanted.commands, self._orphans = list(self._orphans), []
        wanted.respecified, self._respecified = self._respecified, []
        if self._migrating:
            wanted.migrating = [each for each in sorted(self._migrating) if ready(each) and each not in self._suspended]
            self._migrating.difference_update(wanted.migrating)
        due = self._due(config, now_ms)
        waited, self._deferred, self._dirty, self._stepped_ms = self._deferred, set(), set(), now_ms
        examined = 0
        for group_id in sorted(due, key=lambda each: (each not in waited, each)):
            sequencer, group = self._sequencers.get(group_id), config.groups.get(group_id)
            if sequencer is not None and group is None:
                wanted.commands += self._step_deleted_group(sequencer, now_ms, ready).commands
            if sequencer is None or group is None:
                continue
            if examined >= RESOURCES_PER_STEP_MAX or len(wanted.commands) >= COMMANDS_PER_STEP_MAX:
                self._deferred.add(group_id)
                continue
            # Released groups only wait for the log. If they counted, many of them would keep a step due at all times.
            examined += 0 if sequencer.released else 1 + len(self._by_group.get(group_id, ()))
            self._unreported.add(group_id)
            members = self._by_group.get(group_id, [])
            step = self._step_group(config, group, now_ms, ready)
            self._note_failures(sequencer, sequencer.locals)
            for command in step.commands:
                if isinstance(command, BringOnline):
                    sequencer.locals[command.resource].monitor = self.configured_monitor(command.resource)
                    begin_start(config, config.resources[command.resource], self.local, now_ms)
            # An unchanged specification is not sent again.
            wanted.respecified += [each.id for each in members if follows_group(config, each) and ready(each.id)]
            wanted.commands += step.commands
            wanted.stable |= step.stable
            wanted.report_due |= step.report_due
            if step.next_ms is not None:
                self._next_ms[group_id] = step.next_ms
            else:
                self._next_ms.pop(group_id, None)
            self._collect_proposals(config, group, step, wanted)
        self._dirty |= self._deferred
        return wanted

    def _collect_proposals(self, config: Config, group: Group, step: Step, wanted: StepResult) -> None:
        sequencer = self._sequencers[group.id]
        if step.released or step.failover_requests:
            # A proposal may be lost, so keep stepping this group until the log has answered.
            self._dirty.add(group.id)
        if group.id in self.detached:
            # Nobody can grant a failover, so the resources are retried here.
            for trigger in step.failover_requests:
                sequencer.locals[trigger.resource].wants_failover = ""
            return
        if start_time := automatic_delay_report(config, group, sequencer.locals):
            wanted.start_times.append(start_time)
            self._dirty.add(group.id)
        wanted.failovers += _failover_requests(group, sequencer, step.failover_requests)
        if step.released:
            wanted.releases.append(self._release(group))

    def _step_group(self, config: Config, group: Group, now_ms: int, ready: MonitorReady) -> Step:
        outlasts = bool(stopping_dependents(config, group)) or awaits_demotion(config, group)
        outlasts = outlasts or awaits_test(config, group) or outlasts_primary(config, group)
        outlasts = outlasts and group.id not in self.detached
        if outlasts:
            self._outlasting.add(group.id)
        sequencer = self._sequencers[group.id]
        return sequencer.step(
            group,
            sequencer.paths.bind(config, self._by_group.get(group.id, []), sequencer.locals),
            now_ms,
            ready=ready,
            keep_online=outlasts,
            deletions=self._deletions,
            leaves_for=move_reason(config, group),
        )

    def _step_deleted_group(self, sequencer: Sequencer, now_ms: int, ready: MonitorReady) -> Step:
        step = Step()
        sequencer.stop_deleted((), now_ms, step, ready, self._deletions)
        self._next_ms.pop(sequencer.group, None)
        if not sequencer.locals:
            self._drop(sequencer.group)
        elif step.next_ms is not None:
            self._next_ms[sequencer.group] = step.next_ms
        return step

    def _due(self, config: Config, now_ms: int) -> set[GroupId]:
        """Return the groups that have changed or whose timers are due, except those that wait for a suspension."""
        due = self._dirty | {group for group, at_ms in self._next_ms.items() if now_ms >= at_ms}
        if self._suspended:
            for group in due & self._suspended.blocked(config):
                self._blocked.add(group)
                self._next_ms.pop(group, None)
                due.remove(group)
        return due

    def _release(self, group: Group) -> GroupReleased:
        because = group.move.because if group.move else "all its resources have stopped"
        return GroupReleased(group=group.id, epoch=group.epoch, node=self._node, because=because)

    def report(self, incarnation: int, now_ms: int) -> ReportStates | None:
        """Return the resource states that differ from the replicated ones, and the new failures, or None."""
        config = self._config
        if config is None:
            return None
        failures = self._failures.batch(now_ms)
        # States must not overtake the failures that explain them, or the history would date an outage too late.
        lines = [] if self._failures.is_behind else self._changed_states(config, LINES_PER_REPORT_MAX - len(failures))
        if not lines and not failures:
            return None
        lines += self._restarts(config, failures)
        starts = {}
        for line in lines:
            if record := unreported_start(config.resources[line.resource], self.local(line.resource)):
                starts[line.resource] = record
        return ReportStates(
            node=self._node, incarnation=incarnation, lines=tuple(lines), failures=failures, starts=starts
        )

    def _restarts(self, config: Config, failures: Iterable[ResourceFailure]) -> list[ResourceStatus]:
        """Return the states of failed resources that were restarted before their failure could be reported.

        The log still shows them as online, so the history would otherwise have no event that ends their outage.
        """
        known = (config.resources.get(each.resource) for each in failures)
        restarted = (each.id for each in known if each and each.state is ResourceState.ONLINE and self._runs(each.id))
        states = ResourceState.ONLINE_PENDING, ResourceState.ONLINE
        return [ResourceStatus(resource=resource, state=state) for resource in restarted for state in states]

    def _changed_states(self, config: Config, limit: int) -> list[ResourceStatus]:
        lines: list[ResourceStatus] = []
        changed = (self._unreported | self._dirty) - self.detached
        for sequencer in self._sequencers.values():
            if sequencer.released or sequencer.group not in changed:
                continue
            count_before = len(lines)
            for resource_id, local in sequencer.locals.items():
                known = config.resources.get(resource_id)
                if known is None or known.group != sequencer.group:
                    continue
                state, detail = local.reported_state
                if (known.state, known.detail) != (state, detail) or unreported_start(known, local):
                    lines.append(ResourceStatus(resource=resource_id, state=state, detail=detail))
                    if len(lines) >= limit:
                        return lines
            if len(lines) == count_before:
                self._unreported.discard(sequencer.group)
        return lines

    @property
    def next_ms(self) -> int | None:
        """The time at which a step is due even if nothing happens."""
        if self._deferred:
            return self._stepped_ms
        return min(self._next_ms.values()) if self._next_ms else None

    @property
    def empty(self) -> bool:
        """Whether this node owns no group, or has released all of them."""
        return all(sequencer.released for sequencer in self._sequencers.values())

    def running(self) -> dict[ResourceId, LocalResource]:
        """Return the resources of which something may be running."""
        sequencers = self._sequencers.values()
        return {key: local for sequencer in sequencers for key, local in sequencer.locals.items() if not local.stopped}

    def spec(self, resource_id: ResourceId) -> ResourceSpec | None:
        """Return the specification that a monitor needs for a resource, or None if it is not in the configuration."""
        config = self._config
        resource = config.resources.get(resource_id) if config else None
        if config is None or resource is None:
            return None
        info = find_type(config, resource.type)
        private = {p.name: p.default for p in info.private if p.default is not None} if info else {}
        private = {**with_short_ttl(config, resource, private), **properties_on_node(config, resource, self._node)}
        looks_alive_ms = resource.looks_alive_poll_interval_ms
        is_alive_ms = resource.is_alive_poll_interval_ms
        if looks_alive_ms is None:
            looks_alive_ms = info.looks_alive_interval_ms if info else 5_000
        if is_alive_ms is None:
            is_alive_ms = info.is_alive_interval_ms if info else 60_000
        copies, leader = replica_context(config, resource)
        parallel = config.groups[resource.group].instance_of
        limit_ms = suspension_limit_ms(config, config.groups[resource.group])
        secret_names = marked_names(config, resource).intersection(map(str.casefold, private))
        # A primary resource may create the data of its replica.
        mounts = {point for user in (resource, *replicas_of(config, resource)) for point in user.required_mounts}
        mounts |= foreign_mounts(config, resource)
        further_entries = secret_names_entry(secret_names) + mount_entries(mounts)
        further_entries += self._preparations.entries(config, resource, self._node)
        if identity := server_identity(config, resource, self._node):
            further_entries += (identity.entry(),)
        return ResourceSpec(
            resource=resource.id,
            name=resource.name,
            type=resource.type,
            group=resource.group,
            group_name=config.groups[resource.group].name,
            node_name=config.node_name(self._node),
            instance=config.groups[resource.group].instance,
            base_name=config.resources[resource.instance_of].name if resource.instance_of is not None else "",
            private=with_dirsync(config, resource, with_strictness(config, resource, private)),
            looks_alive_interval_ms=looks_alive_ms,
            is_alive_interval_ms=is_alive_ms,
            pending_timeout_ms=resource.pending_timeout_ms,
            providers=providers_of(config, resource, self._node, self._runs) + further_entries,
            maintenance=resource.maintenance or bool(maintenance_reason(config, config.groups[resource.group])),
            checkpoints=checkpoint_specs(config, resource.id, self._node),
            instances=len(config.instances_of(parallel)) if parallel is not None else 0,
            copies=copies,
            leader=leader,
            primary_address=primary_address(config, resource, self._node) if copies else "",
            peer_addresses=peer_addresses(config, resource, self._node),
            excluded_nodes=tuple((config.node_name(node), why) for node, why in exclusions(config, resource).items()),
            mirror=mirror_view(config, resource),
            journey=self._migrations.get(resource.id),
            group_serves=follows_group(config, resource) and self._serves(config, resource),
            suspend_ms=limit_ms and limit_ms + SUSPENSION_MARGIN_MS,
            level=config.level,
        )

    def _serves(self, config: Config, resource: Resource) -> bool:
        sequencer = self._sequencers.get(resource.group)
        return sequencer is not None and group_serves(config, resource, sequencer.locals)

    def _runs(self, resource_id: ResourceId) -> bool:
        sequencer = self._sequencer_of(resource_id)
        return sequencer is not None and sequencer.locals[resource_id].state is ResourceState.ONLINE

    def monitor_of(self, resource_id: ResourceId) -> str:
        """Return the name of the monitor that accepts commands for a resource.

        While the resource may be running, this is the monitor that started it, even if it was reconfigured or deleted.
        """
        sequencer = self._sequencer_of(resource_id)
        if sequencer is not None and not sequencer.locals[resource_id].stopped:
            return sequencer.locals[resource_id].monitor
        return self._orphan_monitors.get(resource_id) or self.configured_monitor(resource_id)

    def monitors_in_use(self) -> set[str]:
        """Return the names of the monitors in which a resource may be running."""
        started = {
            local.monitor
            for sequencer in self._sequencers.values()
            for local in sequencer.locals.values()
            if not local.stopped
        }
        migrating = map(self.monitor_of, self._migrations)
        return started.union(migrating, self._orphan_monitors.values(), self._suspended.monitors())

    def configured_monitor(self, resource_id: ResourceId) -> str:
        """Return the monitor for the next start."""
        config = self._config
        resource = config.resources.get(resource_id) if config else None
        if config is None or resource is None:
            return DEFAULT_MONITOR
        monitor = self._leased_monitor(config, resource)
        return autonomous_monitor(monitor) if config.groups[resource.group].autonomous else monitor

    def _leased_monitor(self, config: Config, resource: Resource) -> str:
        """A primary resource needs the monitor of the replica that it promotes."""
        if resource.separate_monitor or resource.id in self._isolated:
            return resource.id
        if resource.instance_of is not None:
            return package_monitor(type_of(config, resource).package or _package_of_primary(config, resource))
        replicas = replicas_of(config, resource)
        for replica in replicas:
            if replica.group in self._owned:
                return self.monitor_of(replica.id)
        replica_package = type_of(config, replicas[0]).package if replicas else ""
        return package_monitor(replica_package or type_of(config, resource).package)

    def known(self, resource_id: ResourceId) -> bool:
        """Return whether the resource is in the configuration or may still be running here."""
        in_config = self._config is not None and resource_id in self._config.resources
        return in_config or resource_id in self._suspended or self._sequencer_of(resource_id) is not None

    def views(self, now_ms: int) -> dict[ResourceId, LocalResourceView]:
        """Return the restart counts and last failures of the local resources, for status commands."""
        found = {}
        for resource_id, local in self._ever_failed.items():
            resource = self._config.resources.get(resource_id) if self._config else None
            sequencer = self._sequencers.get(resource.group) if resource else None
            if resource is None or sequencer is None or sequencer.locals.get(resource_id) is not local:
                continue
            if local.restarts_ms or local.last_failure:
                found[resource_id] = LocalResourceView(
                    restarts_in_period=count_recent(
                        local.restarts_ms, period_ms=resource.restart_period_ms, now_ms=now_ms
                    ),
                    last_failure=local.last_failure,
                )
        return found

    def state_of(self, resource_id: ResourceId) -> ResourceState:
        """Return the state of a resource on this node, which the log may not show yet."""
        sequencer = self._sequencer_of(resource_id)
        return ResourceState.OFFLINE if sequencer is None else sequencer.locals[resource_id].state

    def _sequencer_of(self, resource_id: ResourceId) -> Sequencer | None:
        resource = self._config.resources.get(resource_id) if self._config else None
        if resource is not None:
            sequencer = self._sequencers.get(resource.group)
            if sequencer is not None and resource_id in sequencer.locals:
                return sequencer
        for sequencer in self._sequencers.values():
            if resource_id in sequencer.locals:
                return sequencer
        return None


def _package_of_primary(config: Config, replica: Resource) -> str:
    """Return the package whose type promotes the replica, or "". The scan is skipped if no package has such a type."""
    if not any(known.declaration.package and known.declaration.leads for known in config.types.values()):
        return ""
    primary = primary_resource_of(config, replica)
    return type_of(config, primary).package if primary is not None else ""


def _failover_requests(
    group: Group, sequencer: Sequencer, triggers: Iterable[FailoverTrigger]
) -> list[RequestFailover]:
    if group.failover is None and group.move is None:
        return [
            RequestFailover(group=group.id, epoch=group.epoch, resource=each.resource, because=each.because, at_ms=0)
            for each in triggers
        ]
    # The coordinator already has a failover request or a move for this group. Its decision ends these requests too.
    for each in triggers:
        sequencer.locals[each.resource].wants_failover = ""
    return []
