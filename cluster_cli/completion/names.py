"""The names that can be completed. Those of objects come from the cluster, if it answers promptly."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final

from clussvc import api
from clussvc.admin.client import ClusterClient, CommandRefused, connect
from clussvc.api.requests import Query, R
from clussvc.api.support.owners import Owner
from clussvc.model.errors import ClusterError
from clussvc.plugin.commands.session import CommandFailed
from clussvc.resources.manifests import PACKAGES

TIMEOUT_S: Final = 1.0

_SERVED: Final = ("cluster", "node", "group", "resource", "network", "fence")
_SYNONYMS: Final = {"device": "fence", "resourcetype": "type"}
_PATHS: Final = ("file", "directory", "path", "place")


class FileNames(Exception):
    """The word is a path, which the shell completes best."""


class Names:
    """A source of names, with one connection that is opened on first use."""

    def __init__(self, target: str | None, socket_path: str | None) -> None:
        self.target, self._socket_path = target, socket_path
        self._client: ClusterClient | None = None

    def close(self) -> None:
        """Close the connection."""
        if self._client is not None:
            self._client.close()

    def _query(self, query: Query[list[R]]) -> list[R]:
        try:
            self._client = self._client or connect(
                self.target, socket_path=self._socket_path, call_timeout_s=TIMEOUT_S, plain=True
            )
            return self._client.send(query)
        except ClusterError, CommandRefused:
            return []

    def of(self, kind: str) -> list[str]:
        """Return the names of one kind, as the help calls it. Raises FileNames for a path."""
        kind = _SYNONYMS.get(kind, kind)
        if kind in _PATHS:
            raise FileNames
        if kind == "object":
            return [name for each in ("group", "resource", "node", "network") for name in self.of(each)]
        if kind == "type":
            return [name for each in self._types() for name in (*each.get("aliases", ()), each["name"])]
        if kind == "template":
            return [each.name for each in _templates()]
        if kind in ("component", "part"):
            from clussvc.model.service_log.tracing import COMPONENTS

            return [*COMPONENTS, "off"]
        if kind in _SERVED and kind != "cluster":
            return [each["name"] for each in self._query(Owner(kind).status())]
        return []

    def _types(self) -> list[Any]:
        return self._query(api.resource_type.types())

    def common_properties(self, kind: str, *, writable: bool = True) -> list[str]:
        """Return the names of the common properties of a kind of object."""
        from clussvc.model.properties.common import PROPERTIES

        return [each.name for each in PROPERTIES.get(kind, ()) if not (writable and each.read_only)]

    def private_properties(self, kind: str, name: str | None, type_name: str | None = None) -> list[str]:
        """Return the private properties that an object has, or that its type or the product knows."""
        from clussvc.model.properties.settings import SETTINGS

        subject = () if kind == "cluster" else (name or "",)
        present = self._query(Owner(kind, subject).properties(private=True)) if kind in _SERVED and all(subject) else []
        if kind == "resource" and name and not type_name:
            type_name = next((each["type"] for each in self._query(api.resource.status(name))), None)
        declared = (
            known
            for each in (self._types() if type_name else ())
            if _is_among(type_name or "", (each["name"], *each.get("aliases", ())))
            for known in each["private"]
        )
        return [*SETTINGS.get(kind, ()), *(each["name"] for each in (*declared, *present))]

    def template_values(self, template: str) -> list[str]:
        """Return the names of the values that a template takes."""
        from clussvc.plugin.commands import templates

        try:
            return list(templates.Templates(PACKAGES).find(template).values)
        except CommandFailed:
            return []


def assignments(names: Iterable[str], prefix: str) -> list[str]:
    """Return ``NAME=`` for each name. Raises FileNames if the value that is being typed looks like a path."""
    if prefix.partition("=")[2].startswith(("/", ".", "~")):
        raise FileNames
    return [] if "=" in prefix else [f"{name}=" for name in names]


def _templates() -> list[Any]:
    from clussvc.plugin.commands import templates

    try:
        return templates.Templates(PACKAGES).current()
    except CommandFailed:
        return []


def _is_among(name: str, names: Iterable[str]) -> bool:
    return name.casefold() in map(str.casefold, names)
