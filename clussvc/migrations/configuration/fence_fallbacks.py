"""Conversion of the fence devices of releases up to 0.2.0, which tried devices with the same Order one after the other.

Distinct values of Order mean the same in every release. docs/decisions/migrations.md explains why they are assigned
only with proof. The functional level is no proof, because 0.3.0 used the new meaning at level 1 too.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from clussvc.model.config import Config
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.records import Record
from clussvc.model.reports import Severity
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.state.nodes.fence_levels import confirmed_names, order_questions
from clussvc.state.result import Accepted, event_records

ORDER_MAX: Final = 1_000
MARKER_TYPE: Final = "generic script"
"""A built-in type of version 1 in 0.2.0. A node of any later release registered a higher version when it came up."""
BECAUSE: Final = "devices with the same Order were fallbacks up to release 0.2.0"


def keep_fallbacks(config: Config, installed: Sequence[TypeDeclaration]) -> Accepted:
    """Give each fallback its own Order if no release after 0.2.0 has run in the cluster, and otherwise warn."""
    records: list[Record] = []
    devices = dict(config.fence_devices)
    for node in config.nodes.values() if _comes_from_0_2_0(config, installed) else ():
        for device in () if confirmed_names(node) else _distinct_orders(config.fence_devices_of(node.id)):
            devices[device.id] = device
            message = f"Fence device {device.name} now has Order {device.order}, so that it remains a fallback."
            records += event_records("fence.properties", message, kind="fence", subject=device.name, because=BECAUSE)
    config = replace(config, fence_devices=devices)
    for warning, remedy in order_questions(config) if config.level <= 1 else ():
        records += event_records(
            "fence.order-unconfirmed",
            f"{warning} {remedy}",
            kind="cluster",
            subject=config.name,
            because=BECAUSE,
            severity=Severity.WARNING,
        )
    return Accepted(config=config, records=tuple(records))


def _comes_from_0_2_0(config: Config, installed: Sequence[TypeDeclaration]) -> bool:
    marker = config.types.get(MARKER_TYPE)
    if config.level != 1 or marker is None or marker.declaration.version != 1:
        return False
    # A type package that hung on import kept a node from registering anything.
    registered = (known.declaration for known in config.types.values())
    return not any(info.package for info in (*installed, *registered))


def _distinct_orders(devices: Sequence[FenceDevice]) -> Iterator[FenceDevice]:
    """Yield the devices that must change for Order to rise strictly along a node's devices."""
    order = -1
    for position, device in enumerate(devices, start=1):
        remaining = len(devices) - position
        order = min(max(device.order, order + 1), ORDER_MAX - remaining)
        if order != device.order:
            yield replace(device, order=order)
