"""How programs get the connection to their databases: variables, and placeholders such as ``$(shop.password)``.

The values are derived whenever a program or a hook starts. A password is therefore stored only in its database's
resource, and neither an export nor a revision of the program contains it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final
from urllib.parse import quote

from clussvc.model.config import Config
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.resource_type import TypeDeclaration, claimed, complete_private
from clussvc.model.user_input.config_files import FILES, SECRET_FILES, parse_item
from clussvc.model.user_input.programs import DATABASES, ENVIRONMENT, SECRET_ENVIRONMENT
from clussvc.state.resources.databases import NAME, ROLE, SERVER, database_of, is_database
from clussvc.state.resources.known_types import type_of

Values = Mapping[str, PropertyValue]

HOST: Final = "Host"
PORT: Final = "Port"
PASSWORD: Final = "Password"  # noqa: S105
VARIABLES: Final = "Variables"
URL_SCHEME: Final = "UrlScheme"

FIELDS: Final = ("host", "port", "name", "user", "password", "url")
SECRET_FIELDS: Final = ("password", "url")
PUBLIC_LISTS: Final = (ENVIRONMENT, FILES)
SECRET_LISTS: Final = (SECRET_ENVIRONMENT, SECRET_FILES)
_PLACEHOLDER: Final = re.compile(r"\$\(([\w-]{1,63})\.(\w{1,20})\)")


def takes_databases(info: TypeDeclaration) -> bool:
    """Return whether a type runs a program that can be given databases."""
    declared = info.property_named(DATABASES)
    return declared is not None and declared.refers_to == "resource"


def with_connections(config: Config, resource: Resource, values: Values) -> Values:
    """Return the values with which a resource runs: a database with its endpoint, a program with its connections."""
    if SERVER in values and is_database(config, resource):
        return {**_endpoint(config, resource), **values}
    if not values.get(DATABASES) or not takes_databases(type_of(config, resource)):
        return values
    databases = [*_databases_in_group(config, resource, _items(values, DATABASES))]
    connections = {str(database.get(NAME)): _connection(database) for database in databases}
    completed = dict(values)
    for name in (*PUBLIC_LISTS, *SECRET_LISTS):
        if name in values:
            items = _items(values, name)
            completed[name] = tuple(_substituted(item, connections, is_secret=name in SECRET_LISTS) for item in items)
    own = {item.partition("=")[0] for name in (ENVIRONMENT, SECRET_ENVIRONMENT) for item in _items(values, name)}
    variables: dict[str, tuple[str, str]] = {}
    for database in databases:
        connection = _connection(database)
        for item in _items(database, VARIABLES):
            variable, _, field = item.partition("=")
            if variable not in own and field in connection:
                # Every value in SecretEnvironment is masked wherever it occurs in the program's output.
                list_name = SECRET_ENVIRONMENT if field in SECRET_FIELDS else ENVIRONMENT
                variables.setdefault(variable, (list_name, f"{variable}={connection[field]}"))
    for name in (ENVIRONMENT, SECRET_ENVIRONMENT):
        added = [item for list_name, item in variables.values() if list_name == name]
        completed[name] = (*added, *_items(completed, name))
    return completed


def placeholders_in(values: Values) -> Iterator[tuple[str, str, str, bool]]:
    """Yield everything in a program that looks like a placeholder.

    Each is the property, the database, the field, and whether it is in a create-only file.
    """
    for name in (*PUBLIC_LISTS, *SECRET_LISTS):
        for item in _items(values, name):
            for database, field in _PLACEHOLDER.findall(item):
                yield name, database, field, name in (FILES, SECRET_FILES) and _is_create_only(item)


def _is_create_only(item: str) -> bool:
    try:
        return parse_item(item).create_only
    except ValueError:
        return False  # The type's own check reports that.


def _databases_in_group(config: Config, program: Resource, names: tuple[str, ...]) -> Iterator[Values]:
    """Yield the values of the named databases. A program never gets the password of another group."""
    members = {member.instance_of or member.id: member for member in config.resources_of(program.group)}
    for name in names:
        named = config.resource_named(name)
        member = members.get(named.id) if named else None
        if member is not None and is_database(config, member):
            own = complete_private(type_of(config, member), member.effective_private)
            yield {**_endpoint(config, member), **own, ROLE: database_of(config, member).role}


def _endpoint(config: Config, resource: Resource) -> dict[str, PropertyValue]:
    """Return the port of a database's server, and its address if it has exactly one."""
    primary = database_of(config, resource).primary
    if primary is None:
        return {}
    endpoint: dict[str, PropertyValue] = {}
    replica = config.resource_named(str(primary.private.get(type_of(config, primary).leads, "")))
    if replica is not None:
        endpoint[PORT] = complete_private(type_of(config, replica), replica.private).get(PORT, 0)
    addresses = []
    for member in config.resources_of(primary.group):
        claims = claimed(type_of(config, member), member.effective_private)
        addresses += [text for claim, text in claims if claim.kind == "address"]
    if len(addresses) == 1:
        endpoint[HOST] = addresses[0]
    return endpoint


def _connection(database: Values) -> dict[str, str]:
    host, port, name, user, password = (str(database.get(key, "")) for key in (HOST, PORT, NAME, ROLE, PASSWORD))
    authority = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    url = f"{database.get(URL_SCHEME, '')}://{user}:{quote(password, safe='')}@{authority}/{name}"
    return {"host": host, "port": port, "name": name, "user": user, "password": password, "url": url}


def _substituted(item: str, connections: Mapping[str, Mapping[str, str]], *, is_secret: bool) -> str:
    def value_of(placeholder: re.Match[str]) -> str:
        database, field = placeholder.groups()
        if field in SECRET_FIELDS and not is_secret:
            return placeholder[0]
        return connections.get(database, {}).get(field, placeholder[0])

    return _PLACEHOLDER.sub(value_of, item)


def _items(values: Values, name: str) -> tuple[str, ...]:
    value = values.get(name)
    return value if isinstance(value, tuple) else ()
