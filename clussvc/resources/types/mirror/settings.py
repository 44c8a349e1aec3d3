"""The properties of a Mirror Replica: their validation, and their meaning on one node."""

from __future__ import annotations

import ipaddress
import math
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.waits import Waits
from clussvc.resources.types.mirror.values import (
    VOLUME_DEVICE_PREFIX,
    VOLUME_GROUP,
    VOLUME_MB_MIN,
    by_node,
    volume_device,
)
from clussvc.system.storage.drbd import TIMEOUT_S_MAX, Device

DISK_PATH: Final = re.compile(r"/dev/[\w/.:+=@#-]+", re.ASCII)
"""Values go into DRBD's configuration file and from there into commands, so they are limited to plain characters."""


def problems(values: Mapping[str, PropertyValue]) -> Iterator[str]:
    """Yield the problems of the properties that show without looking at a node."""
    disks, addresses = by_node(values["Disks"]), by_node(values["Addresses"])
    if len(disks) != 2 or len(tuple(values["Disks"])) != 2:  # type: ignore[arg-type]
        yield "Disks must name the disks of exactly two nodes, such as NODE1=/dev/sdb,NODE2=/dev/sdb"
    elif addresses.keys() != disks.keys():
        yield "Addresses must name the same two nodes as Disks, such as NODE1=10.0.1.1,NODE2=10.0.1.2"
    for disk in disks.values():
        if not DISK_PATH.fullmatch(disk):
            yield f"Disks has {disk!r}; a disk must be a path below /dev, without spaces or quotes"
    try:
        parsed = {ipaddress.ip_address(each.replace("%", "?")) for each in addresses.values()}
        if len(parsed) != len(addresses) or len({each.version for each in parsed}) > 1:
            yield "Addresses must be two different addresses, both IPv4 or both IPv6"
    except ValueError:
        yield "Addresses must give an IP address for each node, such as NODE1=10.0.1.1,NODE2=10.0.1.2"
    if not re.fullmatch(r"[0-9a-fA-F]{8}", str(values["MirrorId"])):
        yield f"MirrorId is {values['MirrorId']!r}; it must be 8 hexadecimal digits"
    if not re.fullmatch(r"[\w+/=-]{16,63}", str(values["Secret"]), re.ASCII):
        yield "Secret must have 16 to 63 characters: letters, digits and + / = - _"
    yield from _volume_problems(values)


def _volume_problems(values: Mapping[str, PropertyValue]) -> Iterator[str]:
    disks = set(by_node(values["Disks"]).values())
    size_mb = int(str(values.get("Size") or 0))
    volume_group = str(values.get("VolumeGroup") or "")
    device = volume_device(str(values["MirrorId"]))
    if size_mb and disks != {device}:
        yield f"with Size, the cluster creates the storage, so Disks must name {device} on both nodes"
    if not size_mb and (volume_group or any(disk.startswith(VOLUME_DEVICE_PREFIX) for disk in disks)):
        yield "Size is missing; a volume needs it, such as Size=10GB"
    if 0 < size_mb < VOLUME_MB_MIN:
        yield f"Size must be at least {VOLUME_MB_MIN}MiB"
    if volume_group and not VOLUME_GROUP.fullmatch(volume_group):
        yield f"VolumeGroup is {volume_group!r}; it must be the name of an LVM volume group, such as vg0"
    try:
        ipaddress.ip_network(str(values.get("Subnet") or "::"), strict=False)
    except ValueError:
        yield "Subnet must be a network, such as 10.0.1.0/24"


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings:
    """The properties as they apply on one node."""

    device: Device
    peer: str
    """The case-folded name of the other node."""
    mirror_id: str
    secret: str = field(repr=False)
    timeout_s: int = field(compare=False)
    """``PeerTimeout``, or its declared default. Settings that differ only here need no new connection."""
    rate_mb: int
    size_bytes: int = field(default=0, compare=False)
    """The size of the storage that the cluster creates; 0 if an administrator provides the disk."""
    volume_group: str = ""

    def timeout_outlasting_s(self, waits: Waits) -> int:
        """Return the timeout, raised to outlast a tolerated pause of the peer as far as DRBD allows."""
        needed_s = math.ceil(waits.replica_ms / 1000)
        return min(max(self.timeout_s, needed_s), TIMEOUT_S_MAX)

    @classmethod
    def of(cls, values: Mapping[str, PropertyValue], node: str, version: int) -> Settings:
        """Read valid properties. Raises ClusterError(``bad-property``) if the node is not part of the mirror."""
        disks, addresses, own = by_node(values["Disks"]), by_node(values["Addresses"]), node.casefold()
        if own not in disks:
            raise ClusterError(
                "bad-property", f"Disks names no disk for {node}: remove {node} from the possible owners"
            )
        (peer,) = disks.keys() - {own}
        port = int(str(values["Port"]))
        return cls(
            device=Device(
                port=port, version=version, disk=disks[own], address=addresses[own], peer_address=addresses[peer]
            ),
            peer=peer,
            mirror_id=str(values["MirrorId"]),
            secret=str(values["Secret"]),
            timeout_s=int(str(values["PeerTimeout"])),
            rate_mb=int(str(values["ResyncRateMB"])),
            size_bytes=int(str(values.get("Size") or 0)) << 20,
            volume_group=str(values.get("VolumeGroup") or ""),
        )
