"""What the service knows about the types of the packages on this node. It never imports them."""

from __future__ import annotations

import contextlib
import os
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from clussvc.model.errors import ClusterError
from clussvc.model.resources.resource_type import TypeFault
from clussvc.plugin.sdk.catalogue import PackageType

Stamp = tuple[int, ...]


def installation_stamp() -> Stamp:
    """Return a value that changes when pip installs, upgrades or removes any package."""
    times = []
    # The first entry is the working directory, or that of the program.
    for directory in (*os.environ.get("PYTHONPATH", "").split(os.pathsep), *sys.path[1:]):
        with contextlib.suppress(OSError):
            times.append(os.stat(directory).st_mtime_ns)
    return tuple(times)


@dataclass(frozen=True, slots=True, kw_only=True)
class Inventory:
    """The result of one inspection. The keys are the case-folded names of types."""

    stamp: Stamp = ()
    types: Mapping[str, PackageType] = field(default_factory=dict)
    faults: Mapping[str, TypeFault] = field(default_factory=dict)


class Packages:
    """The latest inventory, which the inspectors of a service share. It spares them requests that would fail or do
    nothing.
    """

    def __init__(self) -> None:
        self.inventory = Inventory()
        self.on_change: Callable[[], None] = lambda: None

    def store(self, inventory: Inventory) -> None:
        """Replace the inventory."""
        self.inventory = inventory
        self.on_change()

    def current(self) -> Inventory:
        """Return the inventory, or an empty one if packages have been installed since."""
        inventory = self.inventory
        return inventory if inventory.stamp == installation_stamp() else Inventory()

    def require_usable(self, type_name: str) -> None:
        """Raise ClusterError(``type-broken``) if the type is known to be broken, for example to hang on import."""
        if fault := self.current().faults.get(type_name.casefold()):
            raise ClusterError("type-broken", f"the resource type {type_name!r} {fault.reason}; {fault.remedy}")

    def may_define(self, type_name: str, method: str) -> bool:
        """Return False if the type is known not to override this method."""
        known = self.current().types.get(type_name.casefold())
        return known is None or method in known.methods

    def defines(self, type_name: str, member: str) -> bool:
        """Return whether the type was last seen to override this member of the base class."""
        known = self.inventory.types.get(type_name.casefold())
        return known is not None and member in known.methods
