"""Files and folders that follow a resource: which can, and what its monitor is told of them.

A *checkpoint* is the newest state of one of them. It is saved while the resource is online, whenever it has changed,
and restored on the next node before the resource comes online there (docs/decisions/checkpoints.md).
"""

from __future__ import annotations

import hashlib
import re
from collections import Counter
from collections.abc import Mapping
from typing import Final

from clussvc.model.config import Checkpoint, Config, Resource
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.monitoring import CheckpointSpec
from clussvc.model.settings import CHECKPOINT_BYTES_MAX, CHECKPOINT_BYTES_SUM_MAX, RESOURCE_CHECKPOINT_BYTES_MAX

PATH_LENGTH_MAX: Final = 1_000
PATHS_TOPIC: Final = "paths"
"""The inquiry that asks a node whether its files can be checkpoints."""
_WINDOWS: Final = re.compile(r"(?i)[^/]*\\|hk(lm|cu|cr|u|cc|ey_)")
"""Registry keys, key containers, files with a drive."""

_sorted: Final[list[tuple[Mapping[str, Checkpoint], Mapping[ResourceId, list[Checkpoint]]]]] = []
"""Those of the configuration that was asked for last, by resource: thousands of resources may be told at once."""


def checkpoint_id(resource: ResourceId, path: str) -> str:
    """Of a path that follows a resource. No property has such a name."""
    return f"{resource}:{hashlib.sha256(path.encode()).hexdigest()[:16]}"


def is_checkpoint(name: str, resource: ResourceId) -> bool:
    """Whether that is the identifier of a checkpoint of the resource, and not the name of a property."""
    return name.startswith(f"{resource}:")


def tidy_path(path: str) -> str:
    """The path without trailing and repeated slashes."""
    return re.sub(r"/+(?=/)|(?<=[^/])/+$", "", path)


def bad_path(path: str) -> str:
    """Why that can be no path that follows a resource, as the end of a sentence; empty: it can."""
    if _WINDOWS.match(path):
        return "is of Windows; name the file or folder in which the program keeps its settings here, such as /etc/NAME"
    if not path.startswith("/") or len(path) > PATH_LENGTH_MAX or "\0" in path:
        return "is no absolute path of a file or folder"
    parts = path.split("/")[1:]
    if len(parts) < 2 or "" in parts or "." in parts or ".." in parts:
        return "cannot follow a resource; name a file or folder below one of the system's, such as /etc/NAME"
    return ""


def checkpoints_of(config: Config, resource: ResourceId) -> list[Checkpoint]:
    """All of a resource, in the order of their paths."""
    if not _sorted or _sorted[0][0] is not config.checkpoints:
        found: dict[ResourceId, list[Checkpoint]] = {}
        for each in sorted(config.checkpoints.values(), key=lambda each: each.path):
            found.setdefault(each.resource, []).append(each)
        _sorted[:] = [(config.checkpoints, found)]
    return _sorted[0][1].get(resource, [])


def size_of(content: str) -> int:
    """The number of bytes that the base64 text of a checkpoint stands for."""
    return len(content) * 3 // 4 - content[-2:].count("=")


def counted_size(config: Config, content: str) -> int:
    """The size that counts against the limits at the cluster's functional level."""
    return size_of(content) if config.level >= 2 else len(content)


def room_for(config: Config) -> dict[str, int]:
    """How many compressed bytes each checkpoint may take while the others stay as they are."""
    sizes = {each.id: counted_size(config, each.content) for each in config.checkpoints.values()}
    by_resource: Counter[ResourceId] = Counter()
    for each in config.checkpoints.values():
        by_resource[each.resource] += sizes[each.id]
    free, room = CHECKPOINT_BYTES_SUM_MAX - sum(sizes.values()), {}
    for each in config.checkpoints.values():
        spare = min(free, RESOURCE_CHECKPOINT_BYTES_MAX - by_resource[each.resource])
        limit = min(CHECKPOINT_BYTES_MAX, sizes[each.id] + spare)
        room[each.id] = limit if config.level >= 2 else limit // 4 * 3
    return room


def unsaved(resource: Resource) -> dict[str, str]:
    """The warnings about checkpoints whose latest files could not be saved, by the id of the checkpoint."""
    warnings = resource.warnings.items()
    return {key: text for key, text in warnings if is_checkpoint(key, resource.id) and text in resource.active_warnings}


def told_to(config: Config, resource: ResourceId, node: NodeId) -> tuple[CheckpointSpec, ...]:
    """What the monitor of a node must know of them. What was saved there is not sent back."""
    if not config.checkpoints or not checkpoints_of(config, resource):
        return ()
    room = room_for(config)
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
