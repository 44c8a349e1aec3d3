"""What a resource depends on, as its type or script sees it."""

from __future__ import annotations

from collections.abc import Sequence

from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import PropertyValue, ProviderSpec, ResourceSpec
from clussvc.resources.monitor.property_bag import PropertyView


class Provider:
    """Its properties can be read as attributes, too: ``resource.provider("IP Address").Address``."""

    def __init__(self, spec: ProviderSpec) -> None:
        self.name = spec.name
        self.type = spec.type
        self.properties = PropertyView(spec.private)

    def __getattr__(self, name: str) -> PropertyValue:
        if name != "properties" and name in self.properties:
            return self.properties[name]
        known = ", ".join(self.properties) if name != "properties" else ""
        raise AttributeError(f"the {self.type} {self.name!r} has no property {name!r}; it has {known or 'none'}")


def providers_in(spec: ResourceSpec, type_name: str) -> tuple[Provider, ...]:
    """Those of that type, the nearest first; then those that stand for it: IPv6 Address for IP Address."""
    folded = type_name.casefold()
    exactly = [each for each in spec.providers if each.type.casefold() == folded]
    others = [each for each in spec.providers if each.stands_for.casefold() == folded and each not in exactly]
    return tuple(map(Provider, exactly + others)) if folded else ()


def provider_in(spec: ResourceSpec, type_name: str) -> Provider:
    """The nearest of that type. Raises ClusterError(``no-provider``)."""
    found: Sequence[Provider] = providers_in(spec, type_name)
    if not found:
        raise ClusterError(
            "no-provider",
            f"{spec.name!r} depends on no resource of type {type_name}, directly or through others:"
            f' add one with cluster res "{spec.name}" /adddep:NAME',
        )
    return found[0]
