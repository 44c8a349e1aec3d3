"""Files and folders that follow resources. They stand in the configuration, so whoever has a majority has them."""

from __future__ import annotations

from dataclasses import replace

from clussvc.global_update.outcome import Done, Result, find_resource, note
from clussvc.global_update.update import SaveCheckpoint, SetCheckpoints
from clussvc.model.config import Checkpoint, Config
from clussvc.model.ids import ResourceId
from clussvc.model.reports import Report, bad_argument, limit_reached
from clussvc.model.settings import (
    CHECKPOINT_BYTES_MAX,
    CHECKPOINT_BYTES_SUM_MAX,
    CHECKPOINTS_MAX,
    RESOURCE_CHECKPOINT_BYTES_MAX,
)
from clussvc.resources.checkpoints import bad_path, checkpoint_id, counted_size

_STATUS_NOT_FOUND = 5032
"""ERROR_CLUSTER_CHECKPOINT_NOT_FOUND."""


def set_checkpoints(config: Config, update: SetCheckpoints) -> Result:
    """All that is asked for, or nothing. A path that follows the resource already keeps what was saved of it."""
    resource = find_resource(config, update.resource)
    if isinstance(resource, Report):
        return resource
    if not config.level:
        return bad_argument("Files follow resources from functional level 1 on; run 'cluster /upgrade' first.")
    if resource.instance_of is not None or config.groups[resource.group].parallel:
        return bad_argument(
            f"Resource {resource.name!r} runs on several nodes at once; nobody could say whose files are right."
        )
    checkpoints = dict(config.checkpoints)
    for path in update.remove:
        if checkpoints.pop(checkpoint_id(resource.id, path), None) is None:
            return _not_found(resource.name, path)
    for path in update.add:
        if why := bad_path(path):
            return bad_argument(f"'{path[:200]}' {why}. Nothing was changed.")
        known = checkpoint_id(resource.id, path)
        old = checkpoints.get(known)
        if old is not None and config.level >= 2:
            # Monitors restore either form, so the saved version stays until the owner replaces it.
            checkpoints[known] = replace(old, secret=update.secret)
        elif old is None or old.secret != update.secret:
            checkpoints[known] = Checkpoint(id=known, resource=resource.id, path=path, secret=update.secret)
    if len(checkpoints) > CHECKPOINTS_MAX:
        return limit_reached("files and folders that follow resources", CHECKPOINTS_MAX)
    if checkpoints == config.checkpoints:
        return Done(config=config)
    told = [
        f"{', '.join(paths)} {what}" for paths, what in ((update.add, "added"), (update.remove, "removed")) if paths
    ]
    message = f"Files that follow resource {resource.name} were changed: {'; '.join(told)}."
    return Done(
        config=replace(config, checkpoints=checkpoints),
        records=note("resource.checkpoints", message[:1_000], kind="resource", thing=resource.name),
    )


def save_checkpoint(config: Config, update: SaveCheckpoint) -> Result:
    """Only the owner knows what they are: a late word of another node is passed over."""
    old = config.checkpoints.get(update.checkpoint)
    resource = config.resources[old.resource] if old is not None else None
    if old is None or resource is None or config.groups[resource.group].owned != update.node:
        return Done(config=config)
    others = [each for each in config.checkpoints.values() if each.id != old.id]
    limits = (
        (0, CHECKPOINT_BYTES_MAX, "this path"),
        (_size(config, others, old.resource), RESOURCE_CHECKPOINT_BYTES_MAX, "this resource"),
        (_size(config, others), CHECKPOINT_BYTES_SUM_MAX, "all resources together"),
    )
    size = counted_size(config, update.content)
    for beside, limit, whose in limits:
        if beside + size > limit:
            return bad_argument(
                f"{old.path} does not follow resource {resource.name!r} as it is now: compressed it takes"
                f" {size} bytes, and {whose} may have {limit}. Put it on a disk of the group."
            )
    saved = replace(old, node=update.node, version=old.version + 1, content=update.content)
    return Done(config=replace(config, checkpoints={**config.checkpoints, old.id: saved}))


def without_checkpoints(config: Config, resource: ResourceId) -> Config:
    """The configuration without those of a resource that is deleted."""
    left = {each.id: each for each in config.checkpoints.values() if each.resource != resource}
    return config if len(left) == len(config.checkpoints) else replace(config, checkpoints=left)


def _size(config: Config, checkpoints: list[Checkpoint], resource: ResourceId | None = None) -> int:
    return sum(counted_size(config, each.content) for each in checkpoints if resource in (None, each.resource))


def _not_found(resource: str, path: str) -> Report:
    return Report(
        code="checkpoint-not-found",
        status=_STATUS_NOT_FOUND,
        message=f"{path[:200]!r} does not follow resource {resource!r}; 'cluster res \"{resource}\" /checkpoints' lists"
        " what does.",
    )
