"""Groups failing links by their probable cause, for the status and the event history."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import Enum, unique
from typing import Final

from clussvc.model.config import Config
from clussvc.model.facts.nodes.combining import all_of
from clussvc.model.facts.nodes.links import LinkCut, few_names
from clussvc.model.ids import NodeId
from clussvc.model.objects.nodes import Node
from clussvc.model.view import Channel, LinkFault

CLAUSES_MAX: Final = 4


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeLabel:
    """The name and port of a node, for messages. A joining node has no configuration to take them from."""

    name: str
    port: int


Labels = Mapping[NodeId, Node | NodeLabel]


@unique
class Traffic(Enum):
    """What a link fails to carry."""

    ALL = "UDP and TCP"
    UDP = "UDP"
    TCP = "TCP"


@dataclass(frozen=True, slots=True, kw_only=True)
class Cut:
    """The links between one node and some peers that fail in the same way, and so probably have one cause."""

    node: NodeId
    peers: tuple[NodeId, ...]
    traffic: Traffic
    inbound: bool
    outbound: bool
    faults: tuple[LinkFault, ...]

    @property
    def ends(self) -> tuple[NodeId, ...]:
        """The node and its peers."""
        return self.node, *self.peers

    @property
    def suspects(self) -> tuple[NodeId, ...]:
        """The node that several links have in common, or both ends of a single link."""
        return (self.node,) if self.peers[1:] else tuple(sorted(self.ends))

    def cause(self, labels: Labels) -> LinkCut:
        """Return the nodes, the direction and the channel as a fact."""
        receivers = (self.node,) * self.inbound + self.peers * self.outbound
        return LinkCut(
            node=labels[self.node].name,
            peers=_names(labels, self.peers),
            suspects=_names(labels, self.suspects),
            udp=self.traffic is not Traffic.TCP,
            tcp=self.traffic is not Traffic.UDP,
            inbound=self.inbound,
            outbound=self.outbound,
            ports=tuple(sorted({labels[node].port for node in receivers})),
            error=next((fault.detail for fault in self.faults if fault.detail), ""),
        )

    def remedy(self, labels: Labels) -> str:
        """Return what to check, in whole sentences."""
        return self.cause(labels).remedy()


def _names(labels: Labels, nodes: Iterable[NodeId]) -> tuple[str, ...]:
    return tuple(labels[node].name for node in sorted(nodes))


def node_names(labels: Labels, nodes: Iterable[NodeId]) -> str:
    """Join the names of the nodes. A long list ends with a count."""
    return few_names(_names(labels, nodes))


def find_cuts(labels: Labels, faults: Iterable[LinkFault]) -> list[Cut]:
    """Group the faults between known nodes into few cuts, the widest first."""
    links: dict[frozenset[NodeId], list[LinkFault]] = {}
    for fault in faults:
        if fault.sender in labels and fault.receiver in labels:
            links.setdefault(fault.link, []).append(fault)
    alike: dict[tuple[NodeId, Traffic, bool, bool], set[frozenset[NodeId]]] = {}
    for link in sorted(links, key=sorted):
        # TCP needs both directions, so only heartbeats show which one is cut.
        udp = {fault.receiver for fault in links[link] if fault.channel is Channel.HEARTBEATS}
        tcp = {fault.receiver for fault in links[link] if fault.channel is Channel.CONNECTION}
        traffic = Traffic.ALL if udp and tcp else Traffic.UDP if udp else Traffic.TCP
        receivers = udp or tcp
        for node in sorted(link):
            alike.setdefault((node, traffic, node in receivers, receivers != {node}), set()).add(link)
    cuts = []
    while alike:
        (node, traffic, inbound, outbound), widest = max(alike.items(), key=lambda item: len(item[1]))
        peers = tuple(sorted(end for link in widest for end in link - {node}))
        covered = tuple(fault for peer in peers for fault in links[frozenset((node, peer))])
        cuts.append(Cut(node=node, peers=peers, traffic=traffic, inbound=inbound, outbound=outbound, faults=covered))
        alike = {key: others - widest for key, others in alike.items() if not others <= widest}
    return cuts


def describe_cuts(labels: Labels, cuts: list[Cut]) -> str:
    """Join the causes of the first cuts, without a full stop."""
    return all_of(*(cut.cause(labels) for cut in cuts[:CLAUSES_MAX]), omitted=len(cuts[CLAUSES_MAX:]))


def describe_faults(config: Config, faults: Iterable[LinkFault]) -> str:
    """Name the nodes, directions and channels that fail, without a full stop."""
    return describe_cuts(config.nodes, find_cuts(config.nodes, faults))
