"""The API object Volume, for the ``cluster volume`` commands."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, TypedDict

from clussvc.api.requests import ApiObject, Encoded, Plain
from clussvc.api.support.risks import DATA_LOSS, HARMLESS, LESS_PROTECTION, OUTAGE
from clussvc.api.support.roles import Role
from clussvc.resources.types.mirror.requests import MirrorNode

OBJECT: Final = ApiObject("Volume")


@dataclass(frozen=True, slots=True, kw_only=True)
class Volume:
    """One volume."""

    name: str
    """The name of its Mirrored Disk."""
    group: str
    state: str
    replica: str
    id: str
    port: int
    mount_point: str
    size_mb: int
    """The configured size of its storage, in MiB."""
    size_bytes: int
    """The size of the mirrored device; 0 before its first start."""
    has_file_system: bool
    volume_group: str
    """Empty if its storage is a file."""
    subnet: str
    nodes: tuple[MirrorNode, ...]


VolumeRow = Encoded[Volume]


class KeptVolume(TypedDict):
    id: str
    node: str
    name: str
    size_bytes: int
    location: str


@OBJECT.query()
def status(name: str | None = None) -> list[VolumeRow]:
    """Return all volumes, or those of this group, or the one with a resource of this name."""


@OBJECT.query(Role.ADMINISTRATOR)
def kept(node: str) -> list[KeptVolume]:
    """Return the storage on a node that no volume uses."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE)
def create(
    group: str,
    mount_point: str,
    size_mb: int,
    volume_group: str = "",
    copy_from: str = "",
    owner: str = "",
    nodes: list[str] | None = None,
    subnet: str = "",
    volume_id: str = "",
) -> None:
    """Add a volume to a group, which is created if it is missing. With ``volume_id``, it uses kept data."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def resize(name: str, size_mb: int) -> None:
    """Enlarge a volume. It grows as soon as it is online and in sync."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE + LESS_PROTECTION)
def rebuild(name: str, old_node: str = "", new_node: str = "") -> None:
    """Give up the copies of a group's volumes on one node, and build them on another. The old storage is kept.

    With the same node twice, only its address is updated.
    """


@OBJECT.query(Role.ADMINISTRATOR, nature="action", risks=DATA_LOSS)
def start_discard(volume_id: str, node: str, job_id: str) -> Plain:
    """Start the job that deletes kept storage on a node, once for each ``job_id``. ``Resource.job`` follows it."""
