"""Ranking of the two sides of a tie, for every tie-breaker (docs/decisions/tie-breakers.md).

A tie goes to the side with more nodes of the cluster's PreferredSite, else to the side whose running groups have the
greater sum of Priority, else to the coordinator's side. Below functional level 2, only the coordinator counts.

The rank only decides which side gets a head start. Safety never depends on it, so the two sides may disagree about it.
"""

from __future__ import annotations

from collections.abc import Set
from typing import NamedTuple

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.sites import nodes_in_site, site_of
from clussvc.model.states import ResourceState

RANKING_LEVEL = 2
_NOT_RUNNING = ResourceState.OFFLINE, ResourceState.FAILED


class SideRank(NamedTuple):
    """The rank of one side of a tie. The greater rank wins."""

    preferred_nodes: int
    """The number of its nodes that are up and in the preferred site."""
    priority: int
    """The sum of Priority of the groups that run on its nodes."""
    has_coordinator: bool


def side_rank(config: Config, side: Set[NodeId], coordinator: NodeId | None = None) -> SideRank:
    """Return the rank of a set of nodes, with or without votes."""
    if config.level < RANKING_LEVEL:
        return SideRank(0, 0, coordinator in side)
    preferred = nodes_in_site(config, config.preferred_site) if config.preferred_site else frozenset()
    priority = sum(
        group.priority
        for group in config.groups.values()
        if group.owned in side and any(each.state not in _NOT_RUNNING for each in config.resources_of(group.id))
    )
    return SideRank(sum(config.nodes[each].up for each in preferred & side), priority, coordinator in side)


def wins_tie(config: Config, side: Set[NodeId], coordinator: NodeId | None) -> bool:
    """Return whether these nodes outrank all the other nodes together."""
    return side_rank(config, side, coordinator) > side_rank(config, config.nodes.keys() - side, coordinator)


def vote_rank(config: Config, node: NodeId) -> tuple[SideRank, SideRank]:
    """Return a node's claim to a dynamic vote: the rank of its site, then its own.

    The coordinator does not count, because a vote should not move after every election.
    """
    own, site = side_rank(config, {node}), site_of(config.nodes[node])
    return side_rank(config, nodes_in_site(config, site)) if site else own, own
