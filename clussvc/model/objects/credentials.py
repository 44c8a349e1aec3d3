"""The records of join tokens and of administrator certificates."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class JoinToken:
    """A single-use permission to join the cluster. The cluster stores only a hash of its secret."""

    id: str
    secret_sha256: str
    expires_ms: int
    """Wall-clock time in milliseconds since 1970."""
    node_name: str = ""
    """The only node that may use the token; empty for any node."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Certificate:
    """An administrator's certificate; see :mod:`clussvc.state.apply.credentials.certificates`."""

    name: str
    key: str
    """A prefix of the SHA-256 of the public key. Empty stands for all unrecorded certificates with that name."""
    role: str = ""
    revoked: bool = False
