"""Handlers for checkpoints: files and directories that move with a resource.

Their content is part of the replicated configuration, so every majority has it.
"""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.changes.resources import CheckpointsSet
from clussvc.model.ids import ResourceId
from clussvc.model.messages import Message, Suggestion
from clussvc.model.objects.resources import Checkpoint
from clussvc.model.reports import Report, bad_argument, limit_reached
from clussvc.model.resources.data.checkpoint_size import checkpoint_size
from clussvc.model.settings import (
    CHECKPOINT_BYTES_MAX,
    CHECKPOINT_BYTES_SUM_MAX,
    CHECKPOINTS_MAX,
    RESOURCE_CHECKPOINT_BYTES_MAX,
)
from clussvc.state.resources.checkpoints import checkpoint_id, path_problem
from clussvc.state.result import Accepted, Result, event_records, find_resource
from clussvc.state.updates import SaveCheckpoint, SetCheckpoints

_STATUS_NOT_FOUND = 5032
"""ERROR_CLUSTER_CHECKPOINT_NOT_FOUND."""


def set_checkpoints(config: Config, update: SetCheckpoints) -> Result:
    """Add and remove checkpoints atomically. A path that is already a checkpoint keeps its saved content."""
    resource = find_resource(config, update.resource)
    if isinstance(resource, Report):
        return resource
    if resource.instance_of is not None or config.groups[resource.group].parallel:
        return bad_argument(
            "Resource {resource!r} runs on several nodes at once, so it cannot have checkpoints.",
            resource=resource.name,
        )
    checkpoints = dict(config.checkpoints)
    for path in update.remove:
        if checkpoints.pop(checkpoint_id(resource.id, path), None) is None:
            return _not_found(resource.name, path)
    for path in update.add:
        if reason := path_problem(path):
            return bad_argument("'{path}' {reason}.{unchanged}", path=path[:200], reason=reason)
        known = checkpoint_id(resource.id, path)
        old = checkpoints.get(known)
        if old is not None:
            # Monitors can restore both encrypted and plain content, so it is kept until the owner replaces it.
            checkpoints[known] = replace(old, secret=update.secret)
        else:
            checkpoints[known] = Checkpoint(id=known, resource=resource.id, path=path, secret=update.secret)
    if len(checkpoints) > CHECKPOINTS_MAX:
        return limit_reached(
            Message(
                "checkpoints",
            ),
            CHECKPOINTS_MAX,
        )
    if checkpoints == config.checkpoints:
        return Accepted(config=config)
    message = CheckpointsSet(resource=resource.name, added=update.add, removed=update.remove)
    return Accepted(
        config=replace(config, checkpoints=checkpoints),
        records=event_records("resource.checkpoints", message, kind="resource", subject=resource.name),
    )


def save_checkpoint(config: Config, update: SaveCheckpoint) -> Result:
    """Store new content for a checkpoint. A late report from a node that is no longer the owner is ignored."""
    old = config.checkpoints.get(update.checkpoint)
    resource = config.resources[old.resource] if old is not None else None
    if old is None or resource is None or config.groups[resource.group].owned != update.node:
        return Accepted(config=config)
    others = [each for each in config.checkpoints.values() if each.id != old.id]
    limits = (
        (0, CHECKPOINT_BYTES_MAX, "this path"),
        (_size(others, old.resource), RESOURCE_CHECKPOINT_BYTES_MAX, "this resource"),
        (_size(others), CHECKPOINT_BYTES_SUM_MAX, "all resources together"),
    )
    size = checkpoint_size(update.content)
    for used, limit, scope in limits:
        if used + size > limit:
            return bad_argument(
                "{path} was not saved as a checkpoint of resource {resource!r}: it has {size} bytes compressed, and"
                " the limit for {scope} is {limit}. Put it on a disk of the group.",
                path=old.path,
                resource=resource.name,
                size=size,
                scope=scope,
                limit=limit,
            )
    saved = replace(old, node=update.node, version=old.version + 1, content=update.content)
    return Accepted(config=replace(config, checkpoints={**config.checkpoints, old.id: saved}))


def without_checkpoints(config: Config, resource: ResourceId) -> Config:
    """Return the configuration without the checkpoints of a deleted resource."""
    left = {each.id: each for each in config.checkpoints.values() if each.resource != resource}
    return config if len(left) == len(config.checkpoints) else replace(config, checkpoints=left)


def _size(checkpoints: list[Checkpoint], resource: ResourceId | None = None) -> int:
    return sum(checkpoint_size(each.content) for each in checkpoints if resource in (None, each.resource))


def _not_found(resource: str, path: str) -> Report:
    return Report.of(
        "checkpoint-not-found",
        _STATUS_NOT_FOUND,
        "{path!r} is not a checkpoint of resource {resource!r}. To list them: {command}",
        path=path[:200],
        resource=resource,
        command=Suggestion("resource checkpoints", resource),
    )
