"""Repeats a client's connection attempts for as long as the timing profile lets a node stall.

A paused machine is as silent as a dead one, and the client does not know the profile. It therefore queries the other
nodes of its certificate directory. If those are silent too, the cluster is reported as unreachable at once.
"""

from __future__ import annotations

import contextlib
import socket
import time
from collections.abc import Mapping, Sequence
from typing import Any

from clussvc.admin.connecting.endpoints import NoAnswer, TlsEndpoint, first_to_answer
from clussvc.admin.connecting.node_watch import ANSWER_WITHIN_S, HEAD_START_S
from clussvc.admin.transport import CallRejected, ChannelLost, PlainChannel
from clussvc.model.errors import ClusterError
from clussvc.model.waits import LONGEST_WAITS

RETRY_PAUSE_S = 0.3


def connect_after_stall(
    silent: Mapping[TlsEndpoint, NoAnswer], others: Sequence[TlsEndpoint], limit_s: float
) -> tuple[TlsEndpoint, socket.socket] | None:
    """Try the ``silent`` endpoints for the tolerated pause, but at most for ``limit_s``. Returns None if that fails."""
    until_s = time.monotonic() + min(_patience_s(silent, others), limit_s)
    stalled = list(silent)

    def reopen(endpoint: TlsEndpoint) -> socket.socket:
        try:
            return endpoint.open()
        except ClusterError as problem:
            if not isinstance(problem, NoAnswer):
                stalled.remove(endpoint)
            raise

    while stalled and time.monotonic() < until_s:
        with contextlib.suppress(ClusterError):
            return first_to_answer([*stalled], reopen, HEAD_START_S)
        time.sleep(RETRY_PAUSE_S)
    return None


def _patience_s(silent: Mapping[TlsEndpoint, NoAnswer], others: Sequence[TlsEndpoint]) -> float:
    """Return for how long the silent endpoints may still turn out to be stalled."""
    with contextlib.suppress(ClusterError, ChannelLost, CallRejected):
        other, connected = first_to_answer(others, lambda endpoint: endpoint.open(ANSWER_WITHIN_S), HEAD_START_S)
        cluster = _status("Cluster", connected)
        nodes = _status("Node", other.open(ANSWER_WITHIN_S))
        down_nodes = [node for node in nodes if node["state"] == "Down"]
        if all(_is_among(endpoint, down_nodes) for endpoint in silent):
            return 0.0
        pause_ms: int = cluster.get("tolerated_pause_ms", cluster["lease_ms"])  # Release 0.5.0 has only the lease.
        return pause_ms / 1000
    has_running_machine = any(problem.was_accepted for problem in silent.values())
    return LONGEST_WAITS.pause_ms / 1000 if has_running_machine else 0.0


def _status(object_: str, connected: socket.socket) -> Any:
    with connected:
        answer = PlainChannel(object_, connected).invoke("status", (), {})
    if "ok" not in answer:
        raise CallRejected("the node has refused the query")
    return answer["ok"]


def _is_among(endpoint: TlsEndpoint, nodes: Sequence[Mapping[str, Any]]) -> bool:
    short_name = endpoint.host.partition(".")[0].casefold()
    return any(endpoint.host in node["addresses"] or short_name == node["name"].casefold() for node in nodes)
