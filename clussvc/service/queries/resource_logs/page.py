"""One page of the logs that some resources have on this node: the node's answer to the topic ``resource-log``.

Each log has a key: the id of a resource or of an instance, or for an external log the id with ``#external``. The
question has the ``resources``, and for each node the ``positions`` by key. A node without positions begins with its
last ``lines``, or at ``since_ms``. The answer has the ``positions`` at which the ``entries`` begin, whether there are
``more``, and the ``problem`` if a log cannot be read.

``text`` and ``until_ms`` select among the lines. A search may answer before it has found any. An entry without text
then says how far its log has been searched. Every line is masked before it is compared, so neither the answer nor its
delay depends on a secret.
"""

from __future__ import annotations

import contextlib
import heapq
import itertools
import math
import os
import threading
import time
from collections.abc import Iterable, Iterator, Mapping
from json.encoder import encode_basestring_ascii
from pathlib import Path
from typing import Any, Final, Protocol

from clussvc.admin.access import ClusterAccess
from clussvc.model.errors import error_text, exception_text
from clussvc.model.ids import ResourceId
from clussvc.model.objects.groups import INSTANCE_SIGN
from clussvc.model.objects.resources import Resource
from clussvc.model.service_log.resource_logs import LogEntry
from clussvc.model.service_log.search import TextSearch
from clussvc.model.user_input.text import readable
from clussvc.monitor.logs.store import StoredLog, resource_of, store_directory
from clussvc.service.queries.resource_logs.journal import UnitJournal
from clussvc.service.queries.resource_logs.log_file import LogFile
from clussvc.service.queries.resource_logs.masking import masked_entries
from clussvc.state.hooks.calls import HookCall
from clussvc.system.guarded import GuardedPath
from clussvc.system.threads import in_thread

PAGE_BYTES_MAX: Final = 200_000
ENTRY_OVERHEAD_BYTES: Final = 100
TIMEOUT_S: Final = 5.0
TURN_TIMEOUT_S: Final = 2.5
"""Longer than a page of a search takes, so that two searches do not turn a third reader away."""
SEARCH_S: Final = 1.0
"""How long one page searches backwards for its start, and how long forwards."""

Payload = Mapping[str, Any]
_SentEntry = tuple[str, str, int, str, str | None]
"""The key of the log, and the position, time, kind and text of the entry."""

_readers = threading.Semaphore(2)
"""Readers that wait for a hung disk must not use up the slots of other queries."""


class Log(Protocol):
    """A log on this node."""

    def backwards(self) -> Iterator[LogEntry]:
        """Yield the entries from the newest to the oldest."""

    def after(self, position: str, since_ms: int) -> Iterator[LogEntry]:
        """Yield the entries after a position, or without one those since that time."""


def answer_page(access: ClusterAccess, run: Path, question: Payload) -> Payload:
    """Answer the query within TIMEOUT_S, whatever the disk does."""
    if not _readers.acquire(timeout=TURN_TIMEOUT_S):
        return {"silent": "it is busy reading logs"}
    page = in_thread("resource-log", lambda: _Page(access, run, question).read())
    page.add_done_callback(lambda _: _readers.release())
    try:
        error = page.exception(TIMEOUT_S)
    except TimeoutError:
        return {"silent": f"reading its logs took more than {TIMEOUT_S:g} s"}
    return {"silent": f"it cannot read its logs ({exception_text(error)})"} if error else page.result()


