"""Updates for administrators' certificates, API tokens, key rotation and audit events."""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.model.facts.fact import Text
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.security.api_tokens import ApiToken
from clussvc.model.tags import tagged


@tagged("NoteCertificate")
@dataclass(frozen=True, slots=True, kw_only=True)
class RecordCertificate:
    """Record a certificate that was issued to an administrator."""

    name: str
    key: str
    role: str
    expires_ms: int = 0
    """When it expires, or 0 if that is not known. For a key that is already recorded, this reports a renewal."""
    existing: bool = False
    """The key was issued earlier. It is ignored if it has been revoked since the proposer checked it."""


@tagged("RevokeCertificate")
@dataclass(frozen=True, slots=True, kw_only=True)
class RevokeCertificate:
    """Revoke one certificate of that name, or all of them if no key is given."""

    name: str
    key: str = ""


@tagged("CreateApiToken")
@dataclass(frozen=True, slots=True, kw_only=True)
class CreateApiToken:
    """Record a token of the HTTP API. Its secret is never in the log."""

    token: ApiToken
    groups: tuple[GroupId, ...] = ()
    """What a deploy token may deploy."""


@tagged("RevokeApiToken")
@dataclass(frozen=True, slots=True, kw_only=True)
class RevokeApiToken:
    """Revoke the token with that name."""

    name: str


@tagged("ExchangeKeys")
@dataclass(frozen=True, slots=True, kw_only=True)
class RotateKeys:
    """Record the start of the key rotation with that number. The keys themselves are never in the log."""

    number: int


@tagged("RecordAudit")
@dataclass(frozen=True, slots=True, kw_only=True)
class RecordAudit:
    """Add an event ``audit.ACTION`` about access to the cluster to the history. The configuration stays as it is."""

    action: str
    message: Text
    node: NodeId
    warning: bool = False
