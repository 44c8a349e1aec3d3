"""Group placement: chooses the node for a group, and explains why others were skipped (Microsoft KB 299631).

A *candidate* is a node that is up, neither paused nor stopping, and a possible owner of every resource in the group. A
group's *node list* is its preferred owners in order, followed by all other nodes in order of installation. The choice
depends on why the group moves:

| cause | with preferred owners | without |
|---|---|---|
| resource or network failure | next candidate after the owner in the node list, wrapping around | the same |
| node failure or stop | next candidate after the owner in the node list, wrapping around | any candidate |
| best possible, first placement | first preferred candidate, else any | any candidate |

For "any", MSCS chooses at random to spread the load. Here it is a hash of the group and its epoch, so that every node
makes the same choice and a plan is predictable.

Anti-affinity (AntiAffinityClassNames) is a soft constraint: the first candidate that hosts no group of the same class
is chosen. The rule is ignored only if every candidate hosts one, or if the group keeps failing on all that do not.
Likewise, a node is the last resort if a client network that the group needs has failed there, or if its readiness check
for the group has failed.

Two constraints are hard. A node that has an instance of a parallel group is not a candidate for another instance. A
Leadership resource goes only to a node whose replica may be promoted, and among those to one with the best promotion
score (:mod:`clussvc.groups.promotion`).

In Pacemaker's terms, preferred and possible owners are location constraints, a group is a colocation, and stickiness is
the absence of failback. Node selection ignores capacity, so there is no bin packing, preemption or automatic
rebalancing.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from clussvc.groups.networks import failed_network_nodes
from clussvc.groups.promotion import force_hint, is_leadership, promotion_obstacle, worse_candidates
from clussvc.groups.readiness import unready_nodes
from clussvc.groups.replica_users import READER_TYPE, reads_delayed_replica
from clussvc.model.config import Config, Group, Resource
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.states import MoveCause
from clussvc.resources.known_types import is_type_missing
from clussvc.resources.replicas.sync_set import out_of_sync_reason

NO_CANDIDATE = "no node can take it: "
"""How the reason begins if every node is rejected."""
RELATED_FAILURES_MS = 300_000
"""Failures this close to the latest one count as the same incident, even if the resource was online in between. A
resource may start on every node and fail its health check only later.
"""
_FAILED = (MoveCause.RESOURCE_FAILURE, MoveCause.NETWORK_FAILURE)
_ORDERED = (*_FAILED, MoveCause.NODE_DOWN, MoveCause.NODE_STOPPING)


@dataclass(frozen=True, slots=True, kw_only=True)
class Choice:
    """The chosen node or None, the reason, and why each other node was skipped."""

    node: NodeId | None
    because: str
    rejected: tuple[tuple[NodeId, str], ...] = ()


@dataclass(slots=True)
class Hosting:
    """The anti-affinity classes and parallel instances on each node. The planner updates it while it builds a plan."""

    classes: dict[NodeId, dict[str, set[GroupId]]] = field(default_factory=dict)
    locations: dict[GroupId, NodeId] = field(default_factory=dict)
    instances: dict[GroupId, dict[GroupId, frozenset[NodeId]]] = field(default_factory=dict)
    """For each parallel group and instance, the instance's owner and move target. Targets of unowned instances are left
    out, because two such instances could keep each other off the same node forever.
    """
    unhealthy: Mapping[NodeId, str] = field(default_factory=dict)
    """Nodes that the configuration shows as up but that are unhealthy, each with the reason. They get no groups."""

    @classmethod
    def of(cls, config: Config, unfit: Mapping[NodeId, str] | None = None) -> Hosting:
        """Build the table from each group's move target or, without one, its owner."""
        hosting = cls(unhealthy=unfit or {})
        for group in config.groups.values():
            if not group.anti_affinity and group.instance_of is None:
                continue
            target = group.move.to if group.move is not None and group.move.to is not None else group.owned
            if target is not None:
                hosting.put(group, target)
            if group.owned is None:
                hosting._leave(group)
        return hosting

    def put(self, group: Group, node: NodeId) -> None:
        """Record that the group is, or will be, on the node."""
        self.remove(group)
        if group.instance_of is not None:
            locations = frozenset((node,)) if group.owned is None else frozenset((node, group.owned))
            self.instances.setdefault(group.instance_of, {})[group.id] = locations
        if not group.anti_affinity:
            return
        self.locations[group.id] = node
        hosted = self.classes.setdefault(node, {})
        for name in anti_affinity_classes(group):
            hosted.setdefault(name, set()).add(group.id)

    def remove(self, group: Group) -> None:
        """Record that the group is on no node."""
        self._leave(group)
        node = self.locations.pop(group.id, None)
        if node is None:
            return
        for name in anti_affinity_classes(group):
            self.classes[node][name].discard(group.id)

    def _leave(self, group: Group) -> None:
        if group.instance_of is not None:
            self.instances.get(group.instance_of, {}).pop(group.id, None)

    def occupied_by(self, group: Group, node: NodeId) -> GroupId | None:
        """Return another instance of the same parallel group that is on the node or is moving to it."""
        if group.instance_of is None:
            return None
        for other, locations in self.instances.get(group.instance_of, {}).items():
            if other != group.id and node in locations:
                return other
        return None

    def anti_affinity_conflict(self, group: Group, node: NodeId) -> GroupId | None:
        """Return a group on the node that shares an anti-affinity class with this one."""
        hosted = self.classes.get(node, {})
        for name in anti_affinity_classes(group):
            for other in sorted(hosted.get(name, ())):
                if other != group.id:
                    return other
        return None


