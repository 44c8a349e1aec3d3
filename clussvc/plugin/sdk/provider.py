"""Providers: the resources that a resource depends on, as its type or script sees them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import cast

from clussvc.model.aliases import resolve_alias
from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue, ProviderSpec, ResourceSpec
from clussvc.model.suggestions import command
from clussvc.plugin.sdk.property_bag import PropertyView


class ProviderHandle:
    """One provider. Its properties are also attributes: ``resource.provider("IP Address").Address``."""

    def __init__(self, spec: ProviderSpec) -> None:
        self.name = spec.name
        self.type = spec.type
        self.properties = cast("Mapping[str, PropertyValue]", PropertyView(spec.private))

    def __getattr__(self, name: str) -> PropertyValue:
        if name != "properties" and name in self.properties:
            return self.properties[name]
        known = ", ".join(self.properties) if name != "properties" else ""
        raise AttributeError(f"the {self.type} {self.name!r} has no property {name!r}; it has {known or 'none'}")


def providers_in(spec: ResourceSpec, type_name: str) -> tuple[ProviderHandle, ...]:
    """Return the providers of a type, nearest first, followed by substitutes such as IPv6 Address for IP Address."""
    folded = resolve_alias(type_name, {each.type.casefold() for each in spec.providers}).casefold()
    exactly = [each for each in spec.providers if each.type.casefold() == folded]
    others = [each for each in spec.providers if each.stands_for.casefold() == folded and each not in exactly]
    return tuple(map(ProviderHandle, exactly + others)) if folded else ()


def provider_in(spec: ResourceSpec, type_name: str) -> ProviderHandle:
    """Return the nearest provider of a type. Raises ClusterError(``no-provider``)."""
    found: Sequence[ProviderHandle] = providers_in(spec, type_name)
    if not found:
        raise ClusterError(
            "no-provider",
            f"{spec.name!r} depends on no resource of type {type_name}, directly or through others:"
            f" add one with {command('resource', 'add-dependency', spec.name)} NAME",
        )
    return found[0]
