"""What-if simulation (dry run): runs the real planner on a hypothetical configuration.

The event is applied to a copy of the configuration by the same ``apply`` that every node uses. The planner and the
owners then take turns until nothing is left to decide: moving groups are released, and released groups are assigned.
Owners are assumed to succeed at everything. Nothing is proposed and no node is contacted.

Without a majority of the voters, no decisions are made and every owner stops its groups. The result then reports that.
"""

from __future__ import annotations

from collections.abc import Container, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import assert_never

from clussvc.groups.owner.unproven import describe_unproven
from clussvc.groups.planning.drain import describe_delayed_returns, resume
from clussvc.groups.planning.failover_policy import failback
from clussvc.groups.planning.hosting import Hosting
from clussvc.groups.planning.planner import plan
from clussvc.groups.readiness import unready_nodes, unresolved_failures
from clussvc.groups.reporting.ideal_owners import owner_updates
from clussvc.groups.reporting.steps import step_of
from clussvc.groups.resources.restart_policy import RestartVerdict, decide
from clussvc.model.config import Config
from clussvc.model.facts.groups.candidates import obstacles_of
from clussvc.model.facts.groups.reasons import MovedBy, ResourceGaveUp
from clussvc.model.facts.groups.simulation import (
    FailoverWouldWait,
    GroupOutcome,
    GroupWouldStart,
    InstancesRemain,
    ResourceWouldFail,
)
from clussvc.model.facts.nodes.down import HandedOver
from clussvc.model.ids import GroupId, NodeId, RequestId, ResourceId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.resources.data.disk_protection import FENCE_WAIT_LEVEL
from clussvc.model.resources.data.locations import DataLocation
from clussvc.model.states import MoveCause, ResourceState
from clussvc.quorum.membership.regroup import next_eviction
from clussvc.quorum.recovery.outage import ExpectedOutage
from clussvc.state.apply.entry import apply
from clussvc.state.constraints.dependencies import CHAIN_LENGTH_MAX, dependents, is_wanted
from clussvc.state.instances import resource_instances
from clussvc.state.nodes.fence_levels import fence_levels, verified_levels
from clussvc.state.nodes.majority import is_majority, votes_needed
from clussvc.state.nodes.non_voters import is_non_voter
from clussvc.state.result import declared_name, parent_name, with_resources
from clussvc.state.updates import (
    AllowStart,
    MoveGroup,
    NodeDown,
    NodeUp,
    PauseNode,
    Proposal,
    ReportStates,
    RequestFailover,
    ResourceFailure,
    ResourceStatus,
    Update,
)

ROUNDS_MAX = 16 + 4 * CHAIN_LENGTH_MAX
"""Maximum number of rounds of planner and owners, enough to stop and start the longest chain of dependencies. Exceeding
the limit is reported as a loop.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeDies:
    """The node is powered off, and the others declare it down."""

    node: NodeId


@dataclass(frozen=True, slots=True, kw_only=True)
class NodesDie:
    """These nodes are lost together with ``what``: their site, or the only network that connects them to the others."""

    nodes: tuple[NodeId, ...]
    what: str
    unreached: tuple[str, ...] = ()
    """Groups that clients can no longer reach, whichever node runs them."""
    is_network: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class NodePaused:
    """An administrator pauses the node."""

    node: NodeId


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeResumed:
    """An administrator resumes the node."""

    node: NodeId


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeReturns:
    """A node that is down starts and is admitted."""

    node: NodeId


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupMoved:
    """An administrator moves the group. If ``to`` is None, it goes to the best possible node."""

    group: GroupId
    to: NodeId | None = None
    refusal: Report | None = None
    """Why the command would be refused before it proposes the move."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceFails:
    """The resource fails repeatedly on its owner until its restart policy is exhausted."""

    resource: ResourceId


@dataclass(frozen=True, slots=True, kw_only=True)
class Changed:
    """An administrator makes a change. All of its updates are known to be valid."""

    updates: tuple[Update, ...]
    unreachable: frozenset[NodeId] = frozenset()
    """Nodes that are silent but not yet declared down. Their votes cannot replace that of a node that stops."""


Hypothesis = NodeDies | NodesDie | NodePaused | NodeResumed | NodeReturns | GroupMoved | ResourceFails | Changed


