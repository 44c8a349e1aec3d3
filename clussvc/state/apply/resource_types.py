"""Handlers for registered resource types, and for reports of missing types and failed readiness checks."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from clussvc.model.config import Config
from clussvc.model.facts.changes.objects import TypePropertiesSet
from clussvc.model.facts.changes.resources import TypeDeleted, TypeRegistered
from clussvc.model.messages import Message
from clussvc.model.properties.changes import common_changes, private_changes
from clussvc.model.properties.listeners import LISTENERS_MAX
from clussvc.model.properties.reading import common_values
from clussvc.model.records import Record
from clussvc.model.reports import (
    Report,
    Severity,
    limit_reached,
    type_in_use,
    type_is_built_in,
    type_not_found,
    type_refused,
)
from clussvc.model.resources.duties import UNMET_MAX
from clussvc.model.resources.resource_type import (
    RegisteredType,
    TypeDeclaration,
    adds_traits,
    declaration_problem,
    for_level,
)
from clussvc.model.settings import RESOURCE_TYPES_MAX
from clussvc.state.resources.known_types import type_names
from clussvc.state.resources.type_versions import version_conflict
from clussvc.state.result import BY_ADMINISTRATOR, Accepted, Result, event_records, find_node, with_node
from clussvc.state.updates import (
    DeleteType,
    RegisterType,
    ReportListenerFaults,
    ReportMissingTypes,
    ReportSecondCopies,
    ReportUnmetDuties,
    ReportUnready,
    SetTypeProperties,
)

UNREADY_NAMED_MAX: Final = 5
"""The maximum number of resources named in the event about a node that is not ready."""


def with_types(config: Config, declarations: Iterable[TypeDeclaration]) -> Config:
    """Return the configuration with the built-in types that it lacks, and with the defaults that its level allows."""
    types = dict(config.types)
    for declaration in (for_level(info, config.level) for info in declarations):
        key = declaration.name.casefold()
        if key in types and adds_traits(types[key].declaration, declaration):
            types[key] = replace(types[key], declaration=declaration)
        elif not declaration_problem(declaration) and len(types) < RESOURCE_TYPES_MAX:
            types.setdefault(key, RegisteredType(declaration=declaration))
    return replace(config, types=types) if types != config.types else config


def register_type(config: Config, update: RegisterType) -> Result:
    """Register a new type or a newer declaration of a known one. The administrators' overrides are kept."""
    new = update.declaration
    if problem := declaration_problem(new):
        return type_refused(new.name[:64], problem)
    known = config.types.get(new.name.casefold())
    if known is None:
        if len(config.types) >= RESOURCE_TYPES_MAX:
            return limit_reached("resource types", RESOURCE_TYPES_MAX)
        message = TypeRegistered(type=new.name)
        registered = RegisteredType(declaration=new)
    elif known.declaration == new:
        return Accepted(config=config)
    else:
        old = known.declaration
        if old.package != new.package:
            owner = f"package {old.package}" if old.package else "clussvc itself"
            return type_refused(new.name, f"the cluster has that type from {owner}")
        if new.version <= old.version and not adds_traits(old, new):
            return type_refused(
                new.name,
                Message(
                    "the cluster has version {version} of it with a different declaration; install the same package on"
                    " all nodes, or raise the version in the declaration",
                    version=old.version,
                ),
            )
        if conflict := version_conflict(config, new):
            return type_refused(new.name, f"it {conflict.reason}; {conflict.remedy}")
        if dropped := dropped_property_in_use(config, old, new):
            return type_refused(new.name, dropped)
        message = TypeRegistered(type=new.name, new_version=new.version)
        registered = replace(known, declaration=new)
    return Accepted(
        config=replace(config, types={**config.types, new.name.casefold(): registered}),
        records=event_records("type.registered", message, kind="resourcetype", subject=new.name),
    )


def dropped_property_in_use(config: Config, old: TypeDeclaration, new: TypeDeclaration) -> str:
    """Describe a property that a resource uses but the new declaration drops. Empty if there is none."""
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
    """Delete a type that is neither in use nor built in."""
    known = config.types.get(update.type.casefold())
    if known is None:
        return type_not_found(update.type[:64], type_names(config))
    if not known.declaration.package:
        return type_is_built_in(known.name)
    users = [each.name for each in config.resources.values() if each.type.casefold() == known.name.casefold()]
    if users:
        return type_in_use(known.name, users)
    left = {name: other for name, other in config.types.items() if name != known.name.casefold()}
    message = TypeDeleted(type=known.name)
    return Accepted(
        config=replace(config, types=left),
        records=event_records("type.deleted", message, kind="resourcetype", subject=known.name),
    )


