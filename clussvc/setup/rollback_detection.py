"""Rollback detection: how a node notices that its data directory was reverted to a backup or a VM snapshot.

A reverted node has forgotten votes that it cast and log entries that it acknowledged. Three local signs reveal that:

* ``<data>.past``, *beside* the directory, holds the node's highest log position. Restoring the directory leaves this
  file in place. It is written after every vote and acknowledgement but not synced, so a power failure may lose the last
  half minute, which only makes the check less sensitive.
* The hypervisor changes the VM Generation ID when it reverts or clones a machine. The file ``machine`` in the directory
  holds the id with which it was last used.
* Once a rollback is detected, the file ``forgotten`` records it until the node has caught up.

Other nodes also report what they remember of this one (docs/decisions/replicated-log.md). If too many other nodes were
reverted and have continued without what this node knows, it discards its own log (``overruled``) and adopts theirs.

This loss of state is known as amnesia.
"""

from __future__ import annotations

import contextlib
import json
import os
import zlib
from collections.abc import Callable
from pathlib import Path
from typing import Final

import structlog

from clussvc.model.errors import ClusterError
from clussvc.setup.node_config import NodeConfig
from clussvc.system.files import write_atomically

HIGH_WATER_SUFFIX: Final = ".past"
REVERTED_NAME: Final = "forgotten"
MACHINE_NAME: Final = "machine"
OVERRULED_NAME: Final = "overruled"
OUTDATED_NAME: Final = "outdated"
LOST_NAME: Final = "lost"
"""Directory that keeps the log and the database of an overruled node, for anyone who wants to see what was lost."""

QEMU_GENERATION_ID: Final = Path("/sys/firmware/qemu_fw_cfg/by_name/etc/vmgenid_guid/raw")
"""The VM Generation ID of QEMU, as exposed by the kernel's qemu_fw_cfg."""
_GENERATION_ID_BYTES: Final = slice(40, 56)
"""Position of the id in that file (QEMU, include/hw/acpi/vmgenid.h)."""

_RECORD_BYTES: Final = 256

LogPosition = tuple[int, int, int, int]
"""A node's position in the log: quorum generation, current term, and term and index of the last entry."""

log = structlog.get_logger()


def high_water_file(data: Path) -> Path:
    """Return the file that holds the highest log position of the node with this data directory."""
    return data.with_name(data.name + HIGH_WATER_SUFFIX)


def vm_generation_id(source: Path = QEMU_GENERATION_ID) -> str:
    """Return the VM Generation ID of this machine, or an empty string if none is visible."""
    try:
        number = source.read_bytes()[_GENERATION_ID_BYTES]
    except OSError:
        return ""
    return number.hex() if any(number) else ""


def refuse_outdated(file: NodeConfig) -> None:
    """Raise ClusterError(``node-outdated``) for a reverted node that knows none of its peers and so cannot
    rejoin them.
    """
    mark = file.data / OUTDATED_NAME
    if mark.exists():
        raise ClusterError(
            "node-outdated",
            f"{mark.read_text(errors='replace')}. It knows none of the other nodes, and would run their resources a "
            f"second time. Evict it from one of them ('cluster node evict {file.node}'), clean it up ('cluster node "
            f"force-cleanup {file.node} --force'), and join again",
        )


