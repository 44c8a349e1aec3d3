"""Node capacity (utilization): the Limits of nodes, the Uses of groups, and sums of the latter.

A strict anti-affinity class is treated as a limit of 1 on every node, of which each group of the class uses 1. So
is a local port that several groups use.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from typing import Final

from clussvc.model.config import Config
from clussvc.model.facts.groups.candidates import CandidateHasPort, CandidateHasRival
from clussvc.model.facts.groups.constraints import NoRoom
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.index import index_of
from clussvc.model.objects.groups import Group
from clussvc.model.states import StartWait
from clussvc.state.constraints.availability import may_be_running
from clussvc.state.sharing.ports import contested_ports

Amounts = Mapping[str, int]

CLASS_PREFIX: Final = "class "
"""Marks the name of a strict anti-affinity class. The names of limits contain no space."""
PORT_PREFIX: Final = "port:"
_AMOUNT: Final = re.compile(r"([A-Za-z_][A-Za-z0-9_.-]{0,63}) *= *([0-9]{1,15})")


def amounts_problem(texts: Iterable[str]) -> str | None:
    """Return why these texts are not a valid value of Limits or Uses, or None if they are."""
    seen: set[str] = set()
    for text in texts:
        if (found := _AMOUNT.fullmatch(text)) is None:
            return f"{text[:64]!r} is not NAME=NUMBER; write whole numbers without units, such as slots=1,memory=16"
        if found[1].lower() in seen:
            return f"{found[1]} is given twice; give each name once"
        seen.add(found[1].lower())
    return None


@lru_cache(maxsize=4_096)
def amounts(texts: tuple[str, ...], classes: tuple[str, ...] = ()) -> Amounts:
    """Parse a valid value of Limits or Uses, and add 1 for each strict class. Names are case-insensitive."""
    found = {each[1].lower(): int(each[2]) for text in texts if (each := _AMOUNT.fullmatch(text))}
    return found | {CLASS_PREFIX + name.strip().casefold(): 1 for name in classes if name.strip()}


def demand(config: Config, group: Group) -> Amounts:
    """Return what the group uses on its node, including its strict anti-affinity classes and contested ports."""
    enforced = group.anti_affinity if config.enforced_anti_affinity else ()
    declared = amounts(group.uses, group.strict_anti_affinity + enforced)
    ports = contested_ports(config, group)
    return {**declared, **{PORT_PREFIX + port: 1 for port in ports}} if ports else declared


def is_exclusive(name: str) -> bool:
    """Return whether a name in a demand is a class or a port, which only one group on a node can have."""
    return name.startswith((CLASS_PREFIX, PORT_PREFIX))


class Usage:
    """The capacity that a set of groups uses on each node."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self.nodes: dict[GroupId, NodeId] = {}
        """The node of each group that is counted."""
        self.limits = {node.id: amounts(node.limits) for node in config.nodes.values()}
        self.totals: dict[NodeId, dict[str, int]] = {node: {} for node in config.nodes}
        self.users: dict[NodeId, dict[GroupId, Amounts]] = {node: {} for node in config.nodes}

    @classmethod
    def running(cls, config: Config, node: NodeId | None = None) -> Usage:
        """Return the usage of the groups that may be running, on one node or on all."""
        usage = cls(config)
        members, resources = index_of(config.resources).members, config.resources
        for group in config.groups.values() if node is None else config.groups_owned_by(node):
            if group.released or group.wait is not StartWait.NONE or group.owner is None or group.id not in members:
                continue
            # The first resource nearly always decides, and this loop is the largest cost of a start.
            if resources[members[group.id][0]].persistent_state or may_be_running(config, group):
                usage.add(group, group.owner)
        return usage

    def copy(self) -> Usage:
        """Return a copy that can be changed independently."""
        other = Usage(self._config)
        other.nodes = dict(self.nodes)
        other.totals = {node: dict(each) for node, each in self.totals.items()}
        other.users = {node: dict(each) for node, each in self.users.items()}
        return other

    def add(self, group: Group, node: NodeId) -> None:
        """Count the group on this node, and on no other."""
        if group.id in self.nodes:
            self.remove(group)
        if used := demand(self._config, group):
            self.nodes[group.id], self.users[node][group.id], totals = node, used, self.totals[node]
            for name, amount in used.items():
                totals[name] = totals.get(name, 0) + amount

    def remove(self, group: Group) -> None:
        """Stop counting the group."""
        if (node := self.nodes.pop(group.id, None)) is not None:
            for name, amount in self.users[node].pop(group.id).items():
                self.totals[node][name] -= amount

    def excess(self, node: NodeId, *groups: Group) -> dict[str, int]:
        """Return by how much each limit that these groups use would be exceeded if all of them were on the node."""
        totals, limits, found = self.totals[node], self.limits[node], {}
        sums: dict[str, int] = {}
        for group in groups:
            counted = group.id in self.users[node]
            for name, amount in demand(self._config, group).items():
                total = sums[name] = (sums.get(name) or totals.get(name, 0)) + (0 if counted else amount)
                limit = limits[name] if name in limits else 1 if is_exclusive(name) else total
                if amount and total > limit:
                    found[name] = total - limit
        return found

    def shortage(self, group: Group, node: NodeId) -> str | None:
        """Describe why the node has no room for the group, or return None if it has."""
        for name, excess in self.excess(node, group).items():
            where = self._config.node_name(node)
            if is_exclusive(name):
                other = next(each for each in self.users_of(node, name) if each.id != group.id)
                if name.startswith(PORT_PREFIX):
                    port = name.removeprefix(PORT_PREFIX)
                    return CandidateHasPort(node=where, rival=other.name, group=group.name, port=port)
                return CandidateHasRival(node=where, rival=other.name, group=group.name, is_strict=True)
            needed, limit = demand(self._config, group)[name], self.limits[node][name]
            return NoRoom(
                node=where, group=group.name, name=name, free=max(0, needed - excess), limit=limit, needed=needed
            )
        return None

    def users_of(self, node: NodeId, name: str) -> Iterator[Group]:
        """Yield the groups that use some of a limit or class on the node."""
        return (self._config.groups[each] for each, used in self.users[node].items() if used.get(name))


def needs_permission(config: Config, group: Group) -> bool:
    """Return whether the group's owner must wait for the coordinator's AllowStart before it starts the group."""
    return bool(group.provider_names or group.node_conditions or demand(config, group))
