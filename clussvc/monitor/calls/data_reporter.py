"""Reports the data of a local replica for the comparison of :mod:`clussvc.state.replication.comparison`.

A replica without data stays in its start until there is a primary, so it is reported from there.
"""

from __future__ import annotations

import contextlib
import threading
import time
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.switchover import POSITION_LENGTH_MAX, DataReport, ReplicaView
from clussvc.model.states import ResourceState
from clussvc.monitor.resource_slot import ResourceSlot
from clussvc.plugin.replication.replica_type import RebuildableType
from clussvc.plugin.replication.switchover import SwitchoverLink
from clussvc.plugin.types.base import ResourceType, values_of
from clussvc.state.replication.comparison import digest
from clussvc.system.guarded import GuardedPath

POLL_INTERVAL_MS: Final = 100
ANSWERS_MAX: Final = 32
"""More different positions than this would not fit into an attribute. The comparison then needs an administrator."""


def survey_data(replica: ResourceType, view: ReplicaView) -> DataReport:
    """Query a running replica that has no primary. Raises what its type raises."""
    if replica.hasten_replay() is not None:
        return DataReport()
    position = replica.replication_position()
    if position is None or len(position) > POSITION_LENGTH_MAX:
        return DataReport()
    others = sorted(set(view.compared_positions) - {position})[:ANSWERS_MAX]
    answers = {digest(other): not other or replica.has_position(other) for other in others}
    return DataReport(
        is_settled=True,
        position=position,
        has=tuple(name for name, has in answers.items() if has),
        lacks=tuple(name for name, has in answers.items() if not has),
    )


def report_start(slot: ResourceSlot) -> None:
    """Report whether an instance that is about to start has data, and keep that current for as long as it has none."""
    instance = slot.instance
    if not slot.spec.instance or not isinstance(instance, RebuildableType):
        return
    try:
        directory = GuardedPath(instance.data_directory(values_of(instance.resource)))
    except Exception:  # noqa: BLE001 -- the method is optional
        return
    start = _Start(slot, instance, directory)
    with contextlib.suppress(ClusterError):
        start.report(0)
    if start.is_empty:
        threading.Thread(target=start.watch, name="empty replica", daemon=True).start()


class _Start:
    """One start of a replica."""

    def __init__(self, slot: ResourceSlot, replica: ResourceType, directory: GuardedPath) -> None:
        self._slot, self._directory = slot, directory
        self._run_number = slot.handle.run_number
        self._link = SwitchoverLink(replica.resource, ReplicaView)

    @property
    def is_empty(self) -> bool:
        try:
            return all(path.name == "lost+found" for path in self._directory.iterdir())
        except FileNotFoundError:
            return True
        except OSError, ClusterError:
            return False

    @property
    def _is_starting(self) -> bool:
        return self._slot.state is ResourceState.ONLINE_PENDING and self._slot.handle.run_number == self._run_number

    def report(self, wait_ms: int) -> bool:
        """Bring the report up to date, and return whether the replica is still empty."""
        view = self._link.view(wait_ms)
        report = DataReport(is_empty=self.is_empty)
        if view is None:
            time.sleep(wait_ms / 1000)
        elif view.is_compared and report != view.data_report and self._is_starting:
            self._link.write_data_report(view, report)
        return report.is_empty

    def watch(self) -> None:
        is_empty = True
        while is_empty and self._is_starting:
            try:
                is_empty = self.report(POLL_INTERVAL_MS)
            except ClusterError:
                time.sleep(POLL_INTERVAL_MS / 1000)
        if is_empty and self._slot.state in (ResourceState.OFFLINE_PENDING, ResourceState.OFFLINE):
            # An administrator may put data there before the next start.
            with contextlib.suppress(ClusterError):
                view = self._link.view()
                if view is not None and view.data_report is not None:
                    self._link.write_data_report(view, DataReport())
