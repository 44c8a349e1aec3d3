"""Where groups will be once their pending moves and the plan in progress are carried out.

Everything is computed on first use, so that a cluster without constraints does not pay for them.
"""

from __future__ import annotations

from functools import cached_property

from clussvc.model.config import Config
from clussvc.model.facts.groups.constraints import InstanceUnavailable, MustRunWith
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.states import CONSTRAINT_CAUSES, MoveCause, StartWait
from clussvc.state.checks.eligibility import check_can_own
from clussvc.state.constraints.availability import Availability, availability, describe_need
from clussvc.state.constraints.capacity import Usage, demand
from clussvc.state.constraints.conditions import unmet_condition
from clussvc.state.constraints.dependencies import Precedence, all_firm_providers, instances_or_self, is_wanted, named


class Outlook:
    """The expected node and availability of every group, with the resulting load and reserved capacity."""

    def __init__(self, config: Config) -> None:
        self.config = config
        self.precedence = Precedence(config)
        self._nodes: dict[GroupId, NodeId | None] = {}
        """The decisions of the plan in progress."""
        self._states: dict[GroupId, Availability] = {}
        self._offers: dict[GroupId, dict[NodeId | None, Availability]] = {}
        self._load: dict[NodeId, list[int]] | None = None
        self._reserved: Usage | None = None
        self.forfeited: set[GroupId] = set()
        """The groups that turned out to be blocked after room had been reserved for them."""

    def node_of(self, group: Group) -> NodeId | None:
        """Return the group's expected node, or None if it is not known yet."""
        if group.id in self._nodes:
            return self._nodes[group.id]
        if group.move is None:
            return group.owned
        return group.owned if group.move.to is None and group.move.cause is MoveCause.DEPENDENCY else group.move.to

    def put(self, group: Group, node: NodeId | None) -> None:
        """Record the decision that the group goes to this node, or to none."""
        self._count(group, -1)
        self._nodes[group.id] = node
        self._count(group, 1)
        if node != group.owner or group.id in self._states:
            self._offers.pop(group.instance_of or group.id, None)
        if self._reserved is not None:
            self._reserved.remove(group)
            if node is not None and demand(self.config, group) and is_wanted(self.config, group):
                self._reserved.add(group, node)

    def stall(self, group: Group, state: Availability) -> None:
        """Record that a wanted group cannot start for now. A blocked one also gives up its reservation."""
        if self.state_of(group) is not Availability.OFFLINE:
            self._states[group.id] = state
        self._offers.pop(group.instance_of or group.id, None)
        if state is Availability.BLOCKED and demand(self.config, group) and group.id in self.reserved.nodes:
            self.reserved.remove(group)
            self.forfeited.add(group.id)

    def state_of(self, group: Group) -> Availability:
        """Return the expected availability of a failover group or an instance."""
        if group.id not in self._states:
            self._states[group.id] = availability(self.config, group)
        state = self._states[group.id]
        return state if self._nodes.get(group.id, group.owner) == group.owner else min(state, Availability.MOVING)

    def offers(self, provider: Group) -> dict[NodeId | None, Availability]:
        """Return the availability of a provider on each node where it is expected, and under None if it has none."""
        if provider.id not in self._offers:
            members = sorted(instances_or_self(self.config, provider), key=self.state_of)
            self._offers[provider.id] = {self.node_of(each): self.state_of(each) for each in members}
        return self._offers[provider.id]

    def best_offer(self, provider: Group) -> Availability:
        """Return the best availability of a provider on any node."""
        return max(self.offers(provider).values(), default=Availability.OFFLINE)

    def local_obstacle(self, group: Group, node: NodeId) -> str | None:
        """Describe the firm local dependency or node condition that the node is not expected to meet."""
        member = self.config.nodes[node]
        for provider in named(self.config, group.firm_local_dependencies) if group.firm_local_dependencies else ():
            offers = self.offers(provider)
            state = offers.get(node)
            if state is None and not provider.parallel:
                ((where, state),) = offers.items()
                if where is None or state < Availability.MOVING:
                    return describe_need(self.config, provider, state)
                return MustRunWith(group=provider.name, node=self.config.node_name(where))
            if state is None or state < Availability.MOVING:
                if not provider.parallel:
                    return describe_need(self.config, provider, state)
                state_name = "absent" if state is None else state.key
                return InstanceUnavailable(provider=provider.name, state=state_name, node=member.name)
        return unmet_condition(group, member) if group.node_conditions else None

    @property
    def load(self) -> dict[NodeId, list[int]]:
        """For each node, the number of failover groups that should be online there, and the number of all."""
        if self._load is None:
            self._load = {node: [0, 0] for node in self.config.nodes}
            for group in self.config.groups.values():
                self._count(group, 1)
        return self._load

    def _count(self, group: Group, step: int) -> None:
        if self._load is None or group.instance_of is not None:
            return
        node = self.node_of(group)
        if (
            node is not None
            and node in self._load
            and (group.persistent_state or group.id != self.config.default_group)
        ):
            self._load[node][0] += step * group.persistent_state
            self._load[node][1] += step

    @cached_property
    def running(self) -> Usage:
        """The capacity of the groups that may be running now, whatever has been decided about them."""
        return Usage.running(self.config)

    @property
    def reserved(self) -> Usage:
        """The capacity of the groups that run, and of those that wait or move, as far as they fit."""
        if self._reserved is None:
            usage, tentative = self.running.copy(), []
            wanted = {each.group for each in self.config.resources.values() if each.persistent_state}
            for group in self.config.groups.values():
                if group.id in wanted and group.id not in self._nodes and not is_tentative(group):
                    continue
                usage.remove(group)
                if group.id not in wanted or not demand(self.config, group):
                    continue
                if group.id not in self._nodes:
                    tentative += [] if group.id in self.forfeited else [group]
                elif (node := self._nodes[group.id]) is not None:
                    usage.add(group, node)
            for group, node in sorted(filter(None, map(self._claim, tentative)), key=self._claim_order):
                if not usage.excess(node, group):
                    usage.add(group, node)
            self._reserved = usage
        return self._reserved

    def _claim(self, group: Group) -> tuple[Group, NodeId] | None:
        """Return the node on which a group that does not run keeps its room, if it has a prospect of starting."""
        returns = group.move is None or (group.move.to is None and group.move.cause in CONSTRAINT_CAUSES)
        node = group.owner if returns else self.node_of(group)
        if node is None or group.parallel or node not in self.config.nodes or not self.config.nodes[node].up:
            return None
        if (node != group.owned and check_can_own(self.config, group, node, allow_paused=True)) or self.local_obstacle(
            group, node
        ):
            return None
        needed = (
            all_firm_providers(self.config, group) if group.firm_dependencies or group.firm_local_dependencies else ()
        )
        return None if Availability.OFFLINE in map(self.best_offer, needed) else (group, node)

    def _claim_order(self, claim: tuple[Group, NodeId]) -> tuple[int, bool, int, int]:
        """Among equal priorities, groups that were running or were placed come before those that only seek room."""
        group, _ = claim
        priority, depth = self.precedence.key(group)
        if group.move is not None:
            seeks = group.move.cause is MoveCause.DISPLACED
        else:
            seeks = group.wait in (StartWait.ANY_NODE, StartWait.PINNED)
        # Of two released groups, the later arrival is the one that the node may hold suspended.
        return priority, seeks, -group.tenure if group.released and not seeks else 0, depth


def is_tentative(group: Group) -> bool:
    """Return whether the group does not run on its expected node yet, so that its room can be taken at no cost."""
    return group.released or group.wait is not StartWait.NONE or group.move is not None
