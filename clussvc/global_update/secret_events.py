"""Removes secrets from events, including those that an earlier release stored or that were marked later."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from clussvc.global_update.authorship import change_in_words
from clussvc.global_update.object_values import PRIVATE, things_of
from clussvc.global_update.secret_values import marked_names
from clussvc.model.config import Config
from clussvc.model.monitoring import PropertyValue
from clussvc.model.records import Record, ValueChange
from clussvc.model.redaction import Redactor, texts_of_secret
from clussvc.model.secrets import MARKS, MASK, embedded_secrets, is_secret_parameter, looks_secret, masked_value

Secret = tuple[str, str, str]
"""A marked property: the kind of its object, the name of the object at the time, and its own name in folded case."""


def redacted(record: Record, redactor: Redactor, marked: frozenset[Secret]) -> Record:
    """The event as it may be shown."""
    message, changes = record.message, []
    for change in record.changes:
        hidden = _hidden(change, marked)
        if hidden != change:
            message = message.replace(change_in_words(change), change_in_words(hidden))
        changes.append(hidden)

    def clean(text: str) -> str:
        # An operator chooses the reason, so an event that quotes one is not compared with the known values.
        return _BY_FORM.by_form(text if record.author.why else redactor.by_value(text))

    author = replace(record.author, why=clean(record.author.why)) if record.author.why else record.author
    return replace(record, message=clean(message), because=clean(record.because), author=author, changes=tuple(changes))


_BY_FORM = Redactor()
"""Knows no marked names: a mark on one object must not hide the property of that name in the events of others."""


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
    """The former secrets that these events hold in clear text, and all properties that are or were marked, under every
    name that their objects have had."""
    marks: dict[tuple[str, str], set[str]] = {
        (kind, thing.name): set(names)
        for (kind, _), thing in things_of(config).items()
        if (names := marked_names(config, thing))
    }
    changes = [change for record in newest_first for change in reversed(record.changes)]
    for change in changes:
        key = change.kind, change.object
        if change.name == MARKS:
            listed = (each for value in (change.old, change.new) if isinstance(value, tuple) for each in value)
            marks.setdefault(key, set()).update(each.casefold() for each in listed)
        elif change.name in ("Name", "NodeName") and change.old and change.new and key in marks:
            marks.setdefault((change.kind, str(change.old)), set()).update(marks[key])
    marked = _flattened(marks)
    return {text for change in changes for text in _former_texts(change, marked)} - {MASK}, marked


def _flattened(marks: Mapping[tuple[str, str], set[str]]) -> set[Secret]:
    return {(kind, whose, name) for (kind, whose), names in marks.items() for name in names}


def _former_texts(change: ValueChange, marked: set[Secret]) -> Iterator[str]:
    if change.name.startswith(PRIVATE):
        for value in (change.old, change.new):
            if value is not None:
                yield from texts_of_secret(value) if _is_whole(change, value, marked) else embedded_secrets(value)
