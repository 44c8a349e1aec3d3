"""Checkpoints: configuration files and directories that are replicated with a resource.

A checkpoint holds the latest contents of one path. It is saved whenever the path changes while the resource is online,
and restored on the next node before the resource comes online there (docs/decisions/groups.md). This module
validates paths, computes the size limits, and builds the description that the resource monitor receives.
"""

from __future__ import annotations

import hashlib
import re
from collections import Counter
from collections.abc import Mapping
from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.messages import Message
from clussvc.model.monitor_messages import CheckpointSpec
from clussvc.model.objects.resources import Checkpoint, Resource
from clussvc.model.resources.data.checkpoint_size import checkpoint_size
from clussvc.model.settings import CHECKPOINT_BYTES_MAX, CHECKPOINT_BYTES_SUM_MAX, RESOURCE_CHECKPOINT_BYTES_MAX

PATH_LENGTH_MAX: Final = 1_000
PATHS_TOPIC: Final = "paths"
"""Topic of the node query that checks whether paths can be checkpointed."""
FORMER_TOPIC: Final = "former-checkpoints"
"""Topic of the node query that asks when paths that were checkpoints before have last changed."""
_WINDOWS_PATH: Final = re.compile(r"(?i)[^/]*\\|hk(lm|cu|cr|u|cc|ey_)")
"""Matches Windows registry keys, key containers and paths with a drive letter."""

_cache: Final[list[tuple[Mapping[str, Checkpoint], Mapping[ResourceId, list[Checkpoint]]]]] = []
"""Checkpoints of the most recently used configuration, by resource. Thousands of resources may be looked up
in a row.
"""


def checkpoint_id(resource: ResourceId, path: str) -> str:
    """Return the id of the checkpoint of a path. It cannot collide with a property name."""
    return f"{resource}:{hashlib.sha256(path.encode()).hexdigest()[:16]}"


def is_checkpoint(name: str, resource: ResourceId) -> bool:
    """Return whether ``name`` is the id of one of the resource's checkpoints rather than a property name."""
    return name.startswith(f"{resource}:")


def normalize_path(path: str) -> str:
    """Remove trailing and repeated slashes."""
    return re.sub(r"/+(?=/)|(?<=[^/])/+$", "", path)


def path_problem(path: str) -> str:
    """Return why the path cannot be checkpointed, as the end of a sentence; empty if it can."""
    if _WINDOWS_PATH.match(path):
        return Message(
            "is a Windows path or registry key; name the file or directory that holds the program's settings on Linux,"
            " such as /etc/NAME",
        )
    if not path.startswith("/") or len(path) > PATH_LENGTH_MAX or "\0" in path:
        return Message(
            "is not the absolute path of a file or directory",
        )
    parts = path.split("/")[1:]
    if len(parts) < 2 or "" in parts or "." in parts or ".." in parts:
        return Message(
            "cannot be a checkpoint; name a file or directory below a top-level directory, such as /etc/NAME",
        )
    return ""


def checkpoints_of(config: Config, resource: ResourceId) -> list[Checkpoint]:
    """Return the checkpoints of a resource, sorted by path."""
    if not _cache or _cache[0][0] is not config.checkpoints:
        found: dict[ResourceId, list[Checkpoint]] = {}
        for each in sorted(config.checkpoints.values(), key=lambda each: each.path):
            found.setdefault(each.resource, []).append(each)
        _cache[:] = [(config.checkpoints, found)]
    return _cache[0][1].get(resource, [])


def size_limits(config: Config) -> dict[str, int]:
    """Return, for each checkpoint, its maximum compressed size in bytes, assuming that the others keep their size."""
    sizes = {each.id: checkpoint_size(each.content) for each in config.checkpoints.values()}
    by_resource: Counter[ResourceId] = Counter()
    for each in config.checkpoints.values():
        by_resource[each.resource] += sizes[each.id]
    free, room = CHECKPOINT_BYTES_SUM_MAX - sum(sizes.values()), {}
    for each in config.checkpoints.values():
        spare = min(free, RESOURCE_CHECKPOINT_BYTES_MAX - by_resource[each.resource])
        room[each.id] = min(CHECKPOINT_BYTES_MAX, sizes[each.id] + spare)
    return room


def unsaved_warnings(resource: Resource) -> dict[str, str]:
    """Return the warnings about checkpoints whose latest files could not be saved, by checkpoint id."""
    warnings = resource.warnings.items()
    return {key: text for key, text in warnings if is_checkpoint(key, resource.id) and text in resource.active_warnings}


def checkpoint_specs(config: Config, resource: ResourceId, node: NodeId) -> tuple[CheckpointSpec, ...]:
    """Describe a resource's checkpoints for the monitor on a node. Content that this node saved is not sent back."""
    if not config.checkpoints or not checkpoints_of(config, resource):
        return ()
    room = size_limits(config)
    return tuple(
        CheckpointSpec(
            id=each.id,
            path=each.path,
            secret=each.secret,
            content="" if each.node == node else each.content,
            version=each.version,
            saved=hashlib.sha256(each.content.encode()).hexdigest() if each.content else "",
            bytes_max=room[each.id],
        )
        for each in checkpoints_of(config, resource)
    )
