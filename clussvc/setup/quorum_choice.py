"""Quorum selection: chooses a quorum disk, checks that it is free, and prepares it.

Only a machine itself can examine its disks. This code therefore runs in the command that creates a cluster, and in the
service of the node that is asked to change the quorum.
"""

from __future__ import annotations

import contextlib
import secrets
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from clussvc.consensus.devices.discovery import DeviceFacts, candidates, examine
from clussvc.consensus.devices.factory import device_opener, names_quorum_type, open_device
from clussvc.consensus.devices.shared_file import create_file
from clussvc.consensus.disk.erasure import HANDOVER_MS
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.ports.devices import QuorumDevice
from clussvc.model.quorum import LOG_KB_RANGE, MAX_LOG_KB, Quorum, QuorumKind
from clussvc.model.reports import Report
from clussvc.quorum.disk.layout import (
    DISK_BYTES_MIN,
    FIRST_AREA_SECTOR,
    FIRST_SLOT_SECTOR,
    SECTOR_BYTES,
    Superblock,
    decode_superblock,
    encode_superblock,
    used_sectors,
)
from clussvc.setup.node_config import NodeConfig
from clussvc.setup.quorum_suitability import check_free, check_unclaimed, clear_registrations
from clussvc.state.apply.quorum.change import check_quorum, set_quorum
from clussvc.state.updates import SetQuorum
from clussvc.system.storage.disk_names import DiskNames
from clussvc.system.storage.multipath import maps

DEVICE_TIMEOUT_MS = 1_000
"""I/O timeout after which a quorum disk counts as temporarily lost."""
PREPARATION_TIMEOUT_MS = 15_000
"""I/O timeout while a disk is examined and prepared. No running service depends on it, and storage that is busy with
large writes may need more than a second.
"""
NEW_FILE_BYTES = 4 * DISK_BYTES_MIN
"""Size of a new quorum file. It has room for a log three times as long as the default, so that /maxlogsize can be
raised.
"""
KEYWORDS = {
    "majority": QuorumKind.MAJORITY,
    "mns": QuorumKind.MAJORITY,
    "majority node set": QuorumKind.MAJORITY,
    "local": QuorumKind.LOCAL,
    "local quorum": QuorumKind.LOCAL,
}
AUTOMATIC = "auto"


@dataclass(frozen=True, slots=True, kw_only=True)
class QuorumRequest:
    """The quorum that an administrator has requested."""

    place: str = AUTOMATIC
    """``auto``, ``majority``, ``local``, or the path or URL of the quorum disk."""
    max_log_kb: int = 0
    """The maximum log size. 0 means the MaxLogSize default of MSCS, or as much as fits on the disk."""
    hold_ms: int = 0
    erase: bool = False
    """Overwrite existing data and clear foreign reservations, unless the disk is claimed or visibly in use."""
    claimed: Mapping[str, str] = field(default_factory=dict)
    """The resource for each name of a disk, or UUID of a file system, that must not become the quorum disk."""


def initiator_name(file: NodeConfig) -> str:
    """Return this node's iSCSI initiator name, to which its reservations belong."""
    return f"iqn.2026-11.net.clussvc:{file.cluster_id[:12]}:{file.node_id}"


def opener(file: NodeConfig, quorum: Quorum) -> Callable[[], QuorumDevice]:
    """Return a function that opens the quorum disk.

    It tries ``quorum_device`` from the configuration file first, and falls back to the cluster's path, as after a
    change to another disk.
    """
    timeout_ms = max(DEVICE_TIMEOUT_MS, quorum.hold_ms)
    named = device_opener(quorum.device, initiator=initiator_name(file), timeout_ms=timeout_ms)
    if file.quorum_device in ("", quorum.device):
        return named
    here = device_opener(file.quorum_device, initiator=initiator_name(file), timeout_ms=timeout_ms)

    def open_either() -> QuorumDevice:
        try:
            device = here()
        except ClusterError as error:
            if error.code != "device-unsuitable":
                raise
            return named()
        try:
            if _is_another_disk(device, quorum):
                device.close()
                return named()
        except BaseException:
            device.close()
            raise
        return device

    return open_either


def standbys_can_read(quorum: Quorum) -> bool:
    """Return whether a node can open the quorum disk while another owns it. A third-party quorum type does not allow
    that, because opening it starts an arbitration.
    """
    return quorum.on_disk and (quorum.device.startswith("iscsi:") or not names_quorum_type(quorum.device))


def _is_another_disk(device: QuorumDevice, quorum: Quorum) -> bool:
    """Return whether the device is certainly not the quorum disk. A damaged one might be."""
    try:
        block = decode_superblock(device.read(0, 1))
    except ClusterError as error:
        if error.code != "quorum-damaged":
            raise
        return False
    return block is None or f"{block.disk:016x}" != quorum.disk


