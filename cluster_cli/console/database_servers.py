"""The replicated database servers on which a group can have databases."""

from __future__ import annotations

from typing import TYPE_CHECKING

from clussvc import api
from clussvc.plugin.commands.session import Session
from clussvc.resources.manifests import PACKAGES
from clussvc.state.resources.connections import PORT

if TYPE_CHECKING:
    from clussvc.api.results.health import GroupReport


def server_groups(session: Session) -> list[str]:
    """Return the names of the groups that have the primary of such a server."""
    types = _server_types()
    groups = {row["group"] for row in session.call(api.resource.status()) if row["type"].casefold() in types}
    return [name for name in sorted(groups) if _is_server(session.call(api.group.health(name)))]


def server_port(session: Session, group: GroupReport) -> int | None:
    """Return the TCP port for the clients of the group's server, or None if the group has no server."""
    if not _is_server(group):
        return None
    types = _server_types()
    for replica in session.call(api.group.health(group["replica_group"]))["resources"]:
        if replica["type"].casefold() not in types:
            continue
        (declaration,) = session.call(api.resource_type.types(replica["type"]))
        values = {known["name"]: known["default"] for known in declaration["private"]}
        values |= {row["name"]: row["value"] for row in session.call(api.resource.private(replica["name"]))}
        if isinstance(port := values.get(PORT), int):
            return port
    return None


def _is_server(group: GroupReport) -> bool:
    if not group["replica_group"]:
        return False
    return not _server_types().isdisjoint(resource["type"].casefold() for resource in group["resources"])


def _server_types() -> set[str]:
    return {name.casefold() for manifest in PACKAGES.manifests() if manifest.database_type for name in manifest.types}
