"""Quorum disk suitability: checks a disk for existing data, foreign reservations and current use.

Nothing is written until all checks have passed, and every objection comes with a remedy. ``erase`` overrides existing
data but never visible use, whether by this machine (a mount, swap, or a member of another device) or by another machine
whose slot or registrations change while the disk is watched. Nothing overrides the claim of a resource.
"""

from __future__ import annotations

import time
import uuid
from collections.abc import Callable, Mapping
from dataclasses import replace

from clussvc.consensus.devices.discovery import DeviceFacts
from clussvc.consensus.disk.thread import reservation_key
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.messages import Flag, Listed, Message
from clussvc.model.ports.devices import QuorumDevice, Registrants
from clussvc.quorum.disk.layout import (
    FIRST_AREA_SECTOR,
    FIRST_SLOT_SECTOR,
    SECTOR_BYTES,
    SLOT_SECTORS,
    NodeSlot,
    Superblock,
    decode_slots,
    decode_superblock,
)
from clussvc.system.storage.disk_names import DiskNames

INSPECTED_SECTORS = 32
"""Number of sectors at the start of the disk that must be empty. File systems and partition tables keep their
signatures there.
"""
WATCHED_SECTORS = FIRST_AREA_SECTOR
"""The sectors that are compared to detect a writer. They cover a cluster's slots and the start of anything else."""
WATCH_MS = 2_000
"""How long a disk with existing data is watched before it is overwritten. An owner renews its slot several times per
disk lease; if its lease is longer than this, the disk is watched for that long.
"""
SEARCHED_SECTORS = 320
"""The sectors that are searched for the UUID of a resource's file system. They cover the start of a first partition."""
_KEY_SHIFT = 40


def check_unclaimed(location: str, device: QuorumDevice, claimed: Mapping[str, str]) -> None:
    """Raise ClusterError(``device-unsuitable``) if the disk is a resource's, by its name or by its file system.

    ``claimed`` has the resource for each name of a disk and each UUID of a file system.
    """
    if not claimed:
        return
    start = device.read(0, min(SEARCHED_SECTORS, device.sectors))
    found = DiskNames().overlapping(location, claimed) or [name for name in claimed if _has_uuid(start, name)]
    if found:
        raise ClusterError(
            "device-unsuitable",
            f"{location} belongs to resource {claimed[found[0]]!r}, whose data a quorum disk would erase. Choose "
            "another disk, or delete that resource first",
        )


def _has_uuid(content: bytes, name: str) -> bool:
    try:
        return uuid.UUID(name).bytes in content
    except ValueError:
        return False


def check_free(
    location: str,
    facts: DeviceFacts,
    device: QuorumDevice,
    *,
    cluster_id: str,
    node: NodeId,
    erase: bool,
    pause: Callable[[float], None] = time.sleep,
) -> None:
    """Check that the cluster may use the disk.

    Raises ClusterError(``device-unsuitable``) with the reason and the remedy, or ``device-lost``.
    """
    objections = [*_content(location, facts, device, cluster_id), *_reserved(location, device, cluster_id, node)]
    if objections and not erase:
        raise ClusterError("device-unsuitable", Message("{objections}", objections=Listed(objections, " ")))
    if objections:
        _refuse_if_in_use(location, device, pause)


def _around_erase(before: str, after: str) -> Message:
    """Return a text that names the option to erase the disk, which each front end spells in its own way."""
    return Message("{before} {option} {after}", before=before, option=Flag("erase"), after=after)


# --- Existing data ----------------------------------------------------------------------------------------------------


def _content(location: str, facts: DeviceFacts, device: QuorumDevice, cluster_id: str) -> list[str]:
    try:
        block = decode_superblock(device.read(0, 1))
    except ClusterError as error:
        if error.code != "quorum-damaged":
            raise
        text = (
            f"{location} was the quorum disk of a cluster, and {error.message}. If it still is, have a node of that"
            " cluster start with --resetquorumlog; else use"
        )
        return [_around_erase(text, "to overwrite it, or choose another disk.")]
    if block is not None and block.left:
        # Its former cluster has moved to another quorum.
        return []
    if block is not None:
        return [_describe_owner(location, block, cluster_id)]
    if not facts.signature and any(device.read(0, INSPECTED_SECTORS)):
        # Not all data has a known signature, and iSCSI disks are not scanned for signatures.
        facts = replace(facts, signature="data")
    if facts.signature:
        return [_around_erase(f"{location} holds {facts.signature}; use", "to overwrite it, or choose another disk.")]
    return []


