"""What a node may run without quorum, according to one configuration.

A node's stored configuration may be old. It therefore asks its peers for a *permit*, stores the newest one, and obeys
it until its own configuration has caught up. A permit only ever takes resources away. So does the roster of a farm,
which also reaches a node that can ask nobody.

A host that the permit leaves out only because of a control command can be started on its own node.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace
from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.objects.groups import Group
from clussvc.model.states import MoveCause
from clussvc.nlb.balancers import commanded_state, has_balancer
from clussvc.nlb.config.properties import read_properties
from clussvc.nlb.control import AdminState, HostAdminState
from clussvc.nlb.roster import Roster
from clussvc.state.instances import possible_nodes

FIRST_QUERY_MS: Final = 5_000
"""How long a starting service waits for the cluster before it considers running anything alone."""
QUERY_INTERVAL_MS: Final = 2_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Exclusion:
    """A farm's host on this node, and the roster that has left it out."""

    resource: str
    roster: Roster


@dataclass(frozen=True, slots=True, kw_only=True)
class StoppedHost:
    """A farm's host that a permit leaves out only because it was stopped, drained or suspended."""

    resource: str
    farm: str
    state: HostAdminState


@dataclass(frozen=True, slots=True, kw_only=True)
class Permit:
    """The resources that one node may run without quorum, as of one position in the replicated log."""

    generation: int = 0
    index: int = 0
    resources: tuple[str, ...] = ()
    stopped: tuple[StoppedHost, ...] = ()
    exclusions: tuple[Exclusion, ...] = ()
    """What is known from later positions."""

    @property
    def position(self) -> tuple[int, int]:
        """Orders permits by age. A forced quorum raises the generation, and may lower the index."""
        return self.generation, self.index

    def bars(self, resource: str, applied: tuple[int, int]) -> bool:
        """Return whether the resource must not run on a node whose configuration is at that position."""
        if any(found.resource == resource and found.roster.position > applied for found in self.exclusions):
            return True
        return self.position > applied and resource not in self.resources

    def barred_farms(self, config: Config, index: int, node: NodeId) -> set[ResourceId]:
        """Return the farms whose host must not run on a node that has applied ``index``."""
        applied = config.quorum.generation, index
        farms = set()
        for instance in own_instances(config, node):
            for resource in config.resources_of(instance.id):
                if has_balancer([resource]) and resource.instance_of and self.bars(resource.id, applied):
                    farms.add(resource.instance_of)
        return farms

    def allowing(self, farms: Collection[str]) -> Permit:
        """Return the permit after the node's hosts of these farms were started locally."""
        started = [host.resource for host in self.stopped if host.farm in farms]
        return replace(self, resources=(*self.resources, *started))

    def updated(self, other: Permit) -> Permit:
        """Return the newer permit, with the exclusions that are newer still."""
        if other.position <= self.position:
            return self
        kept = tuple(found for found in self.exclusions if found.roster.position > other.position)
        return replace(other, exclusions=kept)

    def obeying(self, roster: Roster, host: str, node: NodeId) -> Permit:
        """Return the permit after the node's host has heard a roster."""
        if node in roster.nodes or roster.position <= self.position or self.bars(host, self.position):
            return self
        return replace(self, exclusions=(*self.exclusions, Exclusion(resource=host, roster=roster)))


@dataclass(frozen=True, slots=True, kw_only=True)
class PeerAnswer:
    """What a peer that could be reached has answered."""

    permit: Permit
    objects: bool = False
    """The asking node must not start anything: the peer is a member that it can join, or has rejected it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PeersConsulted:
    """The core's event for one round of queries to all peers."""

    permit: Permit
    may_start: bool


def conclude(stored: Permit, answers: Iterable[PeerAnswer]) -> PeersConsulted:
    """Combine the answers of one round with the permit that the node has stored."""
    newest = stored
    may_start = True
    for answer in answers:
        newest = newest.updated(answer.permit)
        if answer.objects:
            may_start = False
    return PeersConsulted(permit=newest, may_start=may_start)


def permit_for(config: Config, index: int, node: NodeId) -> Permit:
    """Return the permit of a node."""
    resources = []
    stopped = []
    for instance in own_instances(config, node):
        for resource in config.resources_of(instance.id):
            if not resource.persistent_state:
                continue
            state = commanded_state(resource, config.node_name(node))
            if state is HostAdminState.STARTED:
                resources.append(resource.id)
            else:
                stopped.append(StoppedHost(resource=resource.id, farm=resource.instance_of or "", state=state))
    return Permit(generation=config.quorum.generation, index=index, resources=tuple(resources), stopped=tuple(stopped))


def logged_host_state(config: Config, index: int, permit: Permit, farm: ResourceId, node: NodeId) -> AdminState | None:
    """Return the newest state of its host that a node knows from the log or its permit; None if it is no host."""
    resource, name = config.resources.get(farm), config.node_name(node)
    properties = None if resource is None else read_properties(resource.private)[0]
    if properties is None or properties.host(name) is None:
        return None
    state = properties.desired_state_of(name)
    if farm not in permit.barred_farms(config, index, node):
        return state
    for host in permit.stopped:
        if host.farm == farm and permit.position > (config.quorum.generation, index):
            return replace(state, host=host.state)
    return replace(state, host=HostAdminState.STOPPED) if state.is_started else state


def roster_for(config: Config, index: int, farm: ResourceId) -> Roster:
    """Return the nodes whose permits include an instance of a parallel group's resource."""
    nodes = []
    for node in sorted(config.nodes):
        permitted = permit_for(config, index, node).resources
        if any(config.resources[ResourceId(key)].instance_of == farm for key in permitted):
            nodes.append(node)
    return Roster(generation=config.quorum.generation, index=index, nodes=tuple(nodes))


def own_instances(config: Config, node: NodeId) -> list[Group]:
    """Return the autonomous instances that the node owns, or would get back if it rejoined now."""
    instances = []
    for parent in config.parallel_groups:
        if not parent.autonomous:
            continue
        last_here = [instance for instance in config.instances_of(parent.id) if instance.owner == node]
        latest = max(last_here, key=lambda instance: (not instance.released, instance.tenure), default=None)
        if latest is not None and node in possible_nodes(config, parent.id) and _stays(config, latest, node):
            instances.append(latest)
    return instances


def _stays(config: Config, instance: Group, node: NodeId) -> bool:
    member = config.nodes[node]
    if not instance.autonomous or member.evicting or instance.id in member.withheld:
        return False
    if instance.move is None:
        return not (instance.released and member.paused)
    # A clean reboot leaves this move behind. So does a drain, which also pauses the node.
    return instance.move.cause is MoveCause.NODE_STOPPING and instance.move.to is None and not member.paused
