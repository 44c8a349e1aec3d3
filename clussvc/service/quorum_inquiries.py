"""What a node answers when it is asked about the quorum disk, the witness and its round-trip times.

===============  =======================================================================================================
topic            answer
===============  =======================================================================================================
quorum-access    the ``trouble`` that it had at its last check of the disk or witness
quorum-disk      the ``trouble`` that it has now with the prepared disk of a ``quorum`` that is not in use yet
witness-marker   the ``trouble`` that it has when it does ``step`` (write, find, remove) with a ``marker`` file
round-trips      ``round_trips_ms`` to the other nodes, by their names
===============  =======================================================================================================
"""

from __future__ import annotations

import queue
import threading
from collections.abc import Callable, Mapping
from typing import Any, Final

from clussvc import codec
from clussvc.global_update.disk.device_worker import check_identity
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.quorum import Quorum
from clussvc.model.witness import Witness
from clussvc.ports import ClusterAccess
from clussvc.quorum.devices import FileShareWitness, Writer
from clussvc.setup.node_file import NodeFile
from clussvc.setup.quorum_choice import opener, standbys_can_read

ANSWER_S: Final = 3.0
"""Storage that takes longer counts as unreachable."""
WAITING_MAX: Final = 4
"""How many threads may hang on storage that does not answer."""

Said = Mapping[str, Any]


class QuorumInquiries:
    """The topics of this module, for :class:`clussvc.service.inquiries.Inquiries`."""

    def __init__(
        self, access: ClusterAccess, file: NodeFile, writer: Writer, round_trips_ms: Callable[[], Mapping[NodeId, int]]
    ) -> None:
        self._access, self._file, self._writer = access, file, writer
        self._round_trips_ms = round_trips_ms
        self._waiting = threading.Semaphore(WAITING_MAX)
        self.topics: Mapping[str, Callable[[Said], Said]] = {
            "quorum-access": self._last_check,
            "quorum-disk": self._prepared_disk,
            "witness-marker": self._marker,
            "round-trips": self._round_trips,
        }

    def _last_check(self, question: Said) -> Said:
        view = self._access.view()
        return {"trouble": view.disk_trouble if self._access.config().quorum.on_disk else view.witness_trouble}

    def _prepared_disk(self, question: Said) -> Said:
        quorum: Quorum = codec.from_plain(Quorum, question["quorum"])

        def check() -> None:
            device = opener(self._file, quorum)()
            try:
                check_identity(device, quorum, self._file.cluster_id)
            finally:
                device.close()

        return {"trouble": self._trouble_of(check) if standbys_can_read(quorum) else None}

    def _marker(self, question: Said) -> Said:
        witness = Witness(path=question["path"], token=question["token"])
        share = FileShareWitness(witness, self._file.cluster_id, self._writer)
        step = {"write": share.write_marker, "find": share.find_marker, "remove": share.remove_marker}[question["step"]]
        return {"trouble": self._trouble_of(lambda: step(int(question["marker"])))}

    def _round_trips(self, question: Said) -> Said:
        config = self._access.config()
        return {"round_trips_ms": {config.node_name(node): ms for node, ms in self._round_trips_ms().items()}}

    def _trouble_of(self, check: Callable[[], None]) -> str:
        """Run a check that may hang, and return its error; empty if it passed."""
        outcome: queue.SimpleQueue[str] = queue.SimpleQueue()

        def run() -> None:
            try:
                check()
                outcome.put("")
            except ClusterError as error:
                outcome.put(error.message)
            finally:
                self._waiting.release()

        if self._waiting.acquire(blocking=False):
            threading.Thread(target=run, name="quorum-check", daemon=True).start()
        try:
            return outcome.get(timeout=ANSWER_S)
        except queue.Empty:
            return f"the storage has not answered for {ANSWER_S:.0f} s"
