"""The API object Mirror. Mirrored disks, for the ``cluster mirror`` commands."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from clussvc.api.requests import ApiObject
from clussvc.api.support.roles import Role

if TYPE_CHECKING:
    from clussvc.api.results.storage import DiskCheck, MirrorRow

OBJECT: Final = ApiObject("Mirror")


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


@OBJECT.change(Role.ADMINISTRATOR)
def create(
    group: str,
    disks: dict[str, str],
    network: str = "",
    mount: str = "",
    file_system: str = "ext4",
    mirror_id: str = "",
) -> None:
    """Add a mirrored disk to a group, as ``cluster mirror create`` does. ``disks`` has the devices of two nodes."""
