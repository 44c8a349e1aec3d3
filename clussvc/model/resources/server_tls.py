"""TLS of replicated services: what a replica's certificate is for, and how its replication is protected."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum, unique


@unique
class ReplicationTls(StrEnum):
    """How a replica protects its connection to the primary."""

    VERIFIED = "verified"
    """It is encrypted, and no other server can pose as the primary."""
    UNVERIFIED = "unverified"
    """It is encrypted, but the primary's certificate is not checked."""
    OPTIONAL = "optional"
    """It is encrypted only if the primary offers that."""
    OFF = "off"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerIdentity:
    """The subject of one replica's certificate."""

    service: str
    """The id of the resource whose instances are the replicas. Each has a certificate authority of its own."""
    hosts: tuple[str, ...]
    """The names and addresses at which clients and other replicas reach this one. The node's name comes first."""
    peers_have_certificates: bool
    """False while one of the replicas runs in a resource monitor of 0.5.0."""
