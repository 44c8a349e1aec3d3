"""Constraints that no placement can satisfy, even with all nodes up and nothing else running."""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.state.constraints.capacity import CLASS_PREFIX, PORT_PREFIX, Usage, amounts, demand
from clussvc.state.constraints.dependencies import closure, named
from clussvc.state.resources.alternatives import group_owners


def infeasibility(config: Config, group: Group, empty: Usage) -> str | None:
    """Return why the group can never start, or None. ``empty`` is a usage without groups."""
    if not group.uses and not group.firm_local_dependencies:
        return None
    together = [group, *closure(group, lambda each: named(config, each.firm_local_dependencies))]
    limits = [group_owners(config, one) for each in together for one in config.resources_of(each.id)]
    nodes = [node for node in config.nodes if all(each is None or node in each for each in limits)]
    others = ", ".join(each.name for each in together[1:])
    company = f"it must run together with {others}, but " if others else ""
    if not nodes:
        return f"{company}they have no possible owner in common" if others else None
    if not all(empty.excess(node, *together) for node in nodes):
        return None
    shortages = []
    for node in nodes[:4]:
        name = next(iter(empty.excess(node, *together)))
        if name.startswith(CLASS_PREFIX):
            return f"{company}the strict anti-affinity {name} keeps them apart"
        if name.startswith(PORT_PREFIX):
            return f"{company}they use the same local port {name.removeprefix(PORT_PREFIX)}"
        needed = sum(demand(config, each).get(name, 0) for each in together)
        shortages.append(f"{config.node_name(node)} has {name}={empty.limits[node][name]}, but {needed} is needed")
    return f"{company}no possible owner is large enough ({'; '.join(shortages)})"


def unlimited_uses(config: Config, group: Group) -> str | None:
    """Describe the names in the group's Uses that no node limits, which are probably misspelled, or return None."""
    known = {name for node in config.nodes.values() for name in amounts(node.limits)} if group.uses else set()
    unknown = ", ".join(name for name in amounts(group.uses) if name not in known)
    others = f" (the nodes limit {', '.join(sorted(known))})" if known else ""
    return f"no node has a limit named {unknown}{others}" if unknown else None
