"""Updates for checkpoints: files and directories that move with a resource."""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.tags import tagged


@tagged("SetCheckpoints")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetCheckpoints:
    """Add or remove checkpoints of a resource. With ``secret``, the added ones are stored encrypted."""

    resource: ResourceId
    add: tuple[str, ...] = ()
    remove: tuple[str, ...] = ()
    secret: bool = False


@tagged("SaveCheckpoint")
@dataclass(frozen=True, slots=True, kw_only=True)
class SaveCheckpoint:
    """The owner of the resource saves the new content of a checkpoint."""

    checkpoint: str
    node: NodeId
    content: str
