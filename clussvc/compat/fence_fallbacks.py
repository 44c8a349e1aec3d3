"""Migration of the fence devices of release 0.2.0, which tried devices with the same Order one after the other.

Distinct values of Order mean the same in every release. docs/decisions/fencing.md explains why they are assigned only
with proof. The functional level is no proof, because 0.3.0 uses the new meaning at level 1 too.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from clussvc.global_update.updates import Batch, RegisterType, SetFenceDeviceProperties
from clussvc.membership.fence_levels import confirmed_names
from clussvc.model.config import Config, FenceDevice
from clussvc.model.resources.resource_type import TypeDeclaration

ORDER_MAX: Final = 1_000
MARKER_TYPE: Final = "generic script"
"""A built-in type of version 1 in 0.2.0. A node of any later release registers a higher version when it comes up."""


def keep_fallbacks(config: Config, installed: Sequence[TypeDeclaration]) -> Batch | None:
    """Return the update that gives each fallback its own Order, if no release after 0.2.0 has run in the cluster."""
    old = config.types.get(MARKER_TYPE)
    new = next((each for each in installed if each.name.casefold() == MARKER_TYPE), None)
    if config.level != 1 or old is None or new is None or old.declaration.version != 1:
        return None
    # A type package that hangs on import keeps a node from registering anything.
    registered = (each.declaration for each in config.types.values())
    if any(each.package for each in (*installed, *registered)):
        return None
    changes: list[SetFenceDeviceProperties] = []
    for node in config.nodes.values():
        if not confirmed_names(node):
            changes += _distinct_orders(config.fence_devices_of(node.id))
    if not changes:
        return None
    # Registering the old declaration changes nothing, but is refused once any node has registered a newer one.
    precondition = RegisterType(declaration=old.declaration)
    return Batch(updates=(precondition, *changes, RegisterType(declaration=new)), whole=True)


def _distinct_orders(devices: Sequence[FenceDevice]) -> Iterator[SetFenceDeviceProperties]:
    """Yield the changes that make Order rise strictly along a node's devices."""
    order = -1
    for position, device in enumerate(devices, start=1):
        remaining = len(devices) - position
        order = min(max(device.order, order + 1), ORDER_MAX - remaining)
        if order != device.order:
            yield SetFenceDeviceProperties(device=device.id, common={"Order": order})
