"""Translates between facts and the sentences of release 0.5.0, which level 4 and that release's monitors use.

Each subject has two tables. ``SENTENCES`` lists the wordings that can occur in a place, such as ``Resource.detail``;
several places in one key are separated by spaces, and the first wording that matches applies. ``EVENTS`` has the
function that gives a stored event its facts, by the event's name.

A wording is needed if code acts on its fact, or if ``apply`` stores it: both releases must store the same text.
"""

from __future__ import annotations

from collections import defaultdict
from functools import lru_cache
from typing import Final

from clussvc.migrations.sentences import groups, nodes, replicas, resources
from clussvc.migrations.sentences.sentence import Wording
from clussvc.model.facts.fact import Fact, is_same_text
from clussvc.model.facts.texts import with_texts
from clussvc.model.records import Record

_SUBJECTS: Final = (resources, replicas, nodes, groups)
_BY_PLACE: Final[dict[str, list[Wording]]] = defaultdict(list)
_BY_CODE: Final[dict[str, list[Wording]]] = defaultdict(list)
for _subject in _SUBJECTS:
    for _places, _wordings in _subject.SENTENCES.items():
        for _place in _places.split():
            _BY_PLACE[_place] += _wordings
        for _wording in _wordings:
            _BY_CODE[_wording.fact.code].append(_wording)
_EVENTS: Final = {name: read for subject in _SUBJECTS for name, read in subject.EVENTS.items()}


def read_text(text: str, place: str) -> str:
    """Return the fact of a text of 0.5.0, which keeps that text; or the plain text if no wording matches."""
    return _read(str(text), place)


@lru_cache(maxsize=1_024)
def _read(text: str, place: str) -> str:
    for wording in _BY_PLACE.get(place, ()):
        fact = wording.read(text, read_text)
        if fact is not None:
            return fact.with_text(text)
    return text


def write_text(text: str) -> str:
    """Return plain text in the wording of 0.5.0. A fact that has no such wording keeps its own."""
    wordings = _BY_CODE.get(text.code, ()) if isinstance(text, Fact) else ()
    for wording in wordings:
        old = wording.read(str(text), read_text)
        if old is not None and is_same_text(old.with_text(text), text):
            return str(text)  # It was read from this text, which may say more than its fields.
    for wording in wordings:
        written = wording.write(text, write_text)
        if written is not None:
            return written
    return str(text)


def as_of_level_4[T](value: T, previous: object = None) -> T:
    """Return the value with the texts that 0.5.0 would have, and with the facts that those texts tell.

    The parts that it shares with ``previous`` have been translated already.
    """
    return with_texts(value, _translated, previous)


def _translated(text: str, place: str) -> str:
    if place.startswith("Outage."):  # Level 4 does not store the ledger of outages.
        return text
    if isinstance(text, Fact) and is_same_text(read_text(text, place), text):
        return text
    translated = read_text(write_text(text), place)
    return text if type(translated) is type(text) is str and translated == text else translated


def with_texts_read[T](value: T) -> T:
    """Return a message that a monitor of 0.5.0 may have sent, with the facts of its plain texts."""
    return with_texts(value, lambda text, place: text if isinstance(text, Fact) else read_text(text, place))


def read_event(record: Record) -> Record:
    """Return an event that 0.5.0 or an earlier release has stored, with the facts that its sentences tell."""
    return record if isinstance(record.message, Fact) else groups.read_signed(record, _read_unsigned)


def _read_unsigned(record: Record) -> Record:
    read = _EVENTS.get(record.name)
    return read(record, read_text) if read else record
