"""A request to run a server's own configuration checker on property values."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from clussvc.model.monitoring import PropertyValue, ProviderSpec

CANNOT_CHECK: Final = "cannot-check"
"""The error code of a checker that could not judge the values. They are accepted with a note."""
INTERFACE_PROPERTIES: Final[Mapping[str, tuple[str, ...]]] = {
    "IP Address": ("Network",),
    "IPv6 Address": ("Network",),
    "Network Load Balancing": ("Interface", "HostInterfaces"),
}
"""The types whose checkers look for a network interface, so that each node has its own answer."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ConfigCheck:
    """What the entry point ``check_config`` of a type is given."""

    type: str
    name: str
    """The name of the resource, which may not exist yet."""
    values: Mapping[str, PropertyValue]
    """All private properties, with the defaults filled in."""
    changed: tuple[str, ...] = ()
    """The names that are being set; empty when stored values are validated."""
    providers: tuple[ProviderSpec, ...] = ()
    online: bool = False
    """The resource is running on the node that checks."""
    node: str = ""
    """The name of the node that checks."""

    @property
    def is_needless(self) -> bool:
        """Whether it concerns an interface and there is nothing to check, so that no process need be started.

        Validation has the entry point ``ready`` for stored values. An offline address may await its subnet.
        """
        named = any(self.values.get(name) for name in INTERFACE_PROPERTIES.get(self.type, ()))
        return self.type in INTERFACE_PROPERTIES and not (self.changed and (self.online or named))
