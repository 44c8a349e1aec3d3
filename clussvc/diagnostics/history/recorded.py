"""Looks up facts about the present state in the event history, for status and ``explain``."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from clussvc.diagnostics.history.causes import standing_cause
from clussvc.diagnostics.history.operations import related_names
from clussvc.diagnostics.snapshot import History, SuspectedChange
from clussvc.model.config import Config
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.table import OutageQuery, OutageTable
from clussvc.model.records import GAP, Author, HistoryEntry, Selection
from clussvc.model.security.secrets import MASK
from clussvc.model.service_log.lines import format_time
from clussvc.state.object_values import PRIVATE

QUERIES_MAX: Final = 10
"""The limit of queries for one assessment, since each may scan the whole history. Further problems lack its facts."""
EVENTS_MAX: Final = 500
VALUE_LENGTH_MAX: Final = 60
_FOREVER_MS: Final = 2**62
_REQUESTS: Final = tuple(f"{kind}.wanted_{state}" for kind in ("group", "resource") for state in ("online", "offline"))


class RecordedHistory(History):
    """The facts that this node's event history has. Use one object for one assessment."""

    def __init__(
        self,
        config: Config,
        query: Callable[[Selection, int], Sequence[HistoryEntry]],
        group: Group | None,
        outages: Callable[[OutageQuery], OutageTable],
    ) -> None:
        """Read events, oldest first, with ``query``. With a group, read only those that concern it."""
        self._config, self._query = config, query
        self._outages = outages
        self._names = None if group is None else frozenset(related_names(config, group))
        self._results: dict[Selection, Sequence[HistoryEntry]] = {}

    def _newest(self, objects: Sequence[str]) -> Sequence[HistoryEntry]:
        return self._read(objects, Selection(objects=tuple(dict.fromkeys(objects)), newest=True), EVENTS_MAX)

    def _read(self, objects: Sequence[str], only: Selection, limit: int) -> Sequence[HistoryEntry]:
        if self._names is not None and self._names.isdisjoint(objects):
            return ()
        if only not in self._results and len(self._results) < QUERIES_MAX:
            self._results[only] = self._query(only, limit)
        return self._results.get(only, ())

    def _with_parent(self, resource: Resource) -> list[Resource]:
        return [resource] if resource.instance_of is None else [resource, self._config.resources[resource.instance_of]]

    def stopped_by(self, resources: Sequence[Resource]) -> str:
        """Return the author of the last request for the resources or their groups, if it was one to stop."""
        members = [one for each in resources for one in self._with_parent(each)]
        names = [name for each in members for name in (each.name, self._config.groups[each.group].name)]
        # A gap is an event of the cluster. If it comes last, it may hide a later request.
        objects = (*dict.fromkeys(names), self._config.name)
        requests = Selection(objects=objects, names=(*_REQUESTS, GAP), newest=True)
        for last in self._read(names, requests, 1):
            return _by(last.record.author, last.at_ms) if last.record.name.endswith("offline") else ""
        return self._taken_offline_by(members[0].group) if members and requests in self._results else ""

    def _taken_offline_by(self, group: str) -> str:
        """Return the author of a group's last stop from the outage table, which outlasts the events."""
        table = self._outages(OutageQuery(subjects=(group,), since_ms=_FOREVER_MS))
        for last in table.changes[-1:]:
            is_known = all(gap.until < last.index for gap in table.gaps)
            if is_known and (last.change.before, last.change.after) == ("in-service", "offline"):
                return _by(last.author, last.change.at_ms)
        return ""

    def suspected_change(self, resource: Resource) -> SuspectedChange | None:
        """Return the change that ``explain /last`` names as the likely cause."""
        suspect = standing_cause(resource.name, self._newest([one.name for one in self._with_parent(resource)]))
        if suspect is None:
            return None
        entry, change, author = suspect.entry, suspect.change, suspect.entry.record.author
        old, new = ("nothing" if each is None else repr(each) for each in (change.old, change.new))
        values = "" if change.partial or max(len(old), len(new)) > VALUE_LENGTH_MAX else f" from {old} to {new}"
        when = format_time(entry.at_ms) + (f" ({author.why})" if author.why else "")
        return SuspectedChange(
            clause=f"{author.who} changed {change.name.removeprefix(PRIVATE)}{values} at {when}",
            event="" if MASK in str(change.old) else str(entry.cursor),
        )

    def value_in_use(self, resource: Resource, name: str) -> PropertyValue | None:
        """Return the value that the first change since the resource's last start has replaced."""
        entries = self._newest([each.name for each in self._with_parent(resource)])
        starts = [at for at, each in enumerate(entries) if each.record.name == "resource.online"]
        changes = (one for each in entries[starts[-1] :] for one in each.record.changes) if starts else ()
        return next((each.old for each in changes if each.name == PRIVATE + name and not each.partial), None)


def _by(author: Author, at_ms: int) -> str:
    return f"by {author.who} at {format_time(at_ms)} ({author.why or 'no reason was given'})" if author.who else ""
