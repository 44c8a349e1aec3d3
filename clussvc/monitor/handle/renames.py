"""Tells the rename of an object that a property names from a change of that property, which may need a restart."""

from __future__ import annotations

from clussvc.model.monitor_messages import PropertyValue, ResourceSpec
from clussvc.plugin.sdk.property_bag import PropertyView


class Renames:
    """The ids that the references of one resource stood for when it got them."""

    def __init__(self) -> None:
        self._ids: dict[tuple[str, PropertyValue | None], PropertyValue] = {}
        """By property and value, for the values in use and those of the last two specifications."""
        self._latest: dict[tuple[str, PropertyValue | None], PropertyValue] = {}

    def receive(self, spec: ResourceSpec, in_use: PropertyView) -> None:
        """Record the ids of a specification. Those of the previous one stay, because it may be being reloaded."""
        used = {(name, value): ids for (name, value), ids in self._ids.items() if in_use.get(name) == value}
        previous = self._latest
        self._latest = {(name, spec.private.get(name)): ids for name, ids in spec.reference_ids.items()}
        self._ids = used | previous | self._latest

    def renamed_in(self, spec: ResourceSpec, in_use: PropertyView) -> list[str]:
        """Return the properties that have other names in the specification, but mean the same objects."""
        changed = (name for name in spec.reference_ids if spec.private.get(name) != in_use.get(name))
        return [name for name in changed if self._ids.get((name, in_use.get(name))) == spec.reference_ids[name]]
