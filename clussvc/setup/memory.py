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

from clussvc.linux.files import write_whole
from clussvc.model.errors import ClusterError
from clussvc.setup.node_file import NodeFile

PAST_SUFFIX: Final = ".past"
FORGOTTEN_NAME: Final = "forgotten"
MACHINE_NAME: Final = "machine"
OVERRULED_NAME: Final = "overruled"
OUTDATED_NAME: Final = "outdated"
LOST_NAME: Final = "lost"
"""The folder in which the log and the database lie of a node that was overruled, for who wants to see what is lost."""

QEMU_MACHINE: Final = Path("/sys/firmware/qemu_fw_cfg/by_name/etc/vmgenid_guid/raw")
"""Where QEMU shows the number of the virtual machine, as the kernel's qemu_fw_cfg passes it on."""
_MACHINE_BYTES: Final = slice(40, 56)
"""Its place there (QEMU, include/hw/acpi/vmgenid.h)."""

_RECORD_BYTES: Final = 256

Reached = tuple[int, int, int, int]
"""How far a node has gone in the log: generation of the quorum, term, term and index of the last entry."""

log = structlog.get_logger()


def past_file(data: Path) -> Path:
    """Where the past of the node with that data folder stands."""
    return data.with_name(data.name + PAST_SUFFIX)


def number_of_machine(source: Path = QEMU_MACHINE) -> str:
    """The number that the hypervisor gave this virtual machine; empty if there is none to be seen."""
    try:
        number = source.read_bytes()[_MACHINE_BYTES]
    except OSError:
        return ""
    return number.hex() if any(number) else ""


def refuse_outdated(file: NodeFile) -> None:
    """Raises ClusterError(``node-outdated``) for a node that knows none of the others, and so cannot follow them."""
    mark = file.data / OUTDATED_NAME
    if mark.exists():
        raise ClusterError(
            "node-outdated",
            f"{mark.read_text(errors='replace')}. It knows none of the others, and would run what they run. Have it"
            f" evicted on one of them ('cluster node {file.node} /evict'), clean it up ('cluster node /forcecleanup'),"
            " and let it join anew",
        )


class Memory:
    """Of one node. ``note`` is called by the thread of the log, everything else before that runs or by it, too."""

    def __init__(self, file: NodeFile, *, machine: Callable[[], str] = number_of_machine) -> None:
        """Look at what stands in the folder and at the machine. Raises ClusterError(``write-failed``)."""
        self._file = file
        self._folder = file.data
        self._past = past_file(file.data)
        self._owner = f"{file.cluster_id} {file.node_id}"
        self._handle = -1
        self._noted: Reached | None = None
        self.why = self._read(FORGOTTEN_NAME)
        """Why the promises of this node are void, in words; empty: they are not."""
        known, present = self._read(MACHINE_NAME), machine()
        if present and known != present:
            if known:
                self.forget("the virtual machine was put back to an earlier state, or is a copy")
            write_whole(self._folder / MACHINE_NAME, present.encode(), mode=0o600)

    def compare(self, found: Reached) -> bool:
        """Whether the folder lacks something that the node had; ``found``: how far its log goes."""
        before = self._read_past()
        if before is not None and before > found:
            self.forget("its data folder was put back to an earlier state")
            return True
        return False

    def forget(self, why: str) -> None:
        """Make it durable that the promises of this node are void."""
        if self.why:
            return
        write_whole(self._folder / FORGOTTEN_NAME, why.encode(), mode=0o600)
        self.why = why
        log.critical(
            "node.has-forgotten",
            because=f"{why}, so it may have promised more than it knows of; it has no vote until it was admitted again"
            " by a majority without it",
        )

    def recollect(self) -> None:
        """The node has everything again that it can have promised."""
        if self.why:
            (self._folder / FORGOTTEN_NAME).unlink(missing_ok=True)
            self.why = ""
            log.info("node.remembers", because="it has everything that the others have, and has a vote again")

    def overrule(self, why: str) -> None:
        """The node has to begin with the log of the others when it is started next."""
        write_whole(self._folder / OVERRULED_NAME, why.encode(), mode=0o600)

    def outdate(self, why: str) -> None:
        """The folder is of a moment at which the node was alone in its cluster, and it is not any more."""
        write_whole(self._folder / OUTDATED_NAME, why.encode(), mode=0o600)

    def note(self, reached: Reached) -> None:
        """The node has gone so far. Nobody waits for the disk, and nothing depends on its success."""
        if self._noted is not None and (reached == self._noted or reached[0] < self._noted[0]):
            # A log that was left goes on for a moment.
            return
        self._noted = reached
        content = json.dumps({"node": self._owner, "reached": reached}).encode()
        record = b"%s %08x" % (content, zlib.crc32(content))
        try:
            if self._handle < 0:
                self._handle = os.open(self._past, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, 0o600)
            os.pwrite(self._handle, record.ljust(_RECORD_BYTES - 1) + b"\n", 0)
        except OSError as error:
            if self._handle < 0:
                log.warning("past.unwritten", path=str(self._past), because=error.strerror)
                self._noted = None

    def close(self) -> None:
        """Make durable what was noted."""
        if self._handle >= 0:
            with contextlib.suppress(OSError):
                os.fsync(self._handle)
            os.close(self._handle)
            self._handle = -1

    def _read_past(self) -> Reached | None:
        """None if nothing is known, or it is another node's."""
        try:
            content, _, checksum = self._past.read_bytes().rstrip().rpartition(b" ")
            if zlib.crc32(content) != int(checksum, 16):
                return None
            record = json.loads(content)
            generation, term, last_term, last_index = map(int, record["reached"])
        except (OSError, ValueError, KeyError, TypeError):
            return None
        return (generation, term, last_term, last_index) if record["node"] == self._owner else None

    def _read(self, name: str) -> str:
        path = self._folder / name
        try:
            return path.read_text(errors="replace")
        except FileNotFoundError:
            return ""
        except OSError as error:
            raise ClusterError("write-failed", f"cannot read {path}: {error.strerror}") from error
