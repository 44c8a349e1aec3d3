"""The part of ``apply`` for deployments and rolling restarts: pinned values, marks and revisions."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.operations import Operation, Status
from clussvc.model.reports import Report
from clussvc.model.resources.deployments import (
    RUNNING,
    SUCCEEDED,
    UNTESTED,
    UNTESTED_LEVEL,
    Revision,
    in_effect,
    trimmed,
)
from clussvc.model.user_input.file_digests import files_by_digest, with_files
from clussvc.model.win32 import Win32
from clussvc.state.constraints.dependencies import is_wanted
from clussvc.state.instances import resource_instances
from clussvc.state.result import Accepted, Result, find_group, with_groups, with_resources
from clussvc.state.updates import MarkRollout, PinValues, RecordRevision


def pin_values(config: Config, update: PinValues) -> Result:
    """Replace the pinned values of the resources that still exist."""
    pinned = []
    for resource in (config.resources[key] for key in update.resources if key in config.resources):
        group = config.groups[resource.group]
        files = config.groups[group.instance_of or group.id].revision_files
        pinned.append(replace(resource, pinned=with_files(update.values, files), replaced={}))
    return Accepted(config=with_resources(config, pinned))


def without_pins(config: Config, resource: Resource, names: Collection[str]) -> Config:
    """Unpin these properties of a resource and its instances, because an administrator has set them."""
    folded = {name.casefold() for name in names}
    changed = []
    for holder in (resource, *resource_instances(config, resource)):
        kept = {name: value for name, value in holder.pinned.items() if name.casefold() not in folded}
        if kept != holder.pinned:
            changed.append(replace(holder, pinned=kept))
    return with_resources(config, changed)


def mark_rollout(config: Config, update: MarkRollout) -> Result:
    """Set or clear the mark of a group. Only one operation at a time may drain the hosts of a farm."""
    group = find_group(config, update.group)
    if isinstance(group, Report):
        return group
    farms = {host.farm for host in update.mark.hosts} if update.mark else set()
    for mark in config.active_rollouts() if farms else ():
        shared = [host.farm for host in mark.hosts if host.farm in farms]
        if shared and update.mark is not None and mark.operation != update.mark.operation:
            template = "Operation {number} has drained a host of {farm}."
            return Report.of("farm-busy", Win32.BUSY, template, number=mark.operation, farm=shared[0])
    return Accepted(config=with_groups(config, [replace(group, rollout=update.mark)]))


def record_revision(config: Config, update: RecordRevision, at_ms: int) -> Result:
    """Add a revision, or replace the one with its number."""
    group = find_group(config, update.group)
    if isinstance(group, Report):
        return group
    revision = replace(update.revision, at_ms=update.revision.at_ms or at_ms)
    earlier = (known for known in group.revisions if known.number < revision.number)
    files = {**files_by_digest(_known_values(config, group)), **group.revision_files}
    if not files.keys() >= {*revision.files}:
        template = "The configuration files of group {group!r} were changed meanwhile. Repeat the deployment."
        return Report.of("configuration-changed", Win32.INVALID_STATE, template, group=group.name)
    return Accepted(config=with_groups(config, [_with_revisions(group, (*earlier, revision), files)]))


def _known_values(config: Config, group: Group) -> Iterator[Mapping[str, object]]:
    """Yield the stored values of the group's resources, and those with which they may still run."""
    for resource in config.resources_of(group.id):
        yield resource.private
        for holder in (resource, *resource_instances(config, resource)):
            yield holder.replaced
            if holder.reload_failure is not None:
                yield holder.reload_failure.last_good


def _with_revisions(group: Group, revisions: tuple[Revision, ...], files: Mapping[str, str]) -> Group:
    """Return the group with these revisions, and with only the files that they need."""
    needed = {digest: files[digest] for revision in revisions for digest in revision.files}
    return replace(group, revisions=revisions, revision_files=needed)


def with_outcomes(config: Config, operation: Operation) -> Config:
    """Give the revisions of an operation that has ended their outcome."""
    changed = []
    for group in config.groups.values():
        if group.revisions and _is_open(group.revisions[-1], operation):
            error = operation.progress.error
            text = f"{error.message if error else ''} {operation.progress.left_behind}".strip()
            had_no_way_back = operation.status is Status.ROLLED_BACK and in_effect(group.revisions) is None
            outcome = (Status.FAILED if had_no_way_back else operation.status).value
            untested_change = 0
            if _has_not_run(config, group, operation):
                outcome, untested_change = UNTESTED, config.changes
            elif operation.status is Status.ROLLED_BACK and not is_wanted(config, group) and group.untested_change:
                untested_change = config.changes  # The revert has stored the untested values again.
            ended = replace(group.revisions[-1], outcome=outcome, error=text)
            recorded = _with_revisions(group, trimmed([*group.revisions[:-1], ended]), group.revision_files)
            changed.append(replace(recorded, untested_change=untested_change))
    config = with_groups(config, changed)
    if operation.status is not Status.SUCCEEDED:
        return config
    earlier = {revision.operation for group in changed for revision in group.revisions}
    return replace(config, operations=tuple(_superseded(one, earlier, operation) for one in config.operations))


def _has_not_run(config: Config, group: Group, operation: Operation) -> bool:
    if config.level < UNTESTED_LEVEL or operation.status is not Status.SUCCEEDED:
        return False
    return group.name in json.loads(operation.progress.result).get("untested", ())


def is_proven(config: Config, resource: Resource) -> bool:
    """Return whether the resource, or one of its instances, has run with its present values."""
    return any(not holder.unproven for holder in resource_instances(config, resource) or [resource])


def runs_proven(config: Config, group: Group) -> bool:
    """Return whether the group is set to online, and all that it starts has run with its present values."""
    wanted = [resource for resource in config.resources_of(group.id) if resource.persistent_state]
    return bool(wanted) and all(is_proven(config, resource) for resource in wanted)


def with_tested_revisions(config: Config, proven: Sequence[Resource]) -> Config:
    """Let untested revisions succeed that have now run. ``proven`` are the resources as they were before they had."""
    for resource in proven:
        instance = config.groups[resource.group]
        group = config.groups[instance.instance_of or instance.id]
        current = in_effect(group.revisions)
        if not group.untested_change or current is None:
            continue
        if resource.unproven > group.untested_change:  # What runs has been changed since.
            config = with_groups(config, [replace(group, untested_change=0)])
        elif runs_proven(config, group):
            tested = replace(current, outcome=SUCCEEDED)
            revisions = tuple(tested if revision is current else revision for revision in group.revisions)
            config = with_groups(config, [replace(group, revisions=revisions, untested_change=0)])
    return config


def _superseded(operation: Operation, earlier: Collection[int], success: Operation) -> Operation:
    """Dismiss what an earlier deployment has left behind, if all of its groups have now been deployed."""
    is_over = operation.needs_attention and operation.number in earlier and {*operation.locks} <= {*success.locks}
    return replace(operation, dismissed=True) if is_over else operation


def _is_open(revision: Revision, operation: Operation) -> bool:
    return revision.outcome == RUNNING and revision.operation == operation.number
