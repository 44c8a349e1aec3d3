"""How a node notices that its data folder is that of an earlier moment: a backup, or a snapshot of its machine.

Such a node has promised more than it knows of: votes, and entries that it said were safe. Three things tell on the
machine itself:

* *beside the folder*, in ``<data>.past``, stands how far the node has gone. Whoever puts the folder back leaves that
  file where it is. It is written after every promise and not synced, so after a loss of power it may lack the last half
  minute, which only makes it know less;
* *the number of the virtual machine* (VM Generation ID), which the hypervisor changes when it puts a machine back, or
  copies it. The folder keeps the one that it was used with, in ``machine``;
* what was noticed once stands in the folder, in ``forgotten``, until the node has everything again.

What other nodes remember of this one is told by them (docs/decisions/nodes-put-back.md). And when too many others have
forgotten what this node knows, and have gone on, it gives up its own log (``overruled``), and begins with theirs.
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

from clussvc.linux.files import write_atomically
from clussvc.model.errors import ClusterError
from clussvc.setup.node_config import NodeConfig

HIGH_WATER_SUFFIX: Final = ".past"
REVERTED_NAME: Final = "forgotten"
MACHINE_NAME: Final = "machine"
OVERRULED_NAME: Final = "overruled"
OUTDATED_NAME: Final = "outdated"
LOST_NAME: Final = "lost"
"""The folder in which the log and the database lie of a node that was overruled, for who wants to see what is lost."""

QEMU_GENERATION_ID: Final = Path("/sys/firmware/qemu_fw_cfg/by_name/etc/vmgenid_guid/raw")
"""Where QEMU shows the number of the virtual machine, as the kernel's qemu_fw_cfg passes it on."""
_GENERATION_ID_BYTES: Final = slice(40, 56)
"""Its place there (QEMU, include/hw/acpi/vmgenid.h)."""

_RECORD_BYTES: Final = 256

LogPosition = tuple[int, int, int, int]
"""How far a node has gone in the log: generation of the quorum, term, term and index of the last entry."""

log = structlog.get_logger()


def high_water_file(data: Path) -> Path:
    """Where the past of the node with that data folder stands."""
    return data.with_name(data.name + HIGH_WATER_SUFFIX)


def vm_generation_id(source: Path = QEMU_GENERATION_ID) -> str:
    """The number that the hypervisor gave this virtual machine; empty if there is none to be seen."""
    try:
        number = source.read_bytes()[_GENERATION_ID_BYTES]
    except OSError:
        return ""
    return number.hex() if any(number) else ""


def refuse_outdated(file: NodeConfig) -> None:
    """Raises ClusterError(``node-outdated``) for a node that knows none of the others, and so cannot follow them."""
    mark = file.data / OUTDATED_NAME
    if mark.exists():
        raise ClusterError(
            "node-outdated",
            f"{mark.read_text(errors='replace')}. It knows none of the others, and would run what they run. Have it"
            f" evicted on one of them ('cluster node {file.node} /evict'), clean it up ('cluster node /forcecleanup'),"
            " and let it join anew",
        )


class RollbackDetector:
    """Of one node. ``note`` is called by the thread of the log, everything else before that runs or by it, too."""

    def __init__(self, file: NodeConfig, *, machine: Callable[[], str] = vm_generation_id) -> None:
        """Look at what stands in the folder and at the machine. Raises ClusterError(``write-failed``)."""
        self._node_config = file
        self._directory = file.data
        self._high_water_file = high_water_file(file.data)
        self._owner = f"{file.cluster_id} {file.node_id}"
        self._handle = -1
        self._recorded: LogPosition | None = None
        self.reverted_reason = self._read(REVERTED_NAME)
        """Why the promises of this node are void, in words; empty: they are not."""
        known, present = self._read(MACHINE_NAME), machine()
        if present and known != present:
            if known:
                self.mark_reverted("the virtual machine was put back to an earlier state, or is a copy")
            write_atomically(self._directory / MACHINE_NAME, present.encode(), mode=0o600)

    def detect_rollback(self, found: LogPosition) -> bool:
        """Whether the folder lacks something that the node had; ``found``: how far its log goes."""
        before = self._read_high_water()
        if before is not None and before > found:
            self.mark_reverted("its data folder was put back to an earlier state")
            return True
        return False

    def mark_reverted(self, why: str) -> None:
        """Make it durable that the promises of this node are void."""
        if self.reverted_reason:
            return
        write_atomically(self._directory / REVERTED_NAME, why.encode(), mode=0o600)
        self.reverted_reason = why
        log.critical(
            "node.has-forgotten",
            because=f"{why}, so it may have promised more than it knows of; it has no vote until it was admitted again"
            " by a majority without it",
        )

    def clear_reverted(self) -> None:
        """The node has everything again that it can have promised."""
        if self.reverted_reason:
            (self._directory / REVERTED_NAME).unlink(missing_ok=True)
            self.reverted_reason = ""
            log.info("node.remembers", because="it has everything that the others have, and has a vote again")

    def mark_overruled(self, why: str) -> None:
        """The node has to begin with the log of the others when it is started next."""
        write_atomically(self._directory / OVERRULED_NAME, why.encode(), mode=0o600)

    def mark_outdated(self, why: str) -> None:
        """The folder is of a moment at which the node was alone in its cluster, and it is not any more."""
        write_atomically(self._directory / OUTDATED_NAME, why.encode(), mode=0o600)

    def record_position(self, reached: LogPosition) -> None:
        """The node has gone so far. Nobody waits for the disk, and nothing depends on its success."""
        if self._recorded is not None and (reached == self._recorded or reached[0] < self._recorded[0]):
            # A log that was left goes on for a moment.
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
                log.warning("past.unwritten", path=str(self._high_water_file), because=error.strerror)
                self._recorded = None

    def close(self) -> None:
        """Make durable what was noted."""
        if self._handle >= 0:
            with contextlib.suppress(OSError):
                os.fsync(self._handle)
            os.close(self._handle)
            self._handle = -1

    def _read_high_water(self) -> LogPosition | None:
        """None if nothing is known, or it is another node's."""
        try:
            content, _, checksum = self._high_water_file.read_bytes().rstrip().rpartition(b" ")
            if zlib.crc32(content) != int(checksum, 16):
                return None
            record = json.loads(content)
            generation, term, last_term, last_index = map(int, record["reached"])
        except (OSError, ValueError, KeyError, TypeError):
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
