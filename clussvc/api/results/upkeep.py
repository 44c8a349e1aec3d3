"""Certificates, console sessions, backups and upgrades."""

from typing import NotRequired, TypedDict

from clussvc.api.requests import Plain
from clussvc.api.results.objects import NodeReply


class RenewedCertificate(TypedDict):
    certificate: str
    ca: str


class IssuedCertificate(RenewedCertificate):
    cluster: str
    id: str
    key: str
    addresses: str


class CertificateRow(TypedDict):
    name: str
    key: str
    role: str
    revoked: bool
    expires_ms: int
    expired: bool


class KeyRotation(TypedDict):
    number: int
    nodes: list[str]
    unfinished: bool
    kept: list[str]


class ConsoleLink(TypedDict):
    link: str
    fingerprint: str


class SignedIn(TypedDict):
    session: str
    who: str
    role: str


class SessionRow(TypedDict):
    id: str
    who: str
    role: str
    address: str
    method: str
    began_ms: int
    node: str


class Sessions(TypedDict):
    sessions: list[SessionRow]
    unreachable: list[str]


class RequestOutcome(TypedDict):
    known: bool
    refusal: Plain | None
    among: int


class BackupPiece(TypedDict):
    piece: str
    size: int


class Delivery(TypedDict):
    setting: str
    delivered: bool
    error: str


class NotificationTest(TypedDict):
    node: str
    channels: list[Delivery]


class NodeRelease(TypedDict):
    name: str
    runs: str
    installed: str


class UpgradePlan(TypedDict):
    nodes: list[NodeRelease]
    steps: list[str]


class ServiceProcess(NodeReply):
    profile: str
    lease_ms: int
    minimum_lease_ms: int
    long_leases: NotRequired[list[str]]
    process: NotRequired[str]
    never: NotRequired[str]
    waits: NotRequired[str]
    incarnation: NotRequired[int]
    certain: NotRequired[bool]
    probe_ms: NotRequired[int]
