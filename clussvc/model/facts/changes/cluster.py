"""The events of the cluster as a whole, and of its credentials."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact


class ClusterFormed(Fact, code="cluster.formed"):
    """The cluster was created."""

    cluster: str
    node: str

    def wording(self) -> str:
        return f"Cluster {self.cluster} was created on node {self.node}."


class LevelRaised(Fact, code="cluster.level"):
    """The functional level was raised."""

    cluster: str
    level: int

    def wording(self) -> str:
        return f"Cluster {self.cluster} is now at functional level {self.level}; older releases can no longer join it."


class MoreEvents(Fact, code="cluster.more"):
    """An update had more events than the history records for one."""

    omitted: int

    def wording(self) -> str:
        return f"{self.omitted} more events occurred in the same update."


class EventLimit(Fact, code="event-limit"):
    """The history records a limited number of events for one update."""

    limit: int

    def wording(self) -> str:
        return f"one update records at most {self.limit} events"


class JoinTokenCreated(Fact, code="cluster.token"):
    """A join token was created."""

    node: str = ""

    def wording(self) -> str:
        return f"A single-use join token was created for {f'node {self.node}' if self.node else 'any node'}."


class ApiTokenCreated(Fact, code="cluster.api-token"):
    """An API token was created."""

    name: str
    role: str
    groups: tuple[str, ...] = ()
    replaced: str = ""
    """The expired token that has made room for it."""

    def wording(self) -> str:
        rights = f"{self.role} {', '.join(self.groups)}" if self.groups else self.role
        note = f" The expired token {self.replaced} was removed." if self.replaced else ""
        return f"API token {self.name} ({rights}) was created.{note}"


class ApiTokenRevoked(Fact, code="cluster.api-token.revoked"):
    """An API token was revoked."""

    name: str

    def wording(self) -> str:
        return f"API token {self.name} was revoked."


class CertificateIssued(Fact, code="cluster.certificate"):
    """A certificate was issued to an administrator."""

    name: str
    key: str
    role: str

    def wording(self) -> str:
        return f"Certificate {self.key} was issued to {self.name} ({self.role})."


class CertificateRevoked(Fact, code="cluster.certificate.revoked"):
    """One certificate of an administrator was revoked, or all of them."""

    name: str
    key: str = ""

    def wording(self) -> str:
        return f"{f'Certificate {self.key}' if self.key else 'Every certificate'} of {self.name} is revoked."


class KeysRotating(Fact, code="cluster.certificate.rotation"):
    """The keys of the cluster are being rotated."""

    rotation: int

    def wording(self) -> str:
        return f"The keys of the cluster are being rotated (rotation {self.rotation})."


class CertificatesForgotten(Fact, code="cluster.certificate.forgotten"):
    """The list of certificates is full, so only listed certificates are valid from now on."""

    def wording(self) -> str:
        return (
            "The list of certificates is full, so revoked and expired ones are dropped from it. "
            "Certificates that are not listed are no longer valid."
        )
