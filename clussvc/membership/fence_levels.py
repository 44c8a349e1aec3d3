"""Fencing levels: the fence devices of a node that have the same Order, all of which must succeed."""

from __future__ import annotations

import itertools

from clussvc.model.config import Config, FenceDevice
from clussvc.model.ids import NodeId


def fence_levels(config: Config, node: NodeId) -> list[tuple[FenceDevice, ...]]:
    """Return a node's usable levels in the order in which they are tried: those without a disabled device."""
    levels = (tuple(level) for _, level in itertools.groupby(config.fence_devices_of(node), lambda each: each.order))
    return [level for level in levels if all(device.enabled for device in level)]


def disabled_devices(config: Config, node: NodeId) -> list[FenceDevice]:
    """Return the node's devices that have Enabled=0."""
    return [each for each in config.fence_devices_of(node) if not each.enabled]


def is_fenced_when_lost(config: Config, node: NodeId) -> bool:
    """Return whether the loss of the node starts fencing, or a wait for it. Disabled devices still cause the wait."""
    return bool(config.fence_devices_of(node) if config.fencing_required else fence_levels(config, node))
