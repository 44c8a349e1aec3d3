"""The user's description of a new mirrored disk, in a command or a template."""

from __future__ import annotations

import secrets
from collections.abc import Callable, Mapping, Sequence

from clussvc import api
from clussvc.api.requests import Change
from clussvc.plugin.commands.lists import split_list
from clussvc.plugin.commands.session import Session, UsageError
from clussvc.resources.types.mirror.operations.creation import MirrorRequest, changes_for
from clussvc.resources.types.mirror.values import PHYSICAL_DISK


def request_of(session: Session, disks: str, *, network: str, file_system: str, mirror_id: str = "") -> MirrorRequest:
    """Return the request for DEVICE, or for NODE=DEVICE,NODE=DEVICE."""
    nodes = [row["name"] for row in session.call(api.node.status())]
    return MirrorRequest(
        disks=_disks_by_node(disks, nodes),
        network=network,
        file_system=file_system,
        mirror_id=mirror_id,
        random_hex=secrets.token_hex,
        note=session.note,
    )


def _disks_by_node(text: str, nodes: Sequence[str]) -> dict[str, str]:
    entries = [each.strip() for each in split_list(text)]
    if len(entries) == 1 and entries[0].startswith("/"):
        if len(nodes) != 2:
            raise UsageError(
                f"A mirror has two nodes, and this cluster has {len(nodes)}. "
                f"Name the two, as in NODE1={entries[0]},NODE2={entries[0]}."
            )
        return dict.fromkeys(nodes, entries[0])
    spelled = {each.casefold(): each for each in nodes}
    disks = {spelled.get(node.casefold(), node): disk for node, _, disk in (each.partition("=") for each in entries)}
    if len(entries) == 2 and len(disks) == 1 and all(disks.values()):
        raise UsageError(f"The node {next(iter(disks))} is named twice. Give one disk on each of two nodes.")
    if len(entries) != 2 or len(disks) != 2 or not all(disk.startswith("/") for disk in disks.values()):
        raise UsageError(
            f"{text!r} does not name the disks of a mirror. Write /dev/sdb, or NODE1=/dev/sdb,NODE2=/dev/sdc."
        )
    return disks


def in_place_of_disk(session: Session, changes: Sequence[Change], values: Mapping[str, str]) -> list[Change]:
    """Replace the Physical Disk among a template's changes with the disks in the value ``mirror``."""

    def mirror(group: str, name: str, private: Mapping[str, str]) -> list[Change]:
        request = request_of(
            session,
            values["mirror"],
            network=values.get("mirror_network", ""),
            file_system=private.get("FileSystem") or "ext4",
        )
        return changes_for(session.cluster, request, group=group, name=name, mount=private.get("MountPoint", ""))

    return with_disk_replaced(changes, values["mirror"], mirror)


def with_disk_replaced(
    changes: Sequence[Change], disk: str, replacement: Callable[[str, str, Mapping[str, str]], list[Change]]
) -> list[Change]:
    """Replace the creation of the Physical Disk on ``disk``. The function gets its group, name and properties."""
    result: list[Change] = []
    for change in changes:
        given = change.argument("private") if change.is_a(api.resource.create) else []
        private = {each.name: each.text for each in given}
        if not private or change.argument("type") != PHYSICAL_DISK or private.get("Disk") != disk:
            result.append(change)
            continue
        name, common = change.argument("name"), change.argument("common")
        result += replacement(change.argument("group"), name, private)
        rest = [each for each in given if each.name not in ("Disk", "MountPoint", "FileSystem")]
        result += [api.resource.set_private(name, rest, [])] if rest else []
        result += [api.resource.set_properties(name, common, [])] if common else []
    return result
