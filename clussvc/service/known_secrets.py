"""Secret redaction: tracks current and former secrets, and removes them from what this node logs, stores and
reports.

Finding and indexing the secrets of a large file takes longer than a lease. The core thread leaves that to another
thread, and meanwhile uses what it knew before. Every other thread waits for the result.
"""

from __future__ import annotations

import contextlib
import itertools
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, fields, is_dataclass, replace
from typing import Any, Final

from clussvc.migrations.sentences.secrets import read_masked_event
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.index import changed_keys
from clussvc.model.records import HistoryEntry, Mentioning, Record, Selection
from clussvc.model.security.redaction import Redactor
from clussvc.model.security.secrets import SECRET_HINTS
from clussvc.state.secret_events import Secret, redacted, secrets_of_history
from clussvc.state.secret_values import Holder, marked_names, texts_to_hide

FORMER_MAX: Final = 2_000
"""Maximum number of former secrets that are still redacted. A program keeps its old password until it is restarted, and
may print it.
"""
PAGE: Final = 1_000
CORE_CHARACTERS_MAX: Final = 8 << 10
"""The core thread itself examines and indexes texts of up to this total length."""
_PROSE: Final = ("detail", "why", "text", "trouble", "problem", "because")
"""The fields of monitor reports that may quote the output of a program."""


@dataclass(frozen=True, slots=True)
class _ObjectSecrets:
    """The secrets of one object."""

    name: str
    texts: frozenset[str]
    marks: frozenset[str]


@dataclass(frozen=True, slots=True)
class _Change:
    """An object whose secrets may have changed. ``holder`` is None if it was deleted."""

    key: tuple[str, object]
    holder: Holder | None
    former: Holder | None = None

    def changed_names(self) -> list[str]:
        """Return the private properties that have new values."""
        before = self.former.private if self.former else {}
        return [name for name, value in self.holder.private.items() if before.get(name) != value] if self.holder else []

    def length(self) -> int:
        """Return the total length of the object's private texts."""
        values = self.holder.private.values() if self.holder else ()
        items = (item for value in values for item in (value if isinstance(value, tuple) else (value,)))
        return sum(len(item) for item in items if isinstance(item, str))


