"""Property listings and private property changes that several handlers share."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from clussvc.admin.handlers.base import raise_if_refused
from clussvc.admin.values import common_changes, private_changes
from clussvc.admin.views import dto
from clussvc.api.requests import plain
from clussvc.api.support.arguments import Assigned
from clussvc.model.config import Config
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.objects.groups import Group
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.properties.reading import common_values, kind_of
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.state.secret_values import Holder, shown_private

if TYPE_CHECKING:
    from clussvc.api.results.objects import PropertyRow


def without_instances[Thing: (Group, Resource)](items: Iterable[Thing]) -> list[Thing]:
    """Return the groups or resources that administrators created, without the instances derived from them."""
    return [item for item in items if item.instance_of is None]


def common_rows(objects: Iterable[Node | Group | Resource | FenceDevice | Network]) -> list[PropertyRow]:
    """Return one row for each common property of these objects."""
    return [
        {**dto.property_of(definition, value), "object": one.name}
        for one in objects
        for definition, value in common_values(one)
    ]


def private_rows(config: Config, holder: Holder, owner: str = "") -> list[PropertyRow]:
    """Return one row for each private property, with secrets masked. ``owner`` is the object's name in the listing."""
    rows: list[PropertyRow] = []
    for name, shown in shown_private(config, holder).items():
        stored = holder.private[name]
        kind = "D" if isinstance(stored, int) else "S" if isinstance(stored, str) else "M"
        rows.append({"name": name, "kind": kind, "read_only": False, "value": plain(shown), "object": owner})
    return rows


def private_changes_of(
    owner: Config | Node | Group | Network, assigned: list[Assigned], reset: list[str]
) -> dict[str, Any]:
    """Convert assignments to private property changes. Raises Refused."""
    marked = [] if isinstance(owner, Network) else [each.casefold() for each in owner.secret_properties]
    label = f"{kind_of(owner)} {owner.name!r}"
    of_cluster = isinstance(owner, Config)
    return raise_if_refused(private_changes(label, owner.private, None, assigned, reset, marked, of_cluster=of_cluster))


def common_changes_of(
    owner: Config | Node | Group | Resource | FenceDevice | Network | TypeDeclaration,
    assigned: list[Assigned],
    reset: list[str],
) -> dict[str, Any]:
    """Convert assignments to common property changes. Raises Refused."""
    return raise_if_refused(common_changes(owner, assigned, reset))
