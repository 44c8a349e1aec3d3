"""The value ``volume`` of templates."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from clussvc import api
from clussvc.api.requests import Change
from clussvc.model.user_input import units
from clussvc.plugin.commands.session import Session, UsageError
from clussvc.plugin.commands.templates import VOLUME_DISK
from clussvc.resources.types.mirror.commands.creation import with_disk_replaced
from clussvc.resources.types.mirror.volume.planning import VolumePlanner, VolumeRequest


def size_mb_of(text: str) -> int:
    """Convert a size with a unit to MiB, rounded up. Raises ValueError."""
    if not units.is_size(text):
        raise ValueError(f"{text[:40]!r} is not a size with a unit, such as 10GB")
    return -(-units.parse(text, "B") >> 20)


def in_place_of_disk(session: Session, changes: Sequence[Change], values: Mapping[str, str]) -> list[Change]:
    """Replace the Physical Disk among a template's changes with a volume of SIZE or PATH:SIZE."""
    path, _, size = values["volume"].rpartition(":")
    try:
        size_mb = size_mb_of(size)
    except ValueError as error:
        raise UsageError(f"The value volume must be SIZE or PATH:SIZE, and {error}.") from None

    def volume(group: str, name: str, private: Mapping[str, str]) -> list[Change]:
        request = VolumeRequest(
            group=group,
            name=name,
            mount_point=path or private.get("MountPoint", ""),
            size_mb=size_mb,
            volume_group=values.get("volume_group", ""),
            owner=_user_in(changes, group),
        )
        return VolumePlanner(session.cluster).create(request).changes

    return with_disk_replaced(changes, VOLUME_DISK, volume)


def _user_in(changes: Sequence[Change], group: str) -> str:
    """Return the user of the group's new resources, if they all have the same."""
    users = set()
    for change in changes:
        if change.is_a(api.resource.create) and change.argument("group") == group:
            users |= {value.text for value in change.argument("private") if value.name == "User"}
    return users.pop() if len(users) == 1 else ""
