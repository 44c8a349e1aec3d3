"""The API object Mirror. Mirrored disks, for the ``cluster mirror`` commands."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, TypedDict

from clussvc.api.requests import ApiObject, Encoded
from clussvc.api.support.risks import HARMLESS
from clussvc.api.support.roles import Role

OBJECT: Final = ApiObject("Mirror")


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorNode:
    """One of the two ends of a mirror."""

    node: str
    disk: str
    address: str
    role: str
    """``owner``, ``standby``, or empty if its replica does not run."""
    in_sync: bool
    status: str
    """Words that follow "the replica on NODE"."""
    out_of_sync_bytes: int | None
    instance: str
    """The name of the node's instance of the replica group, or an empty string."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Mirror:
    """One mirrored disk."""

    name: str
    group: str
    state: str
    replica: str
    mirror_id: str
    port: int
    size_bytes: int
    verifying: bool
    differing_bytes: int | None
    """What the last verification found; None if there is no result."""
    nodes: tuple[MirrorNode, ...]


MirrorRow = Encoded[Mirror]


class DiskCheck(TypedDict):
    node: str
    problems: list[str]
    size_bytes: int
    has_data: bool
    address: str


@OBJECT.query()
def status(name: str | None = None) -> list[MirrorRow]:
    """Return all mirrored disks, or those with this name or in this group, each with its two ``nodes``."""


@OBJECT.query(Role.ADMINISTRATOR)
def check_disk(
    node: str,
    disk: str,
    mirror_id: str = "",
    needed_bytes: int = 0,
    network: str = "",
    port: int = 0,
    file_system: str = "",
) -> DiskCheck:
    """Return the ``problems`` that keep a disk out of a mirror, its ``size_bytes``, whether it ``has_data`` of
    the mirror, and the node's ``address`` in ``network``. Nothing is changed.
    """


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def create(
    group: str,
    disks: dict[str, str],
    network: str = "",
    mount: str = "",
    file_system: str = "ext4",
    mirror_id: str = "",
) -> None:
    """Add a mirrored disk to a group, as ``cluster mirror create`` does. ``disks`` has the devices of two nodes."""
