"""How things stand, in sentences: why something is not online, not on that node, and whether a node may go."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator, Sequence

from clussvc.global_update.instances import copies_of
from clussvc.groups.explain import explain_group
from clussvc.groups.resilience import against, without
from clussvc.groups.what_if import NodesDie, simulate
from clussvc.model.config import Config, Group, Node, Resource
from clussvc.model.records import HistoryEntry
from clussvc.model.states import ResourceState
from clussvc.resources.dependency import lacks


def of_resource(config: Config, resource: Resource, history: Iterable[HistoryEntry]) -> Iterator[str]:
    """Its state, and the reason. ``history``: what has happened since its group was last whole."""
    group, name = config.groups[resource.group], resource.name
    below = [config.resources[each] for each in resource.depends_on]
    away = {each.id: each.name for each in below if each.state is not ResourceState.ONLINE}
    waits = list(away.values()) if lacks(resource, away) else []
    failures = [each.record for each in history if (each.record.name, each.record.object) == ("resource.failed", name)]
    if group.parallel:
        yield from (said for copy in copies_of(config, resource) for said in of_resource(config, copy, ()))
    elif resource.state is ResourceState.ONLINE:
        yield f"{name} is online on {config.node_name(group.owned)}."
        yield from resource.concerns
    elif not resource.persistent_state:
        yield f"{name} is not wanted online. Else: cluster res {shlex.quote(name)} /online"
    elif group.owned is None and not failures:
        yield f"{name} waits, since no node has its group {group.name}."
    elif waits and group.owned is not None:
        yield f"{name} waits for {', '.join(waits)}."
    elif failures or resource.state is ResourceState.FAILED:
        nodes = " and ".join(dict.fromkeys(each.node for each in failures)) or config.node_name(group.owned)
        yield f"{name} has failed on {nodes}: {(failures[-1].because if failures else resource.detail).rstrip('.')}."
        yield f"Mend that; to have it tried at once then: cluster group {shlex.quote(group.name)} /online"
    else:
        yield f"{name} is {resource.state.value} on {config.node_name(group.owned)}."


def of_trouble(config: Config, group: Group, history: Sequence[HistoryEntry]) -> Iterator[str]:
    """Why it is not online, or not where it would rather be; nothing if it is."""
    for each in (group,) if not group.parallel else config.instances_of(group.id):
        for resource in config.resources_of(each.id):
            if resource.persistent_state and resource.state is not ResourceState.ONLINE:
                yield from of_resource(config, resource, history)
            else:
                yield from resource.concerns
    home = next((node for node in group.preferred_owners if config.nodes[node].up), group.owned)
    if group.moved_by_hand and group.owned not in (None, home):
        command = shlex.join(["cluster", "group", group.name, f"/moveto:{config.node_name(home)}"])
        yield f"What was placed by hand stays, though it prefers {config.node_name(home)}. To bring it home: {command}"


def of_place(config: Config, group: Group, node: Node, lacking: Sequence[str], now_ms: int) -> Iterator[str]:
    """Why the group is not there; ``lacking`` is what that node says now."""
    explained = explain_group(config, group.id, now_ms=now_ms)
    yield from lacking
    for each in explained.candidates:
        if each.node == node.name and not (each.able and lacking):
            yield f"{each.words}."
            if each.able and group.owned != node.id:
                yield f"{explained.owner} {explained.because}"


def of_switching_off(config: Config, node: Node, now_ms: int) -> Iterator[str]:
    """Of a node that is up."""
    loss = NodesDie(nodes=(node.id,), what=node.name)
    if reasons := list(against(config, loss, now_ms)):
        yield from (f"{node.name} may not be switched off.", *reasons)
        return
    moves = [f"{one.group} to {one.after}" for one in simulate(config, loss, now_ms=now_ms).changes if one.after]
    more = f" and {len(moves) - 10} more" if moves[10:] else ""
    yield f"{node.name} may be switched off. What would move: {', '.join(moves[:10]) or 'nothing'}{more}."
    if needed := next(without(config, node, now_ms), ""):
        yield f"Until it is back, not every other node may fail. {needed}"
    yield f"Empty it first: cluster node {shlex.quote(node.name)} /pause /drain"