class _Page:
    def __init__(self, access: ClusterAccess, run: Path, question: Payload) -> None:
        self._access, self._question = access, question
        self._logs = _find_logs(access, run, {*question["resources"]})
        self._redactor = access.redactor()
        self._search = TextSearch(question.get("text", ""))
        # The offset of the clock includes the time that the question took to arrive.
        ahead_ms = round(question["ahead_ms"], -3)
        self._since_ms = question["since_ms"] and question["since_ms"] + ahead_ms
        self._until_ms = question["until_ms"] + ahead_ms if question.get("until_ms") else math.inf
        self._problem = ""

    def read(self) -> Payload:
        positions = self._question["positions"].get(str(self._access.node_id()))
        if positions is None:
            count = self._question["lines"]
            positions = {} if count is None else self._positions_before_last(count)
        entries, more = self._entries_after(positions)
        problem = self._problem or self._partly_read_file()
        return {"positions": positions, "entries": entries, "more": more, "problem": problem, "searched": True}

    def _entries_after(self, positions: Mapping[str, str]) -> tuple[list[_SentEntry], bool]:
        """Return the matching entries of one page, and whether there may be more."""
        streams = [self._forwards(key, log, positions.get(key, "")) for key, log in self._logs.items()]
        deadline_s = 0.0
        room, more = PAGE_BYTES_MAX, False
        sent: list[_SentEntry] = []
        passed_over: dict[str, LogEntry] = {}
        for key, entry in heapq.merge(*streams, key=lambda keyed: keyed[1].at_ms):
            deadline_s = deadline_s or time.monotonic() + SEARCH_S  # Opening a compressed file may take as long.
            if room <= 0 or (passed_over and time.monotonic() > deadline_s):
                more = True
                break
            lines = self._search.output_lines(entry.kind, entry.text)
            if not lines:
                passed_over[key] = entry
                continue
            passed_over.pop(key, None)
            text = "\n".join(lines)
            sent.append((key, entry.position, entry.at_ms, entry.kind, text))
            room -= len(encode_basestring_ascii(text)) + len(entry.position) + ENTRY_OVERHEAD_BYTES * len(lines)
        reached = sorted(passed_over.items(), key=lambda keyed: keyed[1].at_ms)
        sent += [(key, entry.position, entry.at_ms, entry.kind, None) for key, entry in reached]
        return sent, more

    def _positions_before_last(self, count: int) -> dict[str, str]:
        """Return positions after which the logs together have their last ``count`` matching entries.

        If these are not found in time, the logs are read from their start, which gives more entries.
        """
        streams = {key: self._backwards(key, log) for key, log in self._logs.items()}
        is_search = self._search.words or self._until_ms < math.inf
        deadline_s = time.monotonic() + SEARCH_S if is_search else math.inf
        heads = {key: entry for stream in streams.values() for key, entry in _first(stream)}
        newest = [(-entry.at_ms, key) for key, entry in heads.items()]
        heapq.heapify(newest)
        while count and newest and -newest[0][0] >= self._since_ms:
            if time.monotonic() > deadline_s:
                return {}
            key = heapq.heappop(newest)[1]
            passed = heads.pop(key)
            if passed.at_ms <= self._until_ms and self._search.output_lines(passed.kind, passed.text):
                count -= 1
            for _, entry in _first(streams[key]):
                heads[key] = entry
                heapq.heappush(newest, (-entry.at_ms, key))
        return {key: entry.position for key, entry in heads.items()}

    def _forwards(self, key: str, log: Log, position: str) -> Iterator[tuple[str, LogEntry]]:
        entries = masked_entries(self._until_error(log.after(position, self._since_ms)), self._redactor)
        for entry in entries:
            if entry.at_ms > self._until_ms:
                return
            yield key, entry

    def _backwards(self, key: str, log: Log) -> Iterator[tuple[str, LogEntry]]:
        entries = self._until_error(log.backwards())
        if self._search.words:
            entries = masked_entries(entries, self._redactor, backwards=True)
        return ((key, entry) for entry in entries)

    def _until_error(self, entries: Iterable[LogEntry]) -> Iterator[LogEntry]:
        try:
            yield from entries
        except (OSError, ValueError) as error:
            self._problem = readable(f"a log cannot be read: {error_text(error)}")

    def _partly_read_file(self) -> str:
        files = (log for log in self._logs.values() if isinstance(log, LogFile))
        return next((readable(log.problem) for log in files if log.problem), "")


def _first(stream: Iterator[tuple[str, LogEntry]]) -> Iterator[tuple[str, LogEntry]]:
    return itertools.islice(stream, 1)


def _find_logs(access: ClusterAccess, run: Path, wanted: set[ResourceId]) -> dict[str, Log]:
    directory, config = store_directory(run), access.config()
    logs: dict[str, Log] = {}
    with contextlib.suppress(FileNotFoundError):
        for stored in sorted({*map(resource_of, os.listdir(directory))}):  # unguarded: the store is root's
            if stored in wanted or stored.partition(INSTANCE_SIGN)[0] in wanted:
                logs[stored] = StoredLog(directory, stored)
    for resource in (config.resources[key] for key in sorted(wanted) if key in config.resources):
        is_elsewhere = resource.instance_of is not None and config.groups[resource.group].owned != access.node_id()
        external = None if is_elsewhere else _external_log(access, resource)
        if external is not None:
            logs[f"{resource.id}{INSTANCE_SIGN}external"] = external
    return logs


def _external_log(access: ClusterAccess, resource: Resource) -> Log | None:
    external = access.call_hook(access.config(), HookCall(hook="external_log", resources=(resource,)))[0].log
    if external is None:
        return None
    return UnitJournal(external.name) if external.kind == "unit" else LogFile(GuardedPath(external.name))
