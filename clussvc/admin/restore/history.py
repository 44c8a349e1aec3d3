"""Point-in-time restore: reconstructs the configuration at an event by undoing the later changes.

The event history has the old and the new value of every change. Changes are numbered, and the configuration holds the
last number. If a change is missing, because it is too old or this node was down, the restore is impossible.

The config history is not stored separately; the events hold the old values.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from clussvc import api
from clussvc.admin.document.layout import (
    AGENT,
    ATTRIBUTES,
    EVERY_NODE,
    LEFT_OUT,
    PARAMETERS,
    RESOURCES,
    SECTION_OF,
    SECTIONS,
    TYPE,
    WISH,
)
from clussvc.api.requests import Change
from clussvc.model.config import Config
from clussvc.model.properties.common import find_property
from clussvc.model.records import HistoryEntry, ValueChange
from clussvc.model.resources.dependency_expression import format_expression, parse_expression
from clussvc.model.resources.references import Reference, renamed_plain
from clussvc.model.security.secrets import MASK, SECRET_PROPERTIES
from clussvc.state.audit_trail import TEXT_LENGTH_MAX
from clussvc.state.constraints.dependencies import REFERENCE_PROPERTIES
from clussvc.state.object_values import (
    ALTERNATIVES,
    ATTRIBUTE,
    DEPENDENCIES,
    GROUP,
    NODE,
    POSSIBLE_OWNERS,
    PREFERRED_OWNERS,
    PRIVATE,
)
from clussvc.system.codec import to_plain

Key = tuple[str, str]
"""The kind and the name of an object."""

NAME_PROPERTIES: Final = ("Name", "NodeName")
_SET_AT_CREATION: Final = (TYPE, AGENT)
"""Read-only properties that are given at creation."""
_REFERENCE_PROPERTIES: Final = {
    "group": (GROUP, *REFERENCE_PROPERTIES),
    "resource": (DEPENDENCIES,),
    "node": (POSSIBLE_OWNERS, PREFERRED_OWNERS, NODE),
}
"""The properties whose values are names of other objects, by the kind of those objects."""
_RENAMED: Final = {"group": "Group", "resource": "Resource", "network": "Network"}


class HistoryIncomplete(Exception):
    """The event history is incomplete; the message says what is missing."""


@dataclass(slots=True)
class EarlierState:
    """The earlier state of everything that has changed since an event. Anything not listed is unchanged."""

    values: dict[Key, dict[str, Any]] = field(default_factory=dict)
    """The earlier values that differ, for each object that existed then. None: the value was not set."""
    new: list[Key] = field(default_factory=list)
    """Objects that did not exist then."""
    created: list[tuple[Key, str]] = field(default_factory=list)
    """Objects that were created since and still exist, with their first and their current name."""
    deleted: set[Key] = field(default_factory=set)
    """Objects that existed then and have been deleted."""
    renamed: dict[Key, str] = field(default_factory=dict)
    """The current name, by the name at that time."""
    secrets: list[tuple[str, str]] = field(default_factory=list)
    """The object and name of each secret that has changed or was deleted. The history does not store its value."""
    notes: list[str] = field(default_factory=list)
    """Other respects in which the earlier state cannot be reached."""


def earlier_state(config: Config, entries: Iterable[HistoryEntry], reached: int) -> EarlierState:
    """Return the state before ``entries``, by undoing them.

    ``entries`` are all events with changes since the target event, newest first. ``reached`` is the number of the last
    change before them, or 0. Raises HistoryIncomplete.
    """
    found = EarlierState()
    expected = config.changes
    for entry in entries:
        if entry.record.number != expected:
            break
        expected -= 1
        for each in reversed(entry.record.changes):
            _undo(found, each)
    if expected != reached:
        raise HistoryIncomplete("this node's event history lacks some of the later changes; another node may have them")
    for key, present in found.created:
        if key in found.deleted and key not in found.renamed:
            found.renamed[key] = present  # A new object with the same name takes its place.
        elif (key[0], present) not in found.deleted:
            found.new.append((key[0], present))
    return found


def _undo(found: EarlierState, change: ValueChange) -> None:
    key = change.kind, change.object
    if change.name in NAME_PROPERTIES:
        _undo_name(found, key, change)
        return
    if change.name == SECRET_PROPERTIES and change.new is not None:
        return  # A restore must not reveal what has been marked as secret since.
    if change.partial and (MASK in str(change.old) or (change.old is None and change.new == MASK)):
        found.secrets.append((change.object, change.name.removeprefix(PRIVATE)))
        found.values.get(key, {}).pop(change.name, None)
        return
    if change.partial and (MASK not in str(change.new) or len(str(change.old)) > TEXT_LENGTH_MAX):
        raise HistoryIncomplete(f"{change.name} of {change.object} was too long to be stored in the event history")
    found.values.setdefault(key, {})[change.name] = None if change.old is None else to_plain(change.old)


def _undo_name(found: EarlierState, key: Key, change: ValueChange) -> None:
    """Undo a creation, deletion or rename. An event lists the name first, so it is undone last."""
    if change.old is None:
        found.values.pop(key, None)
        if key in found.deleted:
            found.deleted.remove(key)
        else:
            found.created.append((key, found.renamed.pop(key, key[1])))
    elif change.new is None:
        found.deleted.add(key)
    else:
        former = (key[0], str(change.old))
        _name_in_values(found, former, key[1])
        found.values[former] = found.values.pop(key, {})
        if key in found.deleted:
            found.deleted.remove(key)
            found.deleted.add(former)
        else:
            found.renamed[former] = found.renamed.pop(key, key[1])


def _name_in_values(found: EarlierState, former: Key, later: str) -> None:
    """Replace an object's later name by its former name in the values collected so far."""
    for values in found.values.values():
        rename_references(values, former[0], later, former[1])


