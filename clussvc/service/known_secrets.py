"""Secret redaction: tracks current and former secrets, and removes them from what this node logs, stores and
reports.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, fields, is_dataclass, replace
from typing import Any, Final, TypeVar

from clussvc.global_update.secret_events import Secret, redacted, secrets_of_history
from clussvc.global_update.secret_values import Holder, marked_names, texts_to_hide
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.index import changed_keys
from clussvc.model.records import HistoryEntry, Record, Selection
from clussvc.model.security.redaction import Redactor

FORMER_MAX: Final = 2_000
"""Maximum number of former secrets that are still redacted. A program keeps its old password until it is restarted, and
may print it.
"""
PAGE: Final = 1_000
_PROSE: Final = ("detail", "why", "text", "trouble", "problem", "because")
"""The fields of monitor reports that may quote the output of a program."""

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class _ObjectSecrets:
    """The secrets of one object."""

    name: str
    texts: frozenset[str]
    marks: frozenset[str]


class KnownSecrets:
    """The secrets in the configuration. The core thread calls :meth:`update_config`; any thread may call the rest."""

    def __init__(self, history: Callable[[Selection, int], list[HistoryEntry]]) -> None:
        """``history`` reads stored events without redaction."""
        self._history = history
        self._lock, self._scanning = threading.Lock(), threading.Lock()
        self._config: Config | None = None
        self._held: dict[tuple[str, object], _ObjectSecrets] = {}
        self._former: dict[str, None] = {}
        self._of_history: tuple[set[str], set[Secret]] = set(), set()
        self._is_scanned = False
        self._current: tuple[Redactor, frozenset[Secret]] | None = None

    def update_config(self, config: Config) -> None:
        """Track a new configuration. Only objects whose properties have changed are examined."""
        with self._lock:
            before, self._config = self._config, config
            old_sections = _sections(before) if before is not None else {}
            for kind, new in _sections(config).items():
                old = old_sections.get(kind, {})
                for key in changed_keys(old, new) if old is not new else ():
                    if _inputs(old.get(key)) != _inputs(new.get(key)):
                        self._note(config, (kind, key), new.get(key), former=old.get(key))
            if before is not None and (redeclared := {*changed_keys(before.types, config.types)}):
                for key, resource in config.resources.items():
                    if resource.type.casefold() in redeclared:
                        self._note(config, ("resource", key), resource)
                self._note(config, ("cluster", ""), config)
                self._current = None

    def _note(
        self, config: Config, key: tuple[str, object], holder: Holder | None, former: Holder | None = None
    ) -> None:
        before = self._held.pop(key, None)
        marks = marked_names(config, holder) if holder else frozenset()
        among = None
        if holder and former and before is None and not marks:
            # The object had no secrets, so only its changed values can have any.
            among = [name for name, value in holder.private.items() if former.private.get(name) != value]
        texts = frozenset(texts_to_hide(config, holder, among) if holder else ())
        if holder and (texts or marks):
            self._held[key] = _ObjectSecrets(holder.name, texts, marks)
        if before == self._held.get(key):
            return
        self._current = None
        if getattr(holder, "secret_properties", ()) and (before is None or marks - before.marks):
            self._is_scanned = False  # The history may hold values from before the property was marked secret.
        self._former |= dict.fromkeys(before.texts - texts if before else ())
        while len(self._former) > FORMER_MAX:
            del self._former[next(iter(self._former))]

    def learn_from_history(self) -> None:
        """Find former secrets in the stored events. The scan runs once, and again after a property is marked secret. Do
        not call this from the core thread.
        """
        with self._scanning:
            with self._lock:
                config, was_scanned = self._config, self._is_scanned
                self._is_scanned = config is not None
            if was_scanned or config is None:
                return
            try:
                found = secrets_of_history(config, self._newest_first())
            except BaseException:
                self._is_scanned = False
                raise
            with self._lock:
                self._of_history, self._current = found, None

    def _newest_first(self) -> Iterator[Record]:
        before = 0
        while page := self._history(Selection(numbered=True, newest=True, before=before), PAGE):
            yield from (entry.record for entry in reversed(page))
            before = page[0].cursor

    def _knowledge(self) -> tuple[Redactor, frozenset[Secret]]:
        with self._lock:
            if self._current is None:
                former, marked = self._of_history
                held = self._held.items()
                marked = marked | {(kind, each.name, name) for (kind, _), each in held for name in each.marks}
                values = former.union(self._former, *(each.texts for _, each in held)) - _public_names(self._config)
                names = {name for _, _, name in marked} | _declared_names(self._config)
                self._current = Redactor(values, names), frozenset(marked)
            return self._current

    @property
    def redactor(self) -> Redactor:
        """The redactor for the currently known secrets."""
        return self._knowledge()[0]

    def entry(self, entry: HistoryEntry) -> HistoryEntry:
        """Return the event without secrets."""
        record = self.record(entry.record)
        return entry if record is entry.record else replace(entry, record=record)

    def record(self, record: Record) -> Record:
        """Return the record without secrets."""
        return redacted(record, *self._knowledge())

    def report(self, report: T) -> T:
        """Return a monitor's report without secrets in its text fields, before any of it can enter the Raft log."""
        assert is_dataclass(report)
        texts = {each.name: getattr(report, each.name) for each in fields(report) if each.name in _PROSE}
        clean = {name: self.redactor.redact(text) for name, text in texts.items() if text and isinstance(text, str)}
        return replace(report, **clean) if clean else report  # type: ignore[type-var]  # asserted above

    @contextlib.contextmanager
    def hidden_from_errors(self) -> Iterator[None]:
        """Remove secrets from the ClusterError that the block raises."""
        try:
            yield
        except ClusterError as error:
            message = self.redactor.redact(error.message)
            raise ClusterError(error.code, message, retryable=error.retryable, remote=error.remote) from None


def _sections(config: Config) -> Mapping[str, Mapping[Any, Holder]]:
    return {
        "cluster": {"": config},
        "node": config.nodes,
        "group": config.groups,
        "resource": config.resources,
        "fence": config.fence_devices,
        "network": config.networks,
        "resourcetype": config.types,
    }


def _inputs(holder: Holder | None) -> object:
    """Return everything on which the secrets of an object depend, except for the declaration of its type."""
    if holder is None:
        return None
    device = (holder.quorum.device, holder.witness_credential) if isinstance(holder, Config) else None
    return holder.name, holder.private, getattr(holder, "secret_properties", ()), device


def _declared_names(config: Config | None) -> set[str]:
    """Return the properties that any type declares as secret. All types count, because a refusal may quote a resource
    that does not exist.
    """
    types = config.types.values() if config is not None else ()
    return {each.name for known in types for each in known.declaration.private if each.secret}


def _public_names(config: Config | None) -> set[str]:
    """Return the names of all objects. Masking a password that equals one of them would reveal the password."""
    sections = _sections(config).values() if config is not None else ()
    return {each.name for section in sections for each in section.values()}
