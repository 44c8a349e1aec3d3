"""Writes the node attributes of OCF agents to the Raft log: at once, after a delay, or when quorum has returned."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Final

from clussvc.admin.access import ClusterAccess
from clussvc.model.ids import NodeId
from clussvc.model.reports import Report
from clussvc.model.resources.node_attributes import ATTRIBUTES_MAX, attribute_problem, attributes_of
from clussvc.state.updates import SetNodeAttributes

UNDECIDED: Final = frozenset({"no-quorum", "outcome-unknown"})
"""The codes of refusals after which a write is worth repeating."""


class AttributeWriter:
    """The writes of one node's agents. Thread-safe."""

    def __init__(self, access: ClusterAccess, deferred: Path, now_ms: Callable[[], int]) -> None:
        """``deferred`` is the directory in which the shims leave the changes that they could not send."""
        self._access, self._deferred, self._now_ms = access, deferred, now_ms
        self._lock = threading.Lock()
        self._delayed: dict[tuple[NodeId, str], tuple[int, str]] = {}
        """When each dampened attribute is due, and its latest value."""

    def write(self, node: NodeId, name: str, value: str | None, *, transient: bool, delay_ms: int = 0) -> Report | None:
        """Set or delete an attribute, and return after the commit.

        With ``delay_ms``, the change of an existing transient attribute is dampened: it is committed after that time,
        unless the attribute has its old value again by then.
        """
        if transient and not attribute_problem(name, value):
            with self._lock:
                if node == self._access.node_id():
                    (self._deferred / name).unlink(missing_ok=True)
                due_ms, _ = self._delayed.pop((node, name), (self._now_ms() + delay_ms, ""))
                changes = self._stored(node, name, transient=True) not in (None, value)
                if value is not None and changes and delay_ms and len(self._delayed) < ATTRIBUTES_MAX:
                    self._delayed[node, name] = due_ms, value
                    return None
        return self._commit(node, name, value, transient=transient)

    def flush(self) -> None:
        """Commit the dampened changes that are due, and the deferred ones."""
        with self._lock:
            for key, (due_ms, value) in list(self._delayed.items()):
                if due_ms <= self._now_ms() and _is_decided(self._commit(*key, value, transient=True)):
                    del self._delayed[key]
            with contextlib.suppress(OSError):
                for path in sorted(self._deferred.glob("[!.]*")):
                    self._replay(path)

    def _replay(self, path: Path) -> None:
        """Commit a deferred change. The file holds the value as one line, or nothing for a deletion."""
        node, line = self._access.node_id(), path.read_text(errors="replace")
        self._delayed.pop((node, path.name), None)
        if _is_decided(self._commit(node, path.name, line[:-1] if line else None, transient=True)):
            path.unlink()

    def _stored(self, node: NodeId, name: str, *, transient: bool) -> str | None:
        known = self._access.config().nodes.get(node)
        return None if known is None else attributes_of(known, transient=transient).get(name)

    def _commit(self, node: NodeId, name: str, value: str | None, *, transient: bool) -> Report | None:
        if self._stored(node, name, transient=transient) == value:
            return None
        update = SetNodeAttributes(node=node, values={name: value}, transient=transient, by_agent=True)
        return self._access.execute(update)


def _is_decided(refusal: Report | None) -> bool:
    return refusal is None or refusal.code not in UNDECIDED
