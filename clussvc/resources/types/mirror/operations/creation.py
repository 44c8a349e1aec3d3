"""Setting up a mirrored disk: checks the disks of both nodes, and returns the changes that create it.

A mirror consists of a Mirrored Disk resource in the group of the service, and a parallel group with a Mirror Replica.
The changes fit into one log entry, so this needs no operation.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.cluster import Cluster, Failed
from clussvc.api.requests import Change
from clussvc.api.support.arguments import assigned
from clussvc.model.facts.replicas.mirrors import format_size
from clussvc.model.win32 import Win32
from clussvc.resources.types.mirror import requests
from clussvc.resources.types.mirror.values import FIRST_PORT, MIRROR_REPLICA, MIRRORED_DISK

XFS_BYTES_MIN: Final = 320 << 20
SIZE_TOLERANCE: Final = 0.99


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorRequest:
    """What the administrator asked for."""

    disks: Mapping[str, str]
    """The device of each of the two nodes."""
    network: str = ""
    file_system: str = "ext4"
    mirror_id: str = ""
    """The id of existing disks whose data are to be used."""
    random_hex: Callable[[int], str]
    """Returns that many unguessable bytes, for the id and the secret."""
    note: Callable[[str], None]


def _bad(message: str) -> Failed:
    return Failed(Win32.INVALID_PARAMETER, message, "bad-argument")


def check_disks(cluster: Cluster, disks: Mapping[str, str], **question: Any) -> Sequence[Mapping[str, Any]]:
    """Have each node check its disk. Raises Failed with all problems."""
    found = [cluster.call(requests.check_disk(node, disk, **question)) for node, disk in disks.items()]
    nodes_with: dict[str, list[str]] = {}
    for each in found:
        for problem in each["problems"]:
            nodes_with.setdefault(problem.rstrip("."), []).append(each["node"])
    if problems := [f"On {' and '.join(nodes)}, {problem}." for problem, nodes in nodes_with.items()]:
        raise Failed(
            Win32.INVALID_PARAMETER,
            "\n".join(["The disk cannot be mirrored; nothing was changed.", *problems]),
            "bad-disk",
        )
    return found


def _unused(name: str, taken: Sequence[Mapping[str, Any]]) -> str:
    names = {each["name"].casefold() for each in taken}
    candidates = itertools.chain([name], (f"{name} {number}" for number in itertools.count(2)))
    return next(each for each in candidates if each.casefold() not in names)


def add_to_group(cluster: Cluster, request: MirrorRequest, group: str, mount: str) -> tuple[str, list[Change]]:
    """Return the name of a group's new disk, and the changes that create it, and the group if that is missing."""
    exists = any(row["name"].casefold() == group.casefold() for row in cluster.call(api.group.status()))
    name = _unused(f"{group} Disk", cluster.call(api.resource.status()))
    changes = changes_for(cluster, request, group=group, name=name, mount=mount or f"/srv/{group}")
    return name, changes if exists else [api.group.create(group, None), *changes]


def changes_for(cluster: Cluster, request: MirrorRequest, *, group: str, name: str, mount: str) -> list[Change]:
    """Return the changes that create the mirror and start its replicas. Raises Failed."""
    if request.file_system not in ("ext4", "xfs"):
        raise _bad(f"A mirror cannot have the file system {request.file_system!r}. Choose ext4 or xfs.")
    if not re.fullmatch(r"([0-9a-fA-F]{8})?", request.mirror_id):
        raise _bad(f"{request.mirror_id!r} is not the id of a mirror, which has 8 hexadecimal digits.")
    nodes = [each["name"] for each in cluster.call(api.node.status())]
    disks = {cluster.call(api.node.status(node))[0]["name"]: disk for node, disk in request.disks.items()}
    if len(disks) != 2 or len(request.disks) != 2 or not all(disk.startswith("/") for disk in disks.values()):
        raise _bad("A mirror needs one device, such as /dev/sdb, on each of two nodes.")
    resources = cluster.call(api.resource.status())
    used = {each["port"] for each in cluster.call(requests.status())}
    port = next(each for each in itertools.count(FIRST_PORT) if each not in used)
    question = {"mirror_id": request.mirror_id, "network": request.network, "file_system": request.file_system}
    found = check_disks(cluster, disks, port=port, **question)
    if request.mirror_id and not any(each["has_data"] for each in found):
        raise _bad(
            f"Neither disk has the data of the mirror {request.mirror_id}. Check the device names, or leave out the id "
            "to create an empty mirror."
        )
    sizes = sorted(each["size_bytes"] for each in found)
    if request.file_system == "xfs" and sizes[0] < XFS_BYTES_MIN:
        raise _bad(f"A disk of {format_size(sizes[0])} is too small for XFS, which needs {format_size(XFS_BYTES_MIN)}.")
    if sizes[0] < sizes[1] * SIZE_TOLERANCE:
        request.note(f"The disks differ in size, so only {format_size(sizes[0])} of {format_size(sizes[1])} are used.")
    replicas, replica = (
        _unused(f"{group} Mirror", cluster.call(api.group.status())),
        _unused(f"{name} Replica", resources),
    )
    of_replica = [
        assigned("Disks", [f"{node}={disk}" for node, disk in disks.items()]),
        assigned("Addresses", [f"{each['node']}={each['address']}" for each in found]),
        assigned("Port", port),
        assigned("MirrorId", request.mirror_id.lower() or request.random_hex(4)),
        assigned("Secret", request.random_hex(24)),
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
