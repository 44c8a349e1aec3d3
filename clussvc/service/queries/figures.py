"""The ``figures`` node query, and the collection of all replicas' figures for status and metrics.

Nodes are queried only when somebody asks. Ages are relative, so the nodes' clocks need not agree.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Any, Final

from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.objects.nodes import Node
from clussvc.model.resources.figures import FIGURES_AGE_MAX_MS, FIGURES_TOPIC, ClusterFigures
from clussvc.plugin.metrics import Published, local_figures
from clussvc.system.syscalls import boottime_s

REUSE_S: Final = 1.0
"""The shortest time between two queries of another node."""
WAIT_S: Final = 1.0
"""How long callers wait for a query. A later reply serves the next caller."""

Inquire = Callable[[Mapping[str, Any], Sequence[str]], Mapping[str, Mapping[str, Any]]]


def answer_figures(run: Path) -> Mapping[str, Any]:
    """Return the figures of this node's ``replicas``."""
    return {"replicas": [asdict(each) for each in local_figures(run)]}


class FigureCollector:
    """Collects figures, with at most one query in progress for each node. Any thread but the core's may use it."""

    def __init__(self, node: NodeId, run: Path, inquire: Inquire, clock: Callable[[], float] = boottime_s) -> None:
        self._node, self._run, self._inquire, self._clock = node, run, inquire, clock
        self._lock = threading.Lock()
        self._queries: dict[NodeId, tuple[float, threading.Thread]] = {}
        self._replies: dict[NodeId, tuple[float, list[Published]]] = {}

    def collect(self, nodes: Sequence[Node]) -> ClusterFigures:
        """Return the current figures of the replicas on these nodes."""
        for started_s, thread in [self._start_query(each) for each in nodes if each.id != self._node]:
            thread.join(max(started_s + WAIT_S - self._clock(), 0))
        now_s = self._clock()
        replies = self._replies | {self._node: (now_s, local_figures(self._run))}
        figures: dict[tuple[NodeId, ResourceId], dict[str, int]] = {}
        for node, (asked_s, files) in replies.items():
            for published in files:  # A replica may publish several.
                if published.age_ms + 1000 * (now_s - asked_s) <= FIGURES_AGE_MAX_MS:
                    figures.setdefault((node, ResourceId(published.resource)), {}).update(published.figures)
        return figures

    def _start_query(self, node: Node) -> tuple[float, threading.Thread]:
        with self._lock:
            last, now_s = self._queries.get(node.id), self._clock()
            if last is None or not (last[1].is_alive() or now_s - last[0] < REUSE_S):
                thread = threading.Thread(target=self._query, args=(node, now_s), name="figures", daemon=True)
                thread.start()
                last = self._queries[node.id] = now_s, thread
            return last

    def _query(self, node: Node, asked_s: float) -> None:
        rows = self._inquire({"topic": FIGURES_TOPIC}, [node.name]).get(node.name, {}).get("replicas", ())
        replicas = [Published(resource=row["resource"], age_ms=row["age_ms"], figures=row["figures"]) for row in rows]
        self._replies[node.id] = asked_s, replicas