def rename_references(values: dict[str, Any], kind: str, old: str, new: str, private: Iterable[Reference] = ()) -> None:
    """Replace the name of an object of that kind in the values of another, whose type has these references."""
    for reference in private:
        key = PRIVATE + reference.name
        if reference.refers_to == kind and key in values:
            values[key] = renamed_plain(values[key], reference, {old.casefold(): new})
    if kind == "resource" and values.get(ALTERNATIVES):
        sets = parse_expression(values[ALTERNATIVES])
        values[ALTERNATIVES] = format_expression((new if one == old else one for one in each) for each in sets)
    for each in _REFERENCE_PROPERTIES.get(kind, ()):
        value = values.get(each)
        if isinstance(value, list):
            values[each] = [new if one == old else one for one in value]
        elif value == old:
            values[each] = new


def renames(found: EarlierState) -> Iterator[Change]:
    """Yield the changes that give all objects their earlier names."""
    for (kind, former), present in found.renamed.items():
        if former == present:
            continue  # It was renamed and then renamed back.
        if kind == "cluster":
            yield api.cluster.rename(former)
        elif kind in _RENAMED:
            yield Change(_RENAMED[kind], "rename", (present, former), {})


def earlier_document(config: Config, found: EarlierState, *, desired_states: bool = False) -> dict[str, Any]:
    """Return a document with the earlier values that differ from today's. ``config`` must have the earlier names.

    Existing objects are started or stopped only with ``desired_states``.
    """
    document: dict[str, Any] = {section: {} for section in SECTIONS}
    lost = {object_name for object_name, _ in found.secrets}
    for (kind, name), values in found.values.items():
        exists = (kind, name) not in found.deleted
        entry = dict(_document_entries(config, kind, values, exists=exists))
        if exists and not desired_states:
            entry.pop(WISH, None)
        if kind == "cluster":
            document["cluster"] = entry
        elif kind == "resource":
            if not exists and name in lost:
                entry[LEFT_OUT] = ["?"]
            group = values.get(GROUP) or _present_group(config, name)
            if group is not None:
                document["groups"].setdefault(group, {}).setdefault(RESOURCES, {})[name] = entry
        elif kind != "node" or config.node_named(name) is not None:
            document[SECTION_OF[kind]].setdefault(name, {}).update(entry)
    return document


def _document_entries(
    config: Config, kind: str, values: Mapping[str, Any], *, exists: bool
) -> Iterator[tuple[str, Any]]:
    private = {name.removeprefix(PRIVATE): value for name, value in values.items() if name.startswith(PRIVATE)}
    if private:
        yield PARAMETERS, private
    if attributes := {name.removeprefix(ATTRIBUTE): values[name] for name in values if name.startswith(ATTRIBUTE)}:
        yield ATTRIBUTES, attributes
    for name, value in values.items():
        known = find_property(kind, name)
        if (
            name.startswith((PRIVATE, ATTRIBUTE))
            or name == GROUP
            or (known and known.read_only and (exists or name not in _SET_AT_CREATION))
        ):
            continue
        if name in (POSSIBLE_OWNERS, PREFERRED_OWNERS) and value is not None:
            value = [each for each in value if config.node_named(each) is not None]
        yield name, EVERY_NODE if name == POSSIBLE_OWNERS and value is None else value


def _present_group(config: Config, name: str) -> str | None:
    resource = config.resource_named(name)
    return config.groups[resource.group].name if resource is not None else None
