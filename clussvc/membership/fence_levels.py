"""Fencing levels: the fence devices of a node that have the same Order, all of which must succeed."""

from __future__ import annotations

import itertools
from collections.abc import Iterator

from clussvc.model.config import Config, FenceDevice
from clussvc.model.ids import NodeId


def fence_levels(config: Config, node: NodeId) -> list[tuple[FenceDevice, ...]]:
    """Return a node's usable levels in the order in which they are tried: those without a disabled device."""
    levels = (tuple(level) for _, level in itertools.groupby(config.fence_devices_of(node), lambda each: each.order))
    return [level for level in levels if all(device.enabled for device in level)]


def verified_levels(config: Config, node: NodeId) -> list[tuple[FenceDevice, ...]]:
    """Return the usable levels whose devices all confirm that the machine is off. Only those may break a tie."""
    return [level for level in fence_levels(config, node) if all(device.verify for device in level)]


def disabled_devices(config: Config, node: NodeId) -> list[FenceDevice]:
    """Return the node's devices that have Enabled=0."""
    return [each for each in config.fence_devices_of(node) if not each.enabled]


def is_fenced_when_lost(config: Config, node: NodeId) -> bool:
    """Return whether the loss of the node starts fencing, or a wait for it. Disabled devices still cause the wait."""
    return bool(config.fence_devices_of(node) if config.fencing_required else fence_levels(config, node))


def requirement_warnings(config: Config) -> Iterator[str]:
    """Warn about the nodes that FencingRequired=1 does not protect, or from which it prevents a failover."""
    unusable = [each for each in config.nodes.values() if not fence_levels(config, each.id)]
    if names := ", ".join(each.name for each in unusable if not config.fence_devices_of(each.id)):
        yield f"There is no fence device for {names}, so FencingRequired=1 has no effect there. Create one for each."
    if names := ", ".join(each.name for each in unusable if config.fence_devices_of(each.id)):
        yield (
            f"{names} cannot be fenced because of disabled fence devices, so with FencingRequired=1 no group fails "
            "over from there. Test and enable the devices."
        )
