"""The exports of an NFS Share or a Kernel NFS Share, with the clients of each, however they are spelled."""

from __future__ import annotations

import posixpath
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from clussvc.resources.types.shares.nfs.access import Level, Rule, from_exports, parse_flavors
from clussvc.resources.types.shares.nfs.common import access_of, items, kernel_rules
from clussvc.resources.types.shares.nfs.properties import shares
from clussvc.state.hooks.results import Violation
from clussvc.state.hooks.views import ResourceView, Values

GANESHA, KERNEL = "NFS Share", "Kernel NFS Share"
_OWN_LISTS: Final = {GANESHA: "ShareAccess", KERNEL: "Clients"}


@dataclass(frozen=True, slots=True, kw_only=True)
class ExportedDirectory:
    """One export. Its name has no slash at either end, and its path may be relative to the disk."""

    name: str
    path: str
    rules: tuple[Rule, ...]
    has_list: bool
    """Whether a property names its clients. Otherwise all of them can write."""

    @property
    def is_writable(self) -> bool:
        """Whether any client can write."""
        return any(rule.rights.level is Level.WRITE for rule in self.rules)


def exports_of(type_name: str, values: Values) -> list[ExportedDirectory]:
    """Return the exports that have a directory. There are none if a list is invalid, because no server starts then."""
    try:
        return [*_exports(type_name, values)]
    except ValueError:
        return []


def open_exports(server: ResourceView) -> Iterator[Violation]:
    """Yield the exports that do not name their clients. One stays the same while it keeps its name or its path."""
    for export in exports_of(server.type, server.values):
        if not export.has_list:
            yield Violation(
                code="share-open",
                keys=(f"{server.id} name {export.name}", f"{server.id} path {export.path}"),
                summary=f"{server.name} exports /{export.name} to every client for writing, because it has no list.",
                remedy=f"Name its clients in Access or {_OWN_LISTS[server.type]}, as in Access=192.0.2.0/24,grant,C, "
                "or write Access=Everyone,grant,C.",
            )


def _exports(type_name: str, values: Values) -> Iterator[ExportedDirectory]:
    flavors = parse_flavors(items(values, "SecurityFlavors")) or ("sys",)
    own_lists = {}
    for item in filter(None, items(values, "ShareAccess")):
        written, *entries = item.split()
        own_lists[written.strip("/")] = from_exports(" ".join(entries), flavors)
    general = kernel_rules(values) if type_name == KERNEL else access_of(values, flavors)
    has_general_list = bool(items(values, "Access") or values.get("Clients"))
    for written, path in shares(values):
        name = written.strip("/")
        if path and (written or type_name == KERNEL):
            yield ExportedDirectory(
                name=name,
                path=posixpath.normpath(path),
                rules=own_lists.get(name, general),
                has_list=has_general_list or name in own_lists,
            )
