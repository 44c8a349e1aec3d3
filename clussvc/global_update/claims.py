"""What there is once in the cluster belongs to one resource: an address, a disk, a name, a port.

Which properties name such a thing is declared by the types (:class:`clussvc.model.resource_type.Claim`). A value that
would make a second owner is refused when it is set, by every node that applies it, with the names of both. What was so
before, in a cluster of the first functional level, stays.

Whether two ports meet depends on addresses and owners that are set later, so that is judged when they are to be online.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from clussvc.global_update.addresses import check_addresses
from clussvc.model.config import Config, Resource
from clussvc.model.ids import ResourceId
from clussvc.model.monitoring import PropertyValue
from clussvc.model.reports import Report, claimed_twice
from clussvc.model.resource_type import TypeDeclaration, claimed, complete_private
from clussvc.model.settings import RESOURCES_MAX
from clussvc.resources.dependency import graph_of, providers_closure
from clussvc.resources.known_types import find_type

Things = Mapping[tuple[str, str], bool]
"""Kind and text of what is claimed, and whether all nodes that run the resource have it at once."""

_seen: Final[dict[ResourceId, tuple[Mapping[str, PropertyValue], TypeDeclaration, Things]]] = {}
"""What was found of resources, as long as they are the same; a batch of a thousand changes looks at all of them."""


def check_claims(config: Config, resource: Resource, before: Resource | None = None) -> Report | None:
    """Why the resource, as it is to be, cannot have what it claims; None: it can. ``before``: as it was."""
    if not config.types:
        return check_addresses(config, resource)
    had = _things(config, before) if before is not None else {}
    mine = {thing: everywhere for thing, everywhere in _things(config, resource).items() if thing not in had}
    if not mine:
        return None
    for other in config.resources.values():
        # The copies in the instances of a parallel group have all from their pattern.
        if other.id == resource.id or other.instance_of is not None:
            continue
        theirs = _things(config, other)
        for thing in sorted(theirs.keys() & mine.keys()):
            if config.level >= 2 and _are_on_different_disks(resource, other, thing[1]):
                continue
            owner = f"resource {other.name!r}, which is of type {other.type}"
            return claimed_twice(resource.name, *thing, owner, shared=mine[thing] or theirs[thing])
    for node in config.nodes.values():
        for address in node.addresses:
            if mine.get(("address", address.partition("%")[0])):
                owner = f"node {node.name}, whose own address it is"
                return claimed_twice(resource.name, "address", address, owner, shared=True)
    return None


def _are_on_different_disks(one: Resource, other: Resource, path: str) -> bool:
    """Whether both name a disk image by a relative path, which starts at a Physical Disk of each one's own group."""
    return one.type == other.type == "Virtual Machine" and not path.startswith("/") and one.group != other.group


def check_ports(config: Config, wanted: Sequence[Resource]) -> Report | None:
    """Why one of these cannot be online beside the others and what is wanted online already; None: all can."""
    together = {each.id for each in wanted}
    for resource in wanted:
        mine = _ports(config, resource)
        for other in config.resources.values() if mine else ():
            same = (other.instance_of or other.id) == (resource.instance_of or resource.id)
            theirs = _ports(config, other) if not same and (other.persistent_state or other.id in together) else {}
            for port in sorted(mine.keys() & theirs.keys()):
                if _meet(config, resource, other, everywhere=mine[port] or theirs[port]):
                    return claimed_twice(resource.name, "port", str(port), f"resource {other.name!r} at that address")
    return None


def _ports(config: Config, resource: Resource) -> Mapping[int, bool]:
    """What it listens to, and whether at every address of its node."""
    info = find_type(config, resource.type)
    if info is None:
        return {}
    named = ((name, claim.everywhere) for claim in info.claims if claim.kind == "port" for name in claim.properties)
    found = ((complete_private(info, resource.private).get(name), everywhere) for name, everywhere in named)
    return {port: everywhere for port, everywhere in found if isinstance(port, int) and port}


def _meet(config: Config, one: Resource, other: Resource, *, everywhere: bool) -> bool:
    if everywhere:
        return not set(one.possible_owners or config.nodes).isdisjoint(other.possible_owners or config.nodes)
    if one.group != other.group:
        return False
    graph = graph_of(config.resources_of(one.group))
    shared = set(providers_closure(graph, (one.id,))) & set(providers_closure(graph, (other.id,)))
    return any(kind == "address" for each in shared for kind, _ in _things(config, config.resources[each]))


def _things(config: Config, resource: Resource) -> Things:
    info = find_type(config, resource.type)
    if info is None or not info.claims:
        return {}
    known = _seen.get(resource.id)
    if known is not None and known[0] is resource.private and known[1] is info:
        return known[2]
    things = {(claim.kind, text): claim.everywhere for claim, text in claimed(info, resource.private)}
    if len(_seen) >= 2 * RESOURCES_MAX:
        _seen.clear()
    _seen[resource.id] = resource.private, info, things
    return things
