"""The state of each mirrored disk, for ``cluster mirror`` and for metrics. It follows from the configuration alone."""

from __future__ import annotations

from clussvc.groups.mirrors import mirror_size
from clussvc.model.config import Config
from clussvc.model.facts.replicas.mirrors import InSync, Verifying
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.resource_type import complete_private
from clussvc.model.states import ResourceState
from clussvc.resources.types.mirror.requests import Mirror, MirrorNode
from clussvc.resources.types.mirror.values import MIRRORED_DISK, Verification, by_node
from clussvc.state.instances import replicas_of
from clussvc.state.resources.known_types import find_type


def mirrors(config: Config) -> list[Mirror]:
    """Return all mirrored disks that have a replica resource."""
    found = (_mirror(config, each) for each in config.resources.values() if each.type == MIRRORED_DISK)
    return [each for each in found if each is not None]


def _mirror(config: Config, disk: Resource) -> Mirror | None:
    replica = config.resource_named(str(disk.private.get("Of", "")))
    if replica is None or (info := find_type(config, replica.type)) is None:
        return None
    values, verification = complete_private(info, replica.private), Verification.of(disk.private)
    addresses = by_node(values.get("Addresses"))
    ends = (_end(config, disk, key, path, addresses.get(key, "")) for key, path in by_node(values.get("Disks")).items())
    return Mirror(
        name=disk.name,
        group=config.groups[disk.group].name,
        state=disk.state.value,
        replica=replica.name,
        mirror_id=str(values.get("MirrorId", "")),
        port=int(str(values.get("Port", 0))),
        size_bytes=mirror_size(disk),
        verifying=verification.pending,
        differing_bytes=verification.differing_bytes,
        nodes=tuple(ends),
    )


def _end(config: Config, disk: Resource, name: str, path: str, address: str) -> MirrorNode:
    node = next((each for each in config.nodes.values() if each.name.casefold() == name), None)
    instance = next(
        (each for each in replicas_of(config, disk) if node and config.groups[each.group].owned == node.id), None
    )
    reported = next((each for each in disk.standings if each.node.casefold() == name), None)
    in_sync, is_online = node is not None and node.id in disk.in_step, disk.state is ResourceState.ONLINE
    role, behind = "", None
    if node is None:
        status = "is gone, because its node was evicted"
    elif not node.up:
        status = "is down with its node"
    elif instance is None or instance.state is not ResourceState.ONLINE:
        status = "is not running" + (f": {instance.detail}" if instance and instance.detail else "")
    else:
        role = "owner" if is_online and config.groups[disk.group].owned == node.id else "standby"
        status = "is in sync" if in_sync else "is out of sync"
        # The owner's report follows a change of the set.
        is_current = reported is not None and (role == "owner" or _is_in_sync(reported.words) == in_sync)
        if reported is not None and ((is_online and is_current) or reported.fitness < 0):
            status, behind = reported.words, mirror_size(disk) - max(reported.fitness, 0)
        elif in_sync:
            behind = 0
    return MirrorNode(
        node=node.name if node else name,
        disk=path,
        address=address,
        role=role,
        in_sync=in_sync,
        status=status,
        out_of_sync_bytes=behind,
        instance=config.groups[instance.group].name if instance else "",
    )


def _is_in_sync(status: str) -> bool:
    return InSync.occurs_in(status) or Verifying.occurs_in(status)
