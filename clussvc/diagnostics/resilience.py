"""Single point of failure (N+1) analysis: runs the real planner on the loss of each node, network or site.

The node property ``Site`` assigns a node to a failure domain (fault domain), such as a rack or an availability zone.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace

from clussvc.groups.impact.assessment import Comparison, assess
from clussvc.groups.planning.placement import rejection
from clussvc.groups.planning.sites import manual_failover_wait
from clussvc.groups.replica_users import replicas_used_by
from clussvc.groups.reporting.explanations import Resilience
from clussvc.groups.reporting.what_if import NodesDie, Projection, failure_warnings, project, readiness_warnings
from clussvc.model.config import Config
from clussvc.model.facts.groups.candidates import CandidateIsDown, obstacles_of
from clussvc.model.facts.groups.reasons import Explained, explained
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.problems import Problem, Subject
from clussvc.model.resources.data.data_risks import DATA_LOST
from clussvc.model.sites import nodes_in_site, site_names
from clussvc.model.states import InterfaceState
from clussvc.state.constraints.availability import may_be_running
from clussvc.state.constraints.capacity import needs_permission
from clussvc.state.constraints.dependencies import is_wanted
from clussvc.state.farm_state import farms
from clussvc.state.nodes.connectivity import interface_states
from clussvc.state.nodes.fence_levels import fence_levels, is_fenced_when_lost
from clussvc.state.resources.client_networks import client_network_of

NO_SITES = "No node has a site. Set one with: cluster node set NAME Site=NAME"
VALID_S = 60.0
"""Lifetime of a cached result. Failover periods and failback windows can change the result without a configuration
change.
"""
QUICK_S = 0.1
SHARE = 0.05
"""Maximum fraction of the time that is spent on the analysis in a large cluster, where one run takes longer than
``QUICK_S``.
"""
SHARE_IDLE = 0.01
"""Maximum fraction of the time that is spent on the analysis while the configuration is unchanged."""
_SINGLE_POINT, _TARGET_UNREADY, _MANUAL_FAILOVER = "single-point-of-failure", "target-not-ready", "manual-site-failover"
_REMEDIES = {
    "node": "Start any node that is down, or add a node, a witness or possible owners.",
    "network": "Add a second network, or give this one redundant interfaces and switches.",
    "site": "Spread the voters evenly, with a witness at a third site.",
    _TARGET_UNREADY: "Fix that on the target node.",
    _MANUAL_FAILOVER: "Keep that command at hand, or set SiteFailover=automatic.",
}
"""By the code of a problem, or else by the kind of the lost object."""


def node_failure_problems(
    config: Config, *, now_ms: int, checked: Config | None = None
) -> Mapping[NodeId, tuple[str, ...]]:
    """Return the problems that the failure of each running node would cause. An empty tuple means none."""
    return {loss.nodes[0]: tuple(problems_after(config, loss, now_ms, checked)) for loss in losses_of(config, "node")}


def _combine(against: Mapping[NodeId, tuple[str, ...]]) -> Resilience:
    if not against:
        return Resilience(safe=False, because=("No node is up.",))
    because = tuple(sentence for sentences in against.values() for sentence in sentences)
    return Resilience(safe=not because, because=because)


class ResilienceCache:
    """Caches the node failure analysis for callers that poll it, and recomputes it when the configuration changes."""

    def __init__(self, clock: Callable[[], float]) -> None:
        """Create an empty cache. ``clock`` returns monotonic seconds."""
        self._clock = clock
        self._config: Config | None = None
        self._problems: Mapping[NodeId, tuple[str, ...]] = {}
        self._began_s = self._ended_s = 0.0

    def node_failure_problems(self, config: Config, *, now_ms: int) -> Mapping[NodeId, tuple[str, ...]]:
        """Return the current or a recent result of the module-level function of the same name."""
        start_s = self._clock()
        took_s = self._ended_s - self._began_s
        fresh = config is self._config and start_s < self._ended_s + max(VALID_S, took_s / SHARE_IDLE)
        busy = took_s > QUICK_S and start_s < self._ended_s + took_s / SHARE
        if not fresh and not (busy and self._has_same_nodes_up(config)):
            self._problems = node_failure_problems(config, now_ms=now_ms)
            self._config, self._began_s, self._ended_s = config, start_s, self._clock()
        return self._problems

    def _has_same_nodes_up(self, config: Config) -> bool:
        before = self._config.nodes.values() if self._config else ()
        return {each.id for each in before if each.up} == {each.id for each in config.nodes.values() if each.up}

    def tolerates_node_failure(self, config: Config, *, now_ms: int) -> Resilience:
        """Return the cached results combined into one."""
        return _combine(self.node_failure_problems(config, now_ms=now_ms))


def tolerates_failure(config: Config, kind: str, *, now_ms: int, checked: Config | None = None) -> Resilience:
    """Return whether the cluster tolerates the failure of any one ``node``, ``network`` or ``site``.

    For ``checked``, see :func:`problems_after`.
    """
    if kind == "node":
        return _combine(node_failure_problems(config, now_ms=now_ms, checked=checked))
    losses = losses_of(config, kind)
    problems = (sentence for loss in losses for sentence in problems_after(config, loss, now_ms, checked))
    because = tuple(problems) if losses else (NO_SITES,)
    return Resilience(safe=not because, because=because)


def losses_of(config: Config, kind: str) -> list[NodesDie]:
    """Return the failure of each ``node`` that is up, of each ``network``, or of each ``site``."""
    if kind == "node":
        return [NodesDie(nodes=(node.id,), what=node.name) for node in config.nodes.values() if node.up]
    if kind == "network":
        return [loss_of_network(config, network) for network in config.all_networks if network.role]
    return list(sites(config).values())


def sites(config: Config) -> dict[str, NodesDie]:
    """Return the loss of each site, by case-folded name."""
    return {
        site.casefold(): NodesDie(nodes=tuple(sorted(nodes_in_site(config, site))), what=site)
        for site in site_names(config)
    }


def loss_of_network(config: Config, lost: Network) -> NodesDie:
    """Return the failure of a network, expressed as the nodes that it cuts off and the groups that clients cannot
    reach.

    If the network is internal, the nodes that survive are those of the other internal network that connects the most
    nodes. Without such a network, a single node survives.
    """
    up = sorted(node.id for node in config.nodes.values() if node.up)
    others = (interface_states(config, each) for each in config.all_networks if each.internal and each.id != lost.id)
    joined = ([node for node, state in states.items() if state is InterfaceState.UP] for states in others)
    left = max([*joined, up[:1]], key=len) if lost.internal else up
    wanted = (each for each in config.resources.values() if each.persistent_state)
    there = (config.groups[each.group] for each in wanted if client_network_of(config, each) == lost)
    groups = tuple(dict.fromkeys(config.groups[each.instance_of or each.id].name for each in there))
    cut_off = tuple(node for node in up if node not in left)
    return NodesDie(nodes=cut_off, what=lost.name, unreached=groups, is_network=True)


def second_failure_problems(config: Config, node: Node, now_ms: int) -> Iterator[str]:
    """Yield the problems that a second node failure would cause while this node is away."""
    for other in config.nodes.values():
        if other.up and other.id != node.id:
            yield from problems_after(config, NodesDie(nodes=(node.id, other.id), what=f"{other.name} as well"), now_ms)


def problems_after(config: Config, loss: NodesDie, now_ms: int, checked: Config | None = None) -> Iterator[str]:
    """Yield the :func:`consequences` of a loss as sentences."""
    return (problem.sentence for problem in consequences(config, loss, now_ms, checked))


def consequences(config: Config, loss: NodesDie, now_ms: int, checked: Config | None = None) -> Iterator[Problem]:
    """Yield the problems that the loss would cause. There are none if everything would come online again.

    ``checked`` has the results of readiness checks made just now. They decide whether a target is ready, but not which
    target is chosen, because a failover knows only the stored results.
    """
    is_node = [loss.what] == [config.node_name(node) for node in loss.nodes]
    kind = "network" if loss.is_network else "node" if is_node else "site"
    for code, text in _effects(config, loss, now_ms, checked):
        remedy = _REMEDIES.get(code, _REMEDIES[kind])
        yield Subject("configuration", kind, loss.what).warning(code, f"Without {loss.what}, {text}", remedy)


def _effects(config: Config, loss: NodesDie, now_ms: int, checked: Config | None) -> Iterator[tuple[str, str]]:
    if loss.unreached:
        yield _SINGLE_POINT, f"clients would not reach {', '.join(loss.unreached[:10])}"
    projection = project(config, loss, now_ms=now_ms)
    if not projection.what_if.holds:
        yield _SINGLE_POINT, projection.what_if.quorum
        return
    for node in loss.nodes:
        if is_fenced_when_lost(config, node) and not fence_levels(config, node):
            cause = f"FencingRequired is 1, and {config.node_name(node)} has a disabled fence device in every level"
            yield _SINGLE_POINT, f"its groups would not fail over: {cause}"
    if checked is not None:
        nodes = {
            key: replace(each, unready=checked.nodes[key].unready) for key, each in projection.config.nodes.items()
        }
        projection = replace(projection, config=replace(projection.config, nodes=nodes))
    problems = list(_placement_problems(config, projection))
    if not problems:
        doubts = failure_warnings(config, projection.config, now_ms, starts_only=True)
        problems = [(_TARGET_UNREADY, doubt) for doubt in doubts.values()]
    yield from problems
    if not problems and _has_indirect_outages(config):
        warnings = assess(Comparison.of(config, projection)).warnings
        yield from (
            (_SINGLE_POINT, warning.text) for warning in warnings if warning.risky and warning.code != DATA_LOST
        )


def _has_indirect_outages(config: Config) -> bool:
    """Return whether a service can fail although every group gets a node. Only then is the costly assessment needed."""
    return any(farms(config)) or any(replicas_used_by(config, each) for each in config.resources.values())


def _placement_problems(config: Config, projection: Projection) -> Iterator[tuple[str, str]]:
    """Yield a code and a sentence for each group that would get no node, or one that is not ready for it."""
    outcome = projection.what_if
    # Ignore groups that have no owner even now.
    ownerless = {change.group for change in outcome.changes if change.after is None and change.before is not None}
    for group in config.groups.values():
        if group.name in ownerless and _serves(config, group):
            code = _MANUAL_FAILOVER if _waits_for_manual_move(projection.config, group) else _SINGLE_POINT
            reason = f": {_obstacles(config, projection.blocked[group.id])}" if group.id in projection.blocked else ""
            yield code, f"no node could take {group.name}{reason}."
        elif group.id in projection.blocked and may_be_running(config, group) and _loses_service(projection, group):
            yield _SINGLE_POINT, f"{group.name} would stop: {_obstacles(config, projection.blocked[group.id])}."
    for doubt in readiness_warnings(config, projection.config):
        moved = (group for group in config.groups.values() if group.name == doubt.group)
        if any(one.persistent_state for each in moved for one in config.resources_of(each.id)):
            yield _TARGET_UNREADY, f"a group would move to a node that is not ready for it: {doubt}"


def _obstacles(config: Config, blocked_because: str) -> str:
    """Return why a group would be blocked, without claiming that a node is down that is only supposed to be."""
    up = {node.name for node in config.nodes.values() if node.up}
    obstacles = obstacles_of(blocked_because)
    clauses = []
    for clause in obstacles.clauses if isinstance(obstacles, Explained) else (obstacles,):
        if isinstance(clause, CandidateIsDown):
            clause = clause.with_fields(is_simulated=clause.node in up)
        clauses.append(clause)
    return explained(*clauses)


def _waits_for_manual_move(after: Config, group: Group) -> bool:
    resources = list(after.resources_of(group.id))
    able = [node for node in after.nodes if not rejection(after, resources, node)]
    return manual_failover_wait(after, after.groups.get(group.id, group), able) is not None


def _loses_service(projection: Projection, group: Group) -> bool:
    """Return whether a constraint would stop a blocked group, and no other instance would run in its place."""
    after = projection.config
    siblings = after.instances_of(group.instance_of) if group.instance_of is not None else ()
    constrained = needs_permission(after, group) and is_wanted(after, group)
    return constrained and all(each.id in projection.blocked for each in siblings)


def _serves(config: Config, group: Group) -> bool:
    """Return whether the group has wanted resources, and is not one of several instances of a parallel group."""
    if group.instance_of is not None and len(config.instances_of(group.instance_of)) > 1:
        return False
    return any(resource.persistent_state for resource in config.resources_of(group.id))
