"""Undo of a single change: reverts what one command changed, and keeps everything that was changed since.

A change is one entry of the Raft log, or the entries of one operation. Its objects are followed through later renames.
A value is reverted only if it still is what the change made it. Dependencies, possible owners and checkpoints are sets,
so only the members that the change added or removed are reverted. Anything else that a later change has built on is a
conflict, and nothing is undone.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from clussvc.admin.document.layout import TYPE, WISH
from clussvc.admin.document.references import references_of
from clussvc.admin.restore.history import NAME_PROPERTIES, EarlierState, Key, rename_references
from clussvc.model.config import Config
from clussvc.model.facts.changes.audit import UndoOf
from clussvc.model.messages import Listed, Message
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.properties.common import find_property
from clussvc.model.records import RECORDS_PER_ENTRY_MAX, HistoryEntry, ValueChange
from clussvc.model.reports import Report
from clussvc.model.resources.references import Reference, references_of_type
from clussvc.model.security.secrets import MASK, SECRET_PROPERTIES
from clussvc.model.service_log.lines import format_time
from clussvc.model.win32 import Win32
from clussvc.state.audit_trail import TEXT_LENGTH_MAX
from clussvc.state.constraints.dependencies import KINDS
from clussvc.state.object_values import (
    DEPENDENCIES,
    FILES,
    GROUP,
    KEYS,
    POSSIBLE_OWNERS,
    PRIVATE,
    ConfigObject,
    config_objects,
    values_of,
)
from clussvc.state.resources.known_types import find_type
from clussvc.system.codec import to_plain

CONFLICTS_MAX: Final = 5
_SETS: Final = (DEPENDENCIES, POSSIBLE_OWNERS, FILES, KEYS, *(each.property_name for each in KINDS))
_CREATABLE: Final = ("group", "resource", "fence")
_NAME: Final = "Name"
_RECREATED: Final = ""
_KINDS: Final = {"fence": "fence device", "resourcetype": "resource type"}


class CannotUndo(Exception):
    """The change cannot be undone; the report says why."""

    def __init__(self, cursor: int, problems: Sequence[str], code: str = "cannot-undo") -> None:
        more = f" There are {len(problems) - CONFLICTS_MAX} more conflicts." if problems[CONFLICTS_MAX:] else ""
        message = Message(
            "Event {cursor} cannot be undone, so nothing was changed. {problems}{more}",
            cursor=cursor,
            problems=Listed(problems[:CONFLICTS_MAX], " "),
            more=more,
        )
        super().__init__(message)
        self.report = Report(code=code, status=Win32.INVALID_STATE, message=message)


@dataclass(slots=True, kw_only=True)
class _Touched:
    """An object that the change created, deleted or modified. References to other objects use their present names."""

    kind: str
    name: str
    """The present name, or the last one."""
    former: str | None = None
    """The name before the change, if the change renamed the object."""
    given: str = ""
    """The name that the change gave it then."""
    created: bool = False
    deleted: bool = False
    old: dict[str, Any] = field(default_factory=dict)
    new: dict[str, Any] = field(default_factory=dict)
    partial: set[str] = field(default_factory=set)
    """The values that the history has masked or truncated."""
    later: dict[str, HistoryEntry] = field(default_factory=dict)
    """The newest later event for each value, and under ``_RECREATED`` the one that created an object of that name."""

    @property
    def title(self) -> str:
        return f"{_KINDS.get(self.kind, self.kind)} {self.name}"


def last_change(own: Sequence[HistoryEntry], who: str) -> int | Report:
    """Return the event of the last command among one administrator's events, which are ordered oldest first.

    It never goes further back, so that neither a repeated command nor one after a move reverts an older change. A
    command that only set properties or owners to the values that they had does not count.
    """
    effective = {
        each.cursor // RECORDS_PER_ENTRY_MAX
        for each in own
        if each.record.changes or not each.record.name.endswith((".properties", ".owners"))
    }
    commands = [
        each
        for each in own
        if not each.record.name.startswith(("audit.", "operation."))
        and each.cursor // RECORDS_PER_ENTRY_MAX in effective
    ]
    entry = commands[-1].cursor // RECORDS_PER_ENTRY_MAX if commands else 0
    events = [each for each in commands if each.cursor // RECORDS_PER_ENTRY_MAX == entry]
    change = next((each for each in events if each.record.changes), None)
    if not events:
        problem = f"This node's event history has no change by {who}."
    elif change is None:
        problem = f"The last command of {who} is not one that can be undone: {events[0].record.message}"
    elif UndoOf.occurs_in(change.record.because):
        problem = f"The last command of {who} was an undo (event {change.cursor})."
    else:
        return change.cursor
    message = Message(
        "{problem} Nothing was changed. Give the number of an event; 'cluster events list' shows them.", problem=problem
    )
    return Report(code="cannot-undo", status=Win32.INVALID_STATE, message=message)


def state_without(
    config: Config, change: Sequence[HistoryEntry], later: Sequence[HistoryEntry], *, cursor: int, check: bool = True
) -> EarlierState:
    """Return the values that undo the events ``change``. ``later`` are all other changes since the first of them.

    Raises CannotUndo. Conflicts are ignored unless ``check`` is set, since the first steps of a large undo look like
    later changes. ``cursor`` is the event that the administrator has named.
    """
    touched = _follow(config, change, later)
    if obstacles := [text for each in touched for text in _obstacles(each)]:
        raise CannotUndo(cursor, obstacles)
    present = {(kind, each.name): each for (kind, _), each in config_objects(config).items()}
    found = EarlierState()
    conflicts: list[str] = []
    for each in touched:
        item = present.get((each.kind, each.name))
        conflicts += _conflicts(config, each, item, touched)
        if each.created:
            found.new.append((each.kind, each.name))
        elif each.deleted or item is not None:
            _add_earlier_values(found, config, each, item)
    if check and conflicts:
        raise CannotUndo(cursor, [*dict.fromkeys(conflicts)], "undo-conflict")
    references = {(each.kind, each.former or each.name): _private_references(config, each) for each in touched}
    for (kind, former), name in found.renamed.items():
        for key, values in found.values.items():
            rename_references(values, kind, name, former, references.get(key, ()))
    return found


def _follow(config: Config, change: Sequence[HistoryEntry], later: Sequence[HistoryEntry]) -> list[_Touched]:
    """Combine the values of the change by object, and note the later changes of these objects."""
    touched: dict[Key, _Touched] = {}
    cursors = {entry.cursor for entry in change}
    for entry in sorted((*change, *later), key=lambda entry: entry.cursor):
        own = entry.cursor in cursors
        for value in entry.record.changes:
            key = value.kind, value.object
            if value.name in NAME_PROPERTIES and None not in (value.old, value.new):
                _rename(config, touched, value.kind, str(value.old), value.object)
            if own:
                _record(touched.setdefault(key, _Touched(kind=value.kind, name=value.object)), value)
            elif key in touched:
                recreated = value.name in NAME_PROPERTIES and value.old is None
                name = _RECREATED if recreated else _NAME if value.name in NAME_PROPERTIES else value.name
                touched[key].later[name] = entry
    return [each for each in touched.values() if not (each.created and each.deleted)]


def _rename(config: Config, touched: dict[Key, _Touched], kind: str, old: str, new: str) -> None:
    for each in touched.values():
        references = _private_references(config, each)
        rename_references(each.old, kind, old, new, references)
        rename_references(each.new, kind, old, new, references)
    if (renamed := touched.get((kind, old))) is not None and not renamed.deleted and (kind, new) not in touched:
        renamed.name = new
        touched[kind, new] = touched.pop((kind, old))


def _private_references(config: Config, touched: _Touched) -> list[Reference]:
    """Return the references among the private properties of a resource, which may have been deleted."""
    if touched.kind != "resource":
        return []
    present = config.resource_named(touched.name)
    info = find_type(config, touched.old.get(TYPE) or touched.new.get(TYPE) or (present.type if present else ""))
    return references_of_type(info) if info else []


def _record(touched: _Touched, value: ValueChange) -> None:
    if value.name not in NAME_PROPERTIES:
        touched.old.setdefault(value.name, to_plain(value.old))
        touched.new[value.name] = to_plain(value.new)
        touched.partial |= {value.name} if value.partial else set()
    elif value.old is None:
        # If the change has deleted an object of that name before, the new one counts as its modification.
        touched.created, touched.deleted = not touched.deleted, False
    elif value.new is None:
        touched.deleted = True
    else:
        touched.former, touched.given = touched.former or str(value.old), str(value.new)


def _obstacles(each: _Touched) -> Iterator[str]:
    """Yield the reasons why this kind of change can never be undone."""
    if (each.created or each.deleted) and each.kind not in _CREATABLE:
        yield f"It {'added' if each.created else 'removed'} {each.title}, which needs a command of its own."
        return
    for name, old in () if each.created else each.old.items():
        known, shown = find_property(each.kind, name), f"{name.removeprefix(PRIVATE)} of {each.title}"
        if _is_lost_secret(each, name):
            if not each.deleted:
                yield f"The event history does not store the earlier value of the secret {shown}; set it yourself."
        elif name in each.partial and len(str(old)) > TEXT_LENGTH_MAX:
            yield f"The earlier value of {shown} was too long for the event history."
        elif known is not None and known.read_only and not each.deleted:
            yield f"It changed {shown}, which needs a command of its own."


def _is_lost_secret(each: _Touched, name: str) -> bool:
    return name in each.partial and MASK in str(each.old[name])


def _add_earlier_values(found: EarlierState, config: Config, each: _Touched, item: ConfigObject | None) -> None:
    key = each.kind, each.former or each.name
    values = {name: old for name, old in each.old.items() if not _is_lost_secret(each, name)}
    if each.deleted:
        found.deleted.add(key)
        found.secrets += [(key[1], name.removeprefix(PRIVATE)) for name in each.old if name not in values]
    elif item is not None:
        now = to_plain(values_of(config, item))
        values |= {name: _merged(config, each, name, now.get(name)) for name in _SETS if name in values}
        if POSSIBLE_OWNERS in values:
            _unset_owners(found, config, each, values, is_unset=POSSIBLE_OWNERS not in now)
        if SECRET_PROPERTIES in values:
            # An undo must not reveal what has been marked as secret.
            values[SECRET_PROPERTIES] = [
                *dict.fromkeys((*now.get(SECRET_PROPERTIES, ()), *(values[SECRET_PROPERTIES] or ())))
            ]
        if each.former is not None:
            found.renamed[key] = each.name
    found.values[key] = values


def _unset_owners(
    found: EarlierState, config: Config, each: _Touched, values: dict[str, Any], *, is_unset: bool
) -> None:
    """Replace a list of all nodes by no list, if there was none before the change or a later change has removed it."""
    if each.old[POSSIBLE_OWNERS] is not None and not (is_unset and each.new[POSSIBLE_OWNERS] is not None):
        return
    complete = {node.name for node in config.nodes.values()} <= {*values[POSSIBLE_OWNERS]}
    if complete:
        values[POSSIBLE_OWNERS] = None
    elif not is_unset:
        found.notes.append(
            f"{each.name} keeps a list of possible owners, because a later change has excluded a node. It will not run "
            "on a new node until you add that node to the list."
        )


def _merged(config: Config, each: _Touched, name: str, now: list[str] | None) -> list[str]:
    """Return the present members of a set, without those that the change added and with those that it removed."""
    everything = [node.name for node in config.nodes.values()] if name == POSSIBLE_OWNERS else []
    old, new, present = (everything if one is None else one for one in (each.old[name], each.new[name], now))
    return [
        *dict.fromkeys(
            (*(one for one in present if one in old or one not in new), *(one for one in old if one not in new))
        )
    ]


def _conflicts(config: Config, each: _Touched, item: ConfigObject | None, touched: Sequence[_Touched]) -> Iterator[str]:
    if each.deleted and item is not None:
        yield _by_later(f"A {each.title} exists again", each.later.get(_RECREATED))
    elif item is None and not each.deleted:
        if not each.created:
            yield _by_later(f"The {each.title} was deleted", each.later.get(_NAME))
    elif item is not None and each.created:
        yield from _built_on(config, each, item, touched)
    elif item is not None:
        yield from _changed_again(config, each, item, each.old)
        if each.former is not None and each.name not in (each.given, each.former):
            yield _by_later(f"The {each.title} was renamed again", each.later.get(_NAME))
    if not each.created:
        yield from _missing_references(config, each, touched)


def _changed_again(config: Config, each: _Touched, item: ConfigObject, names: Iterable[str]) -> Iterator[str]:
    now = to_plain(values_of(config, item))
    for name in names:
        if name in (WISH, SECRET_PROPERTIES) or (name in _SETS and not each.created):
            continue
        expected = (each.new.get(name),) if each.created else (each.new[name], each.old[name])
        changed = name in each.later if name in each.partial else now.get(name) not in expected
        if changed:
            yield _by_later(f"{name.removeprefix(PRIVATE)} of {each.title} was changed", each.later.get(name))


def _built_on(config: Config, each: _Touched, item: ConfigObject, touched: Sequence[_Touched]) -> Iterator[str]:
    """Yield the later work that would be lost with a new object. Values that a resource sets itself do not count."""
    if _RECREATED in each.later:
        yield _by_later(f"The {each.title} was deleted and created again", each.later[_RECREATED])
        return
    edited = [name for name, entry in each.later.items() if entry.record.author.who and name != _NAME]
    yield from _changed_again(config, each, item, edited)
    reverted = {one.name: one for one in touched if one.kind == "resource"}
    if isinstance(item, Group):
        yield from _later_references(config, item, touched)
        for member in config.resources_of(item.id):
            if member.name not in reverted or GROUP not in reverted[member.name].new:
                yield f"Resource {member.name} was added to {each.title} later; delete or move it first."
    elif isinstance(item, Resource):
        for other in config.resources_of(item.group):
            linked = reverted[other.name].new.get(DEPENDENCIES) if other.name in reverted else None
            if item.id in other.depends_on and item.name not in (linked or ()):
                yield f"Resource {other.name} was made to depend on {item.name} later; remove that dependency first."


def _later_references(config: Config, group: Group, touched: Sequence[_Touched]) -> Iterator[str]:
    reverted = {one.name: one.new for one in touched if one.kind == "group"}
    for other in config.groups.values():
        if other.instance_of is None and group.name in (*other.provider_names, other.failover_follows):
            for name, names in references_of(other).items():
                if group.name in names and group.name not in (reverted.get(other.name, {}).get(name) or ()):
                    yield f"Group {group.name} was added to {name} of {other.name} later; remove it there first."


def _missing_references(config: Config, each: _Touched, touched: Sequence[_Touched]) -> Iterator[str]:
    """Yield the group and the providers that a resource had before the change, and that no longer exist."""
    returning = {(one.kind, one.name) for one in touched if one.deleted}
    group = each.old.get(GROUP)
    if group and config.group_named(group) is None and ("group", group) not in returning:
        yield f"Group {group}, to which {each.name} belonged, was deleted later; undo that first."
    for name in {*(each.old.get(DEPENDENCIES) or ())} - {*(each.new.get(DEPENDENCIES) or ())}:
        if config.resource_named(name) is None and ("resource", name) not in returning:
            yield f"Resource {name}, on which {each.name} depended, was deleted later; undo that first."


def _by_later(what: str, entry: HistoryEntry | None) -> str:
    if entry is None:
        return f"{what} later."
    who = entry.record.author.who or "the resource itself"
    return f"{what} later, by {who} at {format_time(entry.at_ms)}; undo event {entry.cursor} first."
