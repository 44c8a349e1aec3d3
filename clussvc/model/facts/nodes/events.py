"""The events about the state of a node."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text


class NodeIsUp(Fact, code="node.up"):
    """A node has joined the cluster."""

    node: str

    def wording(self) -> str:
        return f"Node {self.node} is up."


class NodeWentDown(Fact, code="node.down"):
    """A node has failed, and its groups fail over."""

    node: str
    because: Text
    follows_quorum_loss: bool = False
    """No heartbeats could be counted until just before."""

    def wording(self) -> str:
        earlier = " Quorum had only just returned, so it may have failed much earlier."
        return f"Node {self.node} went down: {self.because}.{earlier if self.follows_quorum_loss else ''}"


class NodeWasStopped(Fact, code="node.stopped"):
    """A node has left the cluster in a planned stop."""

    node: str
    because: Text

    def wording(self) -> str:
        return f"Node {self.node} was stopped: {self.because}."
