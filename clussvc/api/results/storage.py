"""PostgreSQL databases, mirrored disks and File Servers."""

from typing import TypedDict

from clussvc.api.requests import Encoded, Plain
from clussvc.diagnostics.status.mirrors import Mirror

MirrorRow = Encoded[Mirror]


class DatabaseNode(TypedDict):
    name: str
    up: bool
    role: str
    in_sync: bool
    excluded: str
    group: str


class DatabaseParts(TypedDict):
    group: str
    primary: str
    replica_group: str
    replica: str
    reader_groups: list[str]
    started_groups: list[str]
    owner: str
    term: int
    position: str
    """The WAL position that a node must have reached to be promoted; empty if there is none."""
    level: int
    nodes: list[DatabaseNode]


class DiskCheck(TypedDict):
    node: str
    problems: list[str]
    size_bytes: int
    has_data: bool
    address: str


class FileServerRow(TypedDict):
    name: str
    group: str
    state: str
    owner: str
    nodes: dict[str, bool]
    disk: str
    disk_online: bool
    mount_point: str
    keytab: str
    alternatives: str
    addresses: list[str]
    ip_addresses: list[str]
    network_names: list[Plain]
    shares_with_domain_accounts: list[str]
    values: Plain