@dataclass(frozen=True, slots=True, kw_only=True)
class OwnerChange:
    """The owner of a group before and after the event, by name. None means no owner."""

    group: str
    before: str | None
    after: str | None
    others_remain: bool = False
    """The group is an instance that is lost with its node, and ``WhatIf.remaining`` counts the others."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WhatIf:
    """The result of a simulation. All texts are sentences for administrators."""

    event: str
    quorum: str
    """The remaining voters, and whether they hold quorum."""
    steps: tuple[str, ...] = ()
    """The steps that would follow, in order."""
    changes: tuple[OwnerChange, ...] = ()
    """The groups whose owner would change."""
    unchanged: int = 0
    """The number of groups whose owner would not change."""
    blocked: tuple[str, ...] = ()
    """The groups that no node could take, and why."""
    remaining: tuple[str, ...] = ()
    """How many instances remain of each parallel group that would lose some with their nodes."""
    later: tuple[str, ...] = ()
    """The failbacks that would follow when a failback window opens."""
    doubts: tuple[str, ...] = ()
    """The groups that would move to a node that is not ready for them, and why."""
    failed_before: tuple[str, ...] = ()
    """The groups that would move to a node on which they have recently failed, with that failure."""
    holds: bool = True
    """Whether the remaining nodes would hold quorum."""
    outages: tuple[ExpectedOutage, ...] = ()
    """For a simulated failure of nodes, the expected outage of each of their groups."""
    data: tuple[DataLocation, ...] = ()
    """For a failure of nodes, the data of their groups. For another event, the local files of the groups that move."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Projection:
    """The result of a simulation, with the configuration that it ends in."""

    what_if: WhatIf
    config: Config
    blocked: Mapping[GroupId, str] = field(default_factory=dict)
    """The groups that no node could take, each with the reason."""
    started: tuple[GroupId, ...] = ()
    """The constrained groups that would start or restart, in order."""


@dataclass(slots=True)
class _Simulation:
    """The hypothetical configuration and the steps that led to it."""

    config: Config
    now_ms: int
    steps: list[str] = field(default_factory=list)
    started: list[GroupId] = field(default_factory=list)
    count: int = 0

    def do(self, update: Update) -> Report | None:
        """Apply one update, and return its refusal if there is one."""
        self.count += 1
        proposal = Proposal(
            request=RequestId(f"supposed {self.count}"), proposer=NodeId(0), at_ms=self.now_ms, update=update
        )
        applied = apply(self.config, proposal)
        self.steps += filter(None, (step_of(record, self.config, applied.config) for record in applied.records))
        self.config = applied.config
        if isinstance(update, AllowStart) and applied.refusal is None:
            group = self.config.groups[update.group]
            self.started.append(group.id)
            if providers := group.firm_dependencies + group.firm_local_dependencies:
                parent = parent_name(self.config, group)
                node = self.config.node_name(group.owned)
                self.steps.append(GroupWouldStart(group=group.name, instance_of=parent, node=node, providers=providers))
        return applied.refusal


def simulate(config: Config, hypothesis: Hypothesis, *, now_ms: int) -> WhatIf:
    """Simulate an event. ``now_ms`` is the wall clock, used for failover periods and failback windows.

    The objects in the hypothesis must exist. If the event is impossible now, the only step of the result is the message
    with which the cluster would refuse it.
    """
    return project(config, hypothesis, now_ms=now_ms).what_if


