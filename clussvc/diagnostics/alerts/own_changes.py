"""Administrators' recent changes, whose side effects are expected."""

from __future__ import annotations

from typing import Final

from clussvc.diagnostics.alerts.policy import listed_group_of
from clussvc.model.config import Config
from clussvc.model.ids import GroupId
from clussvc.model.operations import running
from clussvc.model.records import NOBODY, Record
from clussvc.state.instances import with_replica_groups

EFFECT_MS: Final = 120_000
"""A side effect that begins within this time after a change or a node's failure is attributed to it."""

_NODE_CHANGES: Final = frozenset(
    ("node.paused", "node.resumed", "node.stopping", "node.stopped", "node.up", "node.added", "node.evicting")
)
"""They can affect any group. A stop or start by systemd has no author."""


class OwnChanges:
    """The objects that were changed within EFFECT_MS."""

    def __init__(self) -> None:
        self._all_until_ms = 0
        self._until_ms: dict[tuple[str, str], int] = {}
        """By the kind and name of the object, oldest first."""

    def note(self, record: Record, now_ms: int) -> None:
        """Take account of an event."""
        if record.name in _NODE_CHANGES:
            self.note_node_change(now_ms)
        elif record.name == "node.down":
            self._all_until_ms = 0
        elif record.author != NOBODY or record.name.startswith("operation."):
            self._until_ms.pop((record.kind, record.object), None)
            self._until_ms[record.kind, record.object] = now_ms + EFFECT_MS
        while self._until_ms and self._until_ms[oldest := next(iter(self._until_ms))] < now_ms:
            del self._until_ms[oldest]

    def note_node_change(self, now_ms: int) -> None:
        """Expect side effects in all groups."""
        self._all_until_ms = now_ms + EFFECT_MS

    def affected_groups(self, config: Config, groups: set[str], now_ms: int) -> set[str]:
        """Return those of these groups in which side effects are expected. A primary and its replicas share them."""
        locks = [lock for operation in running(config.operations) for lock in operation.locks]
        if now_ms < self._all_until_ms or any(lock.kind == "node" for lock in locks):
            return groups
        objects = [key for key, until_ms in self._until_ms.items() if now_ms < until_ms]
        objects += [(lock.kind, lock.name) for lock in locks]
        changed = {listed_group_of(config, kind, name) for kind, name in objects} - {""}
        for primary in _primary_groups(config) if changed else ():
            family = {config.groups[key].name for key in with_replica_groups(config, [primary])}
            if not changed.isdisjoint(family):
                changed |= family
        return groups & changed


def _primary_groups(config: Config) -> set[GroupId]:
    promoting = {known.name for known in config.types.values() if known.declaration.leads}
    return {resource.group for resource in config.resources.values() if resource.type in promoting}
