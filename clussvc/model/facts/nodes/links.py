"""Faults of the links and connections between nodes."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from clussvc.model.facts.fact import Fact, Text
from clussvc.model.user_input.phrases import joined

NAMES_MAX: Final = 5


class LinkCut(Fact, code="link-cut"):
    """Heartbeats, connections or both fail between a node and some of its peers."""

    node: str
    peers: tuple[str, ...]
    suspects: tuple[str, ...]
    """The node that several links have in common, or both ends of a single link."""
    udp: bool
    tcp: bool
    inbound: bool
    outbound: bool
    ports: tuple[int, ...]
    error: Text = ""
    """The last error of a connection."""

    def wording(self) -> str:
        both = " in both directions" if self.inbound and self.outbound else ""
        if self.udp and self.tcp:
            return f"traffic {self._path()} is lost{both} ({self._ports()})"
        if self.udp:
            return f"heartbeats {self._path()} are lost{both} ({self._ports()})"
        error = f": {self.error}" if self.error else ""
        return f"connections {self._path()} fail{both} ({self._ports()}), although heartbeats arrive{error}"

    def remedy(self) -> str:
        """Return what to check, in whole sentences."""
        where = few_names(self.suspects)
        if self.udp and self.tcp:
            direction = "" if self.inbound == self.outbound else "incoming " if self.inbound else "outgoing "
            traffic = f"its {direction}traffic" if self.peers[1:] else f"traffic {self._path()}"
            return f"Check the firewall, routes and switch port of {where} for what drops {traffic}."
        allow = f"Allow {self._ports()} {self._path()} in the firewalls."
        if self.udp:
            return f"{allow} If it is open, check for packet loss."
        return f"{allow} If it is open, check packet loss, the MTU and the certificates of {where}."

    def _path(self) -> str:
        peers = few_names(self.peers)
        if self.inbound and self.outbound:
            return f"between {self.node} and {'each of ' * bool(self.peers[1:])}{peers}"
        return f"from {peers} to {self.node}" if self.inbound else f"from {self.node} to {peers}"

    def _ports(self) -> str:
        protocols = "UDP and TCP" if self.udp and self.tcp else "UDP" if self.udp else "TCP"
        return f"{protocols} port {', '.join(map(str, self.ports))}"


class LinkFailed(Fact, code="link-fault-began"):
    """A link between two running nodes has failed."""

    cut: LinkCut

    def wording(self) -> str:
        return f"A link has failed: {self.cut}. {self.cut.remedy().rstrip('.')}"


class LinkRecovered(Fact, code="link-fault-ended"):
    """A failed link between two running nodes works again."""

    node: str
    peers: tuple[str, ...]

    def wording(self) -> str:
        return f"A link fault has ended: {self.node} communicates with {few_names(self.peers)} again"


class LinksJustRecovered(Fact, code="links-just-recovered"):
    """A node may rejoin only when its links have worked for a while."""

    def wording(self) -> str:
        return "its links have only just recovered"


class TooFewHeartbeats(Fact, code="too-few-heartbeats"):
    """The coordinator receives the heartbeats of too few nodes."""

    def wording(self) -> str:
        return "it receives too few heartbeats"


def few_names(names: Sequence[str]) -> str:
    """Join the names of nodes. A long list ends with a count."""
    if len(names) > NAMES_MAX:
        names = [*names[: NAMES_MAX - 1], f"{len(names) - NAMES_MAX + 1} more nodes"]
    return joined(names)


# --- Why a connection fails -------------------------------------------------------------------------------------------


class AtPort(Fact):
    """A failure to connect to a TCP port."""

    address: str
    port: int

    def where(self) -> str:
        """Return the port and the address, for a sentence."""
        return f"TCP port {self.port} of {self.address}"


class ConnectTimeout(AtPort, code="connect-timeout"):
    """A TCP port of another machine does not respond."""

    def wording(self) -> str:
        return f"{self.where()} does not respond; a firewall blocks it, or the network loses packets"


class ConnectRefused(AtPort, code="connect-refused"):
    """Another machine refuses connections to a TCP port."""

    def wording(self) -> str:
        return f"{self.where()} refuses connections: the service is not running there, or a firewall blocks the port"


class ConnectFailed(AtPort, code="connect-failed"):
    """A connection to another machine has failed with an error of the system."""

    error: str

    def wording(self) -> str:
        return f"{self.where()}: {self.error}"


class CertificateProblem(Fact):
    """Two machines do not accept each other's certificates."""


class PeerCertificateRefused(AtPort, CertificateProblem, code="peer-certificate-refused"):
    """The certificate of another machine is not accepted."""

    error: str

    def wording(self) -> str:
        return f"the certificate at {self.where()} is not accepted here: {self.error}"


class OwnCertificateRefused(AtPort, CertificateProblem, code="own-certificate-refused"):
    """Another machine does not accept the certificate of this node."""

    alert: str

    def wording(self) -> str:
        return f"{self.where()} does not accept the certificate of this node ({self.alert}); see the service log there"


class PeerWithoutCertificate(CertificateProblem, code="peer-without-certificate"):
    """Another machine has presented no certificate."""

    def wording(self) -> str:
        return "the peer presented no certificate"


class HandshakeTimeout(Fact, code="handshake-timeout"):
    """Another node accepts a connection, but the TLS handshake does not finish."""

    address: str

    def wording(self) -> str:
        return f"{self.address} accepts the connection, but TLS times out, as when large packets are lost"


class ClosedByPeer(Fact, code="closed-by-peer"):
    """Another node has closed an established connection."""

    address: str

    def wording(self) -> str:
        return f"{self.address} closed the connection; see the service log there"


class ConnectionLost(Fact, code="connection-lost"):
    """An established connection to another node has failed."""

    error: Text

    def wording(self) -> str:
        return f"the connection was lost: {self.error}"


class ConnectionStalled(Fact, code="connection-stalled"):
    """A connection to another node no longer delivers data."""

    def wording(self) -> str:
        return "the connection has stalled; check the firewalls, packet loss and the MTU"
