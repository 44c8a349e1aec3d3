"""How many node failures a load-balanced farm survives."""

from __future__ import annotations

import shlex
from dataclasses import dataclass, replace

from clussvc.groups.reporting.what_if import quorum_outlook
from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.state.autonomy.setting import obstacle
from clussvc.state.farm_state import Farm, HostCondition
from clussvc.state.result import with_node


@dataclass(frozen=True, slots=True, kw_only=True)
class FarmTolerance:
    """The number of further failures, in the worst case, after which a farm still serves."""

    failures: int
    statement: str
    remedy: str = ""
    """Set if the farm would survive more failures if it needed no quorum."""

    @property
    def text(self) -> str:
        """The statement as a sentence, followed by the remedy."""
        return f"{self.statement}. {self.remedy}".strip()


def farm_tolerance(config: Config, farm: Farm) -> FarmTolerance:
    """Return the tolerance of the hosts that serve now, or for a farm that is offline, of those that could."""
    name = farm.resource.name
    available = [host for host in farm.hosts if host.condition not in (HostCondition.DOWN, HostCondition.SPARE)]
    by_hosts = max(len(farm.serving() if farm.wanted else available) - 1, 0)
    dependent = _group_that_needs_quorum(config, farm)
    if dependent is None:
        return FarmTolerance(failures=by_hosts, statement=f"{name} needs no quorum, and survives {_count(by_hosts)}")
    by_quorum = _failures_with_quorum(config)
    if by_quorum >= by_hosts:
        return FarmTolerance(failures=by_hosts, statement=f"{name} survives {_count(by_hosts)}")
    statement = f"{name} survives {_count(by_quorum)}, because the group {dependent.name} stops without quorum"
    return FarmTolerance(failures=by_quorum, statement=statement, remedy=_remedy(config, dependent))


def _count(failures: int) -> str:
    return f"{failures or 'no'} node failure{'s' if failures > 1 else ''}"


def _group_that_needs_quorum(config: Config, farm: Farm) -> Group | None:
    """Return the group of the farm, or of a server that its rules follow, or an instance that has yet to restart."""
    servers = (config.resource_named(rule.resource) for rule in farm.rules if rule.resource)
    for resource in (farm.resource, *filter(None, servers)):
        group = config.groups[resource.group]
        running = (instance for instance in config.instances_of(group.id) if instance.owned is not None and farm.wanted)
        for candidate in (group, *running):
            if not candidate.autonomous:
                return candidate
    return None


def _failures_with_quorum(config: Config) -> int:
    """Return how many nodes can fail together before quorum is lost, taking the most valuable ones first."""
    up = [node for node in config.nodes.values() if node.up]
    up.sort(key=lambda node: (not node.voter, bool(node.quorum_trouble)))
    for survived, node in enumerate(up):
        config = with_node(config, replace(node, up=False))
        holds, _ = quorum_outlook(config)
        if not holds:
            return survived
    return 0


def _remedy(config: Config, group: Group) -> str:
    if group.instance_of is not None:
        return "That ends when it has restarted, which it does once the other instances are online."
    if reason := obstacle(config, group):
        return f"It needs quorum because {reason}, so add a witness or a node."
    command = f"cluster group set {shlex.quote(group.name)} QuorumRequired=0"
    return f"If its hosts share no data, run: {command}"
