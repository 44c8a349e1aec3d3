"""Ranking of the two sides of a tie, for every tie-breaker (docs/decisions/tie-breakers.md).

A tie goes to the side with more nodes of the cluster's PreferredSite, else to the side whose running groups have the
greater sum of Priority, else to the coordinator's side.

The rank only decides which side gets a head start. Safety never depends on it, so the two sides may disagree about it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Set
from typing import NamedTuple

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.sites import nodes_in_site, site_of
from clussvc.model.states import ResourceState

_NOT_RUNNING = ResourceState.OFFLINE, ResourceState.FAILED

_cache: tuple[object, object, Mapping[NodeId, int]] = None, None, {}
"""The groups and resources that were ranked last, and the result. It only saves time: with dynamic votes, the
coordinator ranks every node after each heartbeat.
"""


class SideRank(NamedTuple):
    """The rank of one side of a tie. The greater rank wins."""

    preferred_nodes: int
    """The number of its nodes that are up and in the preferred site."""
    priority: int
    """The sum of Priority of the groups that run on its nodes."""
    has_coordinator: bool


def side_rank(config: Config, side: Set[NodeId], coordinator: NodeId | None = None) -> SideRank:
    """Return the rank of a set of nodes, with or without votes."""
    preferred = nodes_in_site(config, config.preferred_site) if config.preferred_site else frozenset()
    priority = sum(total for owner, total in _running_priorities(config).items() if owner in side)
    return SideRank(sum(config.nodes[each].up for each in preferred & side), priority, coordinator in side)


def _running_priorities(config: Config) -> Mapping[NodeId, int]:
    """Return the sum of Priority of the groups that run on each node."""
    global _cache
    groups, resources, totals = _cache
    if groups is config.groups and resources is config.resources:
        return totals
    found = Counter[NodeId]()
    for group in config.groups.values():
        if group.owned is not None and any(each.state not in _NOT_RUNNING for each in config.resources_of(group.id)):
            found[group.owned] += group.priority
    _cache = config.groups, config.resources, found
    return found


def wins_tie(config: Config, side: Set[NodeId], coordinator: NodeId | None) -> bool:
    """Return whether these nodes outrank all the other nodes together."""
    return side_rank(config, side, coordinator) > side_rank(config, config.nodes.keys() - side, coordinator)


def vote_rank(config: Config, node: NodeId) -> tuple[SideRank, SideRank]:
    """Return a node's claim to a dynamic vote: the rank of its site, then its own.

    The coordinator does not count, because a vote should not move after every election.
    """
    own, site = side_rank(config, {node}), site_of(config.nodes[node])
    return side_rank(config, nodes_in_site(config, site)) if site else own, own
