"""What the configuration was at an event, told by what has been changed since.

The history holds each value before and after a change. So whoever goes back from now on, change by change, comes to
what was then. Every change has a number, and the configuration knows the last one: where one is missing, because it is
too old or this node was not there, there is no way back.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from clussvc.admin.document import (
    AGENT,
    EVERY_NODE,
    LEFT_OUT,
    PARAMETERS,
    RESOURCES,
    SECTIONS,
    TYPE,
    WISH,
)
from clussvc.admin.many import Change
from clussvc.codec import to_plain
from clussvc.global_update.authorship import TEXT_LENGTH_MAX
from clussvc.global_update.object_values import (
    ALTERNATIVES,
    DEPENDENCIES,
    GROUP,
    NODE,
    POSSIBLE_OWNERS,
    PREFERRED_OWNERS,
    PRIVATE,
)
from clussvc.model.alternatives import read_expression, written
from clussvc.model.config import Config
from clussvc.model.properties import find_property
from clussvc.model.records import HistoryEntry, ValueChange
from clussvc.model.secrets import MARKS, MASK

Key = tuple[str, str]
"""The kind of an object and its name."""

_NAMES: Final = ("Name", "NodeName")
_MAKING: Final = (TYPE, AGENT)
"""What cannot be changed, but is said when something is made."""
_SECTION_OF: Final = {
    "network": "networks",
    "node": "nodes",
    "resourcetype": "resource types",
    "group": "groups",
    "fence": "fence devices",
}
_NAMING: Final = {
    "group": (GROUP,),
    "resource": (DEPENDENCIES,),
    "node": (POSSIBLE_OWNERS, PREFERRED_OWNERS, NODE),
}
"""Values that are names of other objects, by the kind of these."""
_RENAMED: Final = {"group": "Group", "resource": "Resource", "network": "Network"}


class NoWayBack(Exception):
    """The history does not hold enough; the text says what is missing."""


@dataclass(slots=True)
class Past:
    """How what has changed since was then. What is not mentioned was as it is."""

    values: dict[Key, dict[str, Any]] = field(default_factory=dict)
    """Of each object that was there, the values that were other ones; None: there was no such value."""
    new: list[Key] = field(default_factory=list)
    """What was not there."""
    made: list[tuple[Key, str]] = field(default_factory=list)
    """What was made since and is still there: its first name, and its name now."""
    deleted: set[Key] = field(default_factory=set)
    """What was there and is not there now."""
    renamed: dict[Key, str] = field(default_factory=dict)
    """By the name then, the name now."""
    secrets: list[str] = field(default_factory=list)
    """Secrets that have changed, or went with what was deleted; the history does not hold them."""


def past(config: Config, entries: Iterable[HistoryEntry], reached: int) -> Past:
    """What the configuration was before these entries, which are all with changes up to now, the newest first.
    ``reached``: the number of the last change before them, 0 if there was none. Raises NoWayBack."""
    found = Past()
    expected = config.changes
    for entry in entries:
        if entry.record.number != expected:
            break
        expected -= 1
        for each in reversed(entry.record.changes):
            _undo(found, each)
    if expected != reached:
        raise NoWayBack("the history of this node does not hold all that was changed since; another node may have it")
    for key, present in found.made:
        if key in found.deleted and key not in found.renamed:
            found.renamed[key] = present  # What was made anew under its name takes its place.
        elif (key[0], present) not in found.deleted:
            found.new.append((key[0], present))
    return found


def _undo(found: Past, change: ValueChange) -> None:
    key = change.kind, change.object
    if change.name in _NAMES:
        _undo_name(found, key, change)
        return
    if change.name == MARKS and change.new is not None:
        return  # Going back must not reveal what has been marked as secret since.
    if change.partial and (MASK in str(change.old) or (change.old is None and change.new == MASK)):
        found.secrets.append(f"{change.name.removeprefix(PRIVATE)} of {change.object}")
        found.values.get(key, {}).pop(change.name, None)
        return
    if change.partial and (MASK not in str(change.new) or len(str(change.old)) > TEXT_LENGTH_MAX):
        raise NoWayBack(f"{change.name} of {change.object} is longer than what the history holds")
    found.values.setdefault(key, {})[change.name] = None if change.old is None else to_plain(change.old)


def _undo_name(found: Past, key: Key, change: ValueChange) -> None:
    """It was made, deleted, or renamed. Of one object the name comes last here, as it was told first."""
    if change.old is None:
        found.values.pop(key, None)
        if key in found.deleted:
            found.deleted.remove(key)
        else:
            found.made.append((key, found.renamed.pop(key, key[1])))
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


def _name_in_values(found: Past, former: Key, later: str) -> None:
    """What is known already of values names other objects as they were called later."""
    kind, name = former
    for values in found.values.values():
        if kind == "resource" and values.get(ALTERNATIVES):
            sets = read_expression(values[ALTERNATIVES])
            values[ALTERNATIVES] = written((name if one == later else one for one in each) for each in sets)
        for each in _NAMING.get(kind, ()):
            value = values.get(each)
            if isinstance(value, list):
                values[each] = [name if one == later else one for one in value]
            elif value == later:
                values[each] = name


def renames(found: Past) -> Iterator[Change]:
    """What gives everything the names that it had."""
    for (kind, former), present in found.renamed.items():
        if former == present:
            continue  # It had another name in between.
        if kind == "cluster":
            yield "Cluster", "rename", [former], {}
        elif kind in _RENAMED:
            yield _RENAMED[kind], "rename", [present, former], {}


def document_of_past(config: Config, found: Past) -> dict[str, Any]:
    """A document of what was otherwise then; ``config`` has the names of that time already."""
    document: dict[str, Any] = {section: {} for section in SECTIONS}
    lost = {each.rpartition(" of ")[2] for each in found.secrets}
    for (kind, name), values in found.values.items():
        there = (kind, name) not in found.deleted
        said = dict(_said(config, kind, values, there=there))
        if kind == "cluster":
            document["cluster"] = said
        elif kind == "resource":
            if not there and name in lost:
                said[LEFT_OUT] = ["?"]
            group = values.get(GROUP) or _present_group(config, name)
            if group is not None:
                document["groups"].setdefault(group, {}).setdefault(RESOURCES, {})[name] = said
        elif kind != "node" or config.node_named(name) is not None:
            document[_SECTION_OF[kind]].setdefault(name, {}).update(said)
    return document


def _said(config: Config, kind: str, values: Mapping[str, Any], *, there: bool) -> Iterator[tuple[str, Any]]:
    private = {name.removeprefix(PRIVATE): value for name, value in values.items() if name.startswith(PRIVATE)}
    if private:
        yield PARAMETERS, private
    for name, value in values.items():
        known = find_property(kind, name)
        if name.startswith(PRIVATE) or name == GROUP or (known and known.read_only and (there or name not in _MAKING)):
            continue
        if name == WISH and there:
            continue  # Whether it runs is no question of what it is.
        if name in (POSSIBLE_OWNERS, PREFERRED_OWNERS) and value is not None:
            value = [each for each in value if config.node_named(each) is not None]
        yield name, EVERY_NODE if name == POSSIBLE_OWNERS and value is None else value


def _present_group(config: Config, name: str) -> str | None:
    resource = config.resource_named(name)
    return config.groups[resource.group].name if resource is not None else None