def project(config: Config, hypothesis: Hypothesis, *, now_ms: int) -> Projection:
    """Like :func:`simulate`, but also return the resulting configuration."""
    simulation = _Simulation(config=config, now_ms=now_ms)
    event = _event_text(config, hypothesis)
    obstacle = _apply_event(simulation, hypothesis)
    if obstacle is not None:
        refused = WhatIf(event=event, quorum=quorum_outlook(config)[1], steps=(obstacle,), unchanged=_count(config))
        return Projection(what_if=refused, config=config)
    held, quorum = quorum_outlook(simulation.config)
    if not held:
        step = "No node could make decisions, and the remaining nodes would stop their groups."
        if not any(each.up for each in simulation.config.nodes.values()):
            step = "No group would run until the nodes are started again."
        kept = kept_without_quorum(simulation.config)
        if kept:
            step = f"{step} {', '.join(group.name for group in kept.values())} would keep running without quorum."
        outage = WhatIf(
            event=event,
            quorum=quorum,
            steps=(step,),
            changes=tuple(
                OwnerChange(group=group.name, before=config.node_name(group.owned), after=None)
                for group in config.groups.values()
                if group.owned is not None and group.id not in kept
            ),
            unchanged=_count(config, ownerless=True) + len(kept),
            holds=False,
        )
        return Projection(what_if=outage, config=simulation.config)
    restarting = [each.id for each in simulation.config.resources.values() if each.restarting]
    _settle(simulation)
    final = plan(simulation.config, now_ms=now_ms)
    blocked = {stuck.group: stuck.because for stuck in final.blocked}
    lost, remaining = _lost_instances(simulation.config, blocked)
    changes = tuple(_changes(config, simulation.config, lost))
    what_if = WhatIf(
        event=event,
        quorum=quorum,
        steps=tuple(simulation.steps),
        changes=changes,
        unchanged=_count(config) - len(changes),
        blocked=tuple(
            GroupOutcome(group=simulation.config.groups[key].name, because=obstacles_of(because))
            for key, because in blocked.items()
            if key not in lost
        ),
        remaining=tuple(remaining),
        later=tuple(_pending_failbacks(simulation.config, now_ms)) if final.next_ms is not None else (),
        doubts=tuple(readiness_warnings(config, simulation.config)),
        failed_before=tuple(failure_warnings(config, simulation.config, now_ms).values()),
    )
    # The impact assessment recognises requested restarts by these marks.
    marked = (replace(each, restarting=True) for each in map(simulation.config.resources.get, restarting) if each)
    return Projection(
        what_if=what_if,
        config=with_resources(simulation.config, marked),
        blocked=blocked,
        started=tuple(simulation.started),
    )


# --- the event ------------------------------------------------------------------------------------------------------


def _event_text(config: Config, hypothesis: Hypothesis) -> str:
    match hypothesis:
        case NodeDies():
            return f"Node {config.node_name(hypothesis.node)} fails."
        case NodesDie():
            nodes, groups = ", ".join(map(config.node_name, hypothesis.nodes)), ", ".join(hypothesis.unreached)
            clients = f" Clients cannot reach {groups} on any node." if groups else ""
            if hypothesis.is_network:
                return f"{hypothesis.what} fails{f', which cuts off {nodes}' if nodes else ''}.{clients}"
            return f"Site {hypothesis.what} fails, including {nodes}."
        case NodePaused():
            return f"Node {config.node_name(hypothesis.node)} is paused."
        case NodeResumed():
            return f"Node {config.node_name(hypothesis.node)} is resumed."
        case NodeReturns():
            return f"Node {config.node_name(hypothesis.node)} starts and joins."
        case GroupMoved():
            name = config.groups[hypothesis.group].name
            to = config.node_name(hypothesis.to) if hypothesis.to is not None else "the best possible node"
            return f"Group {name} is moved to {to}."
        case ResourceFails():
            return f"Resource {config.resources[hypothesis.resource].name} fails repeatedly."
        case Changed():
            return "This change is made."
        case _:
            assert_never(hypothesis)


def _apply_event(simulation: _Simulation, hypothesis: Hypothesis) -> str | None:
    """Apply the event. Return the reason if it is impossible or has no effect."""
    config = simulation.config
    match hypothesis:
        case NodeDies():
            return _fail_node(simulation, config.nodes[hypothesis.node])
        case NodesDie():
            because = "it would be cut off from the other nodes" if hypothesis.is_network else "its site has failed"
            for each in hypothesis.nodes:
                _fail_node(simulation, config.nodes[each], because)
            return None
        case NodePaused():
            node = config.nodes[hypothesis.node]
            if node.paused:
                return f"{node.name} is already paused."
            return _refused(simulation.do(PauseNode(node=node.id)))
        case NodeResumed():
            node = config.nodes[hypothesis.node]
            refusal = simulation.do(resume(config, node, simulation.now_ms))
            simulation.steps += describe_delayed_returns(config, node, simulation.now_ms)
            return _refused(refusal)
        case NodeReturns():
            return _join_node(simulation, config.nodes[hypothesis.node])
        case GroupMoved():
            return _refused(hypothesis.refusal) or _move(simulation, config.groups[hypothesis.group], hypothesis.to)
        case ResourceFails():
            return _fail(simulation, config.resources[hypothesis.resource])
        case Changed():
            return _change(simulation, hypothesis)
        case _:
            assert_never(hypothesis)


