"""What earlier runs have left for a later one: their unfinished nodes, and the turns that are still open."""

from __future__ import annotations

import json
from dataclasses import replace

from clussvc.groups.patching.moves import is_left_over
from clussvc.model.config import Config
from clussvc.model.objects.nodes import Node
from clussvc.model.operations import Operation
from clussvc.model.patching.runs import patch_runs
from clussvc.model.patching.stored_report import OpenTurn, Outcome, read_report


def unfinished_nodes(config: Config, run: Operation) -> list[str]:
    """Return the nodes that a cancelled or failed run has not finished, and that no later run has finished either."""
    error = run.progress.error
    if not run.ended or error is None or error.code == "window-missed":
        return []
    planned = [row.node for row in read_report(run.progress.result).nodes] or _requested_nodes(config, run)
    finished: set[str] = set()
    for other in patch_runs(config):
        if other.number >= run.number:
            finished |= _finished_nodes(other)
    return [name for name in planned if name not in finished and config.node_named(name) is not None]


def is_finished_by_others(config: Config, run: Operation) -> bool:
    """Return whether a run has left nodes unfinished, and later runs have finished them all."""
    left = {row.node for row in read_report(run.progress.result).nodes} - _finished_nodes(run)
    later = (_finished_nodes(other) for other in patch_runs(config) if other.number > run.number)
    return bool(left) and not left.difference(*later)


def _requested_nodes(config: Config, run: Operation) -> list[str]:
    """Return the nodes of a run that has ended before it wrote a report."""
    named = json.loads(run.arguments).get("nodes")
    nodes = map(config.node_named, named) if isinstance(named, list) else config.nodes.values()
    return [node.name for node in nodes if node is not None]


def _finished_nodes(run: Operation) -> set[str]:
    """Return the nodes that a run has patched, except those on which a group has failed afterwards."""
    report = read_report(run.progress.result)
    return {row.node for row in report.nodes if row.outcome.is_done} - {node for _, node in report.failed}


def open_turn(config: Config, node: Node) -> OpenTurn | None:
    """Return the node's unfinished turn. Resuming the node accepts it as it is."""
    if is_left_over(node):
        return _latest(config, node.name)
    turn = _latest(config, node.name) if node.paused else None
    # An administrator has paused it, so it may have served since. Its jobs no longer count as done.
    return replace(turn, since_ms=None) if turn else None


def _latest(config: Config, node: str) -> OpenTurn | None:
    for run in reversed(patch_runs(config)):
        report = read_report(run.progress.result)
        outcome = next((row.outcome for row in report.nodes if row.node == node), Outcome.NOT_STARTED)
        if outcome is not Outcome.NOT_STARTED:
            turn = report.open_turn
            return turn if turn and turn.node == node and not outcome.is_done else None
    return None
