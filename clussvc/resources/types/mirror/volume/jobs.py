"""The jobs that inspect a node for a volume, and that list and delete its storage."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from clussvc.model.errors import ClusterError, error_text
from clussvc.plugin.jobs import Job, job
from clussvc.plugin.types.needs import missing
from clussvc.resources.types.disk import mount_point
from clussvc.resources.types.mirror import contents
from clussvc.resources.types.mirror.backing_disk import DiskRecord
from clussvc.resources.types.mirror.disk_check import address_in
from clussvc.resources.types.mirror.volume_storage import all_storage, storage_of
from clussvc.system.guarded import GuardedPath
from clussvc.system.storage import drbd, loop_devices


@job()
def inspect_node(
    context: Job,
    *,
    volume_id: str,
    volume_group: str,
    size_bytes: int,
    planned_bytes: int,
    addresses: Sequence[str],
    subnet: str,
    ports: Sequence[int],
    point: str,
) -> dict[str, Any]:
    """Return the ``problems`` that keep a volume off this node, the ``present_bytes`` of its storage, the node's
    ``address``, and the ``free_ports`` among ``ports``. Other new volumes will take ``planned_bytes``.
    """
    problems = [*_missing_software(volume_group), mount_point.obstacle(point) if point else ""]
    present_bytes = 0
    try:
        storage = storage_of(volume_id, volume_group)
        present_bytes = storage.size_bytes()
        storage.require_space(max(size_bytes - present_bytes, 0) + planned_bytes)
    except (ClusterError, OSError) as error:
        problems.append(error_text(error))
    address = address_in(subnet, addresses)
    if not address:
        problems.append(f"it has no address in {subnet}: configure one, or choose another network")
    return {
        "problems": [*filter(None, problems)],
        "present_bytes": present_bytes,
        "address": address,
        "free_ports": [port for port in ports if not missing(ports=[port])],
    }


def _missing_software(volume_group: str) -> Iterator[str]:
    yield drbd.missing_software()
    yield from missing(programs=("mkfs.ext4", "resize2fs"))
    if not volume_group:
        yield from missing(programs=("fallocate",))
        yield loop_devices.missing_module()


@job()
def inspect_source(context: Job, directory: str) -> bool:
    """Return whether the directory has files. Raises ClusterError if a program uses them."""
    path = GuardedPath(directory)
    if not contents.has_files(path):
        return False
    contents.require_unused(path)
    return True


@job()
def inspect_storage(context: Job) -> list[dict[str, Any]]:
    """Return the storage of all volumes on this node."""
    return [
        {
            "id": storage.mirror_id,
            "name": storage.name,
            "size_bytes": storage.size_bytes(),
            "location": storage.location,
        }
        for storage in all_storage()
    ]


@job()
def discard(context: Job, label: str) -> None:
    """Delete the storage with this id, and what the node has recorded about it."""
    for storage in list(all_storage()):
        if storage.mirror_id == label:
            storage.delete()
    DiskRecord(label).forget()
