"""This node's part in an exchange of the keys: it takes the step that is wanted, first on its disk, then in use."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

import structlog

from clussvc.comms.key_ring import KeyRing
from clussvc.linux.files import finish_change
from clussvc.membership.rotation import STEPS
from clussvc.model.errors import ClusterError
from clussvc.setup.node_file import NodeFile

UNFINISHED: Final = "an exchange of the keys is not finished; 'cluster /rotatekeys' completes it"

log = structlog.get_logger()


class KeyKeeper:
    """For any thread but the core's."""

    def __init__(self, file: NodeFile, use: Callable[[KeyRing], None]) -> None:
        """``use`` returns when everything on this node works with these keys, or raises ClusterError."""
        self._file, self._use = file, use
        self.lock = threading.RLock()
        """Held by whoever changes the folder."""
        finish_change(file.keys)
        self.trouble = UNFINISHED if (file.keys / "other.key").exists() else ""

    def read(self) -> KeyRing:
        """Raises OSError."""
        return KeyRing.read(self._file.keys, self._file.cluster_id)

    @contextlib.contextmanager
    def at_rest(self) -> Iterator[KeyRing]:
        """For who gives the keys away: no exchange begins meanwhile. Raises ClusterError(``keys-changing``)."""
        with self.lock:
            ring = self.read()
            if ring.steps % STEPS:
                raise ClusterError("keys-changing", UNFINISHED, retryable=True)
            yield ring

    def answer(self, question: Mapping[str, Any]) -> Mapping[str, Any]:
        """Take the ``step`` if it is the next one; the first of three with the ``next`` keys, or with new ones."""
        with self.lock:
            finish_change(self._file.keys)
            before = ring = self.read()
            if question.get("step") == ring.steps + 1:
                ring = self._after(ring, question.get("next", ""))
                ring.write(self._file.keys, before)
                log.info("keys.step", step=ring.steps)
            self.trouble = UNFINISHED if ring.steps % STEPS else ""
            self._use(ring)  # Also without a step: the last one may have got no further than the disk.
            return {"steps": ring.steps, "next": ring.files["next.json"].decode()}

    def _after(self, ring: KeyRing, next_keys: str) -> KeyRing:
        match ring.steps % STEPS:
            case 0:
                return ring.trusting(next_keys or ring.next_keys())
            case 1:
                return ring.using(self._file.node_id, self._file.node)
            case _:
                return ring.forgetting()