def anti_affinity_classes(group: Group) -> frozenset[str]:
    """Return the group's anti-affinity classes. Like all names, they are case-insensitive."""
    return frozenset(name.strip().casefold() for name in group.anti_affinity if name.strip())


def node_list(config: Config, group: Group) -> tuple[NodeId, ...]:
    """Return the preferred owners in order, followed by all other nodes in order of installation."""
    preferred = [node for node in group.preferred_owners if node in config.nodes]
    return (*preferred, *sorted(node for node in config.nodes if node not in preferred))


def rejection(config: Config, resources: Iterable[Resource], node: NodeId, *, allow_paused: bool = False) -> str | None:
    """Return why a node cannot take a group with these resources now, or None if it can.

    ``allow_paused`` is for returning a group to its last owner, because a paused node keeps its groups.
    """
    member = config.nodes.get(node)
    if member is None:
        return f"{config.node_name(node)} is not a member of the cluster"
    if not member.up:
        return f"{member.name} is joining" if member.joining else f"{member.name} is down"
    if member.stopping:
        return f"{member.name} is being stopped"
    if member.paused and not allow_paused:
        return f"{member.name} is paused"
    for resource in resources:
        if resource.possible_owners is not None and node not in resource.possible_owners:
            return f"{member.name} is not a possible owner of {resource.name}"
        if out_of_sync_reason(config, resource, node) is not None:
            return f"the replica on {member.name} is out of sync and may lack commits"
        if reads_delayed_replica(config, resource, node):
            return f"the replica on {member.name} is delayed, so readers would see old data"
        if is_type_missing(config, node, resource):
            return f"the type {resource.type} of {resource.name} is not installed on {member.name}"
        if is_leadership(config, resource) and (reason := promotion_obstacle(config, resource, node)) is not None:
            return reason
    return None


def constraining_resources(config: Config, resources: Iterable[Resource]) -> list[Resource]:
    """Return the resources that cannot run on every node. Placement can ignore the others."""
    missing = {name for node in config.nodes.values() for name in node.lacking}
    return [
        each
        for each in resources
        if each.possible_owners is not None
        or each.in_step
        or each.type == READER_TYPE
        or each.type.casefold() in missing
        or is_leadership(config, each)
    ]


def obstacle(
    config: Config,
    group: Group,
    node: NodeId,
    *,
    resources: Iterable[Resource],
    hosting: Hosting,
    allow_paused: bool = False,
) -> str | None:
    """Like :func:`rejection`, but also reject unhealthy nodes and nodes with another instance of the parallel group."""
    other = hosting.occupied_by(group, node)
    reason = rejection(config, resources, node, allow_paused=allow_paused) or hosting.unhealthy.get(node)
    if reason is not None or other is None:
        return reason
    return f"{config.node_name(node)} already has {config.groups[other].name}"


