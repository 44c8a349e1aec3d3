"""Why a running node is unhealthy, unreachable or not admitted."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text
from clussvc.model.states import HealthFault


class OwnFault(Fact, code="own-fault"):
    """A node reports that it cannot write its data directory or follow the Raft log."""

    fault: str
    """The name of a :class:`HealthFault` in lower case."""
    detail: Text = ""
    has_withdrawn: bool = False

    def wording(self) -> str:
        detail = f" ({self.detail})" if self.detail else ""
        effect = "; it has stopped all its resources until it recovers" if self.has_withdrawn else ""
        return f"{HealthFault[self.fault.upper()].value}{detail}{effect}"


class Unhealthy(Fact, code="unhealthy"):
    """A node is running, but has a fault of its own and is given no groups."""

    node: str
    fault: Text

    def wording(self) -> str:
        return f"{self.node} is unhealthy: {self.fault}"


class WasUnhealthy(Fact, code="was-unhealthy"):
    """The node left the cluster because of a fault that has ended since."""

    def wording(self) -> str:
        return "it was unhealthy"


class PortMustBeOpen(Fact, code="port-must-be-open"):
    """The other nodes cannot connect to the node."""

    port: int

    def wording(self) -> str:
        return f"its TCP port {self.port} must be open to all other nodes"


class OnlyTcpWorks(Fact, code="only-tcp-works"):
    """A node accepts connections, but its heartbeats do not arrive."""

    node: str
    observer: str
    port: int

    def wording(self) -> str:
        return (
            f"{self.node} is reachable on TCP port {self.port}, but its heartbeats (UDP port {self.port}) do not "
            f"arrive at {self.observer}. Run 'cluster status' on {self.node} to see whether its service hangs or is "
            "waiting for a new Raft log; otherwise open that port in the firewalls between them"
        )


class KeysMayDiffer(Fact, code="keys-may-differ"):
    """A node closes every connection, because it has just stopped or has other keys."""

    node: str
    observer: str
    error: Text

    def wording(self) -> str:
        return (
            f"{self.node} has just stopped, or it does not accept {self.observer} ({self.error}). If this lasts while "
            "its service runs, they may have different keys, as after a restore to a state before 'cluster "
            "certificate rotate-keys'"
        )


class KeysDiffer(Fact, code="keys-differ"):
    """Two nodes do not accept each other's certificates."""

    node: str
    observer: str
    error: Text

    def wording(self) -> str:
        return (
            f"{self.node} and {self.observer} have different keys ({self.error}). A node that was restored to a state "
            "before 'cluster certificate rotate-keys' cannot rejoin: evict it, run "
            "'cluster node force-cleanup NODE --force' "
            "on it, and add it again"
        )


class LostRaftLog(Fact, code="lost-raft-log"):
    """A node has lost its Raft log, and needs a new one to rejoin."""

    node: str

    def wording(self) -> str:
        return (
            f"{self.node} has lost its Raft log, and sends no heartbeats until it has a new one: run 'cluster quorum "
            "renew-log' on another node"
        )


class NotConnected(Fact, code="not-connected"):
    """The coordinator has no connection to a node, and gives it no groups."""

    node: str
    error: Text

    def wording(self) -> str:
        return f"{self.node} is unreachable: {self.error}"


class Lagging(Fact, code="lagging"):
    """A node has not applied the recent entries of the Raft log, and is given no groups."""

    node: str

    def wording(self) -> str:
        return f"{self.node} lags behind the replicated log"


class ReleaseTooOld(Fact, code="release-too-old"):
    """The release on a node does not support the functional level of the cluster."""

    level: int

    def wording(self) -> str:
        return f"its release does not support the cluster's functional level {self.level}"


class NeedsUpgrade(Fact, code="needs-upgrade"):
    """A node cannot join until clussvc is upgraded on it."""

    node: str
    because: Text

    def wording(self) -> str:
        return f"{self.node} cannot join, because {self.because}. Upgrade clussvc on {self.node}"


class SecondMachine(Fact, code="second-machine"):
    """A second machine claims to be a node."""

    node: str
    mac: str

    def wording(self) -> str:
        machine = f"a second machine (MAC address {self.mac})" if self.mac else "a second machine"
        return f"{machine} has the identity of {self.node}, and is kept out of the cluster"


class Cloned(Fact, code="cloned"):
    """A node was cloned, and the clone is kept out of the cluster."""

    node: str
    clone: Text

    def wording(self) -> str:
        return f"{self.node} was cloned: {self.clone}"


def own_fault(fault: HealthFault, detail: str = "", *, has_withdrawn: bool = False) -> OwnFault:
    """Return the fact for a fault that a heartbeat or the node's own probe reports."""
    return OwnFault(fault=fault.name.lower(), detail=detail, has_withdrawn=has_withdrawn)
