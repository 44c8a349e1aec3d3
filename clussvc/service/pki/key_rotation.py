"""Key rotation on one node: performs the requested step, first on disk and then in the running service."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

import structlog

from clussvc.consensus.transport.key_ring import KeyRing
from clussvc.model.errors import ClusterError
from clussvc.quorum.membership.key_rotation import STEPS
from clussvc.setup.node_config import NodeConfig
from clussvc.system.files import finish_change

UNFINISHED: Final = "a key rotation is not finished; 'cluster certificate rotate-keys' completes it"

log = structlog.get_logger()


class KeyManager:
    """Manages the key files of one node. Must not be used from the core thread."""

    def __init__(self, file: NodeConfig, use: Callable[[KeyRing], None]) -> None:
        """``use`` returns once everything on this node works with the given keys, or raises ClusterError."""
        self._node_config, self._use = file, use
        self.lock = threading.RLock()
        """Held while the key directory is changed."""
        finish_change(file.keys)
        self.problem = UNFINISHED if (file.keys / "other.key").exists() else ""

    def read(self) -> KeyRing:
        """Read the key ring from disk. Raises OSError."""
        return KeyRing.read(self._node_config.keys, self._node_config.cluster_id)

    @contextlib.contextmanager
    def locked(self) -> Iterator[KeyRing]:
        """Yield the keys for handing out, and block key rotation meanwhile. Raises ClusterError(``keys-changing``)."""
        with self.lock:
            ring = self.read()
            if ring.steps % STEPS:
                raise ClusterError("keys-changing", UNFINISHED, retryable=True)
            yield ring

    def answer(self, question: Mapping[str, Any]) -> Mapping[str, Any]:
        """Answer the node query ``keys``: perform the rotation step ``step`` if it is the next one.

        The first of the three steps uses the keys given as ``next``, or generates new ones.
        """
        with self.lock:
            finish_change(self._node_config.keys)
            before = ring = self.read()
            if question.get("step") == ring.steps + 1:
                ring = self._next_step(ring, question.get("next", ""))
                ring.write(self._node_config.keys, before)
                log.info("keys.step", step=ring.steps)
            self.problem = UNFINISHED if ring.steps % STEPS else ""
            # Apply the keys even without a new step, since the previous step may only have reached the disk.
            self._use(ring)
            return {"steps": ring.steps, "next": ring.files["next.json"].decode()}

    def _next_step(self, ring: KeyRing, next_keys: str) -> KeyRing:
        match ring.steps % STEPS:
            case 0:
                return ring.trusting(next_keys or ring.next_keys())
            case 1:
                return ring.using(self._node_config.node_id, self._node_config.node)
            case _:
                return ring.forgetting()
