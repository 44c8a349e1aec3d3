"""Abandoning an operation: it ends at once, without any undo or clean-up, and lists what it leaves behind.

No code of the operation's kind runs here, because that code may be the reason.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from clussvc.api.engine import outline
from clussvc.api.engine.running_job import JOB
from clussvc.api.engine.stall import last_progress_ms
from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.operations import Failure, Operation, Progress
from clussvc.model.patching.runs import KINDS as PATCH_KINDS
from clussvc.model.resources.deployments import last_known_good
from clussvc.model.states import ResourceState
from clussvc.model.suggestions import command
from clussvc.model.user_input.phrases import abbreviated
from clussvc.model.win32 import Win32

if TYPE_CHECKING:
    from clussvc.api.results.operations import StepRow

ABANDONED: Final = "operation-abandoned"
TEMPORARY_CHANGE: Final = "temporary_change"
"""The key under which a step saves a sentence about a change that only the clean-up reverts, with the remedy."""
LISTED_MAX: Final = 10
"""The limit for each kind of leftover."""


def abandoned_progress(config: Config, operation: Operation, because: str) -> Progress:
    """Return the progress that ends the operation."""
    message = f"The operation was abandoned: {because}."
    if operation.progress.error is not None:
        message = f"{operation.progress.error.message} {message}"
    error = Failure(code=ABANDONED, status=Win32.INVALID_STATE, message=message)
    left_behind = " ".join(leftovers_of(config, operation))
    return replace(outline.ended(operation.progress), state="{}", error=error, left_behind=left_behind, awaited=())


def leftovers_of(config: Config, operation: Operation) -> list[str]:
    """Return what would remain if the operation ended now, as sentences with their remedies."""
    named = (config.group_named(lock.name) for lock in operation.locks if lock.kind == "group")
    groups = [group for group in named if group is not None]
    sentences = [
        *_steps(operation),
        _job(operation),
        *_shortened([*_open_revisions(operation, groups)]),
        json.loads(operation.progress.state).get(TEMPORARY_CHANGE, ""),
        *_shortened([*_paused_nodes(config, operation)]),
        *_shortened([*_drained_hosts(config, operation)]),
        *_shortened([*_outdated_instances(config, groups)]),
        *_shortened([*_stopped_groups(config, groups)]),
        operation.progress.left_behind or operation.remedy,
    ]
    return [sentence for sentence in sentences if sentence]


def _steps(operation: Operation) -> Iterator[str]:
    progress = operation.progress
    reached = outline.step_rows(operation)[: progress.position + 1]
    if progress.error is not None:
        with_undo = [row for row, step in zip(reached, operation.steps, strict=False) if step.has_undo]
        remaining = with_undo[: len(with_undo) - progress.undone]
        if remaining:
            yield f"The rollback of these steps is unfinished: {_names(remaining)}."
        return
    done = [row for row in reached if row["state"] == "done"]
    if done:
        yield f"These steps are done, and are not rolled back: {_names(done)}."
    if progress.position < len(operation.steps):
        yield f"This step may be partly done: {_names(reached[-1:])}."


def _names(steps: Sequence[StepRow]) -> str:
    return abbreviated([*dict.fromkeys(map(outline.title_of, steps))], LISTED_MAX)


def _job(operation: Operation) -> str:
    if operation.kind in PATCH_KINDS:
        return "An update or a hook that it has started is not stopped."
    if last_progress_ms(operation) is None:  # Such a stored operation has no record of its jobs either.
        return "A job that it may have started on a node is not stopped."
    job = JOB.decode(json.loads(operation.progress.state)).running_job
    if job is None:
        return ""
    return f"The job '{job.name}' may still run on {job.node}. Wait until 'pgrep -af {job.id}' there finds nothing."


def _open_revisions(operation: Operation, groups: Sequence[Group]) -> Iterator[str]:
    for group in groups:
        if group.revisions and group.revisions[-1].operation == operation.number:
            remedy = "Deploy again"
            previous = last_known_good(group.revisions)
            if previous is not None:
                rollback = command("deploy", "rollback", group.name, "--to", str(previous.number))
                remedy += f", or return to the previous one with '{rollback}'"
            number = group.revisions[-1].number
            yield f"Revision {number} of group '{group.name}' has not passed, and is not fully reverted. {remedy}."


def _paused_nodes(config: Config, operation: Operation) -> Iterator[str]:
    for node in config.nodes.values():
        if operation.kind in PATCH_KINDS and node.paused and node.paused_by_patch:
            yield f"{node.name} stays paused until you run '{command('node', 'resume', node.name)}'."
            for key in node.withheld:
                if key in config.groups:
                    yield f"Group '{config.groups[key].name}' stays stopped there."


def _drained_hosts(config: Config, operation: Operation) -> Iterator[str]:
    for group in config.groups.values():
        if group.rollout is not None and group.rollout.operation == operation.number:
            for host in group.rollout.hosts:
                start = command("nlb", "start", host.farm, host.node)
                yield f"{host.node} is left drained. Once its server works, run '{start}'."


def _outdated_instances(config: Config, groups: Sequence[Group]) -> Iterator[str]:
    for group in groups:
        outdated = []
        for instance in _instances(config, group):
            if any(resource.pinned for resource in config.resources_of(instance.id)):
                outdated.append(repr(instance.name))
        if outdated:
            yield f"The configured values are not in effect in {', '.join(outdated)}."


def _stopped_groups(config: Config, groups: Sequence[Group]) -> Iterator[str]:
    for group in groups:
        for instance in _instances(config, group):
            resources = list(config.resources_of(instance.id))
            if resources and not any(resource.persistent_state for resource in resources):
                yield f"Group '{instance.name}' is left offline."
            elif any(resource.state.pending or resource.state is ResourceState.FAILED for resource in resources):
                yield f"Group '{instance.name}' is not online; see '{command('explain', group.name)}'."


def _instances(config: Config, group: Group) -> Sequence[Group]:
    return list(config.instances_of(group.id)) or [group]


def _shortened(sentences: list[str]) -> list[str]:
    if len(sentences) <= LISTED_MAX:
        return sentences
    return [*sentences[:LISTED_MAX], f"The same applies to {len(sentences) - LISTED_MAX} more; see 'cluster status'."]
