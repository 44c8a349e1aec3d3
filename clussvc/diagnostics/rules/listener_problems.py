"""Nodes that cannot serve the web console, the HTTP API or the metrics."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.diagnostics.rules.subjects import of_node
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.model.problems import Level, Problem
from clussvc.model.properties.listeners import CONSOLE, listeners_of


def listener_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report each server that the settings ask for, and that a running node cannot start."""
    config = snapshot.config
    has_http_api = config.setting("HttpApi") == "1"
    wanted = {listener.name for listener in listeners_of(config)}
    for node in config.nodes.values():
        for fault in node.listener_faults:
            if not node.up or fault.listener not in wanted:
                continue
            served = f"{CONSOLE} and the HTTP API" if fault.listener == CONSOLE and has_http_api else fault.listener
            yield of_node(node.name)(
                code="listener-failed",
                level=Level.WARNING,
                area="system",
                summary=f"{node.name} cannot serve the {served}",
                cause=fault.cause,
                next_step=f"On {node.name}, {fault.remedy}. The node then tries again by itself.",
            )