type _Knowledge = tuple[Redactor, frozenset[Secret]]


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
        self._current: _Knowledge | None = None
        self.core_thread: threading.Thread | None = None
        """The thread that must not wait."""
        self._preparing = threading.Lock()
        """Held while a thread other than the core's examines or indexes."""
        self._unexamined: Config | None = None
        """The newest configuration, if the core has left it to another thread."""
        self._prepared: _Knowledge = Redactor(), frozenset()
        self._worker: threading.Thread | None = None

    def update_config(self, config: Config) -> None:
        """Track a new configuration. Only objects whose properties have changed are examined."""
        with self._lock:
            if self._unexamined is None:
                changes = _changes(self._config, config)
                if not self._is_core() or _fits_core(change.length() for change in changes):
                    self._store(config, changes, [self._examine(config, change) for change in changes])
                    return
            self._unexamined = config
        self._start_worker()

    def _is_core(self) -> bool:
        return threading.current_thread() is self.core_thread

    def _examine(self, config: Config, change: _Change) -> _ObjectSecrets | None:
        holder = change.holder
        if holder is None:
            return None
        marks = marked_names(config, holder)
        # If the object had no secrets, only its changed values can have any.
        had_none = change.former is not None and change.key not in self._held and not marks
        texts = frozenset(texts_to_hide(config, holder, change.changed_names() if had_none else None))
        return _ObjectSecrets(holder.name, texts, marks) if texts or marks else None

    def _store(self, config: Config, changes: list[_Change], findings: list[_ObjectSecrets | None]) -> None:
        if self._config is not None and _redeclared(self._config, config):
            self._current = None
        self._config = config
        for change, secrets in zip(changes, findings, strict=True):
            before = self._held.pop(change.key, None)
            if secrets is not None:
                self._held[change.key] = secrets
            if before != secrets:
                self._note_difference(change, before, secrets)

    def _note_difference(self, change: _Change, before: _ObjectSecrets | None, now: _ObjectSecrets | None) -> None:
        self._current = None
        has_new_marks = before is None or (now is not None and bool(now.marks - before.marks))
        if getattr(change.holder, "secret_properties", ()) and has_new_marks:
            self._is_scanned = False  # The history may hold values from before the property was marked secret.
        if before is not None:
            self._former |= dict.fromkeys(before.texts - now.texts if now else before.texts)
        if len(self._former) > FORMER_MAX:
            self._former = dict.fromkeys(list(self._former)[-FORMER_MAX:])

    def learn_from_history(self) -> None:
        """Find former secrets in the stored events. The scan runs once, and again after a property is marked secret. Do
        not call this from the core thread.
        """
        if self._unexamined is not None:
            self._prepare()
        with self._scanning:
            with self._lock:
                config, was_scanned = self._config, self._is_scanned
                self._is_scanned = config is not None
            if was_scanned or config is None:
                return
            try:
                found = self._scan(config)
            except BaseException:
                self._is_scanned = False
                raise
            with self._lock:
                self._of_history, self._current = found, None

    def _scan(self, config: Config) -> tuple[set[str], set[Secret]]:
        """Read only the changes that can have a secret, since every request after a start waits for this."""
        texts, marked = secrets_of_history(config, self._newest_first(SECRET_HINTS))
        names = {name for _, _, name in marked if not any(hint in name for hint in SECRET_HINTS)}
        if names:
            return secrets_of_history(config, self._newest_first((*SECRET_HINTS, *names)))
        return texts, marked

    def _newest_first(self, words: tuple[str, ...]) -> Iterator[Record]:
        before = 0
        while page := self._history(Mentioning(words=words, numbered=True, newest=True, before=before), PAGE):
            yield from (entry.record for entry in reversed(page))
            before = page[0].cursor

    def _knowledge(self) -> _Knowledge:
        knowledge = self._knowledge_at_once()
        if knowledge is not None:
            return knowledge
        if not self._is_core():
            return self._prepare()
        self._start_worker()
        return self._prepared

    @property
    def is_prepared(self) -> bool:
        """Whether the core thread knows all current secrets. If not, it soon will."""
        if self._knowledge_at_once() is not None:
            return True
        self._start_worker()
        return False

    def _knowledge_at_once(self) -> _Knowledge | None:
        """Return the current knowledge, unless examining or indexing it would take long."""
        with self._lock:
            if self._unexamined is not None:
                return None
            knowledge = self._assemble()
            if knowledge is not self._prepared and _fits_core(map(len, knowledge[0].values)):
                self._prepared = knowledge
            return knowledge if knowledge is self._prepared else None

    def _start_worker(self) -> None:
        if self._worker is None or not self._worker.is_alive():
            self._worker = threading.Thread(target=self._prepare, name="secrets", daemon=True)
            self._worker.start()

    def _prepare(self) -> _Knowledge:
        """Examine and index what is known now. The core is not locked out meanwhile."""
        with self._preparing:
            config = self._unexamined
            if config is not None:
                changes = _changes(self._config, config)
                findings = [self._examine(config, change) for change in changes]
                with self._lock:
                    self._store(config, changes, findings)
                    if self._unexamined is config:
                        self._unexamined = None
            with self._lock:
                knowledge = self._assemble()
            knowledge[0].build_index()
            self._prepared = knowledge
            return knowledge

    def _assemble(self) -> _Knowledge:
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
        return redacted(read_masked_event(record), *self._knowledge())

    def report[T](self, report: T) -> T:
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


def _changes(before: Config | None, config: Config) -> list[_Change]:
    """Return the objects whose secrets may differ between two configurations."""
    changes = {}
    old_sections = _sections(before) if before is not None else {}
    for kind, new in _sections(config).items():
        old = old_sections.get(kind, {})
        for key in changed_keys(old, new) if old is not new else ():
            if _inputs(old.get(key)) != _inputs(new.get(key)):
                changes[kind, key] = _Change((kind, key), new.get(key), old.get(key))
    if before is not None and (redeclared := _redeclared(before, config)):
        for key, resource in config.resources.items():
            if resource.type.casefold() in redeclared:
                changes["resource", key] = _Change(("resource", key), resource)
        changes["cluster", ""] = _Change(("cluster", ""), config)
    return list(changes.values())


def _redeclared(before: Config, config: Config) -> set[str]:
    return set(changed_keys(before.types, config.types))


def _fits_core(lengths: Iterable[int]) -> bool:
    return all(total <= CORE_CHARACTERS_MAX for total in itertools.accumulate(lengths))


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
