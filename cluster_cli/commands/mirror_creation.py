"""Setting up a mirrored disk: checks the disks of both nodes, and returns the changes that create it.

A mirror consists of a Mirrored Disk resource in the group of the service, and a parallel group with a Mirror Replica.
"""

from __future__ import annotations

import itertools
import re
import secrets
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from clussvc import api
from clussvc.api.arguments import assigned
from clussvc.api.requests import Change
from clussvc.model.resources.mirrors import FIRST_PORT, MIRROR_REPLICA, MIRRORED_DISK, PHYSICAL_DISK, format_size
from cluster_cli.lists import split_list
from cluster_cli.session import CommandFailed, Session

XFS_BYTES_MIN: Final = 320 << 20
SIZE_TOLERANCE: Final = 0.99


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorRequest:
    """What the administrator asked for."""

    disks: str
    """DEVICE, or NODE=DEVICE,NODE=DEVICE."""
    network: str = ""
    file_system: str = "ext4"
    mirror_id: str = ""
    """The id of existing disks whose data are to be used."""


def _bad(message: str) -> CommandFailed:
    return CommandFailed(87, message, "bad-argument")


def check_disks(session: Session, disks: Mapping[str, str], **question: Any) -> Sequence[Mapping[str, Any]]:
    """Have each node check its disk. Raises CommandFailed with all problems."""
    session.require_level_2_release()
    found = [session.call(api.mirror.check_disk(node, disk, **question)) for node, disk in disks.items()]
    nodes_with: dict[str, list[str]] = {}
    for each in found:
        for problem in each["problems"]:
            nodes_with.setdefault(problem.rstrip("."), []).append(each["node"])
    if problems := [f"On {' and '.join(nodes)}, {problem}." for problem, nodes in nodes_with.items()]:
        raise CommandFailed(87, "\n".join(["The disk cannot be mirrored; nothing was changed.", *problems]), "bad-disk")
    return found


def _disks_by_node(text: str, nodes: Sequence[str]) -> dict[str, str]:
    entries = [each.strip() for each in split_list(text)]
    if len(entries) == 1 and entries[0].startswith("/"):
        if len(nodes) != 2:
            raise _bad(
                f"A mirror has two nodes, and this cluster has {len(nodes)}. "
                f"Name the two, as in NODE1={entries[0]},NODE2={entries[0]}."
            )
        return dict.fromkeys(nodes, entries[0])
    spelled = {each.casefold(): each for each in nodes}
    disks = {spelled.get(node.casefold(), node): disk for node, _, disk in (each.partition("=") for each in entries)}
    if len(entries) == 2 and len(disks) == 1 and all(disks.values()):
        raise _bad(f"The node {next(iter(disks))} is named twice. Give one disk on each of two nodes.")
    if len(entries) != 2 or len(disks) != 2 or not all(disk.startswith("/") for disk in disks.values()):
        raise _bad(f"{text!r} does not name the disks of a mirror. Write /dev/sdb, or NODE1=/dev/sdb,NODE2=/dev/sdc.")
    return disks


def _unused(name: str, taken: Sequence[Mapping[str, Any]]) -> str:
    names = {each["name"].casefold() for each in taken}
    candidates = itertools.chain([name], (f"{name} {number}" for number in itertools.count(2)))
    return next(each for each in candidates if each.casefold() not in names)


def disk_name(session: Session, group: str) -> str:
    """Return an unused name for a group's disk."""
    return _unused(f"{group} Disk", session.call(api.resource.status()))


def changes_for(session: Session, request: MirrorRequest, *, group: str, name: str, mount: str) -> list[Change]:
    """Return the changes that create the mirror and start its replicas. Raises CommandFailed."""
    session.require_level_2_release()
    if request.file_system not in ("ext4", "xfs"):
        raise _bad(f"A mirror cannot have the file system {request.file_system!r}. Choose ext4 or xfs.")
    if not re.fullmatch(r"([0-9a-fA-F]{8})?", request.mirror_id):
        raise _bad(f"{request.mirror_id!r} is not the id of a mirror, which has 8 hexadecimal digits.")
    nodes = [each["name"] for each in session.call(api.node.status())]
    disks, resources = _disks_by_node(request.disks, nodes), session.call(api.resource.status())
    used = {each["port"] for each in session.call(api.mirror.status())}
    port = next(each for each in itertools.count(FIRST_PORT) if each not in used)
    question = {"mirror_id": request.mirror_id, "network": request.network, "file_system": request.file_system}
    found = check_disks(session, disks, port=port, **question)
    if request.mirror_id and not any(each["has_data"] for each in found):
        raise _bad(
            f"Neither disk has the data of the mirror {request.mirror_id}. Check the device names, or leave out the id "
            "to create an empty mirror."
        )
    sizes = sorted(each["size_bytes"] for each in found)
    if request.file_system == "xfs" and sizes[0] < XFS_BYTES_MIN:
        raise _bad(f"A disk of {format_size(sizes[0])} is too small for XFS, which needs {format_size(XFS_BYTES_MIN)}.")
    if sizes[0] < sizes[1] * SIZE_TOLERANCE:
        session.note(f"The disks differ in size, so only {format_size(sizes[0])} of {format_size(sizes[1])} are used.")
    replicas, replica = (
        _unused(f"{group} Mirror", session.call(api.group.status())),
        _unused(f"{name} Replica", resources),
    )
    of_replica = [
        assigned("Disks", [f"{node}={disk}" for node, disk in disks.items()]),
        assigned("Addresses", [f"{each['node']}={each['address']}" for each in found]),
        assigned("Port", port),
        assigned("MirrorId", request.mirror_id.lower() or secrets.token_hex(4)),
        assigned("Secret", secrets.token_hex(24)),
    ]
    of_disk = [assigned("Of", replica), assigned("MountPoint", mount), assigned("FileSystem", request.file_system)]
    changes: list[Change] = [
        api.group.create(replicas, None),
        api.group.set_properties(replicas, [assigned("GroupType", "parallel")], []),
        api.resource.create(replica, MIRROR_REPLICA, replicas, False, [], of_replica),
        # After a failure of the local disk, a restart on the same node would only delay the failover.
        api.resource.create(name, MIRRORED_DISK, group, False, [assigned("RestartThreshold", 0)], of_disk),
    ]
    for resource in (replica, name):
        changes.append(api.resource.set_all_owners(resource, True))
        changes += [api.resource.remove_owner(resource, each) for each in nodes if each not in disks]
    return [*changes, api.group.online(replicas, None)]


def in_place_of_disk(session: Session, changes: Sequence[Change], values: Mapping[str, str]) -> list[Change]:
    """Replace the Physical Disk among a template's changes if the template was given ``mirror``."""
    if not values.get("mirror"):
        return list(changes)
    result: list[Change] = []
    for change in changes:
        given = change.argument("private") if change.is_a(api.resource.create) else []
        private = {each.name: each.text for each in given}
        if not private or change.argument("type") != PHYSICAL_DISK or private.get("Disk") != values["mirror"]:
            result.append(change)
            continue
        request = MirrorRequest(
            disks=values["mirror"],
            network=values.get("mirror_network", ""),
            file_system=private.get("FileSystem") or "ext4",
        )
        name, common = change.argument("name"), change.argument("common")
        result += changes_for(
            session, request, group=change.argument("group"), name=name, mount=private.get("MountPoint", "")
        )
        rest = [each for each in given if each.name not in ("Disk", "MountPoint", "FileSystem")]
        result += [api.resource.set_private(name, rest, [])] if rest else []
        result += [api.resource.set_properties(name, common, [])] if common else []
    return result
