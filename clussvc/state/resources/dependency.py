"""Resource dependency graph of a group: closures, optional providers and cycle detection.

A resource *depends on* its providers: they come online before it and go offline after it, as in MSCS. The graph maps
each resource to its providers; a resource without an entry has none. The graph functions take time linear in resources
and dependencies. Their results follow the order of the mapping, so every node computes the same. None is recursive, so
a chain may be as long as the cluster allows.

Cycle detection lets callers refuse a circular dependency.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence

from clussvc.model.ids import ResourceId
from clussvc.model.objects.resources import Resource

Graph = Mapping[ResourceId, Sequence[ResourceId]]
"""Mapping from each resource to its providers."""


def graph_of(resources: Iterable[Resource]) -> dict[ResourceId, tuple[ResourceId, ...]]:
    """Return the dependency graph of these resources, in their order."""
    return {resource.id: resource.depends_on for resource in resources}


def reversed_graph(graph: Graph) -> dict[ResourceId, list[ResourceId]]:
    """Return the mapping from each resource to its direct dependents."""
    found: dict[ResourceId, list[ResourceId]] = {resource: [] for resource in graph}
    for resource, providers in graph.items():
        for provider in dict.fromkeys(providers):
            found.setdefault(provider, []).append(resource)
    return found


def providers_closure(graph: Graph, start: Iterable[ResourceId]) -> tuple[ResourceId, ...]:
    """Return ``start`` and all its direct and indirect providers, nearest first."""
    return _closure(graph, start)


def dependents_closure(graph: Graph, start: Iterable[ResourceId]) -> tuple[ResourceId, ...]:
    """Return ``start`` and all its direct and indirect dependents, nearest first."""
    return _closure(reversed_graph(graph), start)


def dependents_first(resources: Sequence[Resource]) -> Iterator[Resource]:
    """Yield the resources in an order in which they can be deleted."""
    while resources:
        needed = {provider for resource in resources for provider in resource.depends_on}
        yield from (resource for resource in resources if resource.id not in needed)
        resources = [resource for resource in resources if resource.id in needed]


def is_optional(resource: Resource, provider: ResourceId) -> bool:
    """Return whether other providers can replace this one (an "or" dependency)."""
    return len({provider in each for each in resource.alternatives}) > 1


def is_blocked_by(resource: Resource, missing: Container[ResourceId]) -> bool:
    """Return whether the resource cannot run without the ``missing`` resources."""
    gone = [each for each in resource.depends_on if each in missing]
    if not gone or not resource.alternatives:
        return bool(gone)
    return not all(is_optional(resource, each) for each in gone) or not any(
        map(set(gone).isdisjoint, resource.alternatives)
    )


def blocked_by(missing: set[ResourceId], resources: Sequence[Resource]) -> set[ResourceId]:
    """Return the resources that cannot run without the ``missing`` ones, directly or indirectly."""
    found: set[ResourceId] = set()
    while more := {
        each.id for each in resources if each.depends_on and each.id not in found and is_blocked_by(each, missing)
    }:
        found, missing = found | more, missing | more
    return found


def disabled_resources(resources: Sequence[Resource]) -> set[ResourceId]:
    """Return the resources with ``Enabled=0``, and those that cannot run without them."""
    found = {each.id for each in resources if not each.enabled}
    return found | blocked_by(found, resources) if found else found


def connected(graph: Graph, start: ResourceId) -> tuple[ResourceId, ...]:
    """Return every resource connected to ``start`` by dependencies in either direction, ``start`` first."""
    neighbours = reversed_graph(graph)
    for resource, providers in graph.items():
        neighbours[resource].extend(providers)
    return _closure(neighbours, (start,))


def _closure(edges: Graph, start: Iterable[ResourceId]) -> tuple[ResourceId, ...]:
    found = dict.fromkeys(start)
    waiting = deque(found)
    while waiting:
        for neighbour in edges.get(waiting.popleft(), ()):
            if neighbour not in found:
                found[neighbour] = None
                waiting.append(neighbour)
    return tuple(found)


def find_cycle(graph: Graph, resource: ResourceId, provider: ResourceId) -> tuple[ResourceId, ...] | None:
    """Return the cycle that a new dependency of ``resource`` on ``provider`` would create, or None.

    The result is a shortest cycle. It begins and ends with ``resource``, and each element depends on the next.
    """
    came_from: dict[ResourceId, ResourceId | None] = {provider: None}
    waiting = deque((provider,))
    while waiting:
        here = waiting.popleft()
        if here == resource:
            break
        for needed in graph.get(here, ()):
            if needed not in came_from:
                came_from[needed] = here
                waiting.append(needed)
    if resource not in came_from:
        return None
    path = [resource]
    step = came_from[resource]
    while step is not None:
        path.append(step)
        step = came_from[step]
    path.append(resource)
    return tuple(reversed(path))
