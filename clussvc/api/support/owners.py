"""The requests that all objects with properties have in common, for code that handles any kind of them."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, NamedTuple

from clussvc.api.requests import Change, Plain, Query
from clussvc.api.support.arguments import Assigned

if TYPE_CHECKING:
    from clussvc.api.results.objects import PropertyRow

OBJECT_OF_KIND = {
    "cluster": "Cluster",
    "node": "Node",
    "group": "Group",
    "resource": "Resource",
    "fence": "Fence",
    "network": "Network",
    "netinterface": "NetInterface",
    "resourcetype": "ResourceType",
}
"""The API object for each kind of object."""


class Owner(NamedTuple):
    """An object with properties. ``names`` is empty for the cluster, and has a node and a network for an interface.

    In a query, a name of None stands for all objects of the kind.
    """

    kind: str
    names: tuple[str | None, ...] = ()

    @staticmethod
    def of(kind: str, name: str | None = None) -> Owner:
        """Return the object of that kind and name."""
        return Owner(kind, () if kind == "cluster" else (name,))

    def status(self) -> Query[list[Plain]]:
        """Query the status rows."""
        return Query(OBJECT_OF_KIND[self.kind], "status", self.names, {})

    def properties(self, *, private: bool) -> Query[list[PropertyRow]]:
        """Query the common or the private properties."""
        return Query(OBJECT_OF_KIND[self.kind], "private" if private else "properties", self.names, {})

    def set(self, assigned: Iterable[Assigned], reset: Iterable[str] = (), *, private: bool) -> Change:
        """Set and reset common or private properties."""
        method = "set_private" if private else "set_properties"
        return Change(OBJECT_OF_KIND[self.kind], method, (*self.names, [*assigned], [*reset]), {})

    def rename(self, new_name: str) -> Change:
        """Rename the object."""
        return Change(OBJECT_OF_KIND[self.kind], "rename", (*self.names, new_name), {})
