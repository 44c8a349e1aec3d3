"""Records the downtime of a failed deployment or rolling restart as unplanned, although it began on request."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.model.facts.outages import OperationFailed
from clussvc.model.hot_values import replace
from clussvc.model.ids import GroupId
from clussvc.model.objects.groups import Group
from clussvc.model.operations import CANCELLED, Operation
from clussvc.state.apply.outages.recording import Recording


def groups_of_failed_operations(recording: Recording) -> Iterator[GroupId]:
    """Yield the groups that an operation was restarting when it failed in this entry."""
    before, after = recording.before, recording.after
    if before.operations is after.operations:
        return
    numbers = {operation.number for operation in after.operations if _has_failed(operation)}
    numbers &= {operation.number for operation in before.operations if operation.progress.error is None}
    for group in after.groups.values() if numbers else ():
        if group.rollout is not None and group.rollout.operation in numbers:
            yield group.id


def record_failed_operation(recording: Recording, group: Group) -> None:
    """Attribute a planned outage to the failure of the operation that restarts the group, also during the revert."""
    editor = recording.group(group)
    outage = editor.open
    if group.rollout is None or outage is None or not outage.planned or outage.failed_ms is not None:
        return
    for operation in recording.after.operations:
        error = operation.progress.error
        if operation.number == group.rollout.operation and error and _has_failed(operation) and not operation.ended:
            setback = OperationFailed(number=operation.number, because=error.message)
            editor.outages[-1] = replace(outage, failed_ms=outage.began_ms, setback=setback)


def _has_failed(operation: Operation) -> bool:
    error = operation.progress.error
    return error is not None and error.code != CANCELLED
