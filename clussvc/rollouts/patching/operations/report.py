"""Records what a run does in its report, and the moved groups also in its state, because a report may be shortened."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from clussvc.api.engine.run import RESULT_BYTES_MAX
from clussvc.model.patching.jobs import JobStatus
from clussvc.model.patching.stored_report import (
    Move,
    NodeRow,
    OpenTurn,
    Outcome,
    StoredReport,
    fit_report,
    read_report,
)
from clussvc.model.user_input.phrases import abbreviated
from clussvc.rollouts.patching.operations.patch_run import PatchRun


def load(patch: PatchRun) -> StoredReport:
    """Return the report, with a row for each node of the run."""
    report = read_report(patch.run.current().progress.result)
    if not report.nodes:
        return replace(report, nodes=tuple(NodeRow(node=node) for node in patch.state.order))
    return report


def save(patch: PatchRun, report: StoredReport) -> None:
    """Store the report, shortened if necessary."""
    patch.run.set_result(**fit_report(report, RESULT_BYTES_MAX))


def row_of(patch: PatchRun, node: str = "") -> NodeRow:
    """Return the row of a node, by default of the current one."""
    return next(row for row in load(patch).nodes if row.node == (node or patch.node))


def save_row(patch: PatchRun, changed: NodeRow) -> None:
    """Replace the row of a node."""
    report = load(patch)
    rows = tuple(changed if row.node == changed.node else row for row in report.nodes)
    if rows != report.nodes:
        save(patch, replace(report, nodes=rows))


def open_turn(patch: PatchRun) -> OpenTurn | None:
    """Return what is recorded to continue the current turn."""
    turn = load(patch).open_turn
    return turn if turn is not None and turn.node == patch.node else None


def save_open_turn(patch: PatchRun, turn: OpenTurn | None) -> None:
    """Record how to continue the current turn. Unlike the state, the report outlasts the run."""
    report = load(patch)
    if turn != report.open_turn:
        save(patch, replace(report, open_turn=turn))


def add_note(patch: PatchRun, note: str, node: str = "") -> None:
    """Add a sentence to the row of a node, once."""
    row = row_of(patch, node)
    note = patch.run.clean(note)  # Secrets cannot be removed from it once it is compressed.
    if note not in row.notes:
        save_row(patch, replace(row, notes=(*row.notes, note)))


def note_pending_reboot(patch: PatchRun, reason: str) -> None:
    """Record why the current node still needs a reboot, if it does."""
    if reason:
        add_note(patch, f"It still needs a reboot, because {reason}.")


def note_kept_back(patch: PatchRun, job: JobStatus) -> None:
    """Record the updates that the package manager of the current node has left out."""
    if job.kept_back:
        names = abbreviated(job.kept_back, len(job.kept_back), job.kept_back_count)
        add_note(patch, f"These updates were kept back: {names}.")


def record_outcome(patch: PatchRun, outcome: Outcome) -> None:
    """Record the end of the current turn."""
    duration_ms = patch.node_state().at_ms - patch.turn.began_ms
    save_row(patch, replace(row_of(patch), outcome=outcome, duration_s=max(0, round(duration_ms / 1_000))))


def record_moves(patch: PatchRun, sources: Mapping[str, str]) -> list[Move]:
    """Record the groups that have left these nodes in the current turn, and return their moves."""
    owners = patch.node_state().owners
    moves = [Move(group, source, owners.get(group, source)) for group, source in sources.items()]
    moves = [move for move in moves if move.target != move.source]
    if not moves:
        return []
    _remember_moved(patch, {move.group for move in moves})
    row = row_of(patch)
    repeated = {(move.group, move.source) for move in moves}
    earlier = [move for move in row.moves if (move.group, move.source) not in repeated]
    save_row(patch, replace(row, moves=(*earlier, *moves)))
    return moves


def moved_names(patch: PatchRun) -> set[str] | None:
    """Return all groups that the run has moved, or None if any may have."""
    return patch.state.moved.names(patch.groups())


def record_groups(patch: PatchRun) -> None:
    """Record where the groups that have moved are now."""
    report = load(patch)
    moved = moved_names(patch) or _listed_groups(report)
    groups = {group: node for group, node in patch.node_state().owners.items() if group in moved}
    save(patch, replace(report, groups=groups))


def _listed_groups(report: StoredReport) -> set[str]:
    return {move.group for row in report.nodes for move in row.moves}


def _remember_moved(patch: PatchRun, names: set[str]) -> None:
    patch.save(replace(patch.state, moved=patch.state.moved.including(names, patch.groups())))
