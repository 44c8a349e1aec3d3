"""Conflict checks for addresses, disks, names and ports, which only one resource in the cluster may use.

Types declare which properties name such an item (:class:`clussvc.model.resources.resource_type.ExclusiveClaim`).
``apply`` refuses a value that would create a second user, and names both. Conflicts that are already stored are
tolerated.

A port conflict depends on addresses and owners that are set later, so ports are checked when resources are brought
online.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence, Set
from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import ResourceId
from clussvc.model.index import index_of
from clussvc.model.messages import Message
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report, claimed_twice
from clussvc.model.resources.resource_type import TypeDeclaration, claimed, complete_private
from clussvc.model.settings import RESOURCES_MAX
from clussvc.state.resources.dependency import graph_of, providers_closure
from clussvc.state.resources.known_types import find_type, type_of

Claimed = Mapping[tuple[str, str], bool]
"""Maps the kind and text of each claimed item to whether all nodes that run the resource use it at once."""

_cache: Final[dict[ResourceId, tuple[Mapping[str, PropertyValue], TypeDeclaration, Claimed]]] = {}
"""The claims of unchanged resources. Without this cache, each change in a large batch would recompute all of them."""


def check_claims(config: Config, resource: Resource, before: Resource | None = None) -> Report | None:
    """Return the refusal if an item that the resource newly claims is in use. ``before`` is the resource before the
    change.
    """
    had = _claimed_by(config, before) if before is not None else {}
    mine = {item: everywhere for item, everywhere in _claimed_by(config, resource).items() if item not in had}
    if not mine:
        return None
    rivals = _types_claiming(config, {kind for kind, _ in mine})
    for other in config.resources.values():
        # Instances inherit all their values from the parent resource.
        if other.type not in rivals or other.id == resource.id or other.instance_of is not None:
            continue
        theirs = _claimed_by(config, other)
        for item in sorted(theirs.keys() & mine.keys()):
            if _are_on_different_disks(config, resource, other, item[1]):
                continue
            owner = f"resource {other.name!r}, which is of type {other.type}"
            return claimed_twice(resource.name, *item, owner, shared=mine[item] or theirs[item])
    for node in config.nodes.values():
        for address in node.addresses:
            if mine.get(("address", address.partition("%")[0])):
                owner = Message("node {node} as its host address", node=node.name)
                return claimed_twice(resource.name, "address", address, owner, shared=True)
    return None


def _types_claiming(config: Config, kinds: Set[str]) -> set[str]:
    """Return the types in use that claim one of these kinds of items."""
    types = {name: find_type(config, name) for name in index_of(config.resources).types}
    return {name for name, info in types.items() if info and any(claim.kind in kinds for claim in info.claims)}


def _are_on_different_disks(config: Config, one: Resource, other: Resource, path: str) -> bool:
    """Whether both name a disk image by a relative path, which starts at a disk of each one's own group."""
    is_relative = (
        not path.startswith("/") and _claims_as_path(config, one, path) and _claims_as_path(config, other, path)
    )
    return is_relative and one.group != other.group


def _claims_as_path(config: Config, resource: Resource, text: str) -> bool:
    info = type_of(config, resource)
    paths = {known.name for known in info.private if known.syntax == "path"}
    return any(item == text and paths.issuperset(claim.properties) for claim, item in claimed(info, resource.private))


def check_ports(config: Config, wanted: Sequence[Resource]) -> Report | None:
    """Return the refusal if a port of these resources conflicts among them or with a resource that should be online."""
    together = {each.id for each in wanted}
    for resource in wanted:
        mine = _ports(config, resource)
        for other in config.resources.values() if mine else ():
            same = (other.instance_of or other.id) == (resource.instance_of or resource.id)
            theirs = _ports(config, other) if not same and (other.persistent_state or other.id in together) else {}
            for port in sorted(mine.keys() & theirs.keys()):
                if _ports_collide(config, resource, other, everywhere=mine[port] or theirs[port]):
                    return claimed_twice(resource.name, "port", str(port), f"resource {other.name!r} at that address")
    return None


def _ports(config: Config, resource: Resource) -> Mapping[int, bool]:
    """Return the ports that the resource listens on, each with whether it uses every address of the node."""
    info = find_type(config, resource.type)
    if info is None:
        return {}
    named = ((name, claim.everywhere) for claim in info.claims if claim.kind == "port" for name in claim.properties)
    found = ((complete_private(info, resource.private).get(name), everywhere) for name, everywhere in named)
    return {port: everywhere for port, everywhere in found if isinstance(port, int) and port}


def _ports_collide(config: Config, one: Resource, other: Resource, *, everywhere: bool) -> bool:
    if everywhere:
        return not set(one.possible_owners or config.nodes).isdisjoint(other.possible_owners or config.nodes)
    if one.group != other.group:
        return False
    graph = graph_of(config.resources_of(one.group))
    shared = set(providers_closure(graph, (one.id,))) & set(providers_closure(graph, (other.id,)))
    return any(kind == "address" for each in shared for kind, _ in _claimed_by(config, config.resources[each]))


def _claimed_by(config: Config, resource: Resource) -> Claimed:
    info = find_type(config, resource.type)
    if info is None or not info.claims:
        return {}
    known = _cache.get(resource.id)
    if known is not None and known[0] is resource.private and known[1] is info:
        return known[2]
    items = {(claim.kind, text): claim.everywhere for claim, text in claimed(info, resource.private)}
    if len(_cache) >= 2 * RESOURCES_MAX:
        _cache.clear()
    _cache[resource.id] = resource.private, info, items
    return items
