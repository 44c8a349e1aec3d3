"""Validation of sites and non-voting nodes. The loss of each site is simulated in :mod:`.findings`."""

from __future__ import annotations

import shlex
from collections.abc import Iterator

from clussvc.model.config import Config
from clussvc.model.sites import SITES_LEVEL, nodes_in_site, site_names, site_of


def site_warnings(config: Config) -> Iterator[tuple[str, str]]:
    """Yield each problem with its remedy."""
    if site_names(config) and (without := [node.name for node in config.nodes.values() if not site_of(node)]):
        option = "" if config.level >= SITES_LEVEL else " --private"
        text = f"These nodes have no site, although others have one: {', '.join(without)}."
        yield text, f"cluster node set {without[0]} Site=SITE{option}"
    if site := config.preferred_site:
        nodes = [config.nodes[each] for each in nodes_in_site(config, site)]
        if not nodes:
            yield f"No node is in the cluster's preferred site {site}.", "cluster config set PreferredSite=SITE"
        elif not any(node.weight for node in nodes):
            text = f"The preferred site {site} has only non-voting nodes, so it cannot win a tie."
            yield text, f"cluster node set {min(node.name for node in nodes)} NodeWeight=1"
    for group in config.groups.values():
        if group.instance_of is None and group.preferred_site and not nodes_in_site(config, group.preferred_site):
            text = f"No node is in site {group.preferred_site}, which {group.name} prefers."
            yield text, f"cluster group set {shlex.quote(group.name)} PreferredSite=SITE"
    if voting := [node.name for node in config.nodes.values() if node.voter and not node.weight]:
        text = f"These nodes have NodeWeight=0, but the quorum still needs their votes: {', '.join(voting)}."
        yield text, "Start the other nodes, or set NodeWeight=1."
