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
from clussvc.resources.monitor.records import RecordBook
from clussvc.resources.monitor.slot import DrivenType, Slot


class RunningCopy:
    """The interface is described at ``clussvc.resources.types.base.LocalCopy``."""

    def __init__(self, slot: Slot, entry: EntryPoints, records: RecordBook, all_ends: Callable[[], bool]) -> None:
        self._slot = slot
        self._entry = entry
        self._records = records
        self._all_ends = all_ends
        self._run = slot.handle.run_number

    @property
    def runs(self) -> bool:
        """See the interface."""
        return self._slot.state is ResourceState.ONLINE and self._slot.handle.run_number == self._run

    @property
    def remains(self) -> Mapping[str, Any]:
        """See the interface."""
        record = self._records.read(self._slot.spec.resource)
        return {} if record is None else {"type": record.type, "made": dict(record.made)}

    def promotion_obstacle(self) -> str:
        """See the interface."""
        with self._slot.turn:
            return self._driven().promotion_obstacle()

    def promote(self) -> None:
        """See the interface."""
        with self._slot.turn:
            driven = self._driven()
            self._slot.leads = True
            driven.promote()

    def demote(self) -> None:
        """See the interface."""
        with self._slot.turn:
            self._driven().demote()
            self._slot.leads, self._slot.followed = False, None

    def terminate(self) -> None:
        """See the interface."""
        slot = self._slot
        # An end of everything answers for the copy itself.
        if slot.handle.run_number != self._run or slot.state is ResourceState.OFFLINE or self._all_ends():
            return
        slot.handle.end()
        self._entry.terminate(slot, None)
        if slot.handle.run_number == self._run:
            slot.handle.failed("it was terminated, since it must lead no more")

    def _driven(self) -> DrivenType:
        driven = self._slot.driven
        if driven is None or not self.runs:
            raise ClusterError("no-copy", f"{self._slot.spec.name!r} does not run any more")
        return driven
