"""The databases of applications: resources that stand for one database and its role on a replicated server."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.resource_type import stands_for
from clussvc.state.resources.known_types import type_of

DATABASE_KIND: Final = "Database"
"""What such a type declares in ``stands_for``."""
SERVER: Final = "Server"
NAME: Final = "Name"
ROLE: Final = "Role"


@dataclass(frozen=True, slots=True, kw_only=True)
class ApplicationDatabase:
    """One database that a group uses."""

    resource: Resource
    name: str
    """The name of the database in the server."""
    role: str
    server: str
    """The name of the group with the server's primary."""
    primary: Resource | None
    """The primary resource, whose type is the kind of server. None if that group has none."""


def is_database(config: Config, resource: Resource) -> bool:
    """Return whether the resource stands for a database."""
    return stands_for(type_of(config, resource), DATABASE_KIND)


def databases_of(config: Config, group: Group) -> list[ApplicationDatabase]:
    """Return the databases that a group declares."""
    members = config.resources_of(group.id)
    return [database_of(config, member) for member in members if is_database(config, member)]


def database_of(config: Config, resource: Resource) -> ApplicationDatabase:
    """Describe the database of such a resource, by the values that are in effect."""
    values = resource.effective_private
    name = str(values.get(NAME, ""))
    server = str(values.get(SERVER, ""))
    role = str(values.get(ROLE) or name)
    primary = primary_in(config, server)
    return ApplicationDatabase(resource=resource, name=name, role=role, server=server, primary=primary)


def primary_in(config: Config, group_name: str) -> Resource | None:
    """Return the primary resource of the server in a group. A replicated disk is no server."""
    group = config.group_named(group_name)
    for member in config.resources_of(group.id) if group else ():
        info = type_of(config, member)
        if info.leads and info.resource_class != "Storage":
            return member
    return None
