"""Erases the quorum disks that the cluster has left, once no node needs them to learn of the change."""

from __future__ import annotations

import contextlib
import json
import threading
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Final

import structlog

from clussvc.consensus.disk.erasure import erase_released
from clussvc.consensus.log_manager import LINGER_S
from clussvc.model.errors import ClusterError, error_text
from clussvc.model.quorum import Quorum
from clussvc.model.security.secrets import masked_text
from clussvc.setup.bootstrap import quorum_from_json, quorum_to_json
from clussvc.setup.node_config import NodeConfig
from clussvc.setup.quorum_choice import opener, standbys_can_read
from clussvc.system.files import read_record, write_atomically

INTERVAL_S: Final = 1.5 * LINGER_S
"""Longer than the old log keeps running, during which its owner marks the disk as left."""
ATTEMPTS_MAX: Final = 100

log = structlog.get_logger()


class DiskEraser:
    """The background thread. Every node tries, so the disk is erased as long as one of them reaches it."""

    def __init__(self, file: NodeConfig, settled_quorum: Callable[[], Quorum | None]) -> None:
        """``settled_quorum`` returns the quorum if all nodes are known to use its log."""
        self._node_config = file
        self._settled_quorum = settled_quorum
        self._directory = file.run / "released-disks"
        self._may_have_disks = True
        self._settled_before: Quorum | None = None
        self._attempts: Counter[str] = Counter()
        self._stopping = threading.Event()

    def start(self) -> None:
        """Start the thread."""
        threading.Thread(target=self._work, name="disk-eraser", daemon=True).start()

    def stop(self) -> None:
        """Stop soon."""
        self._stopping.set()

    def remember(self, former: Quorum) -> None:
        """Record durably that the cluster has left this quorum. Raises ClusterError and OSError."""
        # Opening the disk of a third-party type starts an arbitration, which could disturb its next user.
        if standbys_can_read(former):
            self._directory.mkdir(mode=0o700, exist_ok=True)
            write_atomically(self._directory / former.disk, json.dumps(quorum_to_json(former)).encode(), mode=0o600)
            self._may_have_disks = True

    def _work(self) -> None:
        while not self._stopping.wait(INTERVAL_S):
            try:
                self.erase_due()
            except OSError as error:
                log.warning("quorum.not_erased", because=error_text(error))

    def erase_due(self) -> None:
        """Erase the disks that every node had left at the previous call too."""
        if not self._may_have_disks:
            return
        self._may_have_disks = False
        paths = list(self._directory.glob("[0-9a-f]*"))
        if not paths:
            return
        self._may_have_disks = True
        settled_before, settled = self._settled_before, self._settled_quorum()
        self._settled_before = settled
        if settled is None or settled != settled_before:
            return
        for path in paths:
            former = quorum_from_json(read_record(path))
            if former.generation >= settled.generation:
                continue
            if former.on_disk and former.device != settled.device:
                self._erase(path, former)
            else:
                path.unlink()  # The record is damaged, or the disk is in use again and its owner overwrites it.

    def _erase(self, record: Path, former: Quorum) -> None:
        name = masked_text(former.device)
        try:
            with contextlib.closing(opener(self._node_config, former)()) as device:
                if erase_released(device, int(former.disk, 16)):
                    log.info("quorum.erased", disk=name)
        except ClusterError as error:
            self._attempts[record.name] += 1
            if error.code != "quorum-damaged" and self._attempts[record.name] < ATTEMPTS_MAX:
                return
            log.warning("quorum.not_erased", disk=name, because=masked_text(error.message))
        self._attempts.pop(record.name, None)
        record.unlink()