def choose_target(
    config: Config,
    group: Group,
    cause: MoveCause,
    *,
    resources: Iterable[Resource],
    hosting: Hosting,
    exclude: frozenset[NodeId] = frozenset(),
) -> Choice:
    """Choose the group's next owner. Nodes in ``exclude`` are not considered."""
    resources = list(resources)
    needed = constraining_resources(config, resources)
    reasons: dict[NodeId, str] = {}
    eligible: set[NodeId] = set()
    for node in sorted(config.nodes.keys() - exclude):
        reason = obstacle(config, group, node, resources=needed, hosting=hosting)
        if reason is None:
            eligible.add(node)
        else:
            reasons[node] = reason
    if not eligible:
        because = _no_candidate_text(reasons, exclude) + force_hint(config, needed)
        return Choice(node=None, because=because, rejected=tuple(reasons.items()))
    network_failed = {
        node: explanation for node, explanation in failed_network_nodes(config, resources).items() if node in eligible
    }
    if len(network_failed) < len(eligible):
        eligible -= network_failed.keys()
        reasons |= network_failed
    not_ready = {
        node: explanation for node, explanation in unready_nodes(config, resources).items() if node in eligible
    }
    if len(not_ready) < len(eligible):
        eligible -= not_ready.keys()
        reasons |= not_ready
    worse = worse_candidates(config, resources, eligible)
    eligible -= worse.keys()
    reasons |= worse
    ranked = _ranked(config, group, cause, eligible)
    order = [node for node in ranked if node in eligible]
    failed = _failed_nodes(resources) if cause is MoveCause.RESOURCE_FAILURE and group.anti_affinity else set()
    node, avoided, remark = _with_anti_affinity(config, group, order, hosting, failed)
    reasons |= avoided
    what = f"{config.node_name(node)} is {_choice_text(config, group, cause, node, eligible, exclude)}{remark}"
    if node in network_failed:
        what += f"; every candidate has lost a network that {group.name} needs"
    if node in not_ready:
        what += f"; but {not_ready[node]}"
    earlier = ranked[: ranked.index(node)] if len(eligible) > 1 or node in group.preferred_owners else list(reasons)
    # Leave out the last owner and the requested target. The caller explains why the group does not go to those nodes.
    known = (group.owner, group.move.to if group.move is not None else None)
    skipped = [reasons[other] for other in earlier if other in reasons and other not in known]
    return Choice(node=node, because="; ".join((what, *skipped)), rejected=tuple(reasons.items()))


def _failed_nodes(resources: Iterable[Resource]) -> set[NodeId]:
    """Return the nodes on which one of the resources has failed since it was last online, or shortly before that."""
    failures = [failure for each in resources for failure in each.failures]
    since_ms = max((each.last_ms for each in failures), default=0) - RELATED_FAILURES_MS
    return {each.node for each in failures if not each.recovered or each.last_ms >= since_ms}


def _with_anti_affinity(
    config: Config, group: Group, order: list[NodeId], hosting: Hosting, failed: set[NodeId]
) -> tuple[NodeId, dict[NodeId, str], str]:
    """Return the best of the ranked candidates, why others were avoided, and a remark if the rule had to be ignored."""
    conflicts = {
        node: f"{config.node_name(node)} hosts {config.groups[other].name}, which has anti-affinity with {group.name}"
        for node in (order if group.anti_affinity else ())
        if (other := hosting.anti_affinity_conflict(group, node)) is not None
    }
    free = [node for node in order if node not in conflicts]
    if not free:
        return order[0], {}, f"; every candidate hosts a group that has anti-affinity with {group.name}"
    if not conflicts or not failed.issuperset(free):
        return free[0], conflicts, ""
    # Otherwise the group would alternate between the free nodes for ever, although another one may be able to run it.
    node = next((each for each in order if each not in failed), order[0])
    return node, {}, f"; anti-affinity is ignored, because {group.name} has failed on every node that satisfies it"


def _starts_after_owner(config: Config, group: Group, cause: MoveCause) -> bool:
    """Return whether the search starts after the owner in the node list, rather than at the top or at a hashed node."""
    if group.owner not in config.nodes:
        return False
    return cause in _FAILED or (bool(group.preferred_owners) and cause in _ORDERED)


def _ranked(config: Config, group: Group, cause: MoveCause, eligible: set[NodeId]) -> list[NodeId]:
    """Return the nodes in the order in which they are considered. All eligible nodes are included."""
    listed = node_list(config, group)
    if group.owner is not None and _starts_after_owner(config, group, cause):
        position = listed.index(group.owner) + 1
        return [*listed[position:], *listed[:position]]
    first = [node for node in listed if node in group.preferred_owners]
    rest = sorted(eligible.difference(first))
    if rest:
        turn = _spread(group) % len(rest)
        rest = rest[turn:] + rest[:turn]
    return first + rest


def _spread(group: Group) -> int:
    digest = hashlib.sha256(f"{group.id} {group.epoch}".encode()).digest()
    return int.from_bytes(digest[:8], "big")


def _choice_text(
    config: Config, group: Group, cause: MoveCause, node: NodeId, eligible: set[NodeId], exclude: frozenset[NodeId]
) -> str:
    """Describe why the node was chosen."""
    walked = _starts_after_owner(config, group, cause)
    other = "other " if exclude else ""
    if node in group.preferred_owners:
        position = "next" if walked else f"first {other}".rstrip()
        return f"the {position} preferred owner that can take it"
    if len(eligible) == 1:
        return f"the only {other}node that can take it"
    return "the next node that can take it" if walked else f"one of the {other}nodes that can take it"


def _no_candidate_text(reasons: dict[NodeId, str], exclude: frozenset[NodeId]) -> str:
    other = "other " if exclude else ""
    if not reasons:
        return f"there is no {other}node"
    return f"no {other}node can take it: {'; '.join(reasons.values())}"
