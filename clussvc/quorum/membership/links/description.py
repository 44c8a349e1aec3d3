"""Sentences on failing links, for the status and the event history."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import Enum, unique
from typing import Final, assert_never

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.nodes import Node
from clussvc.model.user_input.phrases import joined
from clussvc.model.view import Channel, LinkFault

CLAUSES_MAX: Final = 4
NAMES_MAX: Final = 5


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

    def cause(self, labels: Labels) -> str:
        """Name the nodes, the direction and the channel, without a full stop."""
        path, ports = self._path(labels), self._ports(labels)
        both = " in both directions" * (self.inbound and self.outbound)
        match self.traffic:
            case Traffic.ALL:
                return f"traffic {path} is lost{both} ({ports})"
            case Traffic.UDP:
                return f"heartbeats {path} are lost{both} ({ports})"
            case Traffic.TCP:
                error = next((f": {fault.detail}" for fault in self.faults if fault.detail), "")
                return f"connections {path} fail{both} ({ports}), although heartbeats arrive{error}"
            case _:
                assert_never(self.traffic)

    def remedy(self, labels: Labels) -> str:
        """Return what to check, in whole sentences."""
        path, where = self._path(labels), node_names(labels, self.suspects)
        if self.traffic is Traffic.ALL:
            direction = "" if self.inbound == self.outbound else "incoming " if self.inbound else "outgoing "
            traffic = f"its {direction}traffic" if self.peers[1:] else f"traffic {path}"
            return f"Check the firewall, routes and switch port of {where} for what drops {traffic}."
        allow = f"Allow {self._ports(labels)} {path} in the firewalls."
        if self.traffic is Traffic.UDP:
            return f"{allow} If it is open, check for packet loss."
        return f"{allow} If it is open, check packet loss, the MTU and the certificates of {where}."

    def _path(self, labels: Labels) -> str:
        node, peers = labels[self.node].name, node_names(labels, self.peers)
        if self.inbound and self.outbound:
            return f"between {node} and {'each of ' * bool(self.peers[1:])}{peers}"
        return f"from {peers} to {node}" if self.inbound else f"from {node} to {peers}"

    def _ports(self, labels: Labels) -> str:
        receivers = (self.node,) * self.inbound + self.peers * self.outbound
        ports = sorted({labels[node].port for node in receivers})
        return f"{self.traffic.value} port {', '.join(map(str, ports))}"


def node_names(labels: Labels, nodes: Iterable[NodeId]) -> str:
    """Join the names of the nodes. A long list ends with a count."""
    names = [labels[node].name for node in sorted(nodes)]
    if names[NAMES_MAX:]:
        names[NAMES_MAX - 1 :] = [f"{len(names) - NAMES_MAX + 1} more nodes"]
    return joined(names)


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
    return "; ".join(cut.cause(labels) for cut in cuts[:CLAUSES_MAX]) + "; more links fail" * (len(cuts) > CLAUSES_MAX)


def describe_faults(config: Config, faults: Iterable[LinkFault]) -> str:
    """Name the nodes, directions and channels that fail, without a full stop."""
    return describe_cuts(config.nodes, find_cuts(config.nodes, faults))


def describe_clone(name: str, mac: str) -> str:
    """Describe a machine that claims to be a running node."""
    machine = f"a second machine (MAC address {mac})" if mac else "a second machine"
    return f"{machine} has the identity of {name}, and is kept out of the cluster"
