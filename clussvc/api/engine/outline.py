"""The outline of an operation: the label and the node of each step, and which steps had nothing to do.

The fields of the record are frozen, so the outline is a key of its state. The end of the operation erases the state,
and the outline then moves into the result. A record that the previous release has started or ended has none.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any, Final

from clussvc.model.operations import CANCELLED, Operation, Progress

if TYPE_CHECKING:
    from clussvc.api.results.operations import PlannedStepRow, StepRow, StepState

KEY: Final = "step_outline"
REASON_LENGTH_MAX: Final = 200


@dataclass(frozen=True, slots=True, kw_only=True)
class Outline:
    """What users see of the steps. Field names are part of the stored format."""

    labels: Mapping[str, str] = field(default_factory=dict)
    """The label of each step whose name does not serve as one."""
    nodes: Mapping[str, Sequence[int]] = field(default_factory=dict)
    """The positions of the steps that work on each node."""
    skipped: Mapping[str, Sequence[int]] = field(default_factory=dict)
    """The positions of the steps that had nothing to do, by the reason."""

    def with_skipped(self, position: int, reason: str) -> Outline:
        """Return the outline with one more skipped step."""
        if position in _by_position(self.skipped):
            return self
        reason = reason[:REASON_LENGTH_MAX]
        return replace(self, skipped={**self.skipped, reason: [*self.skipped.get(reason, ()), position]})

    def as_state(self) -> dict[str, Any]:
        """Return the values that store the outline."""
        return {KEY: {"labels": self.labels, "nodes": self.nodes, "skipped": self.skipped}}

    def planned_rows(self, names: Sequence[str]) -> list[PlannedStepRow]:
        """Describe the steps that have these names."""
        nodes = _by_position(self.nodes)
        return [
            {"label": self.labels.get(name) or default_label(name), "node": nodes.get(position, "")}
            for position, name in enumerate(names)
        ]


def default_label(name: str) -> str:
    """Return the name of a step's function as words."""
    return " ".join("WAL" if word == "wal" else word for word in name.split("_"))


def title_of(step: PlannedStepRow) -> str:
    """Return the label of a step with its node."""
    return f"{step['label']} on {step['node']}" if step["node"] else step["label"]


def outline_of(progress: Progress) -> Outline:
    """Return the stored outline, or an empty one."""
    stored = json.loads(progress.result if progress.ended else progress.state).get(KEY, {})
    return Outline(labels=stored.get("labels", {}), nodes=stored.get("nodes", {}), skipped=stored.get("skipped", {}))


def ended(progress: Progress) -> Progress:
    """Return the last progress of an operation, which keeps the outline."""
    result = json.loads(progress.result) | outline_of(progress).as_state()
    return replace(progress, result=json.dumps(result), ended=True)


def own_result(progress: Progress) -> dict[str, Any]:
    """Return the result that the steps have set."""
    result: dict[str, Any] = json.loads(progress.result)
    result.pop(KEY, None)
    return result


def step_rows(operation: Operation) -> list[StepRow]:
    """Describe each step with its state."""
    outline = outline_of(operation.progress)
    reasons = _by_position(outline.skipped)
    undone = _undone_positions(operation)
    rows: list[StepRow] = []
    for position, planned in enumerate(outline.planned_rows([step.name for step in operation.steps])):
        state = _state_of(operation, position)
        if state == "done" and position in reasons:
            state = "skipped"
        elif state == "done" and position in undone:
            state = "undone"
        reason = reasons[position] if state == "skipped" else ""
        rows.append({"label": planned["label"], "node": planned["node"], "state": state, "reason": reason})
    return rows


def _state_of(operation: Operation, position: int) -> StepState:
    progress = operation.progress
    if position < progress.position:
        return "done"
    if progress.error is None:
        return "running" if position == progress.position else "pending"
    if position > progress.position:
        return "not-run"
    return "cancelled" if progress.error.code == CANCELLED else "failed"


def _undone_positions(operation: Operation) -> set[int]:
    reached = operation.steps[: operation.progress.position + 1]
    with_undo = [position for position, step in enumerate(reached) if step.has_undo]
    return set(with_undo[::-1][: operation.progress.undone])


def _by_position(positions_by_text: Mapping[str, Sequence[int]]) -> dict[int, str]:
    return {position: text for text, positions in positions_by_text.items() for position in positions}