def choose(
    wanted: QuorumRequest,
    file: NodeConfig,
    *,
    base_index: int = 0,
    generation: int = 0,
    present: Quorum | None = None,
    pause: Callable[[float], None] = time.sleep,
) -> Quorum:
    """Return the requested quorum, after preparing its disk.

    ``auto`` selects the smallest suitable shared disk above 50 MB, or else a local quorum, as MSCS 2003 does at
    creation. ``present`` is the running cluster's quorum; if its disk is requested, it is returned without being
    prepared again. ``base_index`` is the index that a node must have applied to start the log, and ``generation`` is
    the number of earlier quorums.

    Raises ClusterError: ``device-unsuitable`` (with reason and remedy; nothing was written), ``device-lost``.
    """
    kind = KEYWORDS.get(wanted.place.casefold())
    if kind is not None:
        return Quorum(kind=kind, generation=generation)
    locations = [wanted.place] if wanted.place.casefold() != AUTOMATIC else _unclaimed_candidates(wanted)
    if not locations:
        return Quorum(kind=QuorumKind.LOCAL, generation=generation)
    location = locations[0]
    if present is not None and present.on_disk and location == present.device:
        # This is the current quorum disk. Its owner has it open, and examining it would only interfere.
        return present
    created = _is_new_file(location)
    if created:
        create_file(location, NEW_FILE_BYTES)
    try:
        return _prepare(wanted, location, file, base_index, generation, present, pause)
    except ClusterError:
        if created:
            with contextlib.suppress(OSError):
                Path(location).unlink()
        raise


def _unclaimed_candidates(wanted: QuorumRequest) -> list[str]:
    names = DiskNames()
    return [facts.path for facts in candidates() if not names.overlapping(facts.path, wanted.claimed)]


def check_disk(wanted: QuorumRequest, file: NodeConfig, pause: Callable[[float], None] = time.sleep) -> None:
    """Raise the errors of :func:`choose` for a named disk, without writing to it.

    A disk of a third-party quorum type is not examined, because opening it starts an arbitration.
    """
    location = wanted.place
    if _is_new_file(location) or not standbys_can_read(Quorum(kind=QuorumKind.DISK, device=location)):
        return
    facts = _unused_facts(location)
    device = open_device(location, initiator=initiator_name(file), timeout_ms=PREPARATION_TIMEOUT_MS)
    with contextlib.closing(device):
        check_unclaimed(location, device, wanted.claimed)
        _sectors(location, device)
        node = NodeId(file.node_id)
        check_free(location, facts, device, cluster_id=file.cluster_id, node=node, erase=wanted.erase, pause=pause)


def _unused_facts(location: str) -> DeviceFacts:
    """Examine a disk. Raises ClusterError(``device-unsuitable``) if this machine uses it, which nothing overrides."""
    if problem := maps.single_path_problem(location):
        raise ClusterError("device-unsuitable", problem)
    facts = examine(location)
    if facts.used_by:
        raise ClusterError(
            "device-unsuitable", f"{location} is in use: {facts.used_by}. Choose another disk, or stop that use first"
        )
    return facts


def choose_on_running(wanted: QuorumRequest, file: NodeConfig, config: Config, *, base_index: int) -> Quorum:
    """Choose the next quorum of a running cluster whose configuration at ``base_index`` is ``config``.

    Raises ClusterError like :func:`choose`, or with the code with which the change would be refused.
    """
    present = config.quorum
    generation = present.generation + 1
    kind = KEYWORDS.get(wanted.place.casefold(), QuorumKind.DISK)
    example = Quorum(kind=kind, generation=generation)
    if kind is QuorumKind.DISK:
        least = DISK_BYTES_MIN // SECTOR_BYTES
        example = replace(example, device=wanted.place, disk="f" * 16, sectors=least, max_log_kb=LOG_KB_RANGE[0])
    if not example.same_log(present):
        # Check whether the change would be refused before writing anything.
        refusal = set_quorum(config, SetQuorum(quorum=example, voters_version=config.voters_version))
        if isinstance(refusal, Report):
            raise ClusterError(refusal.code, refusal.message)
    return choose(wanted, file, base_index=base_index, generation=generation, present=present)


