"""Fencing levels: the fence devices of a node that have the same Order, all of which must succeed."""

from __future__ import annotations

import itertools
import re
import shlex
from collections.abc import Iterator
from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.objects.nodes import Node
from clussvc.model.resources.traits import Capability
from clussvc.state.resources.known_types import has_capability

FENCE_TOGETHER: Final = "FenceTogether"
"""A node's private property that names the devices that share an Order on purpose. Fencing itself ignores it."""


def _all_levels(config: Config, node: NodeId) -> list[tuple[FenceDevice, ...]]:
    return [tuple(level) for _, level in itertools.groupby(config.fence_devices_of(node), lambda each: each.order)]


def fence_levels(config: Config, node: NodeId) -> list[tuple[FenceDevice, ...]]:
    """Return a node's usable levels in the order in which they are tried: those without a disabled device."""
    return [level for level in _all_levels(config, node) if all(device.enabled for device in level)]


def verified_levels(config: Config, node: NodeId) -> list[tuple[FenceDevice, ...]]:
    """Return the usable levels whose devices all confirm that the machine is off. Only those may break a tie."""
    return [level for level in fence_levels(config, node) if all(device.verify for device in level)]


def disabled_devices(config: Config, node: NodeId) -> list[FenceDevice]:
    """Return the node's devices that have Enabled=0."""
    return [each for each in config.fence_devices_of(node) if not each.enabled]


def device_defect(config: Config, device: FenceDevice) -> str:
    """Return why a device cannot work although its agent accepts its parameters, or an empty string.

    Such a device is never run. It could report success without blocking anything, or disturb other reservations.
    """
    agent = device.agent.rpartition("/")[2]
    if agent not in ("fence_scsi", "fence_mpath"):
        return ""
    given = {name: str(value) for name, value in device.private.items()}
    # Without "key", fence_scsi asks Corosync for one, and fence_mpath uses "plug", which defaults to the node's name.
    names = ("key",) if agent == "fence_scsi" else ("key", "plug", "port")
    key = next((given[name] for name in names if name in given), "")
    if not re.fullmatch(r"[0-9a-fA-F]{1,16}", key) or not given.get("devices"):
        return f"{agent} needs the parameters devices and key, a hexadecimal number that is unique to the node"
    reserves = (has_capability(config, resource, Capability.RESERVES_DISK) for resource in config.resources.values())
    if agent == "fence_scsi" and (config.quorum.reservations or any(reserves)):
        return "fence_scsi would replace the cluster's own reservations on a Physical Disk or the quorum disk"
    return ""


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


def confirmed_names(node: Node) -> set[str]:
    """Return the case-folded device names in the node's private property FenceTogether."""
    for name, value in node.private.items():
        if name.casefold() == FENCE_TOGETHER.casefold():
            return _names_in(",".join(value) if isinstance(value, tuple) else str(value))
    return set()


def _names_in(text: str) -> set[str]:
    return {name.strip().casefold() for name in text.split(",")} - {""}


def order_questions(config: Config) -> Iterator[tuple[str, str]]:
    """Yield a warning and its remedy for each level of several devices that the administrator has not confirmed."""
    for node in config.nodes.values():
        shared = [level for level in _all_levels(config, node.id) if len(level) > 1]
        all_names = ",".join(device.name for level in shared for device in level)
        for level in shared:
            names = ", ".join(device.name for device in level)
            if _names_in(names) <= confirmed_names(node):
                continue
            warning = (
                f"Fence devices {names} have the same Order ({level[0].order}), so all of them must succeed to fence"
                f" {node.name}."
            )
            remedy = (
                "If they are fallbacks, give each its own Order with 'cluster fence set NAME Order=N'. If all are"
                " needed, as for redundant power feeds, confirm that with:"
                f" cluster node set {node.name} --private {FENCE_TOGETHER}={shlex.quote(all_names)}"
            )
            yield warning, remedy
