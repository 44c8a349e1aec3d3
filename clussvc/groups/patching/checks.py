"""Whether the cluster can spare a node for patching, and whether a patched node has recovered."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from clussvc.groups.patching.moves import wanted_groups
from clussvc.groups.planning.drain import Avoided, drain
from clussvc.groups.planning.rolling_restart import restart_steps
from clussvc.groups.promotion import is_leadership
from clussvc.groups.switchover import broken_replication
from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.model.states import ResourceState
from clussvc.state.apply.replicas.forced_promotion import uses_scores
from clussvc.state.instances import replicas_of
from clussvc.state.replication.exclusions import exclusions
from clussvc.state.replication.strictness import missing_strict_replicas
from clussvc.state.replication.sync_set import keeps_up


@dataclass(frozen=True, slots=True, kw_only=True)
class Obstacle:
    """A reason why a node cannot be spared. Field names are JSON keys."""

    code: str
    group: str = ""
    text: str


def service_obstacles(config: Config, node: Node, unready: Avoided) -> Iterator[Obstacle]:
    """Yield what would stop serving, or lose its last replica, if the node ran nothing."""
    stay = dict(drain(config, node, unready).stay)
    for group in wanted_groups(config, node):
        name = config.groups[group.instance_of or group.id].name
        reason = maintenance_reason(config, group)
        if reason:
            yield Obstacle(code="maintenance-mode", group=name, text=f"Group {name} must not move: {reason}.")
        if group.instance_of is not None:
            yield from _instance_obstacles(config, node, group)
        elif group.id in stay:
            yield Obstacle(code="cannot-move", group=name, text=f"Group {name} would stop, because {stay[group.id]}.")
    for primary in _primaries(config):
        yield from _replica_obstacles(config, node, primary)


def _instance_obstacles(config: Config, node: Node, instance: Group) -> Iterator[Obstacle]:
    assert instance.instance_of is not None
    parent = config.groups[instance.instance_of]
    steps = restart_steps(config, parent)
    own = next((step for step in steps if step.node == node.name), None)
    if own is None or not own.online:
        return
    if not any(step.online for step in steps if step is not own):
        text = f"Group {parent.name} would stop, because no other node has an instance that is online."
        yield Obstacle(code="last-instance", group=parent.name, text=text)
    elif own.last_host_of:
        text = f"No other host of {', '.join(own.last_host_of)} would serve its clients."
        yield Obstacle(code="last-host", group=parent.name, text=text)


def _replica_obstacles(config: Config, node: Node, primary: Resource) -> Iterator[Obstacle]:
    """A pair of replicas has to do without one of them. More replicas must be repaired first."""
    if node.id not in primary.in_step or uses_scores(config, primary):
        return
    group = config.groups[primary.group].name
    left = tuple(
        other.id
        for other in config.nodes.values()
        if other.id != node.id and other.up and keeps_up(config, primary, other.id)
    )
    replica_nodes = {config.groups[replica.group].owner for replica in replicas_of(config, primary)}
    lagging = replica_nodes & config.nodes.keys() - {node.id, *left, *exclusions(config, primary)}
    if len(left) < 2 and lagging:
        names = ", ".join(sorted(map(config.node_name, lagging)))
        text = f"{primary.name} would have no standby in sync, because the replica on {names} is not in sync."
        yield Obstacle(code="last-replica", group=group, text=text)
    elif missing_strict_replicas(config, replace(primary, in_step=left)):
        text = f"{primary.name} is in strict mode, and would have too few replicas in sync to accept writes."
        yield Obstacle(code="last-replica", group=group, text=text)


def recovery_problem(config: Config, node: Node, groups: Iterable[Group]) -> str:
    """Return why the node or these of its groups do not serve as they should yet, or an empty string."""
    if not node.up or node.stopping:
        return f"{node.name} is not up"
    trouble = node.quorum_trouble or node.unfence_failure
    if trouble:
        return f"{node.name} is not healthy: {trouble}"
    instances = {group.id: group for group in groups if group.instance_of is not None}
    for instance in instances.values():
        steps = restart_steps(config, instance)
        if not steps or not steps[0].online:
            return f"{instance.name} is not online"
        if not steps[0].connected:
            return f"the replica of {instance.name} is not connected to its primary"
    for primary in _primaries(config):
        has_replica = any(replica.group in instances for replica in replicas_of(config, primary))
        problem = _sync_problem(config, node, primary) if has_replica else ""
        if problem:
            return problem
    return ""


def _sync_problem(config: Config, node: Node, primary: Resource) -> str:
    has_sync_set = primary.in_step and not uses_scores(config, primary)
    if has_sync_set and not keeps_up(config, primary, node.id) and node.id not in exclusions(config, primary):
        return f"the replica of {primary.name} on {node.name} is not in sync"
    return broken_replication(config, primary, node.id) or ""


def _primaries(config: Config) -> list[Resource]:
    online = (resource for resource in config.resources.values() if resource.state is ResourceState.ONLINE)
    return [resource for resource in online if is_leadership(config, resource)]
