"""The resource types that the cluster knows, and on which nodes they are missing."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from clussvc.global_update.outcome import ASKED, Done, Result, find_node, note, with_node
from clussvc.global_update.update import DeleteType, RegisterType, ReportLacking, ReportUnready, SetTypeProperties
from clussvc.model.config import Config
from clussvc.model.properties import common_changes, common_values, private_changes
from clussvc.model.reports import (
    Report,
    Severity,
    bad_argument,
    limit_reached,
    type_fixed,
    type_in_use,
    type_not_found,
    type_refused,
)
from clussvc.model.resource_type import RegisteredType, TypeDeclaration, problem_with
from clussvc.model.settings import RESOURCE_TYPES_MAX
from clussvc.resources.known_types import type_names

UNREADY_NAMED_MAX: Final = 5
"""How many resources an event names for which a node is not ready."""


def with_types(config: Config, declarations: Iterable[TypeDeclaration]) -> Config:
    """The configuration with the types that come with a release, where it has none of that name."""
    known = dict(config.types)
    for declaration in declarations:
        if not problem_with(declaration) and len(known) < RESOURCE_TYPES_MAX:
            known.setdefault(declaration.name.casefold(), RegisteredType(declaration=declaration))
    return replace(config, types=known) if len(known) > len(config.types) else config


def register_type(config: Config, update: RegisterType) -> Result:
    """A new type, or a newer declaration of a known one. What administrators have set of it stays."""
    new = update.declaration
    if not config.types:
        return bad_argument("This cluster knows only the types of the first release; run 'cluster /upgrade' first.")
    if problem := problem_with(new):
        return type_refused(new.name[:64], problem)
    known = config.types.get(new.name.casefold())
    if known is None:
        if len(config.types) >= RESOURCE_TYPES_MAX:
            return limit_reached("resource types", RESOURCE_TYPES_MAX)
        message, registered = f"Resource type {new.name} was registered.", RegisteredType(declaration=new)
    elif known.declaration == new:
        return Done(config=config)
    else:
        old = known.declaration
        if old.package != new.package:
            owner = f"package {old.package}" if old.package else "clussvc itself"
            return type_refused(new.name, f"the cluster has that type from {owner}")
        if new.version <= old.version:
            return type_refused(
                new.name,
                f"the cluster knows version {old.version} of it, which says something else; install the same package on"
                " all nodes, or raise the version in the declaration",
            )
        if dropped := _dropped(config, old, new):
            return type_refused(new.name, dropped)
        message = f"Resource type {new.name} is known by version {new.version} of its declaration now."
        registered = replace(known, declaration=new)
    return Done(
        config=replace(config, types={**config.types, new.name.casefold(): registered}),
        records=note("type.registered", message, kind="resourcetype", thing=new.name),
    )


def _dropped(config: Config, old: TypeDeclaration, new: TypeDeclaration) -> str:
    """Whether resources have properties that they could not keep, in words; empty: they have not."""
    if new.extensible:
        return ""
    gone = {known.name.casefold() for known in old.private if new.property_named(known.name) is None}
    for resource in config.resources.values():
        if gone and resource.type.casefold() == old.name.casefold():
            used = sorted(name for name in resource.private if name.casefold() in gone)
            if used:
                return f"resource {resource.name!r} has the property {used[0]}, which version {new.version} leaves out"
    return ""


def delete_type(config: Config, update: DeleteType) -> Result:
    """Only a type that no resource uses, and that does not come with the product."""
    known = config.types.get(update.type.casefold())
    if known is None:
        return type_not_found(update.type[:64], type_names(config))
    if not known.declaration.package:
        return type_fixed(known.name)
    users = [each.name for each in config.resources.values() if each.type.casefold() == known.name.casefold()]
    if users:
        return type_in_use(known.name, users)
    left = {name: other for name, other in config.types.items() if name != known.name.casefold()}
    message = f"Resource type {known.name} was deleted."
    return Done(
        config=replace(config, types=left),
        records=note("type.deleted", message, kind="resourcetype", thing=known.name),
    )


def set_type_properties(config: Config, update: SetTypeProperties) -> Result:
    """All values, or none of them; they count for resources that have no value of their own."""
    known = config.types.get(update.type.casefold())
    if known is None:
        return type_not_found(update.type[:64], type_names(config))
    owner = f"resource type {known.name!r}"
    declared = {definition.name.casefold(): value for definition, value in common_values(known.declaration)}
    values = {name: declared.get(name.casefold()) if value is None else value for name, value in update.common.items()}
    common = common_changes("resourcetype", owner, values, level=config.level)
    if isinstance(common, Report):
        return common
    private = private_changes(owner, known.private, update.private)
    if isinstance(private, Report):
        return private
    # What is as declared follows the next declaration.
    changes = {name: None if getattr(known.declaration, name) == value else value for name, value in common.items()}
    changed = replace(known, private=private, **changes)  # type: ignore[arg-type]  # the table pairs fields and types
    names = ", ".join((*update.common, *update.private)) or "nothing"
    message = f"Properties of resource type {known.name} were set: {names}."
    return Done(
        config=replace(config, types={**config.types, known.name.casefold(): changed}),
        records=note("type.properties", message, kind="resourcetype", thing=known.name),
    )


def report_lacking(config: Config, update: ReportLacking) -> Result:
    """Groups go only where all their types are installed."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    lacking = tuple(sorted({name.casefold() for name in update.types} & config.types.keys()))
    if lacking == node.lacking:
        return Done(config=config)
    names = ", ".join(config.types[name].name for name in lacking)
    new = set(lacking) - set(node.lacking)
    message = (
        f"Node {node.name} cannot run resources of these types, which are not installed there: {names}."
        if lacking
        else f"All resource types of the cluster are installed on node {node.name}."
    )
    return Done(
        config=with_node(config, replace(node, lacking=lacking)),
        records=note(
            "node.types",
            message,
            kind="node",
            thing=node.name,
            because="the node looked for them" if lacking else ASKED,
            severity=Severity.WARNING if new else Severity.INFORMATION,
            node=node.name,
        ),
    )


def report_unready(config: Config, update: ReportUnready) -> Result:
    """Such a node gets the group only if no other can take it; see :mod:`clussvc.groups.readiness`."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    unready = {each: why for each, why in update.resources.items() if each in config.resources}
    if unready == node.unready:
        return Done(config=config)
    new = [each for each in unready if each not in node.unready]
    told = [f"{config.resources[each].name} ({unready[each].rstrip('.')})" for each in new[:UNREADY_NAMED_MAX]]
    more = f" and {len(new) - len(told)} more" if len(new) > len(told) else ""
    message = f"Node {node.name} is not ready to take over: {', '.join(told)}{more}."
    ready = f"Node {node.name} is ready to take over every resource that may come there."
    return Done(
        config=with_node(config, replace(node, unready=unready)),
        records=note(
            "node.unready" if new else "node.ready",
            message if new else ready,
            kind="node",
            thing=node.name,
            because="the node looked at what they need",
            severity=Severity.WARNING if new else Severity.INFORMATION,
            node=node.name,
        )
        if new or not unready
        else (),
    )
