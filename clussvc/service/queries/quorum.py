"""Node queries about the quorum disk, the witness and round-trip times.

===============  ===================================================================================================
topic            reply
===============  ===================================================================================================
quorum-access    the error (``trouble``) of the node's last check of the disk or witness
quorum-disk      the error on opening the prepared disk of a ``quorum`` that is not in use yet
witness-marker   the error on performing ``step`` (write, find, remove) with a ``marker`` file
witness-time     how long a trial decision takes (``response_ms``), or the error
round-trips      ``round_trips_ms`` to the other nodes, by name
===============  ===================================================================================================
"""

from __future__ import annotations

import secrets
import threading
from collections.abc import Callable, Mapping
from contextlib import closing
from typing import TYPE_CHECKING, Any, Final

from clussvc.admin.access import ClusterAccess
from clussvc.admin.checks.storage.disks import OVERLAPS_TOPIC
from clussvc.consensus.devices.file_share_witness import FileShareWitness, WitnessWriter
from clussvc.consensus.devices.witness_access import measure_decision_ms, open_witness
from clussvc.consensus.disk.device_worker import check_identity
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.quorum import Quorum
from clussvc.model.voting.witness import Witness
from clussvc.setup.node_config import NodeConfig
from clussvc.setup.quorum_choice import opener, standbys_can_read
from clussvc.system import codec
from clussvc.system.storage.disk_names import DiskNames
from clussvc.system.threads import in_thread

if TYPE_CHECKING:
    from clussvc.consensus.devices.stores.witness import StoreWitness

STORAGE_TIMEOUT_S: Final = 3.0
"""Timeout of a storage check. Storage that takes longer counts as unreachable."""
WAITING_MAX: Final = 4
"""Maximum number of threads that may hang on unresponsive storage."""

Payload = Mapping[str, Any]


class QuorumQueries:
    """The quorum topics of :class:`clussvc.service.queries.node_query.NodeQueries`."""

    def __init__(
        self,
        access: ClusterAccess,
        file: NodeConfig,
        writer: WitnessWriter,
        round_trips_ms: Callable[[], Mapping[NodeId, int]],
    ) -> None:
        self._access, self._node_config, self._writer = access, file, writer
        self._round_trips_ms = round_trips_ms
        self._waiting = threading.Semaphore(WAITING_MAX)
        self.topics: Mapping[str, Callable[[Payload], Payload]] = {
            "quorum-access": self._last_check,
            "quorum-disk": self._prepared_disk,
            OVERLAPS_TOPIC: self._overlaps,
            "witness-marker": self._marker,
            "witness-time": self._witness_time,
            "round-trips": self._round_trips,
        }

    def _last_check(self, question: Payload) -> Payload:
        view = self._access.view()
        return {"trouble": view.disk_problem if self._access.config().quorum.on_disk else view.witness_problem}

    def _prepared_disk(self, question: Payload) -> Payload:
        quorum: Quorum = codec.from_plain(Quorum, question["quorum"])

        def check() -> None:
            device = opener(self._node_config, quorum)()
            try:
                check_identity(device, quorum, self._node_config.cluster_id)
            finally:
                device.close()

        return {"trouble": self._run_check(check) if standbys_can_read(quorum) else None}

    def _overlaps(self, question: Payload) -> Payload:
        overlaps: dict[str, list[str]] = {}

        def compare() -> None:
            names = DiskNames()
            for disk in question["disks"]:
                overlaps[disk] = names.overlapping(disk, question["others"])

        return {"trouble": self._run_check(compare), "overlaps": dict(overlaps)}

    def _marker(self, question: Payload) -> Payload:
        step, marker = ("write", "find", "remove").index(question["step"]), int(question["marker"])

        def perform() -> None:
            with closing(self._open_witness(question)) as access:
                (access.write_marker, access.find_marker, access.remove_marker)[step](marker)

        return {"trouble": self._run_check(perform)}

    def _witness_time(self, question: Payload) -> Payload:
        measured: dict[str, int] = {}

        def measure() -> None:
            with closing(self._open_witness(question)) as access:
                measured["response_ms"] = measure_decision_ms(access, secrets.randbits(48))

        return {"trouble": self._run_check(measure), **measured}

    def _open_witness(self, question: Payload) -> FileShareWitness | StoreWitness:
        witness = Witness(path=question["path"], token=question["token"])
        return open_witness(witness, self._node_config.cluster_id, self._writer, question.get("credential", ""))

    def _round_trips(self, question: Payload) -> Payload:
        config = self._access.config()
        return {"round_trips_ms": {config.node_name(node): ms for node, ms in self._round_trips_ms().items()}}

    def _run_check(self, check: Callable[[], None]) -> str:
        """Run a check that may hang, and return its error; empty if it passed."""
        late = f"the storage has not responded for {STORAGE_TIMEOUT_S:.0f} s"
        if not self._waiting.acquire(blocking=False):
            return late
        outcome = in_thread("quorum-check", check)
        outcome.add_done_callback(lambda _: self._waiting.release())
        try:
            outcome.result(STORAGE_TIMEOUT_S)
        except TimeoutError:
            return late
        except ClusterError as error:
            return error.message
        return ""
