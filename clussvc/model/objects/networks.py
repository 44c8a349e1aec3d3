"""Networks, and the interfaces of nodes in them."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from clussvc.model.facts.fact import Text
from clussvc.model.ids import NetworkId, NodeId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.properties.constants import PING_TARGETS
from clussvc.model.tags import tagged


@dataclass(frozen=True, slots=True, kw_only=True)
class Interface:
    """A node's report about its own address on one network. :mod:`clussvc.state.nodes.connectivity` derives states from
    it.
    """

    position: int
    """Identifies the network: the index of the address in ``Node.addresses``."""
    address: str
    prefix: int = 0
    """The prefix length of the subnet; 0 if unknown."""
    adapter: str = ""
    """The name of the network interface that has the address; empty if unknown."""
    trouble: Text = ""
    """The fault that the node itself detects in the link, the address or the ping targets. Empty if there is none."""
    silent: tuple[NodeId, ...] = ()
    """The nodes that are up but whose heartbeats have stopped arriving on this network, sorted by node number."""


@tagged("Network")
@dataclass(frozen=True, slots=True, kw_only=True)
class Network:
    """A network that connects nodes. It consists of the addresses at the same index of every node's address list."""

    id: NetworkId
    name: str
    position: int
    """The zero-based index in ``Node.addresses``."""
    description: str = ""
    role: int = 3
    """0: unused. 1: internal, for heartbeats and the replicated log. 2: for clients. 3: both."""
    priority: int = 0
    """The replicated log prefers internal networks with a lower number. Ties follow the order of the addresses."""
    address: str = ""
    """The subnet address; empty until a node has reported it."""
    prefix: int = 0
    private: Mapping[str, PropertyValue] = field(default_factory=dict)

    @property
    def internal(self) -> bool:
        """Whether the network carries traffic between nodes."""
        return self.role in (1, 3)

    @property
    def client(self) -> bool:
        """Whether the network carries client traffic."""
        return self.role in (2, 3)

    @property
    def mask(self) -> str:
        """The subnet mask: dotted for IPv4, the prefix length for IPv6, and empty while unknown."""
        if not self.prefix:
            return ""
        if ":" in self.address:
            return str(self.prefix)
        bits = 0xFFFFFFFF << (32 - self.prefix) & 0xFFFFFFFF
        return ".".join(str(bits >> shift & 0xFF) for shift in (24, 16, 8, 0))

    @property
    def ping_targets(self) -> tuple[str, ...]:
        """Addresses of which a node must reach at least one. If there are none, only the link state counts."""
        value = next((each for name, each in self.private.items() if name.casefold() == PING_TARGETS.casefold()), ())
        return value if isinstance(value, tuple) else (value,) if isinstance(value, str) and value else ()


def default_network(position: int) -> Network:
    """Return the network at that index with all default settings."""
    return Network(
        id=NetworkId(f"network-{position + 1}"),
        name=f"Cluster Network {position + 1}",
        position=position,
    )
