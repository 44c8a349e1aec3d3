"""Handle by which a Leadership resource promotes and demotes the local replica in the same monitor.

See docs/decisions/primary-election.md. A handle refers to one *run* of the replica, from its start until it stops
or fails. Every run starts as a standby, so a replica that has been restarted needs no demotion.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from clussvc.model.errors import ClusterError
from clussvc.model.states import ResourceState
from clussvc.monitor.entry_points import EntryPoints
from clussvc.monitor.failsafe.undo_log import UndoLog
from clussvc.monitor.resource_slot import ResourceSlot, TypeInstance
from clussvc.plugin.sdk.signatures import has_parameters
from clussvc.plugin.takeover import Backlog
from clussvc.plugin.types.base import ResourceType


class RunningReplica:
    """One run of a local replica. ``clussvc.plugin.types.base.LocalCopy`` documents the interface."""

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
        return self._slot.state is ResourceState.ONLINE and self._slot.handle.run_number == self._run

    @property
    def remains(self) -> Mapping[str, Any]:
        record = self._undo_log.read(self._slot.spec.resource)
        return {} if record is None else {"type": record.type, "made": dict(record.made)}

    @property
    def instance(self) -> object:
        return self._instance()

    @property
    def is_unproven(self) -> bool:
        return self._slot.is_unproven

    def promotion_obstacle(self) -> str:
        with self._slot.entry_lock:
            return self._instance().promotion_obstacle()

    def replication_position(self) -> str | None:
        with self._slot.entry_lock:
            return self._instance().replication_position()

    def hasten_replay(self) -> Backlog | None:
        with self._slot.entry_lock:
            instance = self._instance()
            if self._slot.is_primary or not isinstance(instance, ResourceType):
                return None
            if self._slot.spec.leader is not None:
                self._slot.upstream = None  # The last call of an abandoned promotion may come after ``follow``.
            return instance.hasten_replay() if has_parameters(instance.hasten_replay) else None

    def promote(self) -> None:
        with self._slot.entry_lock:
            instance = self._instance()
            self._slot.is_primary = True
            instance.promote()

    def demote(self) -> None:
        with self._slot.entry_lock:
            self._instance().demote()
            self._slot.is_primary, self._slot.upstream = False, None

    def terminate(self) -> None:
        slot = self._slot
        # A terminate-all stops the replica itself.
        if slot.handle.run_number != self._run or slot.state is ResourceState.OFFLINE or self._is_terminating_all():
            return
        slot.handle.end_run()
        self._entry.terminate(slot, None)
        if slot.handle.run_number == self._run:
            slot.handle.failed("it was terminated because it must no longer be the primary")

    def _instance(self) -> TypeInstance:
        instance = self._slot.instance
        if instance is None or not self.runs:
            raise ClusterError("no-copy", f"{self._slot.spec.name!r} is no longer running")
        return instance
