"""The short form ``Databases``: a resource for each database, on which the group's programs depend."""

from __future__ import annotations

from typing import Final

from clussvc.admin.document import BadDocument
from clussvc.admin.document.draft import Draft, set_default
from clussvc.admin.document.layout import LEFT_OUT, TYPE, Plain
from clussvc.admin.document.planner import listed
from clussvc.admin.document.short_forms import ShortForm
from clussvc.model.resources.resource_type import TypeDeclaration, stands_for
from clussvc.model.resources.traits import ADDRESS_KIND, Capability
from clussvc.model.user_input.programs import DATABASES, DATABASES_LEVEL
from clussvc.state.constraints.dependencies import KINDS
from clussvc.state.resources.connections import HOST, takes_databases
from clussvc.state.resources.databases import NAME, SERVER, databases_of
from clussvc.state.resources.known_types import type_of

_EXAMPLE: Final = "as in 'Databases: {shop: SHOPDB}'"
_SOFT: Final = next(kind for kind in KINDS if not kind.firm and not kind.local).property_name


def _expand(draft: Draft, group: str, declared: object) -> None:
    if not isinstance(declared, dict):
        raise BadDocument(f"give the group of the server for each database, {_EXAMPLE}")
    if draft.config.level < DATABASES_LEVEL:
        remedy = "upgrade all nodes, then run 'cluster upgrade finish'"
        raise BadDocument(f"it needs functional level {DATABASES_LEVEL}; {remedy}")
    resources = [_add_database(draft, group, name, value) for name, value in declared.items()]
    for program, info in draft.members(group):
        if not resources or not takes_databases(info):
            continue
        kept = _kept_databases(draft, group, program)
        added = [resource for resource in resources if resource.casefold() not in map(str.casefold, kept)]
        chosen = listed(set_default(draft.parameters(group, program), DATABASES, [*kept, *added]))
        for resource in resources:
            if resource.casefold() in map(str.casefold, chosen):
                draft.depend(group, program, resource)


def _kept_databases(draft: Draft, group: str, program: str) -> tuple[str, ...]:
    """Return the databases that a program already has, if the file leaves that program as it is."""
    existing = draft.config.resource_named(program)
    if existing is None or DATABASES not in listed(draft.resource_entry(group, program).get(LEFT_OUT, [])):
        return ()
    stored = existing.private.get(DATABASES)
    return stored if isinstance(stored, tuple) else ()


def _add_database(draft: Draft, group: str, name: str, value: object) -> str:
    """Add the resource of one database, and return its name."""
    given: Plain = (
        {key.capitalize(): item for key, item in value.items()} if isinstance(value, dict) else {SERVER: value}
    )
    server = given.get(SERVER)
    if not isinstance(server, str | int) or NAME in given:
        raise BadDocument(f"{name} needs the group of its server, {_EXAMPLE}, or a mapping with the key {SERVER}", name)
    server_types = _types_in(draft, str(server))
    type_name = _database_type(draft, str(server), server_types)
    addresses = [info for info in server_types if stands_for(info, ADDRESS_KIND)]
    if not given.get(HOST) and (len(addresses) != 1 or Capability.OWNER_ADDRESS in addresses[0].capabilities):
        example = f"{name}: {{{SERVER}: {server}, {HOST}: db.example.com}}"
        raise BadDocument(f"the group {server!r} has no single floating address; name a host, as in '{example}'", name)
    resource = _resource_name(draft, group, name)
    draft.resource_entry(group, resource).setdefault(TYPE, type_name)
    parameters = draft.parameters(group, resource)
    for key, item in {NAME: name, **given}.items():
        set_default(parameters, key, item)
    _start_after(draft, group, str(server))
    return resource


def _resource_name(draft: Draft, group: str, name: str) -> str:
    existing = draft.config.group_named(group)
    for database in databases_of(draft.config, existing) if existing else ():
        if database.name == name:
            return database.resource.name
    return f"{group} Database {name}"


def _types_in(draft: Draft, server: str) -> list[TypeDeclaration]:
    """Return the type of each resource that a group has, or that the document gives it."""
    config = draft.config
    existing = config.group_named(server)
    if existing is None and server.casefold() not in map(str.casefold, draft.groups):
        raise BadDocument(f"there is no group {server!r}; create it, or declare it in this file with a Template")
    members = config.resources_of(existing.id) if existing else ()
    types = {member.name.casefold(): type_of(config, member) for member in members}
    types |= {name.casefold(): info for name, info in draft.members(server)}
    return [*types.values()]


def _database_type(draft: Draft, server: str, server_types: list[TypeDeclaration]) -> str:
    for manifest in draft.packages.manifests():
        if manifest.database_type and any(info.leads and manifest.has_type(info.name) for info in server_types):
            return manifest.database_type
    raise BadDocument(f"the group {server!r} has no primary of a replicated database server; name the group of one")


def _start_after(draft: Draft, group: str, server: str) -> None:
    """Add a soft dependency, which orders the starts, but restarts nothing when the server fails over."""
    entry, existing = draft.group_entry(group), draft.config.group_named(group)
    providers = {}
    for kind in KINDS:
        present = getattr(existing, kind.field) if existing else ()
        providers[kind.property_name] = listed(entry.get(kind.property_name, present))
    known = [group, *(name for names in providers.values() for name in names)]
    if server.casefold() not in map(str.casefold, known):
        entry[_SOFT] = [*providers[_SOFT], server]


SHORT_FORM: Final = ShortForm(
    key=DATABASES,
    doc="The databases of the group's programs by name, each with the group of its server.",
    schema={"type": ["object", "null"], "additionalProperties": {"type": ["string", "object"]}},
    expand=_expand,
)
