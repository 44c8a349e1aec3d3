"""Delivers an arbitration claim to another node: directly, or through a third node if the link to it is broken.

Two nodes can both stay members without reaching each other. If their hosts presumed each other dead, both would accept
all clients.
"""

from __future__ import annotations

import contextlib
import queue
import threading
import time
from collections.abc import Mapping
from typing import Any, Final

from clussvc.admin.access import ClusterAccess
from clussvc.model.objects.nodes import Node
from clussvc.nlb.protocol.messages import ClaimVerdict

TOPIC: Final = "nlb"
"""The topic of node queries that are addressed to an NLB host."""
FORWARD: Final = "forward claim"
"""The question to a third node."""
POLL_S: Final = 0.02
"""How often a node's reachability is checked while its answer is awaited."""
LATE_MS_MAX: Final = 250
"""A node counts as unreachable when its cluster heartbeat is late by two intervals or by this time, whichever is
shorter.
"""
DETOUR_AFTER_S: Final = 0.1
"""How long a direct answer is awaited before third nodes are asked as well."""
DETOURS_MAX: Final = 4
FORWARD_TIMEOUT_S: Final = 1.0
"""How long a third node waits beyond the claim's own limit. Meanwhile it can answer one query fewer."""


def verdict_in(answer: Mapping[str, Any]) -> ClaimVerdict | None:
    """Extract the verdict. A failed query has none."""
    if answer.get("busy"):
        return ClaimVerdict.RETRY
    return next((verdict for verdict in ClaimVerdict if verdict.value == answer.get("verdict")), None)


def deliver_claim(access: ClusterAccess, resource: str, target: Node, claim: Mapping[str, Any]) -> ClaimVerdict:
    """Return the verdict of the host on ``target``, by whichever path answers first."""
    queries = _Queries(access, resource)
    queries.send(target, claim)
    if verdict := queries.first_verdict(DETOUR_AFTER_S):
        return verdict
    ends, coordinator = (access.node_id(), target.id), access.view().coordinator
    others = [node for node in access.config().nodes.values() if node.id not in ends and _is_reachable(access, node)]
    # Every member reaches the coordinator.
    for node in sorted(others, key=lambda node: node.id != coordinator)[:DETOURS_MAX]:
        queries.send(node, {"ask": FORWARD, "to": target.name, "claim": claim})
    return queries.first_verdict() or ClaimVerdict.UNREACHABLE


def forward_claim(access: ClusterAccess, resource: str, question: Mapping[str, Any]) -> dict[str, str]:
    """Deliver a claim for another node. The answer has no verdict if the target cannot be reached from here either."""
    queries, claim = _Queries(access, resource), question["claim"]
    if target := access.config().node_named(question["to"]):
        queries.send(target, claim)
    verdict = queries.first_verdict(claim["limit_ms"] / 1000 + FORWARD_TIMEOUT_S)
    return {"verdict": verdict.value} if verdict else {}


class _Queries:
    """Concurrent queries about one claim. Those that are no longer awaited end with the timeout of node queries."""

    def __init__(self, access: ClusterAccess, resource: str) -> None:
        self._access, self._resource = access, resource
        self._awaited: list[Node] = []
        self._answers: queue.SimpleQueue[tuple[Node, ClaimVerdict | None]] = queue.SimpleQueue()

    def send(self, node: Node, question: Mapping[str, Any]) -> None:
        if _is_reachable(self._access, node):
            self._awaited.append(node)
            threading.Thread(target=self._ask, args=(node, question), name="nlb-claims", daemon=True).start()

    def first_verdict(self, limit_s: float = float("inf")) -> ClaimVerdict | None:
        deadline_s = time.monotonic() + limit_s
        while time.monotonic() < deadline_s and any(_is_reachable(self._access, node) for node in self._awaited):
            with contextlib.suppress(queue.Empty):
                node, verdict = self._answers.get(timeout=POLL_S)
                self._awaited.remove(node)
                if verdict is not None:
                    return verdict
        return None

    def _ask(self, node: Node, question: Mapping[str, Any]) -> None:
        request, verdict = {"topic": TOPIC, "resource": self._resource, "question": question}, None
        try:
            verdict = verdict_in(self._access.inquire(request, (node.name,)).get(node.name, {}))
        finally:
            self._answers.put((node, verdict))


def _is_reachable(access: ClusterAccess, node: Node) -> bool:
    peer, interval_ms = access.view().peers.get(node.id), access.config().timing.heartbeat_interval_ms
    limit_ms = interval_ms + min(2 * interval_ms, LATE_MS_MAX)
    return peer is not None and peer.silent_ms is not None and peer.silent_ms <= limit_ms
