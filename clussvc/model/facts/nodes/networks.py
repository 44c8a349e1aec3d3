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
