"""What a node may run without quorum, according to one configuration.

A node's stored configuration may be old. It therefore asks its peers for a *permit*, stores the newest one, and obeys
it until its own configuration has caught up. A permit only ever takes resources away.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from clussvc.global_update.instances import possible_nodes
from clussvc.model.config import Config, Group
from clussvc.model.ids import NodeId
from clussvc.model.states import MoveCause
from clussvc.nlb.balancers import is_stopped_host

FIRST_QUERY_MS: Final = 5_000
"""How long a starting service waits for the cluster before it considers running anything alone."""
QUERY_INTERVAL_MS: Final = 2_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Permit:
    """The resources that one node may run without quorum, as of one position in the replicated log."""

    generation: int = 0
    index: int = 0
    resources: tuple[str, ...] = ()

    @property
    def position(self) -> tuple[int, int]:
        """Orders permits by age. A forced quorum raises the generation, and may lower the index."""
        return self.generation, self.index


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
        if answer.permit.position > newest.position:
            newest = answer.permit
        if answer.objects:
            may_start = False
    return PeersConsulted(permit=newest, may_start=may_start)


def permit_for(config: Config, index: int, node: NodeId) -> Permit:
    """Return the permit of a node."""
    resources = []
    for instance in own_instances(config, node):
        for resource in config.resources_of(instance.id):
            if resource.persistent_state and not is_stopped_host(resource, config.node_name(node)):
                resources.append(resource.id)
    return Permit(generation=config.quorum.generation, index=index, resources=tuple(resources))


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
        return True
    # A clean reboot leaves this move behind. So does a drain, which also pauses the node.
    return instance.move.cause is MoveCause.NODE_STOPPING and instance.move.to is None and not member.paused
