"""The advice to start a group, in a form that the cluster accepts in its present state."""

from __future__ import annotations

from clussvc.groups.planning.placement import rejection
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.suggestions import advice, in_turn


def start_advice(intro: str, config: Config, group: Group, node: NodeId | None = None) -> str:
    """Return the intro with the command that starts a group on a node, by default its owner.

    A plain start retries only on the owner once the FailoverThreshold is reached, so any other node is named.
    """
    if node is None or node == group.owned or group.instance_of is not None:
        return after_resume(config, group.owned, advice(intro, "group start", group=group.name))
    name = config.node_name(node)
    obstacle = rejection(config, list(config.resources_of(group.id)), node, allow_paused=True)
    if obstacle:
        return advice(f"It cannot return there now: {obstacle}. For the other nodes, see:", "explain", name=group.name)
    return after_resume(config, node, advice(intro, "group start", {"on": name}, group=group.name))


def after_resume(config: Config, node: NodeId | None, start: str) -> str:
    """Return the advice of a start on this node. A paused node refuses starts, and must be resumed first."""
    if node is None or not config.nodes[node].paused:
        return start
    name = config.node_name(node)
    return in_turn(advice(f"Nothing starts on {name} until you run:", "node resume", node=name), start)
