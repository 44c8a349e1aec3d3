"""The problem of a node whose resource monitor has died. It stands for the failures of all victims."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence

from clussvc.diagnostics.rules.subjects import of_node
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.model.config import Config
from clussvc.model.facts.nodes.releasing import MonitorDoesNotStart
from clussvc.model.facts.resources.failures import cause_of
from clussvc.model.ids import NodeId
from clussvc.model.levels import VICTIMS_LEVEL
from clussvc.model.objects.nodes import Node
from clussvc.model.problems import Problem
from clussvc.model.resources.failures import NodeFailure
from clussvc.model.suggestions import advice, in_turn
from clussvc.state.resources.victims import is_victim


def monitor_crashes(snapshot: Snapshot) -> Iterator[Problem]:
    """Report each node with victims that have not recovered, or that failed within their RestartPeriod."""
    config = snapshot.config
    by_node: dict[NodeId, list[NodeFailure]] = defaultdict(list)
    for resource in config.resources.values():
        for failure in resource.failures:
            is_current = not failure.recovered or snapshot.now_ms - failure.last_ms < resource.restart_period_ms
            if is_current and resource.persistent_state and is_victim(resource, failure.detail):
                by_node[failure.node].append(failure)
    for node in config.nodes.values():
        if node.id in by_node and not lacks_monitor(node):
            yield _problem(config, node.name, by_node[node.id])


def lacks_monitor(node: Node) -> bool:
    """Return whether the node is down because its monitor does not start. That problem stands for the crashes too."""
    return not node.up and MonitorDoesNotStart.occurs_in(node.down_because)


def _problem(config: Config, node: str, failures: Sequence[NodeFailure]) -> Problem:
    latest = max(failures, key=lambda failure: failure.last_ms)
    crashes = max(failure.count for failure in failures)
    often = f" {crashes} times" if crashes > 1 else ""
    victims = "1 resource" if len(failures) == 1 else f"{len(failures)} resources"
    step = advice("The event monitor.exited has the details:", "log show", {"node": node})
    if config.level >= VICTIMS_LEVEL:
        step = in_turn(step, advice("To dismiss this problem:", "node clear-failures", node=node))
    return of_node(node)(
        code="monitor-died",
        summary=f"a resource monitor died{often} on {node}",
        cause=cause_of(latest.detail),
        result=f"That has interrupted {victims}.",
        since_ms=min(failure.first_ms for failure in failures),
        count=crashes,
        next_step=step,
    )
