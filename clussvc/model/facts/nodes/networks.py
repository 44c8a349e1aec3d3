"""Faults of networks and interfaces, and their events."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text


class Unlocated(Fact):
    """A fault with which clients may still reach the node."""


class OnlyPeerUnreachable(Unlocated, code="only-peer-unreachable"):
    """The two nodes on a network do not reach each other, and either may be at fault."""

    def wording(self) -> str:
        return "it does not reach the only other node there, and either of them may be at fault"


class OnlyPingsWork(Unlocated, code="only-pings-work"):
    """The node reaches no other node on a network, although its ping targets reply."""

    def wording(self) -> str:
        return "it reaches no other node there, although no ping target is reported as failed"


class NoPeerReachable(Fact, code="no-peer-reachable"):
    """The node reaches no other node on a network."""

    def wording(self) -> str:
        return "it reaches no other node there"


class IsolatedInterface(Fact, code="isolated-interface"):
    """The node reaches no other node on a network on which the others reach each other."""

    node: str
    network: str

    def wording(self) -> str:
        return f"{self.node} reaches no other node on {self.network}, although the others reach each other"


class NoCarrier(Fact, code="no-carrier"):
    """The network interface of a node is down, or has no carrier."""

    adapter: str

    def wording(self) -> str:
        return f"the link {self.adapter} is down or has no carrier"


class AddressTaken(Fact, code="node-address-taken"):
    """Another host uses an address of the node."""

    address: str

    def wording(self) -> str:
        return f"another host on the network has the address {self.address}"


class AddressRemoved(Fact, code="node-address-removed"):
    """An address of the node was removed from its interface."""

    address: str
    adapter: str

    def wording(self) -> str:
        return f"{self.address} was removed from {self.adapter}"


class AddressMissing(Fact, code="node-address-missing"):
    """The machine lacks an address that its node is configured with."""

    address: str

    def wording(self) -> str:
        return f"the machine does not have the address {self.address}"


class NoPingReply(Fact, code="no-ping-reply"):
    """None of the PingTargets of a network replies to the node."""

    targets: tuple[str, ...]

    def wording(self) -> str:
        return f"no ping target replies ({', '.join(self.targets)})"


class FaultEnded(Fact, code="network-fault-ended"):
    """The node no longer reports a fault of its interface."""

    def wording(self) -> str:
        return "its fault is no longer reported"


# --- Events -----------------------------------------------------------------------------------------------------------


class CutOff(Fact, code="network.cut-off"):
    """A node is cut off from a client network, and with it the addresses of its groups."""

    node: str
    network: str
    because: Text
    delay_ms: int = 0
    """How long before the event that happened."""

    def wording(self) -> str:
        verb = "may be" if Unlocated.occurs_in(self.because) else "is"
        return f"Node {self.node} {verb} cut off from network {self.network}: {self.because}."


class Reconnected(Fact, code="network.reconnected"):
    """A node is no longer cut off from a client network."""

    node: str
    network: str
    delay_ms: int = 0
    """How long before the event that happened."""

    def wording(self) -> str:
        return f"Node {self.node} is no longer cut off from network {self.network}."


class ContactLost(Fact, code="network.contact-lost"):
    """A node no longer receives the heartbeats of another node on one network."""

    node: str
    peer: str
    network: str

    def wording(self) -> str:
        return f"Node {self.node} lost contact with node {self.peer} on network {self.network}."


class HeartbeatsStopped(Fact, code="heartbeats-stopped"):
    """The heartbeats of a node no longer arrive on one network."""

    def wording(self) -> str:
        return "its heartbeats stopped arriving on that network"


class ContactRestored(Fact, code="network.contact-restored"):
    """A node receives the heartbeats of another node on one network again."""

    node: str
    peer: str
    network: str

    def wording(self) -> str:
        return f"Node {self.node} restored contact with node {self.peer} on network {self.network}."


class HeartbeatsResumed(Fact, code="heartbeats-resumed"):
    """The heartbeats of a node arrive on one network again."""

    def wording(self) -> str:
        return "its heartbeats arrive on that network again"


class InterfaceFailed(Fact, code="interface.failed"):
    """A network no longer works on a node."""

    node: str
    network: str
    because: Text

    def wording(self) -> str:
        return f"The interface of node {self.node} on network {self.network} failed: {self.because}."


class InterfaceUnreachable(Fact, code="interface.unreachable"):
    """A node does not reach all other nodes on a network."""

    node: str
    network: str
    because: Text

    def wording(self) -> str:
        return f"The interface of node {self.node} on network {self.network} is unreachable: {self.because}."


class SomePeersUnreachable(Fact, code="some-peers-unreachable"):
    """Two interfaces on a network do not reach each other."""

    def wording(self) -> str:
        return "it and at least one other interface cannot reach each other"


class InterfaceUp(Fact, code="interface.up"):
    """A network works on a node again."""

    node: str
    network: str

    def wording(self) -> str:
        return f"The interface of node {self.node} on network {self.network} is up."


class InterfaceWorks(Fact, code="interface-works"):
    """The interface reaches all other working interfaces on its network."""

    def wording(self) -> str:
        return "it works and reaches all other working interfaces"


class NetworkChange(Fact):
    """A new state of a network."""

    network: str
    because: Text


class NetworkUp(NetworkChange, code="network.up"):
    """A network works again."""

    def wording(self) -> str:
        return f"Network {self.network} is up: {self.because}."


class AllInterfacesConnected(Fact, code="all-interfaces-connected"):
    """All working interfaces of a network reach each other."""

    def wording(self) -> str:
        return "all working interfaces reach each other"


class NetworkPartitioned(NetworkChange, code="network.partitioned"):
    """Some nodes no longer reach each other on a network."""

    def wording(self) -> str:
        return f"Network {self.network} is partitioned: {self.because}."


class InterfacesSeparated(Fact, code="interfaces-separated"):
    """Some interfaces of a network do not reach each other."""

    def wording(self) -> str:
        return "some interfaces cannot reach each other"


class NetworkDown(NetworkChange, code="network.down"):
    """A network works on no node."""

    def wording(self) -> str:
        return f"Network {self.network} is down: {self.because}."


class AllInterfacesFailed(Fact, code="all-interfaces-failed"):
    """All interfaces of a network have failed."""

    def wording(self) -> str:
        return "all its interfaces have failed"


class NetworkPrioritiesSet(Fact, code="network.priorities"):
    """The order of the internal networks was changed."""

    networks: tuple[str, ...]

    def wording(self) -> str:
        return f"The order of the internal networks is now {', '.join(self.networks)}."
