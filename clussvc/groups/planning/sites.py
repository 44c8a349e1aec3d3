"""Site-aware placement: a group starts in its preferred site, and fails over within its current site first.

With ``SiteFailover=manual`` it changes its site only when an administrator names a node there. That does not apply to
the instances of a parallel group, which are meant to be spread.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from clussvc.model.config import Config
from clussvc.model.facts.groups.candidates import CandidateOutsideSite, ManualSiteFailover, NodeChosen
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.sites import nodes_in_site, preferred_site_of, same_site, site_names, site_of
from clussvc.model.states import MoveCause
from clussvc.model.suggestions import command

_MANUAL = "SiteFailover is manual"
_BEST_POSSIBLE = (MoveCause.FIRST_PLACEMENT, MoveCause.FAILBACK, MoveCause.ADMIN)
"""The causes for which a group goes to the nodes that it prefers, rather than to those near its owner."""


def is_manual(group: Group) -> bool:
    """Return whether only an administrator moves the group to another site."""
    return group.site_failover == "manual" and group.instance_of is None and not group.parallel


def site_obstacle(config: Config, group: Group, node: NodeId) -> str | None:
    """Return why the group must not go to the node without a command, or None if it may."""
    if not is_manual(group) or not group.epoch or _was_sent_to(config, group, node):
        return None
    if group.owner is None or group.owner not in config.nodes:
        return ManualSiteFailover()
    site = site_of(config.nodes[group.owner])
    if not site or node in nodes_in_site(config, site):
        return None
    return ManualSiteFailover(site=site)


def _was_sent_to(config: Config, group: Group, node: NodeId) -> bool:
    """Return whether an administrator has named the node, or its site as the PreferredSite of an offline group."""
    if group.move is None:
        return False
    if group.move.to is None and group.move.cause is MoveCause.FIRST_PLACEMENT:
        return node in nodes_in_site(config, preferred_site_of(config, group))
    return group.move.cause is MoveCause.ADMIN and group.move.to == node


def manual_move_target(config: Config, group: Group, able: Iterable[NodeId]) -> str:
    """Return the name of the first of these nodes that only the group's SiteFailover rules out."""
    for node in able:
        if site_obstacle(config, group, node) is not None:
            return config.node_name(node)
    return ""


def manual_failover_wait(config: Config, group: Group, able: Collection[NodeId]) -> tuple[str, str] | None:
    """Return the cause and the next step if all nodes that could take a released group are in other sites."""
    if not able or not all(site_obstacle(config, group, node) for node in able):
        return None
    step = (
        f"To start it in another site: {command('group', 'move', group.name, manual_move_target(config, group, able))}"
    )
    if group.owner is None or group.owner not in config.nodes:
        return f"its owner was evicted, and {_MANUAL}", step
    return f"no node in site {site_of(config.nodes[group.owner])} can take it, and {_MANUAL}", step


def outside_best_site(
    config: Config, group: Group, cause: MoveCause, eligible: Collection[NodeId], failed: Collection[NodeId]
) -> dict[NodeId, str]:
    """Return the candidates that are passed over because of their site, each with the reason. One always remains.

    A site does not count if the group has ``failed`` on all of its candidates.
    """
    preferred = preferred_site_of(config, group)
    current = site_of(config.nodes[group.owner]) if group.owner and same_site(config, group.owner) else ""
    order = [current, preferred]
    if cause in _BEST_POSSIBLE:
        if any(node in eligible for node in group.preferred_owners):
            return {}
        order.reverse()
    for site in order:
        inside = nodes_in_site(config, site) if site else frozenset()
        if any(node in eligible and node not in failed for node in inside):
            return {
                node: CandidateOutsideSite(node=config.node_name(node), site=site)
                for node in eligible
                if node not in inside
            }
    return {}


def with_site(config: Config, group: Group, node: NodeId, chosen: NodeChosen) -> NodeChosen:
    """Return the reason for a choice among the candidates in the chosen node's site."""
    site = site_of(config.nodes[node])
    preferred = site.casefold() == preferred_site_of(config, group).casefold()
    return chosen.with_fields(site=site, is_preferred_site=preferred)


def describe_site_policy(config: Config, group: Group) -> list[str]:
    """Describe how sites affect the placement of the group, in sentences."""
    preferred, found = preferred_site_of(config, group), []
    if preferred:
        found.append(f"Preferred site: {preferred}{'' if group.preferred_site else ', as set for the cluster'}.")
    if same_site(config, group.owner) and (len(site_names(config)) > 1 or is_manual(group)):
        site = site_of(config.nodes[min(same_site(config, group.owner))])
        found.append(
            f"Sites: it leaves site {site} only when an administrator names another node ({_MANUAL})."
            if is_manual(group)
            else f"Sites: a failover tries the nodes in site {site} first."
        )
    return found
