"""Rebuilds volumes that have lost a node, while this node is the coordinator. Without a mirror, there is no thread."""

from __future__ import annotations

import importlib
import logging
import threading
import time
from typing import Final

from clussvc.admin.access import ClusterAccess
from clussvc.model.config import Config
from clussvc.model.index import index_of
from clussvc.model.resources.traits import Capability

POLL_INTERVAL_S: Final = 5.0
RETRY_S: Final = 60.0
"""Each attempt starts a process on the nodes that could take the copy."""
_REPAIR: Final = "clussvc.resources.types.mirror.volume.repair"

log = logging.getLogger(__name__)


class VolumeRepairWorker:
    """Polls the volumes."""

    def __init__(self, access: ClusterAccess) -> None:
        self._access = access
        self._stopped = threading.Event()
        self._thread: threading.Thread | None = None
        self._declarations: object = None
        self._types: list[str] = []
        self._retry_s: dict[tuple[str, str, str], float] = {}

    def update_config(self, config: Config) -> None:
        """Start the thread when it is needed. Only the core thread calls this."""
        if self._thread is not None:
            return
        if config.types is not self._declarations:
            self._declarations = config.types
            known = [kind.declaration for kind in config.types.values()]
            self._types = [info.name for info in known if Capability.COMPARES_COPIES in info.capabilities]
        if any(name in index_of(config.resources).types for name in self._types):
            self._thread = threading.Thread(target=self._watch, name="volume-repair", daemon=True)
            self._thread.start()

    def stop(self) -> None:
        """Start no more repairs."""
        self._stopped.set()

    def _watch(self) -> None:
        while not self._stopped.wait(POLL_INTERVAL_S):
            try:
                self.poll(time.monotonic())
            except Exception:
                log.exception("operation.defect in the repair of volumes")  # A dead thread would end the service.

    def poll(self, now_s: float) -> None:
        """Attempt the repairs that are due."""
        if not self._access.view().coordinates:
            return
        volumes = importlib.import_module(_REPAIR)
        self._retry_s = {key: self._retry_s.get(key, now_s) for key in volumes.due_repairs(self._access.config())}
        for key, retry_s in self._retry_s.items():
            if retry_s <= now_s:
                self._retry_s[key] = now_s + RETRY_S
                volumes.repair(self._access, *key)
