"""Events that several kinds of object have: set properties, a new name, and maintenance mode."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from clussvc.model.facts.changes.audit import Signed
from clussvc.model.facts.fact import Fact
from clussvc.model.security.mask import MASK
from clussvc.model.service_log.lines import format_duration, format_time


class ValueSet(Fact, code="value-set"):
    """A property has a new value. Secrets are masked, and long values are truncated."""

    name: str
    old: int | str | None = None
    new: int | str | None = None
    in_units: bool = False
    """A common property is shown with its unit, as the Linux-style commands do."""

    def wording(self) -> str:
        if self.new is None:
            return f"{self.name} removed (it was {self.old!r})"
        if self.old == self.new == MASK:
            return f"{self.name} changed (secret)"
        if self.in_units:
            from clussvc.model.properties.common import in_difference

            return f"{self.name} from {in_difference(self.name, self.old)} to {in_difference(self.name, self.new)}"
        return f"{self.name} to {self.new!r}" if self.old is None else f"{self.name} from {self.old!r} to {self.new!r}"


class PropertiesSet(Fact):
    """Properties of an object were set."""

    kind: str
    object: str
    names: tuple[str, ...]
    values: tuple[ValueSet, ...] = ()
    """The values that have changed. The audit trail adds them."""

    def wording(self) -> str:
        kind = {"resourcetype": "resource type", "fence": "fence device"}.get(self.kind, self.kind)
        return f"Properties of {kind} {self.object} were set: {', '.join(self.values or self.names) or 'nothing'}."


class ClusterPropertiesSet(PropertiesSet, code="cluster.properties"):
    """Properties of the cluster were set."""

    kind: str = "cluster"


class NodePropertiesSet(PropertiesSet, code="node.properties"):
    """Properties of a node were set."""

    kind: str = "node"


class GroupPropertiesSet(PropertiesSet, code="group.properties"):
    """Properties of a group were set."""

    kind: str = "group"


class ResourcePropertiesSet(PropertiesSet, code="resource.properties"):
    """Properties of a resource were set."""

    kind: str = "resource"


class NetworkPropertiesSet(PropertiesSet, code="network.properties"):
    """Properties of a network were set."""

    kind: str = "network"


class TypePropertiesSet(PropertiesSet, code="type.properties"):
    """Properties of a resource type were set."""

    kind: str = "resourcetype"


class FenceDevicePropertiesSet(PropertiesSet, code="fence.properties"):
    """Properties of a fence device were set."""

    kind: str = "fence"


class Renamed(Fact):
    """An object was renamed."""

    kind: str
    old: str
    new: str

    def wording(self) -> str:
        return f"The {self.kind} {self.old} was renamed to {self.new}."


class ClusterRenamed(Renamed, code="cluster.renamed"):
    """The cluster was renamed."""

    kind: str = "cluster"


class NodeRenamed(Renamed, code="node.renamed"):
    """A node was renamed."""

    kind: str = "node"


class GroupRenamed(Renamed, code="group.renamed"):
    """A group was renamed."""

    kind: str = "group"


class ResourceRenamed(Renamed, code="resource.renamed"):
    """A resource was renamed."""

    kind: str = "resource"


class NetworkRenamed(Renamed, code="network.renamed"):
    """A network was renamed."""

    kind: str = "network"


RENAMED: Final[dict[str, type[Renamed]]] = {
    "cluster": ClusterRenamed,
    "node": NodeRenamed,
    "group": GroupRenamed,
    "resource": ResourceRenamed,
    "network": NetworkRenamed,
}


class Changed(Fact):
    """Values of an object were changed by an update that has no event of its own."""

    object: str

    def wording(self) -> str:
        return f"{self.object} was changed."


class ClusterValuesChanged(Changed, code="cluster.changed"):
    """Values of the cluster were changed."""


class NodeValuesChanged(Changed, code="node.changed"):
    """Values of a node were changed."""


class GroupValuesChanged(Changed, code="group.changed"):
    """Values of a group were changed."""


class ResourceValuesChanged(Changed, code="resource.changed"):
    """Values of a resource were changed."""


class NetworkValuesChanged(Changed, code="network.changed"):
    """Values of a network were changed."""


class TypeValuesChanged(Changed, code="resourcetype.changed"):
    """Values of a resource type were changed."""


class FenceDeviceValuesChanged(Changed, code="fence.changed"):
    """Values of a fence device were changed."""


CHANGED: Final[dict[str, type[Changed]]] = {
    "cluster": ClusterValuesChanged,
    "node": NodeValuesChanged,
    "group": GroupValuesChanged,
    "resource": ResourceValuesChanged,
    "network": NetworkValuesChanged,
    "resourcetype": TypeValuesChanged,
    "fence": FenceDeviceValuesChanged,
}


class InMaintenance(Fact, code="in-maintenance"):
    """The cluster takes no automatic action, because of maintenance mode."""

    kind: str
    object: str
    until_ms: int
    left_ms: int = 0

    def wording(self) -> str:
        left = f" (about {format_duration(self.left_ms)} more)" if self.left_ms >= 120_000 else ""
        return f"the {self.kind} {self.object} is in maintenance mode until {format_time(self.until_ms)}{left}"


class MaintenanceSet(Fact):
    """Maintenance mode has begun, was extended, or has ended."""

    kind: str
    object: str
    has_ended: bool = False
    until_ms: int = 0
    left_ms: int = 0

    def wording(self) -> str:
        if self.has_ended:
            return f"The {self.kind} {self.object} is no longer in maintenance mode."
        left = f" (about {format_duration(self.left_ms)} more)" if self.left_ms >= 120_000 else ""
        return f"The {self.kind} {self.object} is in maintenance mode until {format_time(self.until_ms)}{left}."


class ClusterMaintenanceSet(MaintenanceSet, code="cluster.hold"):
    """Maintenance mode of the cluster has begun, was extended, or has ended."""

    kind: str = "cluster"


class NodeMaintenanceSet(MaintenanceSet, code="node.hold"):
    """Maintenance mode of a node has begun, was extended, or has ended."""

    kind: str = "node"


class GroupMaintenanceSet(MaintenanceSet, code="group.hold"):
    """Maintenance mode of a group has begun, was extended, or has ended."""

    kind: str = "group"


MAINTENANCE_SET: Final[dict[str, type[MaintenanceSet]]] = {
    "cluster": ClusterMaintenanceSet,
    "node": NodeMaintenanceSet,
    "group": GroupMaintenanceSet,
}


class MaintenanceExpired(Fact, code="maintenance-expired"):
    """The time that was set for maintenance mode is over."""

    def wording(self) -> str:
        return "the maintenance period expired"


def with_values(message: str, change: Callable[[ValueSet], ValueSet]) -> str:
    """Return the message of an event with ``change`` applied to its values. The same object if that changes nothing."""
    if isinstance(message, Signed):
        event = with_values(message.event, change)
        return message if event is message.event else message.with_fields(event=event)
    if isinstance(message, PropertiesSet):
        values = tuple(map(change, message.values))
        return message if values == message.values else message.with_fields(values=values)
    return message
