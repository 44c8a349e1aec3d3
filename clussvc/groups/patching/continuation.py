"""The turns that earlier runs have left open, and that the next run continues."""

from __future__ import annotations

from dataclasses import replace

from clussvc.groups.patching.moves import is_left_over
from clussvc.model.config import Config
from clussvc.model.objects.nodes import Node
from clussvc.model.patching.runs import patch_runs
from clussvc.model.patching.stored_report import OpenTurn, Outcome, read_report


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
