"""Parser for the output of ``drbdsetup events2 --now --statistics``, of DRBD 8.4 and 9."""

from __future__ import annotations

from typing import Final

from clussvc.resources.types.mirror.rules import Disk, DrbdState, Link
from clussvc.system.storage.drbd import Device

_DISKS: Final = {
    "UpToDate": Disk.UP_TO_DATE,  # codespell:ignore
    "Consistent": Disk.CONSISTENT,
    "Outdated": Disk.OUTDATED,
    "Inconsistent": Disk.INCONSISTENT,
    "Diskless": Disk.MISSING,
    "Failed": Disk.MISSING,
    "Detaching": Disk.MISSING,
}
_LINKS: Final = {"StandAlone": Link.OFF, "Connected": Link.CONNECTED}
_VERIFYING: Final = ("VerifyS", "VerifyT")


def read_state(device: Device) -> DrbdState | None:
    """Return the state of the device, or None if it is not configured. Raises ClusterError."""
    return parse_state(device.status())


def parse_state(text: str) -> DrbdState | None:
    """Return the state, or None if the text describes no resource."""
    objects: dict[str, dict[str, str]] = {}
    for words in map(str.split, text.splitlines()):
        if len(words) > 2 and words[0] == "exists":
            objects[words[1]] = dict(word.split(":", 1) for word in words[2:] if ":" in word)
    if "resource" not in objects:
        return None
    resource, device, link, peer = (
        objects.get(each, {}) for each in ("resource", "device", "connection", "peer-device")
    )
    replication = peer.get("replication", "Off")
    connection = _LINKS.get(link.get("connection", "StandAlone"), Link.CONNECTING)
    return DrbdState(
        disk=_DISKS.get(device.get("disk", "Diskless"), Disk.UNKNOWN),
        # The link is reported as connected before the disks have been compared.
        link=Link.CONNECTING if connection is Link.CONNECTED and replication == "Off" else connection,
        primary=resource.get("role") == "Primary",
        held=resource.get("suspended", "no") != "no",
        peer_disk=_DISKS.get(peer.get("peer-disk", ""), Disk.UNKNOWN),
        peer_primary=link.get("role") == "Primary",
        resyncing=replication not in ("Off", "Established", *_VERIFYING),
        verifying=replication in _VERIFYING,
        size_bytes=int(device.get("size", 0)) << 10,
        out_of_sync_bytes=int(peer.get("out-of-sync", 0)) << 10,
        local_requests=int(device.get("lower-pending", 0)),
    )
