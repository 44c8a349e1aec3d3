"""Setting up a mirrored disk: checks the disks of both nodes, and returns the changes that create it.

A mirror consists of a Mirrored Disk resource in the group of the service, and a parallel group with a Mirror Replica.
The changes fit into one log entry, so this needs no operation.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.cluster import Cluster, Failed
from clussvc.api.requests import Change
from clussvc.api.support.arguments import Assigned, assigned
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


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorNames:
    """The names of the groups and resources of a mirror."""

    group: str
    disk: str
    replica: str
    replica_group: str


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


def unused_name(name: str, taken: Iterable[str]) -> str:
    """Return the name, with a number if it is taken."""
    names = set(map(str.casefold, taken))
    candidates = itertools.chain([name], (f"{name} {number}" for number in itertools.count(2)))
    return next(each for each in candidates if each.casefold() not in names)


def add_to_group(cluster: Cluster, request: MirrorRequest, group: str, mount: str) -> tuple[str, list[Change]]:
    """Return the name of a group's new disk, and the changes that create it, and the group if that is missing."""
    exists = any(row["name"].casefold() == group.casefold() for row in cluster.call(api.group.status()))
    name = unused_name(f"{group} Disk", (row["name"] for row in cluster.call(api.resource.status())))
    changes = changes_for(cluster, request, group=group, name=name, mount=mount or f"/srv/{group}")
    return name, changes if exists else [api.group.create(group, None), *changes]


def changes_for(cluster: Cluster, request: MirrorRequest, *, group: str, name: str, mount: str) -> list[Change]:
    """Return the changes that create the mirror and start its replicas. Raises Failed."""
    if request.file_system not in ("ext4", "xfs"):
        raise _bad(f"A mirror cannot have the file system {request.file_system!r}. Choose ext4 or xfs.")
    if not re.fullmatch(r"([0-9a-fA-F]{8})?", request.mirror_id):
        raise _bad(f"{request.mirror_id!r} is not the id of a mirror, which has 8 hexadecimal digits.")
    disks = {cluster.call(api.node.status(node))[0]["name"]: disk for node, disk in request.disks.items()}
    if len(disks) != 2 or len(request.disks) != 2 or not all(disk.startswith("/") for disk in disks.values()):
        raise _bad("A mirror needs one device, such as /dev/sdb, on each of two nodes.")
    used = used_ports(cluster)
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
    of_replica = [
        assigned("Disks", [f"{node}={disk}" for node, disk in disks.items()]),
        assigned("Addresses", [f"{each['node']}={each['address']}" for each in found]),
        assigned("Port", port),
        assigned("MirrorId", request.mirror_id.lower() or request.random_hex(4)),
        assigned("Secret", request.random_hex(24)),
    ]
    names = MirrorNames(
        group=group,
        disk=name,
        replica=unused_name(f"{name} Replica", (row["name"] for row in cluster.call(api.resource.status()))),
        replica_group=unused_name(f"{group} Mirror", (row["name"] for row in cluster.call(api.group.status()))),
    )
    of_disk = [assigned("MountPoint", mount), assigned("FileSystem", request.file_system)]
    return creating_changes(cluster, names, [*disks], of_disk, of_replica)


def used_ports(cluster: Cluster) -> set[int]:
    """Return the ports of all replicas, including those whose Mirrored Disk has been deleted."""
    ports = set()
    for resource in cluster.call(api.resource.status()):
        if resource["type"] == MIRROR_REPLICA and not resource["instance_of"]:
            values = {row["name"]: row["value"] for row in cluster.call(api.resource.private(resource["name"]))}
            ports.add(int(str(values.get("Port", FIRST_PORT))))
    return ports


def creating_changes(
    cluster: Cluster, names: MirrorNames, nodes: Sequence[str], of_disk: Sequence[Assigned], of_replica: list[Assigned]
) -> list[Change]:
    """Return the changes that create both resources with these properties on two nodes, and start the replicas."""
    others = [row["name"] for row in cluster.call(api.node.status()) if row["name"] not in nodes]
    private = [assigned("Of", names.replica), *of_disk]
    changes: list[Change] = [
        api.group.create(names.replica_group, None),
        api.group.set_properties(names.replica_group, [assigned("GroupType", "parallel")], []),
        api.resource.create(names.replica, MIRROR_REPLICA, names.replica_group, False, [], of_replica),
        # After a failure of the local disk, a restart on the same node would only delay the failover.
        api.resource.create(names.disk, MIRRORED_DISK, names.group, False, [assigned("RestartThreshold", 0)], private),
    ]
    for resource in (names.replica, names.disk):
        changes.append(api.resource.set_all_owners(resource, True))
        changes += [api.resource.remove_owner(resource, node) for node in others]
    return [*changes, api.group.online(names.replica_group, None)]


def owner_changes(cluster: Cluster, resources: Sequence[str], nodes: Sequence[str]) -> list[Change]:
    """Return the changes that make exactly these nodes the possible owners."""
    changes: list[Change] = []
    for resource in resources:
        owners = cluster.call(api.resource.owners(resource))
        changes += [api.resource.add_owner(resource, node) for node in nodes if node not in owners]
        changes += [api.resource.remove_owner(resource, node) for node in owners if node not in nodes]
    return changes
