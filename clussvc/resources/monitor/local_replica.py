"""A copy in the hands of what leads it; both are in one monitor (docs/decisions/copies-with-one-leader.md).

It stands for one *run* of the copy. Each run begins without leading, so when the copy was started anew, nothing is left
to undo.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from clussvc.model.errors import ClusterError
from clussvc.model.states import ResourceState
from clussvc.resources.monitor.entry_points import EntryPoints
from clussvc.resources.monitor.failsafe.undo_log import UndoLog
from clussvc.resources.monitor.resource_slot import ResourceSlot, TypeInstance


class RunningReplica:
    """The interface is described at ``clussvc.resources.types.base.LocalCopy``."""

    def __init__(
        self, slot: ResourceSlot, entry: EntryPoints, undo_log: UndoLog, is_terminating_all: Callable[[], bool]
    ) -> None:
        self._slot = slot
        self._entry = entry
        self._undo_log = undo_log
        self._is_terminating_all = is_terminating_all
        self._run = slot.handle.run_number

    @property
    def runs(self) -> bool:
        """See the interface."""
        return self._slot.state is ResourceState.ONLINE and self._slot.handle.run_number == self._run

    @property
    def remains(self) -> Mapping[str, Any]:
        """See the interface."""
        record = self._undo_log.read(self._slot.spec.resource)
        return {} if record is None else {"type": record.type, "made": dict(record.made)}

    def promotion_obstacle(self) -> str:
        """See the interface."""
        with self._slot.entry_lock:
            return self._instance().promotion_obstacle()

    def promote(self) -> None:
        """See the interface."""
        with self._slot.entry_lock:
            instance = self._instance()
            self._slot.is_primary = True
            instance.promote()

    def demote(self) -> None:
        """See the interface."""
        with self._slot.entry_lock:
            self._instance().demote()
            self._slot.is_primary, self._slot.upstream = False, None

    def terminate(self) -> None:
        """See the interface."""
        slot = self._slot
        # An end of everything answers for the copy itself.
        if slot.handle.run_number != self._run or slot.state is ResourceState.OFFLINE or self._is_terminating_all():
            return
        slot.handle.end_run()
        self._entry.terminate(slot, None)
        if slot.handle.run_number == self._run:
            slot.handle.failed("it was terminated, since it must lead no more")

    def _instance(self) -> TypeInstance:
        instance = self._slot.instance
        if instance is None or not self.runs:
            raise ClusterError("no-copy", f"{self._slot.spec.name!r} does not run any more")
        return instance
