"""Sites (fault domains): the data centre, room or availability zone of each node, and the site that a group prefers.

Site names are case-insensitive. A node without a site belongs to no site, not to an unnamed one.
"""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node

SITE = "Site"
"""The name of the common node property, and of the private one that earlier releases offered."""


def site_of(node: Node) -> str:
    """Return the node's site: its common property Site, else its private property of that name, else an empty text."""
    return node.site.strip() or private_site_of(node)


def private_site_of(node: Node) -> str:
    """Return the value of the node's private property Site, or an empty text."""
    value = next((value for name, value in node.private.items() if name.casefold() == "site"), "")
    return ",".join(value).strip() if isinstance(value, tuple) else str(value).strip()


def nodes_in_site(config: Config, site: str) -> frozenset[NodeId]:
    """Return the nodes of a site, whether they are up or down. There are none for an empty name."""
    wanted = site.strip().casefold()
    return frozenset(node.id for node in config.nodes.values() if wanted and site_of(node).casefold() == wanted)


def site_names(config: Config) -> list[str]:
    """Return the sites in the order of their first nodes, spelled as on those nodes."""
    found: dict[str, str] = {}
    for site in filter(None, map(site_of, config.nodes.values())):
        found.setdefault(site.casefold(), site)
    return list(found.values())


def displayed_site(config: Config, node: Node) -> str:
    """Return the node's site, spelled as on the first node of that site."""
    site = site_of(node)
    return site and next((each for each in site_names(config) if each.casefold() == site.casefold()), site)


def preferred_site_of(config: Config, group: Group) -> str:
    """Return the group's PreferredSite, else the cluster's, else an empty text.

    The cluster's does not apply to a parallel group, whose instances would all end up in one site.
    """
    if group.preferred_site or group.parallel or group.instance_of is not None:
        return group.preferred_site.strip()
    return config.preferred_site.strip()


def same_site(config: Config, node: NodeId | None) -> frozenset[NodeId]:
    """Return the nodes in a node's site, including itself. There are none if it has no site."""
    known = config.nodes.get(node) if node is not None else None
    return nodes_in_site(config, site_of(known)) if known is not None else frozenset()


def preferred_nodes(config: Config, group: Group) -> tuple[NodeId, ...]:
    """Return the group's preferred owners in order, followed by the other nodes of its preferred site."""
    site = preferred_site_of(config, group)
    if not site:
        return group.preferred_owners
    return (*group.preferred_owners, *sorted(nodes_in_site(config, site).difference(group.preferred_owners)))


def nodes_preferred_to(config: Config, group: Group, owner: NodeId | None) -> tuple[NodeId, ...]:
    """Return the nodes that the group prefers to this one, best first. The nodes of its preferred site are equal."""
    listed = group.preferred_owners
    if owner in listed:
        return listed[: listed.index(owner)]
    nodes = preferred_nodes(config, group)
    return listed if owner in nodes else nodes
