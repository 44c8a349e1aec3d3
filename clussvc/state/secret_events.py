"""Removes secrets from events, including those that an earlier release stored or that were marked later."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.changes.objects import ValueSet, with_values
from clussvc.model.facts.fact import masked_fact
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.records import Record, ValueChange
from clussvc.model.security.redaction import Redactor, texts_of_property
from clussvc.model.security.secrets import (
    MASK,
    SECRET_PROPERTIES,
    is_secret_parameter,
    looks_secret,
    masked_value,
)
from clussvc.state.audit_trail import describe_change
from clussvc.state.object_values import PRIVATE, config_objects
from clussvc.state.secret_values import marked_names

Secret = tuple[str, str, str]
"""A property marked as secret: the kind of its object, the object's name at the time, and its own case-folded name."""


def redacted(record: Record, redactor: Redactor, marked: frozenset[Secret]) -> Record:
    """Return the event with its secrets masked."""
    changes = tuple(_hidden(change, marked) for change in record.changes)
    secret_names = {
        change.name.removeprefix(PRIVATE)
        for change, hidden in zip(record.changes, changes, strict=True)
        if hidden is not change
    }
    own = (change for change in changes if (change.kind, change.object) == (record.kind, record.object))
    shown = {value.name: value for value in map(describe_change, own)} if secret_names else {}

    def hide(value: ValueSet) -> ValueSet:
        if looks_secret(value.name):
            return value.with_fields(old=None if value.old is None else MASK, new=None if value.new is None else MASK)
        return shown.get(value.name, value) if value.name in secret_names else value

    def clean(text: str) -> str:
        return masked_fact(text, mask, MASK)

    def mask(text: str) -> str:
        # An operator chooses the reason, so an event that quotes one is redacted by pattern only. Masking by value
        # would confirm a guessed secret.
        return redactor.by_pattern(text if record.author.why else redactor.by_value(text))

    author = replace(record.author, why=clean(record.author.why)) if record.author.why else record.author
    message = clean(with_values(record.message, hide))
    because = clean(record.because)
    if (message, because, author, changes) == (record.message, record.because, record.author, record.changes):
        return record
    return replace(record, message=message, because=because, author=author, changes=changes)


def _hidden(change: ValueChange, marked: frozenset[Secret]) -> ValueChange:
    if not change.name.startswith(PRIVATE):
        return change
    old, new = (
        None if value is None else MASK if _is_whole(change, value, marked) else masked_value(value)
        for value in (change.old, change.new)
    )
    return change if (old, new) == (change.old, change.new) else replace(change, old=old, new=new, partial=True)


def _is_whole(change: ValueChange, value: PropertyValue, marked: frozenset[Secret] | set[Secret]) -> bool:
    name = change.name.removeprefix(PRIVATE)
    by_name = is_secret_parameter if change.kind == "fence" else looks_secret
    return (change.kind, change.object, name.casefold()) in marked or by_name(name, value)


def secrets_of_history(config: Config, newest_first: Iterable[Record]) -> tuple[set[str], set[Secret]]:
    """Return the former secrets that these events contain in clear text, and all properties that are or were marked
    secret.

    The properties are listed under every name that their objects have had.
    """
    marks: dict[tuple[str, str], set[str]] = {
        (kind, obj.name): set(names)
        for (kind, _), obj in config_objects(config).items()
        if (names := marked_names(config, obj))
    }
    changes = [change for record in newest_first for change in reversed(record.changes)]
    for change in changes:
        key = change.kind, change.object
        if change.name == SECRET_PROPERTIES:
            listed = (each for value in (change.old, change.new) if isinstance(value, tuple) for each in value)
            marks.setdefault(key, set()).update(each.casefold() for each in listed)
        elif change.name in ("Name", "NodeName") and change.old and change.new and key in marks:
            marks.setdefault((change.kind, str(change.old)), set()).update(marks[key])
    marked = _flattened(marks)
    return {text for change in changes for text in _former_texts(change, marked)} - {MASK}, marked


def _flattened(marks: Mapping[tuple[str, str], set[str]]) -> set[Secret]:
    return {(kind, object_name, name) for (kind, object_name), names in marks.items() for name in names}


def _former_texts(change: ValueChange, marked: set[Secret]) -> Iterator[str]:
    if change.name.startswith(PRIVATE):
        for value in (change.old, change.new):
            if value is not None:
                name = change.name.removeprefix(PRIVATE)
                yield from texts_of_property(name, value, is_secret=_is_whole(change, value, marked))
