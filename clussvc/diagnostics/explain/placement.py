"""Explains a group's placement to administrators: why it is on its owner, and where else it could run.

The explanation is computed by the same functions that make the decisions, so it always matches what the cluster does.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from clussvc.diagnostics.explain.constraints import describe_constraints
from clussvc.diagnostics.prediction import describe_own_wait, expected_outages
from clussvc.groups.networks import failed_network_nodes
from clussvc.groups.owner.suspension import suspension_limit_ms
from clussvc.groups.owner.unproven import describe_unproven
from clussvc.groups.planning.failover_delay import describe_delay
from clussvc.groups.planning.failover_policy import FailoverAllowance, clock_text, failback, failover_allowance
from clussvc.groups.planning.hosting import Hosting
from clussvc.groups.planning.placement import (
    choose_target,
    node_list,
    obstacle,
    rejection,
)
from clussvc.groups.planning.planner import plan
from clussvc.groups.planning.sites import describe_site_policy, site_obstacle
from clussvc.groups.readiness import unready_nodes, unresolved_failures
from clussvc.groups.reporting.explanations import Candidate, Explanation
from clussvc.groups.reporting.turns import awaited_turn
from clussvc.groups.reporting.waits import wait_of
from clussvc.model.config import Config
from clussvc.model.facts.groups.candidates import (
    CandidateHasInstance,
    CandidateHasPort,
    CandidateHasRival,
    CandidateIsDown,
    CandidateIsJoining,
    CandidateIsPaused,
    CandidateIsStopping,
    CandidateLacksCopy,
    NotPossibleOwner,
)
from clussvc.model.facts.groups.constraints import ConditionUnmet, NoRoom
from clussvc.model.facts.groups.promotion import NoReplicaOnNode
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.objects.groups import AUTOMATIC_DELAY, Group, failovers_in_period
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.model.resources.starts import MEASURED_DELAY
from clussvc.model.service_log.lines import format_duration, format_remaining
from clussvc.model.sites import nodes_preferred_to, preferred_nodes, same_site
from clussvc.model.states import MoveCause, ResourceState
from clussvc.model.view import NodeUptime
from clussvc.quorum.recovery.waits import waits_in
from clussvc.state.constraints.dependencies import is_wanted
from clussvc.state.instances import possible_nodes
from clussvc.state.result import instance_label
from clussvc.state.updates import AssignGroup

_ABOUT_THE_NODE = (
    CandidateIsDown,
    CandidateIsJoining,
    CandidateIsStopping,
    NoReplicaOnNode,
    CandidateIsPaused,
    NotPossibleOwner,
    CandidateLacksCopy,
    CandidateHasInstance,
    CandidateHasPort,
    CandidateHasRival,
    ConditionUnmet,
    NoRoom,
)

Uptimes = Mapping[NodeId, NodeUptime] | None


def explain_group(config: Config, group_id: GroupId, *, now_ms: int, uptimes: Uptimes = None) -> Explanation:
    """Explain an existing group.

    ``now_ms`` is the wall clock, used for failover periods and failback windows. ``uptimes`` is used for the failback
    delay. A parallel group is explained as a whole; each of its instances can also be explained separately.
    """
    group = config.groups[group_id]
    if group.parallel or config.instances_of(group_id):
        return _explain_parallel(config, group, now_ms, uptimes)
    resources = list(config.resources_of(group_id))
    hosting = Hosting.of(config)
    return Explanation(
        group=group.name,
        owner=_owner(config, group),
        because=_because(group),
        candidates=tuple(_candidates(config, group, resources, hosting, now_ms)),
        next=_next_owner_text(config, group, resources, hosting, now_ms),
        policies=tuple(_policies(hosting, group, resources, now_ms, uptimes)),
        outage=expected_outages(config, [group], now_ms).get(group.id),
    )


def _owner(config: Config, group: Group) -> str:
    if group.owned is None:
        last = f"; its last owner was {config.node_name(group.owner)}" if group.owner is not None else ""
        return f"{group.name} has no owner{last}."
    owner = config.node_name(group.owned)
    if group.move is None:
        return f"{owner} owns {group.name}."
    to = (
        config.node_name(group.move.to)
        if group.move.to is not None
        else "a node that is chosen once the group has stopped"
    )
    if turn := awaited_turn(config, group):
        return f"{owner} owns {group.name}, which will move to {to}: {group.move.because}; {turn}."
    return f"{owner} owns {group.name}, which is moving to {to}: {group.move.because}."


def _because(group: Group) -> str:
    reason = group.released_because if group.released else group.placed_because
    if not reason:
        return ""
    return f"Reason at the time of its {'release' if group.released else 'placement'}: {reason}."


def _candidates(
    config: Config, group: Group, resources: list[Resource], hosting: Hosting, now_ms: int
) -> Iterator[Candidate]:
    avoided = {**hosting.unstable, **unready_nodes(config, resources), **failed_network_nodes(config, resources)}
    failed = unresolved_failures(config, resources, now_ms)
    for node in node_list(config, group):
        name = config.node_name(node)
        preference = _preference(group, node)
        if node == group.owned:
            # A readiness report from before the resource came online here is out of date.
            idle = (each for each in resources if each.state is not ResourceState.ONLINE)
            doubt = {**unready_nodes(config, idle), **failed_network_nodes(config, resources)}.get(node)
            lost = f"; {doubt}" if doubt else ""
            yield Candidate(node=name, able=True, words=f"{name} owns it{preference}{lost}")
            continue
        reason = obstacle(config, group, node, resources=resources, hosting=hosting)
        victims = "" if reason is None else _displaced_on(hosting, group, resources, node)
        if victims:
            words = f"{name} can take it by displacing {victims}, if no other node has room"
        elif reason is not None:
            words = _describe_obstacle(name, reason)
        elif site_obstacle(config, group, node) is not None:
            words = f"{name} can take it only by a manual move, because SiteFailover is manual"
        elif node in avoided:
            words = f"{name} can take it as a last resort: {avoided[node]}"
        elif node in failed:
            words = f"{name} may take it, but {failed[node]}"
        elif (other := hosting.anti_affinity_conflict(group, node)) is not None:
            words = f"{name} can take it, but hosts {config.groups[other].name} (anti-affinity)"
        else:
            words = f"{name} can take it"
        yield Candidate(node=name, able=reason is None or bool(victims), words=f"{words}{preference}")


def _displaced_on(hosting: Hosting, group: Group, resources: list[Resource], node: NodeId) -> str:
    config = hosting.outlook.config
    others = frozenset(config.nodes.keys() - {node})
    choice = choose_target(config, group, MoveCause.NODE_DOWN, resources=resources, hosting=hosting, exclude=others)
    return ", ".join(each.name for each in choice.displaced)


def _describe_obstacle(node: str, reason: str) -> str:
    """Return a sentence that begins with the node, as do the reasons that are about the node itself."""
    return reason if isinstance(reason, _ABOUT_THE_NODE) else f"{node} cannot take it: {reason}"


def _preference(group: Group, node: NodeId) -> str:
    if node not in group.preferred_owners:
        return ""
    return f" (preferred owner {group.preferred_owners.index(node) + 1} of {len(group.preferred_owners)})"


def _next_owner_text(config: Config, group: Group, resources: list[Resource], hosting: Hosting, now_ms: int) -> str:
    """Describe where the planner puts an unowned group, or would put an owned one that has to fail over."""
    if (wait := wait_of(config, group, now_ms)) is not None:
        return f"{group.name} {'cannot start' if wait.blocked else 'is waiting'}: {wait.because}."
    if group.owned is None:
        planned = plan(config, now_ms=now_ms)
        for update in planned.updates:
            if isinstance(update, AssignGroup) and update.group == group.id:
                return f"{group.name} goes to {config.node_name(update.to)}: {update.because}."
        for blocked in planned.blocked:
            if blocked.group == group.id:
                return f"{group.name} is blocked, because {blocked.because}."
        return f"{group.name} is waiting: {planned.waiting[group.id]}."
    if reason := maintenance_reason(config, group):
        return f"If a resource fails, no action is taken: {reason}."
    choice = choose_target(
        config,
        group,
        MoveCause.RESOURCE_FAILURE,
        resources=resources,
        hosting=hosting,
        exclude=frozenset((group.owned,)),
    )
    allowance = failover_allowance(group, now_ms)
    if choice.node is not None and allowance.threshold_reached and not allowance.allows(now_ms):
        return (
            "If a resource exhausts its restarts, the group stays and retries it: "
            f"{_threshold_reached_text(config, allowance)}."
        )
    if choice.node is None:
        return f"If a resource exhausts its restarts, the group stays, because {choice.because}."
    idle = " and nothing else in the group is running" if allowance.threshold_reached else ""
    failed = unresolved_failures(config, resources, now_ms).get(choice.node)
    doubt = f" It may fail there too: {failed}." if failed else ""
    return (
        f"If a resource exhausts its restarts{idle}, the group fails over to {config.node_name(choice.node)}: "
        f"{choice.because}.{doubt}"
    )


def _threshold_reached_text(config: Config, allowance: FailoverAllowance) -> str:
    """Describe that the failover threshold is reached, and when the next failover is allowed."""
    if allowance.due_ms is None:
        return allowance.because
    return f"{allowance.because}; the next one is allowed at {clock_text(config, allowance.due_ms)}"


def _policies(
    hosting: Hosting, group: Group, resources: list[Resource], now_ms: int, uptimes: Uptimes
) -> Iterator[str]:
    config = hosting.outlook.config
    yield from describe_constraints(hosting.outlook, group, now_ms)
    yield from filter(None, map(describe_unproven, resources if resources[1:] else ()))
    yield from describe_site_policy(config, group)
    yield from _failover_order(config, group)
    allowance = failover_allowance(group, now_ms)
    due = allowance.allows(now_ms)
    yield (
        f"Failover: not allowed now; {_threshold_reached_text(config, allowance)}."
        if allowance.threshold_reached and not due
        else f"Failover: {allowance.because}."
    )
    if left := len(failovers_in_period(group, now_ms, of_networks=True)):
        times = "once" if left == 1 else f"{left} times"
        yield (
            f"{group.name} moved {times} in the last {group.failover_period_h} h because of a network failure, "
            "which is counted separately."
        )
    if group.halted:
        retry = _retry_text(config, allowance, now_ms)
        yield f"{group.name} failed over too often and is kept offline; {retry}."
    if group.failover is not None:
        waits = (
            ""
            if due or allowance.due_ms is None
            else f"; it is delayed for {format_remaining(allowance.due_ms - now_ms)}"
        )
        yield f"A failover was requested: {group.failover.because}{waits}."
    has_delay = group.failover_delay_s not in (0, MEASURED_DELAY)
    if group.failover_delay_s and group.owned is not None and is_wanted(config, group):
        yield describe_own_wait(config, group)
    elif has_delay:
        measured = ", the duration of its last measured start" if group.failover_delay_s == AUTOMATIC_DELAY else ""
        yield f"Failover delay: {describe_delay(group)}{measured}."
    if has_delay or group.suspend_timeout_s != Group(id=group.id, name=group.name).suspend_timeout_s:
        limit_ms = suspension_limit_ms(config, group)
        yield (
            f"Suspension: it is terminated after {format_remaining(limit_ms)}."
            if limit_ms
            else "Suspension: off (SuspendTimeout is 0), so it restarts whenever its owner loses the lease."
        )
    yield _failback_text(config, group)
    waiting = failback(config, group, resources=resources, hosting=hosting, now_ms=now_ms, uptimes=uptimes)
    if waiting is not None:
        yield f"{waiting.because[:1].upper()}{waiting.because[1:]}."
    apart = [
        f"{other.name} ({config.node_name(other.owned)})"
        for other in config.groups.values()
        if other.id != group.id
        and not other.parallel
        and (other.instance_of is None or other.instance_of not in (group.id, group.instance_of))
        and not group.anti_affinity_classes.isdisjoint(other.anti_affinity_classes)
    ]
    if apart and not config.enforced_anti_affinity:
        yield f"Anti-affinity: avoids the nodes of {', '.join(apart)} if possible."


def _failover_order(config: Config, group: Group) -> Iterator[str]:
    """Describe the order in which a failover tries the nodes, unless the owner is at the top of the list."""
    near = same_site(config, group.owned)
    listed = [node for node in node_list(config, group) if node in near or not near]
    if group.failover_order == "best":
        yield "Failover order: the most preferred node first (FailoverOrder is best)."
    elif group.owned is not None and group.owned in listed[1:]:
        position = listed.index(group.owned)
        order = ", ".join(map(config.node_name, (*listed[position + 1 :], *listed[:position])))
        yield f"Failover order: {order}. A failover continues down the list from the owner, and then from the top."
        if len(set(listed) - {group.owned, *group.preferred_owners}) > 1:
            yield "Among the nodes that are not preferred owners, the one with the fewest groups comes first."


def _retry_text(config: Config, allowance: FailoverAllowance, now_ms: int) -> str:
    """Describe when a halted group is retried."""
    if allowance.due_ms is None or allowance.due_ms <= now_ms:
        return "it is about to be retried"
    return f"it will be retried at {clock_text(config, allowance.due_ms)}"


def _is_held_away(config: Config, group: Group) -> bool:
    """Return whether a manual move keeps the group from failing back to a node that it prefers."""
    node = group.move.to if group.move is not None else group.owner
    return group.moved_by_hand and bool(nodes_preferred_to(config, group, node))


def _failback_text(config: Config, group: Group) -> str:
    if not group.auto_failback:
        return "Failback: off (AutoFailbackType is 0)."
    if not preferred_nodes(config, group):
        return "Failback: never, because the group has no preferred owners."
    start, end = group.failback_window_start_h, group.failback_window_end_h
    always = start < 0 or end < 0 or start == end
    when = "" if always else f"between {start:02}:00 and {end:02}:00, "
    if group.failback_delay_s:
        delay = format_duration(1_000 * group.failback_delay_s)
        when += f"when a more preferred owner has been up for {delay} (longer after repeated failures)"
    else:
        when += "as soon as a more preferred owner comes up"
    manual = "; suspended, because an administrator moved the group" if _is_held_away(config, group) else ""
    return f"Failback: {when}{manual}."


# --- a parallel group as a whole ------------------------------------------------------------------------------------


def _explain_parallel(config: Config, group: Group, now_ms: int, uptimes: Uptimes) -> Explanation:
    resources, instances = list(config.resources_of(group.id)), config.instances_of(group.id)
    instance_by_node = {each.owned: each for each in instances if each.owned is not None}
    candidates: list[Candidate] = []
    spare: list[str] = []
    for node in node_list(config, group):
        name, preference = config.node_name(node), _preference(group, node)
        reason = rejection(config, resources, node)
        if node in instance_by_node:
            candidates.append(
                Candidate(node=name, able=True, words=f"{name} has {instance_by_node[node].name}{preference}")
            )
        elif reason is not None:
            candidates.append(Candidate(node=name, able=False, words=f"{_describe_obstacle(name, reason)}{preference}"))
        else:
            spare.append(name)
            candidates.append(Candidate(node=name, able=True, words=f"{name} can take an instance{preference}"))
    return Explanation(
        group=group.name,
        owner=_instances(config, group, instances),
        because=_instance_count_text(config, group, resources),
        candidates=tuple(candidates),
        next=_spare_nodes_text(spare),
        policies=tuple(_policies_of_instances(config, group, now_ms, uptimes)),
        outage=expected_outages(config, [group], now_ms).get(group.id),
    )


def _instances(config: Config, group: Group, instances: list[Group]) -> str:
    if group.owned is not None:
        return (
            f"{config.node_name(group.owned)} still owns {group.name}; its instances are created after it has stopped."
        )
    if not instances:
        return f"{group.name} is parallel and has no instances, because it has no resources."
    owners = [config.node_name(instance.owned) for instance in instances if instance.owned is not None]
    if len(owners) == len(instances):
        return f"{group.name} has an instance on {', '.join(owners)}."
    placed = f", on {', '.join(owners)}" if owners else ""
    return f"{group.name} has {len(owners) or 'none'} of its {len(instances)} instances placed{placed}."


def _instance_count_text(config: Config, group: Group, resources: list[Resource]) -> str:
    if not group.parallel:
        return f"{group.name} is changing to a failover group; its instances are stopped first."
    count = len(possible_nodes(config, group.id)) if resources else 0
    limit = f"at most {group.max_instances} (MaxInstances)" if group.max_instances else "no limit (MaxInstances is 0)"
    return f"One instance per node: {count} possible owners, {limit}."


def _spare_nodes_text(spare: list[str]) -> str:
    if not spare:
        return (
            "There is no spare node: an instance that exhausts its restarts stays, and one whose node fails has "
            "to wait."
        )
    return f"An instance that exhausts its restarts, or whose node fails, moves to a spare node: {', '.join(spare)}."


def _policies_of_instances(config: Config, group: Group, now_ms: int, uptimes: Uptimes) -> Iterator[str]:
    hosting = Hosting.of(config)
    yield from describe_constraints(hosting.outlook, group, now_ms)
    for each in config.instances_of(group.id):
        label = f"On {config.node_name(each.owned)}" if each.owned is not None else "An instance without a node"
        if each.owned is not None and waits_in(config).of(each).duration_ms:
            yield describe_own_wait(config, each, f" on {config.node_name(each.owned)}")
        if (wait := wait_of(config, each, now_ms)) is not None:
            yield f"{instance_label(config, each)} {'cannot start' if wait.blocked else 'is waiting'}: {wait.because}."
        allowance = failover_allowance(each, now_ms)
        halted = f"; it is kept offline, and {_retry_text(config, allowance, now_ms)}" if each.halted else ""
        yield f"{label}: {allowance.because}{halted}."
        waiting = failback(
            config, each, resources=config.resources_of(each.id), hosting=hosting, now_ms=now_ms, uptimes=uptimes
        )
        if waiting is not None:
            yield f"{label}: {waiting.because}."
    yield _failback_text(config, group)
