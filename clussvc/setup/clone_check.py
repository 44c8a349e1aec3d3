"""Clone check: keeps a copy of a running node from starting (docs/decisions/replicated-log.md).

A detected clone is marked in its data directory, so that it does not take the node's place when the original reboots.

Machine ids are copied with the disk. After a reboot the service therefore broadcasts an Ethernet frame, and exits if a
service of the same node answers. Peers ignore a newer boot until the known one has fallen silent.
"""

from __future__ import annotations

import contextlib
import queue
from pathlib import Path
from typing import Final

from clussvc.consensus.transport.presence import PresenceProber
from clussvc.model.errors import ClusterError
from clussvc.setup.node_config import NodeConfig
from clussvc.system.files import read_or_empty, write_atomically

CLONE_NAME: Final = "clone"
ANSWER_TIMEOUT_S: Final = 0.7
BOOT_ID: Final = Path("/proc/sys/kernel/random/boot_id")


def mark_clone(file: NodeConfig, original: str) -> str:
    """Record that the machine with this MAC address runs as this node. Return the message for the administrator."""
    with contextlib.suppress(OSError, ClusterError):
        write_atomically(file.data / CLONE_NAME, original.encode(), mode=0o600)
    return (
        f"this machine is a clone of {file.node}, which was found running on the machine with the MAC address "
        f"{original}. Give this one another IP address, and run 'cluster node force-cleanup"
        f" {file.node} --force' on it. If it is meant to "
        f"replace the original, shut that down for good and delete {file.data / CLONE_NAME}"
    )


def refuse_clone(file: NodeConfig) -> None:
    """Raise ClusterError(``node-cloned``) on a clone. Call it under the service lock, before anything is sent."""
    mark, checked = file.data / CLONE_NAME, file.run / "lock-identity"
    lock = (file.data / "lock").stat()
    identity = f"{read_or_empty(BOOT_ID)} {lock.st_dev} {lock.st_ino}"
    # The same lock under the same kernel proves that the previous process has ended.
    if mark.exists() or ((file.data / "boot").exists() and read_or_empty(checked) != identity):
        original = _find_original(file) or read_or_empty(mark)
        if original:
            raise ClusterError("node-cloned", mark_clone(file, original))
    with contextlib.suppress(OSError):
        file.run.mkdir(mode=0o700, exist_ok=True)
        checked.write_text(identity)


def _find_original(file: NodeConfig) -> str:
    answers: queue.SimpleQueue[str] = queue.SimpleQueue()
    read_key = (file.keys / "heartbeat.key").read_bytes
    prober = PresenceProber(file.node_id, file.addresses, key=read_key, on_original=answers.put)
    try:
        return answers.get(timeout=ANSWER_TIMEOUT_S) if prober.start() else ""
    except queue.Empty:
        return ""
    finally:
        prober.stop()
