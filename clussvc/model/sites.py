"""Sites (fault domains): the data centre, room or availability zone of each node, and the site that a group prefers.

Site names are case-insensitive. A node without a site belongs to no site, not to an unnamed one.
"""

from __future__ import annotations

from clussvc.model.config import Config, Group, Node
from clussvc.model.ids import NodeId

SITE = "Site"
"""The name of the common node property, and of the private one that earlier releases offered."""
SITES_LEVEL = 2
"""The functional level from which sites affect placement and quorum."""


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


def preferred_site_of(config: Config, group: Group) -> str:
    """Return the group's PreferredSite, else the cluster's, else an empty text."""
    return group.preferred_site.strip() or config.preferred_site.strip()