def _change(simulation: _Simulation, change: Changed) -> str | None:
    """Apply the updates, and then what the nodes do by themselves: stop, fail a resource, and complete an eviction."""
    before = simulation.config
    for update in change.updates:
        if (refusal := simulation.do(update)) is not None:
            return refusal.message
    _finish_stops(simulation, change.unreachable)
    for resource in simulation.config.resources.values():
        told = resource.fail_ticket != before.resources.get(resource.id, resource).fail_ticket
        if told and not (resource.restart_action and resource.restart_threshold):
            # No restart is allowed. The state of the resource stays Failed unless its group fails over.
            failed = replace(resource, state=ResourceState.FAILED)
            simulation.config = with_resources(simulation.config, [failed])
            _fail(simulation, failed)
        elif told:
            _interrupt_dependents(simulation, resource, ResourceState.ONLINE_PENDING)
    while (eviction := next_eviction(simulation.config)) is not None and simulation.do(eviction) is None:
        pass
    after = simulation.config
    if after.witness.configured and after.witness.token != before.witness.token:
        # The coordinator opens a new witness within moments.
        opened = replace(after.witness, opened=after.voters_version)
        simulation.config = replace(after, witness=opened, witness_timing_changes=0)
    return None


def _finish_stops(simulation: _Simulation, unreachable: frozenset[NodeId]) -> None:
    """Take down the nodes that were asked to stop, whether by this change or by an earlier one."""
    stopping = [node for node in simulation.config.nodes.values() if node.stopping]
    for node in stopping:
        version, because = simulation.config.voters_version, HandedOver()
        simulation.do(
            NodeDown(node=node.id, incarnation=node.incarnation, voters_version=version, because=because, stopped=True)
        )
    for silent in sorted(unreachable & simulation.config.nodes.keys()) if stopping else ():
        _fail_node(simulation, simulation.config.nodes[silent], "it is unreachable")
    config = simulation.config
    if stopping and config.dynamic_votes and not config.quorum.on_disk:
        # A node that stops passes its vote on first.
        nodes = {key: replace(node, voter=node.up and not is_non_voter(node)) for key, node in config.nodes.items()}
        simulation.config = replace(config, nodes=nodes) if any(each.voter for each in nodes.values()) else config


def _fail_node(simulation: _Simulation, node: Node, because: str = "it has crashed or lost power") -> str | None:
    if not node.up:
        return f"{node.name} is already {node.state.value.lower()}."
    return _refused(
        simulation.do(
            NodeDown(
                node=node.id,
                incarnation=node.incarnation,
                voters_version=simulation.config.voters_version,
                because=because,
                # A device is expected to succeed. Without one, unprotected disks would wait for an administrator.
                fence=simulation.config.level >= FENCE_WAIT_LEVEL and not fence_levels(simulation.config, node.id),
            )
        )
    )


def _join_node(simulation: _Simulation, node: Node) -> str | None:
    if node.up:
        return f"{node.name} is already {node.state.value.lower()}."
    return _refused(simulation.do(NodeUp(node=node.id, incarnation=node.incarnation, boot=node.boot + 1, attempt=1)))


def _move(simulation: _Simulation, group: Group, to: NodeId | None) -> str | None:
    if to is not None and to == group.owned and group.move is None:
        return f"{simulation.config.node_name(to)} already owns {group.name}."
    because = MovedBy(who="an administrator")
    return _refused(simulation.do(MoveGroup(group=group.id, to=to, cause=MoveCause.ADMIN, because=because)))


