"""The groups that this node owns, with one sequencer each: the owner's half of rule R1.

A sequencer exists only for a group that the log assigns to this node under its present epoch, and only while the node
is a member. What the sequencers want is turned into commands for monitors and updates for the log.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Container, Iterable, Mapping
from dataclasses import dataclass, field

from clussvc.global_update.instances import copies_led_by
from clussvc.global_update.update import GroupReleased, ReportStates, RequestFailover, ResourceFailure, ResourceStatus
from clussvc.groups.failure_log import FailureLog
from clussvc.groups.journeys import journeys
from clussvc.groups.leadership import told_to_copy
from clussvc.groups.machine import COMMANDS_PER_STEP_MAX, GroupMachine
from clussvc.groups.networks import on_this_node, peer_addresses
from clussvc.groups.providers import providers_of
from clussvc.model.config import Config, Group, Resource
from clussvc.model.copies import Leader
from clussvc.model.holds import held
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.index import differing
from clussvc.model.monitoring import (
    BringOnline,
    CommandRefused,
    Journey,
    ResourceReported,
    ResourceSpec,
    TakeOffline,
    TerminateResource,
)
from clussvc.model.states import ResourceState
from clussvc.model.view import LocalResourceView
from clussvc.resources.checkpoints import room_for, told_to
from clussvc.resources.known_types import find_type
from clussvc.resources.machine import LocalResource
from clussvc.resources.monitors import DEFAULT_MONITOR
from clussvc.resources.restart_policy import Streak, count_recent

LINES_PER_REPORT_MAX = 250
"""State changes and failures in one log entry; the rest follows in the next one. With the longest details it stays
below the limit of an entry."""

RESOURCES_PER_STEP_MAX = 500
"""Groups are looked at until they have so many resources together; the others follow in the next step, which comes at
once. With thousands of resources one step would otherwise last longer than a lease."""

LooksReady = Callable[[ResourceId], bool]


@dataclass(slots=True)
class Wanted:
    """What the sequencers want after a step."""

    commands: list[BringOnline | TakeOffline | TerminateResource] = field(default_factory=list)
    failovers: list[RequestFailover] = field(default_factory=list)
    releases: list[GroupReleased] = field(default_factory=list)
    proven: dict[ResourceId, int] = field(default_factory=dict)
    moved: list[ResourceId] = field(default_factory=list)
    """Resources that were put into another group, or whose properties were changed while they run; their monitors have
    to learn of it before any command."""
    travelling: list[ResourceId] = field(default_factory=list)
    """The same of those that are expected here or sent away, or were."""


class Ownership:
    """All groups that one member owns. Made anew for every incarnation; ``failures`` outlives it."""

    def __init__(self, node: NodeId, failures: FailureLog, isolated: Container[ResourceId] = frozenset()) -> None:
        """``isolated``, which may change, are resources that get a monitor of their own whatever they are set to."""
        self._isolated = isolated
        self._node = node
        self._failures = failures
        self._machines: dict[GroupId, GroupMachine] = {}
        self._by_group: dict[GroupId, list[Resource]] = {}
        self._config: Config | None = None
        self._stirred: set[GroupId] = set()
        self._next_ms: dict[GroupId, int] = {}
        self._left: set[GroupId] = set()
        """Groups that the last step had no time for; they come first in the next one."""
        self._stepped_ms = 0
        self._unsaid: set[GroupId] = set()
        """Groups in which the log may not have every state yet."""
        self._seen: dict[GroupId, tuple[Group, list[Resource]]] = {}
        self._orphans: list[TerminateResource] = []
        self._orphan_homes: dict[ResourceId, str] = {}
        self._moved: list[ResourceId] = []
        self._troubled: dict[ResourceId, LocalResource] = {}
        """What has failed at some time, and may be of another epoch by now."""
        self._streaks: dict[ResourceId, Streak] = {}
        """The failures in a row of what has failed here, whatever the epoch."""
        self._able: frozenset[NodeId] = frozenset()
        """The nodes that take groups, by the newest configuration."""
        self._led: dict[ResourceId, tuple[int, Leader | None]] = {}
        """What the resources of parallel groups here were told of their leaders."""
        self._journeys: dict[ResourceId, Journey] = {}
        self._travelling: set[ResourceId] = set()

    # --- inputs -----------------------------------------------------------------------------------------------------

    def follow(self, config: Config) -> None:
        """Take over a new configuration: new groups, new epochs, changed resources."""
        if config is self._config:
            return
        before = self._config
        if (
            self._config is None
            or config.resources is not self._config.resources
            or self._by_group.keys() != config.groups.keys()
        ):
            self._by_group = config.resources_by_group()
            for deleted in self._streaks.keys() - config.resources.keys():
                del self._streaks[deleted]
        self._config = config
        regrouped = False
        owned = {group.id: group for group in config.groups_owned_by(self._node)}
        for gone in [group for group in self._machines if group not in owned]:
            self._drop(gone)
        touched = _touched(before, config) if before is not None else owned.keys()
        for group in (each for each in owned.values() if each.id in touched):
            machine = self._machines.get(group.id)
            if machine is None or machine.epoch != group.epoch:
                self._machines[group.id] = GroupMachine(group=group.id, epoch=group.epoch, streaks=self._streaks)
                regrouped = True
            regrouped = self._note_changes(group) or regrouped
        if regrouped:
            self._hand_over_moved()
        if before is not None and (before.checkpoints is not config.checkpoints or before.level != config.level):
            self._note_checkpoints(before, config)
        if before is not None and before.holds.keys() != config.holds.keys():
            self._note_holds(each for each in owned.values() if bool(held(before, each)) != bool(held(config, each)))
        if before is None or before.resources is not config.resources or before.groups is not config.groups:
            self._note_leaders(config, owned.values())
            self._note_journeys(config)
        able = frozenset(node.id for node in config.nodes.values() if node.up and not (node.paused or node.stopping))
        if able - self._able:
            self._ask_again()
        self._able = able

    def kept(self) -> dict[GroupId, dict[ResourceId, LocalResource]] | None:
        """For the next process of the service; None while there is more to know than this."""
        moves = any(group.move or group.failover for group, _ in self._seen.values())
        untold = self._orphans or self._orphan_homes or self._moved or self._travelling or self._journeys
        if moves or untold or self._stirred or any(each.released for each in self._machines.values()):
            return None
        return {group: machine.locals for group, machine in self._machines.items()}

    def resume(self, kept: Mapping[GroupId, Mapping[ResourceId, LocalResource]]) -> None:
        """The inverse, after following the configuration of that moment."""
        for group, resources in kept.items():
            self._machines[group].locals.update(resources)
            self._troubled |= {name: local for name, local in resources.items() if local.last_failure}
        self._streaks.update({name: local.streak for name, local in self._troubled.items()})

    def _ask_again(self) -> None:
        """A node more takes groups: those that have failed for good here may go there."""
        for machine in self._machines.values():
            for local in machine.locals.values():
                if local.escalated:
                    local.ask_again()
                    self._stirred.add(machine.group)

    def _drop(self, group: GroupId) -> None:
        """The group is not ours any more. If it was deleted while a deleted resource still stopped, that goes on."""
        machine = self._machines.pop(group)
        self._seen.pop(group, None)
        self._next_ms.pop(group, None)
        for resource, local in machine.locals.items():
            if not local.stopped:
                self._orphans.append(TerminateResource(resource=resource, epoch=local.epoch))
                self._orphan_homes[resource] = local.monitor

    def _note_changes(self, group: Group) -> bool:
        """Whether the group has other resources than before, or is new here."""
        resources = self._by_group.get(group.id, [])
        before = self._seen.get(group.id)
        same = (
            before is not None
            and before[0] is group
            and len(before[1]) == len(resources)
            and all(old is new for old, new in zip(before[1], resources, strict=True))
        )
        if same:
            return False
        self._stirred.add(group.id)
        self._seen[group.id] = (group, resources)
        if before is not None:
            self._note_properties(before[1], resources)
        return before is None or [each.id for each in before[1]] != [each.id for each in resources]

    def _note_properties(self, before: list[Resource], now: list[Resource]) -> None:
        """What runs may be able to take over changed properties, and counts its failures or does not."""
        known = {resource.id: resource for resource in before}
        for resource in now:
            old, machine = known.get(resource.id), self._machines[resource.group]
            local = machine.locals.get(resource.id)
            if old is None or local is None:
                continue
            if old.effective_private == resource.effective_private and old.maintenance == resource.maintenance:
                continue
            if local.state in (ResourceState.ONLINE, ResourceState.ONLINE_PENDING):
                self._moved.append(resource.id)

    def _note_holds(self, changed: Iterable[Group]) -> None:
        """For their monitors it is the maintenance of all that runs."""
        for group in changed:
            self._stirred.add(group.id)
            for resource in self._by_group.get(group.id, ()):
                local = self._machines[group.id].locals.get(resource.id)
                if local is not None and local.state in (ResourceState.ONLINE, ResourceState.ONLINE_PENDING):
                    self._moved.append(resource.id)

    def _note_leaders(self, config: Config, owned: Iterable[Group]) -> None:
        """Copies are to know at once whom to follow."""
        before, self._led = self._led, {}
        instances = {group.id for group in owned if group.instance_of is not None}
        for leader in config.resources.values() if instances and config.types else ():
            # What has never led has nobody to tell.
            for copy in copies_led_by(config, leader) if leader.term else ():
                if copy.group in instances:
                    told = self._led[copy.id] = told_to_copy(config, copy)
                    if told != before.get(copy.id):
                        self._moved.append(copy.id)
                        self._stirred.add(copy.group)

    def _note_journeys(self, config: Config) -> None:
        """Both ends are told when one begins and ends, and who sends of all changes: the other speaks by properties."""
        before, self._journeys = self._journeys, journeys(config, self._node, self._by_group, self._journeys)
        self._travelling |= {resource for resource, _ in before.items() ^ self._journeys.items()}
        self._travelling |= {resource for resource, journey in self._journeys.items() if not journey.address}

    def _note_checkpoints(self, before: Config, now: Config) -> None:
        """Monitors of what runs are to know at once which files follow it, and how large they may be."""
        # A path that was removed and added in one step differs only in that it has lost its content.
        old, new = (
            {
                (each.resource, each.id, each.secret, not each.content, room[each.id])
                for each in one.checkpoints.values()
            }
            for one, room in ((before, room_for(before)), (now, room_for(now)))
        )
        for resource in sorted({resource for resource, *_ in old ^ new} & now.resources.keys()):
            machine = self._machine_of(resource)
            running = (ResourceState.ONLINE, ResourceState.ONLINE_PENDING)
            if machine is not None and machine.locals[resource].state in running:
                self._moved.append(resource)
                self._stirred.add(machine.group)

    def _hand_over_moved(self) -> None:
        """A resource that was put into another group of this node keeps what is known of it."""
        assert self._config is not None
        for machine in self._machines.values():
            for resource_id in list(machine.locals):
                resource = self._config.resources.get(resource_id)
                if resource is None or resource.group == machine.group:
                    continue
                target = self._machines.get(resource.group)
                if target is not None:
                    target.locals[resource_id] = machine.locals.pop(resource_id)
                    self._moved.append(resource_id)
                    self._stirred |= {machine.group, target.group}

    def take_report(self, report: ResourceReported, now_ms: int) -> None:
        """A monitor reported on a resource."""
        if report.state is ResourceState.OFFLINE or report.terminated:
            self._orphan_homes.pop(report.resource, None)
        machine = self._machine_of(report.resource)
        if machine is not None and self._config is not None:
            machine.take_report(report, self._config.resources.get(report.resource), now_ms)
            self._note_failures(machine, (report.resource,))
            self._stirred.add(machine.group)

    def take_refusal(self, refused: CommandRefused, now_ms: int) -> None:
        """A monitor refused a command: what could not be started has failed, what could not be stopped is ended."""
        machine = self._machine_of(refused.resource)
        resource = self._config.resources.get(refused.resource) if self._config else None
        if machine is None or resource is None:
            return
        local = machine.locals[refused.resource]
        if refused.epoch != local.epoch:
            return
        if local.state is ResourceState.ONLINE_PENDING and not local.terminating:
            local.fail(refused.why, resource, now_ms, terminated=False)
        elif local.state is ResourceState.OFFLINE_PENDING and not local.terminating:
            local.state, local.detail, local.dirty = ResourceState.FAILED, refused.why, True
        self._note_failures(machine, (refused.resource,))
        self._stirred.add(machine.group)

    def monitor_died(self, monitor: str, why: str, now_ms: int) -> None:
        """This monitor died: all that it ran has failed, and runs on until its successor has ended it."""
        for machine in self._machines.values():
            for resource_id, local in machine.locals.items():
                resource = self._config.resources.get(resource_id) if self._config else None
                if local.monitor == monitor and resource is not None:
                    machine.monitor_died(resource, why, now_ms)
                    self._stirred.add(machine.group)
            self._note_failures(machine, machine.locals)

    def monitor_cleaned(self, monitor: str, undoing: Collection[ResourceId], now_ms: int) -> None:
        """The successor of a monitor that died has ended what it ran, but for these resources."""
        for resource, home in list(self._orphan_homes.items()):
            if home == monitor and resource not in undoing:
                del self._orphan_homes[resource]
        for machine in self._machines.values():
            for resource, local in list(machine.locals.items()):
                if local.monitor == monitor and not local.stopped and resource not in undoing:
                    self.remains_undone(resource, "", now_ms)

    def remains_undone(self, resource: ResourceId, trouble: str, now_ms: int) -> None:
        """What a dead monitor had left of a resource is gone; with a ``trouble`` it is not yet."""
        machine = self._machine_of(resource)
        epoch = machine.locals[resource].epoch if machine is not None else 0
        state = ResourceState.FAILED if trouble else ResourceState.OFFLINE
        self.take_report(ResourceReported(resource=resource, epoch=epoch, state=state, detail=trouble), now_ms)

    def _note_failures(self, machine: GroupMachine, resources: Iterable[ResourceId]) -> None:
        """Put new failures where they are kept until the history has them."""
        for resource in resources:
            local = machine.locals.get(resource)
            if local is None or not local.untold:
                continue
            self._troubled[resource] = local
            self._streaks[resource] = local.streak
            for failure in local.untold:
                told = ResourceFailure(resource=resource, detail=failure.detail, because=failure.because)
                self._failures.add(told, failure.at_ms)
            local.untold.clear()

    def stir(self) -> None:
        """Look at every group at the next step (a monitor became ready)."""
        self._stirred |= set(self._machines)

    # --- outputs ----------------------------------------------------------------------------------------------------

    def step(self, now_ms: int, *, ready: LooksReady) -> Wanted:
        """What should be done now for the groups where something changed or a time has come."""
        wanted = Wanted()
        config = self._config
        if config is None:
            return wanted
        wanted.commands, self._orphans = list(self._orphans), []
        wanted.moved, self._moved = self._moved, []
        if self._travelling:
            wanted.travelling = [each for each in sorted(self._travelling) if ready(each)]
            self._travelling.difference_update(wanted.travelling)
        due = self._stirred | {group for group, at_ms in self._next_ms.items() if now_ms >= at_ms}
        waited, self._left, self._stirred, self._stepped_ms = self._left, set(), set(), now_ms
        looked = 0
        for group_id in sorted(due, key=lambda each: (each not in waited, each)):
            machine, group = self._machines.get(group_id), config.groups.get(group_id)
            if machine is None or group is None:
                continue
            if looked >= RESOURCES_PER_STEP_MAX or len(wanted.commands) >= COMMANDS_PER_STEP_MAX:
                self._left.add(group_id)
                continue
            looked += 1 + len(self._by_group.get(group_id, ()))
            self._unsaid.add(group_id)
            step = machine.step(group, self._by_group.get(group_id, []), now_ms, ready=ready)
            self._note_failures(machine, machine.locals)
            for command in step.commands:
                if isinstance(command, BringOnline):
                    machine.locals[command.resource].monitor = self._configured_monitor(command.resource)
            wanted.commands += step.commands
            wanted.proven |= step.proven
            if step.next_ms is not None:
                self._next_ms[group_id] = step.next_ms
            else:
                self._next_ms.pop(group_id, None)
            if group.failover is None and group.move is None:
                wanted.failovers += [
                    RequestFailover(
                        group=group_id, epoch=group.epoch, resource=wish.resource, because=wish.because, at_ms=0
                    )
                    for wish in step.wishes
                ]
            else:
                # The coordinator knows; what it answers (a move, or a denial) ends the wish.
                for wish in step.wishes:
                    machine.locals[wish.resource].wants_failover = ""
            if step.released:
                wanted.releases.append(self._release(group))
            if step.released or step.wishes:
                # A proposal may get lost: look again until the log has answered.
                self._stirred.add(group_id)
        self._stirred |= self._left
        return wanted

    def _release(self, group: Group) -> GroupReleased:
        because = group.move.because if group.move else "nothing of it runs any more"
        return GroupReleased(group=group.id, epoch=group.epoch, node=self._node, because=because)

    def report(self, incarnation: int, now_ms: int) -> ReportStates | None:
        """How the states of the owned resources differ from what the log says, and what failed; None if nothing."""
        config = self._config
        if config is None:
            return None
        failures = self._failures.batch(now_ms)
        lines = self._changed_states(config, LINES_PER_REPORT_MAX - len(failures))
        if not lines and not failures:
            return None
        return ReportStates(node=self._node, incarnation=incarnation, lines=tuple(lines), failures=failures)

    def _changed_states(self, config: Config, limit: int) -> list[ResourceStatus]:
        lines: list[ResourceStatus] = []
        changed = self._unsaid | self._stirred
        for machine in self._machines.values():
            if machine.released or machine.group not in changed:
                continue
            said = len(lines)
            for resource_id, local in machine.locals.items():
                known = config.resources.get(resource_id)
                if known is None or known.group != machine.group:
                    continue
                state, detail = local.told
                if (known.state, known.detail) != (state, detail):
                    lines.append(ResourceStatus(resource=resource_id, state=state, detail=detail))
                    if len(lines) >= limit:
                        return lines
            if len(lines) == said:
                self._unsaid.discard(machine.group)
        return lines

    @property
    def next_ms(self) -> int | None:
        """When a step is due although nothing happened."""
        if self._left:
            return self._stepped_ms
        return min(self._next_ms.values(), default=None)

    @property
    def stirred(self) -> bool:
        """Whether a step would look at anything now."""
        return bool(self._stirred)

    @property
    def empty(self) -> bool:
        """Nothing is owned, or everything has been released."""
        return all(machine.released for machine in self._machines.values())

    def spec(self, resource_id: ResourceId) -> ResourceSpec | None:
        """What a monitor must know of a resource; None if it is not in the configuration."""
        config = self._config
        resource = config.resources.get(resource_id) if config else None
        if config is None or resource is None:
            return None
        info = find_type(config, resource.type)
        private = {p.name: p.default for p in info.private if p.default is not None} if info else {}
        looks_alive_ms = resource.looks_alive_poll_interval_ms
        is_alive_ms = resource.is_alive_poll_interval_ms
        if looks_alive_ms is None:
            looks_alive_ms = info.looks_alive_interval_ms if info else 5_000
        if is_alive_ms is None:
            is_alive_ms = info.is_alive_interval_ms if info else 60_000
        copies, leader = told_to_copy(config, resource)
        parallel = config.groups[resource.group].instance_of
        return ResourceSpec(
            resource=resource.id,
            name=resource.name,
            type=resource.type,
            group=resource.group,
            group_name=config.groups[resource.group].name,
            node_name=config.node_name(self._node),
            instance=config.groups[resource.group].instance,
            base_name=config.resources[resource.instance_of].name if resource.instance_of is not None else "",
            private={**private, **on_this_node(config, resource, self._node)},
            looks_alive_interval_ms=looks_alive_ms,
            is_alive_interval_ms=is_alive_ms,
            pending_timeout_ms=resource.pending_timeout_ms,
            providers=providers_of(config, resource, self._node, self._runs),
            maintenance=resource.maintenance or bool(held(config, config.groups[resource.group])),
            checkpoints=told_to(config, resource.id, self._node),
            instances=len(config.instances_of(parallel)) if parallel is not None else 0,
            copies=copies,
            leader=leader,
            peer_addresses=peer_addresses(config, resource, self._node),
            journey=self._journeys.get(resource.id),
        )

    def _runs(self, resource_id: ResourceId) -> bool:
        machine = self._machine_of(resource_id)
        return machine is not None and machine.locals[resource_id].state is ResourceState.ONLINE

    def monitor_of(self, resource_id: ResourceId) -> str:
        """The name of the monitor that takes commands for a resource.

        As long as anything of it may run, that is the one in which it was started, whatever became of the resource.
        """
        machine = self._machine_of(resource_id)
        if machine is not None and not machine.locals[resource_id].stopped:
            return machine.locals[resource_id].monitor
        return self._orphan_homes.get(resource_id) or self._configured_monitor(resource_id)

    def monitors_in_use(self) -> set[str]:
        """The names of the monitors in which something may run."""
        started = {
            local.monitor
            for machine in self._machines.values()
            for local in machine.locals.values()
            if not local.stopped
        }
        return started | set(self._orphan_homes.values())

    def _configured_monitor(self, resource_id: ResourceId) -> str:
        resource = self._config.resources.get(resource_id) if self._config else None
        separate = resource is not None and (resource.separate_monitor or resource_id in self._isolated)
        return resource_id if separate else DEFAULT_MONITOR

    def known(self, resource_id: ResourceId) -> bool:
        """Whether the configuration knows the resource or something of it may still run here."""
        in_config = self._config is not None and resource_id in self._config.resources
        return in_config or self._machine_of(resource_id) is not None

    def views(self, now_ms: int) -> dict[ResourceId, LocalResourceView]:
        """What the owner knows beyond the states, for status commands."""
        found = {}
        for resource_id, local in self._troubled.items():
            resource = self._config.resources.get(resource_id) if self._config else None
            machine = self._machines.get(resource.group) if resource else None
            if resource is None or machine is None or machine.locals.get(resource_id) is not local:
                continue
            if local.restarts_ms or local.last_failure:
                found[resource_id] = LocalResourceView(
                    restarts_in_period=count_recent(
                        local.restarts_ms, period_ms=resource.restart_period_ms, now_ms=now_ms
                    ),
                    last_failure=local.last_failure,
                )
        return found

    def _machine_of(self, resource_id: ResourceId) -> GroupMachine | None:
        resource = self._config.resources.get(resource_id) if self._config else None
        if resource is not None:
            machine = self._machines.get(resource.group)
            if machine is not None and resource_id in machine.locals:
                return machine
        for machine in self._machines.values():
            if resource_id in machine.locals:
                return machine
        return None


def _touched(before: Config, now: Config) -> set[GroupId]:
    """The groups that are not what they were, or whose resources are not."""
    changed = differing(before.resources, now.resources)
    homes = {one.resources[each].group for one in (before, now) for each in changed if each in one.resources}
    return homes.union(differing(before.groups, now.groups))
