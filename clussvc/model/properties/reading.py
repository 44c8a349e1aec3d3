"""The kind of an object of the configuration, and the values of its common properties."""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.objects.groups import Group
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.properties.common import PROPERTIES, PropertyDef
from clussvc.model.properties.conversion import display_value
from clussvc.model.resources.resource_type import TypeDeclaration


def common_values(
    obj: Config | Node | Group | Resource | FenceDevice | Network | TypeDeclaration,
) -> list[tuple[PropertyDef, PropertyValue]]:
    """Return all common properties of an object with their current values, in listing order."""
    return [(known, display_value(known, getattr(obj, known.attribute))) for known in PROPERTIES[kind_of(obj)]]


def kind_of(obj: Config | Node | Group | Resource | FenceDevice | Network | TypeDeclaration) -> str:
    """Return the kind of an object: cluster, node, group, resource, fence, network or resourcetype."""
    if isinstance(obj, Config):
        return "cluster"
    kinds: dict[type, str] = {
        Node: "node",
        Group: "group",
        Resource: "resource",
        FenceDevice: "fence",
        Network: "network",
        TypeDeclaration: "resourcetype",
    }
    return kinds[type(obj)]
