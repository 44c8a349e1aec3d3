"""The replicas that stay out of the synchronous set: by an administrator's choice, or because their node is down."""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.facts.replicas.exclusions import InAnotherSite, NeverSynchronous, NotPossibleOwner
from clussvc.model.ids import NodeId
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.data.durability import NodeOptions
from clussvc.model.sites import same_site
from clussvc.state.instances import replicas_of
from clussvc.state.replication.possible_owners import impossible_owners
from clussvc.state.resources.known_types import find_type


def has_modes(config: Config, primary: Resource) -> bool:
    """Return whether this is a primary resource whose type declares the properties of the durability modes."""
    info = find_type(config, primary.type)
    return info is not None and bool(info.leads) and info.property_named("Asynchronous") is not None


def node_options(config: Config, primary: Resource, node: NodeId) -> NodeOptions:
    """Return the options of a node for the database of this primary resource."""
    if not has_modes(config, primary):
        return NodeOptions()
    replica = next(iter(replicas_of(config, primary)), None)
    return NodeOptions.of(replica.private if replica else {}, config.node_name(node))


def exclusions(config: Config, primary: Resource) -> dict[NodeId, str]:
    """Return the nodes that are deliberately out of sync, each with words that follow "the replica on NODE"."""
    if not has_modes(config, primary):
        return {}
    barred = impossible_owners(config, primary)
    found, distant = {}, distant_nodes(config, primary)
    for node in config.nodes:
        options = node_options(config, primary, node)
        if options.promotion_ban:
            found[node] = options.promotion_ban
        elif node in barred:
            found[node] = NotPossibleOwner(primary=primary.name)
        elif options.never_synchronous and not primary.private.get("Asynchronous"):
            found[node] = NeverSynchronous()
        elif node in distant:
            found[node] = InAnotherSite()
    return found


def down_nodes(config: Config, primary: Resource) -> tuple[str, ...]:
    """Return the names of the nodes that are down, if this primary resource keeps a synchronous set."""
    if not has_modes(config, primary):
        return ()
    return tuple(node.name for node in config.nodes.values() if not node.up)


def distant_nodes(config: Config, primary: Resource) -> frozenset[NodeId]:
    """Return the nodes outside the primary's site if commits wait only for that site."""
    if not primary.private.get("SameSiteOnly") or primary.private.get("Asynchronous"):
        return frozenset()
    near = same_site(config, config.groups[primary.group].owner)
    return frozenset(config.nodes.keys() - near) if near else frozenset()