def _describe_owner(location: str, block: Superblock, cluster_id: str) -> str:
    if block.cluster == cluster_id:
        return _around_erase(
            f"{location} is a quorum disk of this cluster, prepared for quorum generation {block.generation}. If it is "
            "not the current one, use",
            "to overwrite it; otherwise choose another disk.",
        )
    return _around_erase(
        f"{location} is the quorum disk of cluster {block.cluster_name!r} ({block.cluster}). If that cluster is gone,"
        " or has another quorum now, use",
        "to overwrite it; else choose another disk.",
    )


# --- Foreign reservations ---------------------------------------------------------------------------------------------


def _is_ours(key: int, cluster_id: str) -> bool:
    return key >> _KEY_SHIFT == reservation_key(cluster_id, 0, 0) >> _KEY_SHIFT


def _reserved(location: str, device: QuorumDevice, cluster_id: str, node: NodeId) -> list[str]:
    if not device.reservations:
        return []
    known = device.registrants()
    if known is None:
        if _can_be_reserved(device, reservation_key(cluster_id, node, 0)):
            return []
        text = f"{location} is reserved by another machine, and does not report which. If it is no longer in use,"
        return [_around_erase(text, "clears the reservation; otherwise choose another disk.")]
    foreign = sorted(key for key in known.all if not _is_ours(key, cluster_id))
    if not foreign:
        return []
    keys = ", ".join(f"{key:#x}" for key in foreign[:4]) + (" and others" if len(foreign) > 4 else "")
    what = "is reserved by" if known.holder in foreign else "is registered by"
    text = f"{location} {what} another machine or cluster (key {keys}). If it is no longer in use,"
    return [_around_erase(text, "clears that; otherwise choose another disk.")]


def _can_be_reserved(device: QuorumDevice, key: int) -> bool:
    """Try a reservation on a device that does not list registrants. It is undone, and no data is written."""
    device.register(key)
    try:
        device.reserve(key)
        device.release(key)
    except ClusterError as error:
        if error.code != "reservation-conflict":
            raise
        return False
    finally:
        device.unregister(key)
    return True


def clear_registrations(device: QuorumDevice, cluster_id: str, node: NodeId, *, erase: bool) -> None:
    """Clear all registrations, since any registrant could write to the disk regardless of its owner."""
    if not device.reservations:
        return
    known = device.registrants()
    if known.all if known is not None else erase:
        key = reservation_key(cluster_id, node, 0)
        device.register(key)
        device.clear(key)


# --- Current use ------------------------------------------------------------------------------------------------------


def _refuse_if_in_use(location: str, device: QuorumDevice, pause: Callable[[float], None]) -> None:
    before, registrants = _sample(device)
    pause(_watch_ms(before) / 1000)
    after, registrants_then = _sample(device)
    if before == after and registrants == registrants_then:
        return
    raise ClusterError(
        "device-unsuitable",
        _around_erase(
            f"{location} is in use at this moment: {_describe_activity(before, after)}. Not even",
            "overwrites a disk that is in use; stop that cluster or program, or choose another disk",
        ),
    )


def _sample(device: QuorumDevice) -> tuple[bytes, Registrants | None]:
    count = min(WATCHED_SECTORS, device.sectors)
    return device.read(0, count), device.registrants() if device.reservations else None


def _slots(content: bytes) -> tuple[Superblock | None, dict[NodeId, NodeSlot]]:
    try:
        block = decode_superblock(content[:SECTOR_BYTES])
    except ClusterError:
        block = None
    if block is None:
        return None, {}
    begin = FIRST_SLOT_SECTOR * SECTOR_BYTES
    return block, decode_slots(content[begin : begin + SLOT_SECTORS * SECTOR_BYTES], block.disk)


def _watch_ms(content: bytes) -> int:
    _, slots = _slots(content)
    return max([WATCH_MS, *(slot.hold_ms + slot.hold_ms // 10 for slot in slots.values() if slot.held)])


def _describe_activity(before: bytes, after: bytes) -> str:
    block, slots = _slots(after)
    _, slots_before = _slots(before)
    moving = [str(node) for node, slot in slots.items() if slots_before.get(node) != slot]
    if block is not None and moving:
        return f"node {', '.join(moving)} of cluster {block.cluster_name!r} is writing to it"
    return "its contents or registrations are changing"