def _prepare(
    wanted: QuorumRequest,
    location: str,
    file: NodeConfig,
    base_index: int,
    generation: int,
    present: Quorum | None,
    pause: Callable[[float], None],
) -> Quorum:
    """Prepare the disk at ``location`` for this cluster: clear the slots, then write the superblock.

    The disk is examined first (:mod:`clussvc.setup.quorum_suitability`); ``pause`` sleeps for a number of seconds. A
    disk that this cluster has prepared for the same generation and never used is accepted unchanged, because the change
    that it was prepared for may have an unknown outcome and still be committed.
    """
    facts = _unused_facts(location)
    device = open_device(location, initiator=initiator_name(file), timeout_ms=PREPARATION_TIMEOUT_MS)
    try:
        check_unclaimed(location, device, wanted.claimed)
        sectors = _sectors(location, device)
        found = _own_block(device, file) if present is not None else None
        if found is not None and present is not None and present.on_disk and f"{found.disk:016x}" == present.disk:
            return present
        unused = found if found is not None and _never_used(device, found, sectors, generation) else None
        block = Superblock(
            cluster=file.cluster_id,
            cluster_name=file.cluster,
            disk=unused.disk if unused is not None else secrets.randbits(63) + 1,
            sectors=sectors,
            prepared_ms=time.time_ns() // 1_000_000,
            base_index=unused.base_index if unused is not None else base_index,
            generation=generation,
        )
        quorum = _quorum_of(block, wanted, location, device)
        if unused is not None:
            return replace(quorum, reservations=_can_reserve(device))
        node = NodeId(file.node_id)
        check_free(location, facts, device, cluster_id=file.cluster_id, node=node, erase=wanted.erase, pause=pause)
        clear_registrations(device, file.cluster_id, node, erase=wanted.erase)
        quorum = replace(quorum, reservations=_can_reserve(device))
        residue = any(device.read(0, 1)) or any(device.read(FIRST_AREA_SECTOR, 1))
        _remove_superblock(device, pause)
        device.write(FIRST_SLOT_SECTOR, bytes((FIRST_AREA_SECTOR - FIRST_SLOT_SECTOR) * SECTOR_BYTES))
        device.write(0, encode_superblock(replace(block, residue=residue)))
        return quorum
    finally:
        device.close()


def _remove_superblock(device: QuorumDevice, pause: Callable[[float], None]) -> None:
    """Make sure that a half-prepared disk is not a quorum disk, and that its former cluster has stopped erasing it."""
    while True:
        try:
            former = decode_superblock(device.read(0, 1))
        except ClusterError as error:
            if error.code != "quorum-damaged":
                raise
            former = None
        device.write(0, bytes(SECTOR_BYTES))
        if former is None or not former.left:
            return
        pause(HANDOVER_MS / 1000)


def _quorum_of(block: Superblock, wanted: QuorumRequest, location: str, device: QuorumDevice) -> Quorum:
    quorum = Quorum(
        kind=QuorumKind.DISK,
        device=location,
        disk=f"{block.disk:016x}",
        sectors=block.sectors,
        reservations=device.reservations,
        base_index=block.base_index,
        hold_ms=wanted.hold_ms,
        generation=block.generation,
    )
    quorum = replace(quorum, max_log_kb=wanted.max_log_kb or min(MAX_LOG_KB, quorum.log_capacity_kb))
    if bad := check_quorum(quorum):
        raise ClusterError("device-unsuitable", f"{location}: {bad.message}")
    return quorum


def _can_reserve(device: QuorumDevice) -> bool:
    """Return whether this machine can really register with the disk.

    A disk that lists its registrants may still refuse: some targets cannot keep registrations across a power failure,
    which Linux always requests.
    """
    if not device.reservations:
        return False
    key = secrets.randbits(63) + 1
    try:
        device.register(key)
        device.unregister(key)
    except ClusterError:
        return False
    return True


def _own_block(device: QuorumDevice, file: NodeConfig) -> Superblock | None:
    """Return the superblock if this cluster has prepared the disk."""
    try:
        block = decode_superblock(device.read(0, 1))
    except ClusterError as error:
        if error.code != "quorum-damaged":
            raise
        return None
    return block if block is not None and block.cluster == file.cluster_id else None


def _never_used(device: QuorumDevice, block: Superblock, sectors: int, generation: int) -> bool:
    """Return whether the disk was prepared for this generation and no node has written its slot."""
    if block.left or (block.sectors, block.generation) != (sectors, generation):
        return False
    return not any(device.read(FIRST_SLOT_SECTOR, FIRST_AREA_SECTOR - FIRST_SLOT_SECTOR))


def _is_new_file(location: str) -> bool:
    """Return whether the path does not exist yet, is in an existing directory, and is not below /dev."""
    path = Path(location)
    return path.is_absolute() and not path.exists() and path.parent.is_dir() and not location.startswith("/dev/")


def _sectors(location: str, device: QuorumDevice) -> int:
    try:
        return used_sectors(device.sectors)
    except ClusterError as error:
        raise ClusterError(error.code, f"{location}: {error.message}") from error
