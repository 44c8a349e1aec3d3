"""The databases of a group, and how its programs log in to them."""

from __future__ import annotations

from dataclasses import dataclass, field

from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.state.resources.connections import HOST, PASSWORD, PORT, with_connections
from clussvc.state.resources.databases import ApplicationDatabase, databases_of


@dataclass(frozen=True, slots=True, kw_only=True)
class Login:
    """The application's own access to a database."""

    engine: str
    database: str
    role: str
    password: str = field(repr=False)
    host: str
    port: int


def enabled_databases(config: Config, group: Group) -> list[ApplicationDatabase]:
    """Return the databases that belong into the group's backups."""
    return [database for database in databases_of(config, group) if database.resource.enabled]


def engine_of(database: ApplicationDatabase) -> str:
    """Return the kind of server, such as ``postgresql``."""
    return database.resource.type.split()[0].casefold()


def logins_of(config: Config, group: Group) -> list[Login]:
    """Return the logins to the databases that are set to online."""
    return [_login(config, known) for known in enabled_databases(config, group) if known.resource.persistent_state]


def _login(config: Config, database: ApplicationDatabase) -> Login:
    values = with_connections(config, database.resource, database.resource.effective_private)
    return Login(
        engine=engine_of(database),
        database=database.name,
        role=database.role,
        password=str(values.get(PASSWORD, "")),
        host=str(values.get(HOST, "")),
        port=int(str(values.get(PORT, 0))),
    )