def _fail(simulation: _Simulation, resource: Resource) -> str | None:
    """Simulate that the resource uses all restarts within its restart period, and then fails once more."""
    group = simulation.config.groups[resource.group]
    if group.parallel:
        copies = ", ".join(copy.name for copy in resource_instances(simulation.config, resource))
        return f"{resource.name} runs in instances; name one of them: {copies or 'there are none now'}."
    if group.owned is None:
        return f"Group {group.name} has no owner, so none of its resources can fail."
    if not resource.persistent_state:
        return f"{resource.name} is set to be offline, so it cannot fail."
    name = declared_name(simulation.config, resource)
    owner = simulation.config.node_name(group.owned)
    decision = decide(
        action=resource.restart_action,
        threshold=resource.restart_threshold,
        period_ms=resource.restart_period_ms,
        restarts_ms=[simulation.now_ms] * resource.restart_threshold,
        now_ms=simulation.now_ms,
    )
    simulation.steps.append(ResourceWouldFail(resource=name, node=owner, because=decision.because))
    if exception := describe_unproven(simulation.config.resources[resource.id]):
        simulation.steps.append(exception)
    _interrupt_dependents(simulation, resource, ResourceState.FAILED)
    if decision.verdict is not RestartVerdict.FAIL_OVER:
        return None
    return _refused(
        simulation.do(
            RequestFailover(
                group=group.id,
                epoch=group.epoch,
                resource=resource.id,
                because=ResourceGaveUp(resource=name),
                at_ms=simulation.now_ms,
            )
        )
    )


def _interrupt_dependents(simulation: _Simulation, resource: Resource, state: ResourceState) -> None:
    """Report the failure of a resource as its owner would, if other groups depend on its group."""
    group = simulation.config.groups[resource.group]
    if group.owned is not None and dependents(simulation.config, group):
        simulation.do(
            ReportStates(
                node=group.owned,
                incarnation=simulation.config.nodes[group.owned].incarnation,
                lines=(ResourceStatus(resource=resource.id, state=state),),
                failures=(ResourceFailure(resource=resource.id, detail="a simulated failure", because=""),),
            )
        )


def _refused(report: Report | None) -> str | None:
    return report.message if report is not None else None


# --- consequences -----------------------------------------------------------------------------------------------------


def kept_without_quorum(config: Config) -> dict[GroupId, Group]:
    """Return the instances that would go on running if the nodes that are up lost quorum."""
    instances = (instance for parent in config.parallel_groups for instance in config.instances_of(parent.id))
    settled = (instance for instance in instances if instance.owned is not None and instance.move is None)
    return {instance.id: instance for instance in settled if instance.autonomous and is_wanted(config, instance)}


def quorum_outlook(config: Config) -> tuple[bool, str]:
    """Return whether the nodes that are up hold quorum, and a sentence that explains it."""
    ending = f"every group {'that needs quorum ' if kept_without_quorum(config) else ''}would stop"
    if config.quorum.on_disk:
        up = [node for node in config.nodes.values() if node.up]
        if not up:
            return False, f"no node would be up, and {ending}."
        able = [node for node in up if not is_non_voter(node)]
        if not able:
            return False, f"only non-voting nodes would be up, and {ending}."
        if all(node.quorum_trouble for node in able):
            return False, f"{_names(able)} cannot use the quorum disk, and {ending}."
        return (
            True,
            f"{len(up)} of {len(config.nodes)} nodes would be up; the cluster keeps quorum with the quorum disk.",
        )
    voters = config.voters
    present = [node for node in config.nodes.values() if node.up and node.id in voters]
    needed = votes_needed(len(voters))
    remaining = f"{len(present)} of {len(voters)} voters" if present else "no voter"
    votes = f"{remaining} would be up, {needed} {'is' if needed == 1 else 'are'} needed"
    if is_majority([node.id for node in present], voters):
        return True, f"{votes}: the cluster keeps quorum."
    if config.witness_open and 2 * len(present) == len(voters) and present:
        if config.fencing_breaks_ties:
            (lost,) = (config.nodes[each] for each in voters - {present[0].id})
            if lost.stopped:
                return True, f"{votes}: the cluster keeps quorum, because {lost.name} stops cleanly."
            if not verified_levels(config, lost.id):
                return False, f"{votes}; {lost.name} cannot be fenced to break the tie, and {ending}."
            return True, f"{votes}: the cluster keeps quorum if {present[0].name} can fence {lost.name}."
        if all(node.quorum_trouble for node in present):
            return False, f"{votes}; {_names(present)} cannot use the witness, and {ending}."
        return True, f"{votes}: the cluster keeps quorum if this half reaches the witness."
    return False, f"{votes}; no node would hold quorum, and {ending}."