class RollbackDetector:
    """Rollback detection for one node. Call it from the log's thread, or before that thread starts."""

    def __init__(self, file: NodeConfig, *, machine: Callable[[], str] = vm_generation_id) -> None:
        """Read the markers and compare the VM Generation ID. Raises ClusterError(``write-failed``)."""
        self._directory = file.data
        self._high_water_file = high_water_file(file.data)
        self._owner = f"{file.cluster_id} {file.node_id}"
        self._handle = -1
        self._recorded: LogPosition | None = None
        self.reverted_reason = self._read(REVERTED_NAME)
        """Why this node's votes and acknowledgements are void; empty if they are valid."""
        known, present = self._read(MACHINE_NAME), machine()
        if present and known != present:
            if known:
                self.mark_reverted("the virtual machine was reverted to an earlier state, or is a clone")
            write_atomically(self._directory / MACHINE_NAME, present.encode(), mode=0o600)

    def detect_rollback(self, found: LogPosition) -> bool:
        """Return whether the log, which ends at ``found``, is behind the recorded position. If so, mark the node as
        reverted.
        """
        before = self._read_high_water()
        if before is not None and before > found:
            self.mark_reverted("its data directory was reverted to an earlier state")
            return True
        return False

    def mark_reverted(self, reason: str) -> None:
        """Durably record that this node's votes and acknowledgements are void."""
        if self.reverted_reason:
            return
        write_atomically(self._directory / REVERTED_NAME, reason.encode(), mode=0o600)
        self.reverted_reason = reason
        log.critical(
            "node.has-forgotten",
            message="This node's data were reverted, and it has no vote until it has caught up with the other nodes.",
            because=f"{reason}, so it may have lost votes and acknowledged changes; it has no vote until a majority of "
            "the other nodes has admitted it again",
        )

    def clear_reverted(self) -> None:
        """Record that the node has caught up, so that it again has every entry that it may have acknowledged."""
        if self.reverted_reason:
            (self._directory / REVERTED_NAME).unlink(missing_ok=True)
            self.reverted_reason = ""
            log.info("node.remembers", because="it has caught up with the other nodes, and has a vote again")

    def mark_overruled(self, reason: str) -> None:
        """Record that the node must adopt the other nodes' log at its next start."""
        write_atomically(self._directory / OVERRULED_NAME, reason.encode(), mode=0o600)

    def mark_outdated(self, reason: str) -> None:
        """Record that the directory dates from a time when the node was alone, and that the cluster has grown since."""
        write_atomically(self._directory / OUTDATED_NAME, reason.encode(), mode=0o600)

    def record_position(self, reached: LogPosition) -> None:
        """Record the node's log position. The write is not synced, and nothing depends on its success."""
        if self._recorded is not None and (reached == self._recorded or reached[0] < self._recorded[0]):
            # The position is unchanged, or comes from the previous generation's log, which keeps running for a moment.
            return
        self._recorded = reached
        content = json.dumps({"node": self._owner, "reached": reached}).encode()
        record = b"%s %08x" % (content, zlib.crc32(content))
        try:
            if self._handle < 0:
                self._handle = os.open(self._high_water_file, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, 0o600)
            os.pwrite(self._handle, record.ljust(_RECORD_BYTES - 1) + b"\n", 0)
        except OSError as error:
            if self._handle < 0:
                message = "This node may not notice if its data are reverted, because a file cannot be written."
                log.warning("past.unwritten", message=message, path=str(self._high_water_file), because=error.strerror)
                self._recorded = None

    def close(self) -> None:
        """Sync and close the position file."""
        if self._handle >= 0:
            with contextlib.suppress(OSError):
                os.fsync(self._handle)
            os.close(self._handle)
            self._handle = -1

    def _read_high_water(self) -> LogPosition | None:
        """Return the recorded position, or None if there is none or it belongs to another node."""
        try:
            content, _, checksum = self._high_water_file.read_bytes().rstrip().rpartition(b" ")
            if zlib.crc32(content) != int(checksum, 16):
                return None
            record = json.loads(content)
            generation, term, last_term, last_index = map(int, record["reached"])
        except OSError, ValueError, KeyError, TypeError:
            return None
        return (generation, term, last_term, last_index) if record["node"] == self._owner else None

    def _read(self, name: str) -> str:
        path = self._directory / name
        try:
            return path.read_text(errors="replace")
        except FileNotFoundError:
            return ""
        except OSError as error:
            raise ClusterError("write-failed", f"cannot read {path}: {error.strerror}") from error