def set_type_properties(config: Config, update: SetTypeProperties) -> Result:
    """Set type properties atomically. They apply to resources that have no value of their own."""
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
    # A value equal to the declared one is not an override, so it follows later declarations.
    changes = {name: None if getattr(known.declaration, name) == value else value for name, value in common.items()}
    changed = replace(known, private=private, **changes)  # type: ignore[arg-type]  # the table pairs fields and types
    message = TypePropertiesSet(object=known.name, names=(*update.common, *update.private))
    return Accepted(
        config=replace(config, types={**config.types, known.name.casefold(): changed}),
        records=event_records("type.properties", message, kind="resourcetype", subject=known.name),
    )


def report_missing_types(config: Config, update: ReportMissingTypes) -> Result:
    """Store which types are not installed on a node. A group is placed only where all its types are installed."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    missing = tuple(sorted({name.casefold() for name in update.types} & config.types.keys()))
    faults = {name: fault for name, fault in update.faults.items() if name in config.types}
    if faults != node.type_faults:
        node = replace(node, type_faults=faults)
        config = with_node(config, node)
    if missing == node.lacking:
        return Accepted(config=config)
    names = ", ".join(config.types[name].name for name in missing)
    new = set(missing) - set(node.lacking)
    state = "are missing or unusable" if faults.keys() & missing else "are not installed"
    message = (
        f"Node {node.name} cannot run resources of these types, which {state} there: {names}."
        if missing
        else f"All resource types of the cluster are installed on node {node.name}."
    )
    return Accepted(
        config=with_node(config, replace(node, lacking=missing)),
        records=event_records(
            "node.types",
            message,
            kind="node",
            subject=node.name,
            because="the node checked its installed types" if missing else BY_ADMINISTRATOR,
            severity=Severity.WARNING if new else Severity.INFORMATION,
            node=node.name,
        ),
    )


def report_unready(config: Config, update: ReportUnready) -> Result:
    """Store which resources a node is not ready for.

    Such a node gets the group only if no other node can take it; see :mod:`clussvc.groups.readiness`.
    """
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    unready = {each: reason for each, reason in update.resources.items() if each in config.resources}
    if unready == node.unready:
        return Accepted(config=config)
    new = [each for each in unready if each not in node.unready]
    listed = [f"{config.resources[each].name} ({unready[each].rstrip('.')})" for each in new[:UNREADY_NAMED_MAX]]
    more = f" and {len(new) - len(listed)} more" if len(new) > len(listed) else ""
    message = f"Node {node.name} is not ready to take over: {', '.join(listed)}{more}."
    ready = f"Node {node.name} is ready to take over every resource that it may own."
    return Accepted(
        config=with_node(config, replace(node, unready=unready)),
        records=event_records(
            "node.unready" if new else "node.ready",
            message if new else ready,
            kind="node",
            subject=node.name,
            because="the node ran its readiness checks",
            severity=Severity.WARNING if new else Severity.INFORMATION,
            node=node.name,
        )
        if new or not unready
        else (),
    )


def report_unmet_duties(config: Config, update: ReportUnmetDuties) -> Result:
    """Store what a node lacks for optional duties. Only status reads it, so it changes no placement."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    unmet = tuple(lack for lack in update.unmet if lack.resource is None or lack.resource in config.resources)
    return Accepted(config=with_node(config, replace(node, unmet_duties=unmet[:UNMET_MAX])))


def report_listener_faults(config: Config, update: ReportListenerFaults) -> Result:
    """Store why a node cannot serve the web console or the metrics. Only status reads it."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    return Accepted(config=with_node(config, replace(node, listener_faults=update.faults[:LISTENERS_MAX])))


def report_second_copies(config: Config, update: ReportSecondCopies) -> Result:
    """Store the second copies on a node, with an event for each that has appeared or ended."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    copies = {key: text for key, text in update.resources.items() if key in config.resources}
    records: list[Record] = []
    for key in sorted((copies.keys() ^ node.second_copies.keys()) & config.resources.keys()):
        name, is_new = config.resources[key].name, key in copies
        began = f"Resource {name} also runs on {node.name}, outside the cluster: {copies.get(key, '').rstrip('.')}."
        records += event_records(
            "resource.second_copy" if is_new else "resource.second_copy_ended",
            began if is_new else f"Resource {name} no longer runs both in the cluster and outside it on {node.name}.",
            kind="resource",
            subject=name,
            because="the node ran its probes",
            severity=Severity.ERROR if is_new else Severity.INFORMATION,
            node=node.name,
        )
    return Accepted(config=with_node(config, replace(node, second_copies=copies)), records=tuple(records))