def _names(nodes: list[Node]) -> str:
    return ", ".join(node.name for node in nodes)


def _settle(simulation: _Simulation) -> None:
    """Alternate planner and owners until nothing is left to decide. Time advances only for a delayed failover."""
    for _ in range(ROUNDS_MAX):
        planned = plan(simulation.config, now_ms=simulation.now_ms)
        updates: list[Update] = [*planned.updates] or [*owner_updates(simulation.config)]
        waits = any(group.failover is not None and group.move is None for group in simulation.config.groups.values())
        if not updates and waits and planned.next_ms is not None:
            simulation.steps.append(FailoverWouldWait(left_ms=planned.next_ms - simulation.now_ms))
            simulation.now_ms = planned.next_ms
        elif not updates:
            return
        for update in updates:
            simulation.do(update)
    simulation.steps.append(f"The groups would still be moving after {ROUNDS_MAX} rounds of planning.")


def _count(config: Config, *, ownerless: bool = False) -> int:
    """Count the groups that can have an owner, including the instances of parallel groups."""
    groups = [group for group in config.groups.values() if not group.parallel]
    return sum(group.owned is None for group in groups) if ownerless else len(groups)


def _lost_instances(config: Config, blocked: Container[GroupId]) -> tuple[set[GroupId], list[InstancesRemain]]:
    """Return the instances that only lack their node while others go on, and how many remain of each group."""
    lost: set[GroupId] = set()
    remaining = []
    down = {node.id for node in config.nodes.values() if not node.up}
    for parent in config.parallel_groups:
        instances = config.instances_of(parent.id)
        gone = [instance.id for instance in instances if instance.id in blocked and instance.owner in down]
        left = sum(instance.owned is not None and instance.id not in blocked for instance in instances)
        if gone and left:
            lost.update(gone)
            remaining.append(InstancesRemain(group=parent.name, remaining=left, total=len(instances)))
    return lost, remaining


def _changes(before: Config, after: Config, lost: Container[GroupId]) -> Iterator[OwnerChange]:
    """Yield the owner changes. An instance that was being removed may be gone afterwards, and then has no owner."""
    for group in before.groups.values():
        old = group.owned
        new = after.groups[group.id].owned if group.id in after.groups else None
        if old != new:
            yield OwnerChange(
                group=group.name,
                before=before.node_name(old) if old is not None else None,
                after=after.node_name(new) if new is not None else None,
                others_remain=group.id in lost,
            )


def readiness_warnings(before: Config, after: Config) -> Iterator[GroupOutcome]:
    """Yield the readiness problems of the nodes that would receive groups."""
    for group, node in new_owners(before, after).items():
        if reason := unready_nodes(after, after.resources_of(group)).get(node):
            yield GroupOutcome(group=after.groups[group].name, because=reason)


def failure_warnings(before: Config, after: Config, now_ms: int, *, starts_only: bool = False) -> dict[str, str]:
    """Return a sentence, by group name, for each group that would start on a node on which it has recently failed."""
    found = {}
    for group, node in new_owners(before, after).items():
        # The earlier configuration has the failure records, which a request to come online clears.
        known = (before.resources.get(each.id, each) for each in after.resources_of(group) if each.persistent_state)
        if failure := unresolved_failures(after, known, now_ms, starts_only=starts_only).get(node):
            name = after.groups[group].name
            found[name] = f"{name} would move to {after.node_name(node)} and may fail again: {failure}."
    return found


def new_owners(before: Config, after: Config) -> dict[GroupId, NodeId]:
    """Return the groups that would get another owner, each with that node."""
    return {
        group.id: group.owned
        for group in after.groups.values()
        if group.owned is not None and (group.id not in before.groups or group.owned != before.groups[group.id].owned)
    }


def _pending_failbacks(config: Config, now_ms: int) -> Iterator[str]:
    """Yield the groups that are waiting for their failback window."""
    resources, hosting = config.resources_by_group(), Hosting.of(config)
    for group in config.groups.values():
        found = failback(config, group, resources=resources[group.id], hosting=hosting, now_ms=now_ms)
        if found is not None and found.opens_ms is not None:
            yield GroupOutcome(group=group.name, because=found.because)
