"""A request to run a server's own configuration checker on property values."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from clussvc.model.monitor_messages import PropertyValue, ProviderSpec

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
    """The argument of a type's ``check_config`` entry point."""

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
    def can_be_skipped(self) -> bool:
        """Whether this is an interface check with nothing to check, so that no process has to be started.

        Validation checks stored values with the ``ready`` entry point instead. An offline address may belong to a
        subnet that does not exist yet.
        """
        named = any(self.values.get(name) for name in INTERFACE_PROPERTIES.get(self.type, ()))
        return self.type in INTERFACE_PROPERTIES and not (self.changed and (self.online or named))
