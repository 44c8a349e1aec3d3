"""A lab cluster on which a test reads its own changes, whichever node it asks."""

from __future__ import annotations

import contextlib

from clussvc.admin.client import CommandRefused, connect
from clussvc.model.errors import ClusterError
from cluster_cli.lab.lab import Lab, Node, WaitTimeout, eventually
from tests.lab.cluster import Cluster

CATCH_UP_TIMEOUT_S = 10.0
"""A node that lags for longer has a fault that the test has injected, and is read as it is."""


class ConsistentCluster(Cluster):
    """Before it uses a node, it waits until that node has applied what the last command or wait has seen.

    A command returns once its own node has applied the change, and other nodes may still answer from the state before.
    Benchmarks use the plain ``Cluster``, because the additional calls would be part of their figures.
    """

    def __init__(self, lab: Lab) -> None:
        super().__init__(lab)
        self._awaited_index: dict[Node, int] = {}

    def command(self, *words, on=None):
        node = on or self.lab[1]
        self._catch_up(node)
        output = super().command(*words, on=node)
        self._note_progress(node)
        return output

    def query(self, *words, on):
        self._catch_up(on)
        return super().query(*words, on=on)

    def wait_group(self, *args, on, **options):
        super().wait_group(*args, on=on, **options)
        self._note_progress(on)

    def wait_nodes(self, *args, on, **options):
        super().wait_nodes(*args, on=on, **options)
        self._note_progress(on)

    def _note_progress(self, node: Node) -> None:
        if index := _applied_index(node):
            self._awaited_index = {other: index for other in self.lab.nodes if other is not node}

    def _catch_up(self, node: Node) -> None:
        if awaited := self._awaited_index.pop(node, None):
            with contextlib.suppress(WaitTimeout):
                eventually(lambda: not _lags(node, awaited), f"{node.name} catches up", timeout_s=CATCH_UP_TIMEOUT_S)


def _lags(node: Node, index: int) -> bool:
    applied = _applied_index(node)
    return applied is not None and applied < index


def _applied_index(node: Node) -> int | None:
    """Return the node's applied log index, or None if it does not answer or has no quorum."""
    try:
        with connect(socket_path=str(node.socket), call_timeout_s=CATCH_UP_TIMEOUT_S, plain=True) as client:
            status = client.call_once("Cluster", "status")
    except ClusterError, CommandRefused:
        return None
    return status["index"] if status["holds_quorum"] else None
