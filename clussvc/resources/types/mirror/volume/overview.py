"""The volumes of a configuration."""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.resources.types.mirror.overview import mirrors
from clussvc.resources.types.mirror.values import MIRROR_REPLICA, by_node
from clussvc.resources.types.mirror.volume.requests import Volume


def volumes(config: Config) -> list[Volume]:
    """Return the mirrored disks whose storage the cluster creates."""
    known = []
    for mirror in mirrors(config):
        disk, replica = config.resource_named(mirror.name), config.resource_named(mirror.replica)
        if disk is None or replica is None or not replica.private.get("Size"):
            continue
        volume = Volume(
            name=mirror.name,
            group=mirror.group,
            state=mirror.state,
            replica=mirror.replica,
            id=mirror.mirror_id.lower(),
            port=mirror.port,
            mount_point=str(disk.private.get("MountPoint", "")),
            size_mb=int(str(replica.private["Size"])),
            size_bytes=mirror.size_bytes,
            has_file_system=bool(disk.private.get("Signature")),
            volume_group=str(replica.private.get("VolumeGroup", "")),
            subnet=str(replica.private.get("Subnet", "")),
            nodes=mirror.nodes,
        )
        known.append(volume)
    return known


def replica_on(config: Config, volume_id: str, node: str) -> Resource | None:
    """Return the Mirror Replica that has this storage of a node among its disks, even without a Mirrored Disk."""
    for resource in config.resources.values():
        if resource.type != MIRROR_REPLICA or resource.instance_of is not None:
            continue
        has_id = str(resource.private.get("MirrorId", "")).lower() == volume_id
        if has_id and node.casefold() in by_node(resource.private.get("Disks")):
            return resource
    return None
