"""Fixtures that drive a real monitor process as the service would."""

from __future__ import annotations

import os
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.monitor_messages import OpenResource, PropertyValue, ResourceSpec, SyncSetAnswered, SyncSetRequested
from clussvc.model.resources.replicas import WalHistory
from clussvc.plugin.monitor_link.connection import MonitorClient
from clussvc.plugin.monitor_link.standalone_monitor import COMMAND, StandaloneMonitor
from cluster_cli.lab.cgroups import remove_groups
from tests.waiting import wait_until

SLOWNESS = int(os.environ.get("CLUSSVC_SLOWNESS", "1"))
"""Timeout multiplier for slow machines, such as emulated ones."""
WAIT_S = 20.0 * SLOWNESS
"""Longer than anything here takes on a busy machine. A test that waits this long has failed."""


def spec(name: str, type_name: str, *, group: str = "g", **changes: object) -> ResourceSpec:
    """Return a resource with short intervals. Keywords other than the intervals become private properties."""
    private: dict[str, PropertyValue] = {}
    fields: dict[str, int] = {"looks_alive_interval_ms": 100, "is_alive_interval_ms": 200, "pending_timeout_ms": 10_000}
    for key, value in changes.items():
        if key in fields:
            assert isinstance(value, int)
            fields[key] = value
        else:
            assert isinstance(value, int | str | tuple)
            private[key] = value
    return ResourceSpec(
        resource=ResourceId(name),
        name=name,
        type=type_name,
        group=GroupId(group),
        group_name=group,
        level=LEVEL_MAX,
        private=private,
        looks_alive_interval_ms=fields["looks_alive_interval_ms"],
        is_alive_interval_ms=fields["is_alive_interval_ms"],
        pending_timeout_ms=fields["pending_timeout_ms"],
    )


class Driver(StandaloneMonitor):
    """Sends commands as the service would, and waits for reports in order."""

    def __init__(
        self,
        folder: Path,
        *,
        hang_ms: int = 5_000 * SLOWNESS,
        command: tuple[str, ...] = COMMAND,
        wait_s: float = WAIT_S,
    ) -> None:
        super().__init__(folder, hang_ms=hang_ms, command=command, wait_s=wait_s)

    def received(self, kind):
        """Return all reports of this class that have arrived so far, without waiting."""
        while not self._reports.empty():
            self.reports.append(self._reports.get())
        return [each for each in self.reports if isinstance(each, kind)]

    def finish(self) -> None:
        """Stop the monitor, and assert that it has left no process behind."""
        self.stop()
        assert not marked(self.directory), "processes were left behind"
        remove_groups(self.directory)


class DriverWithLog(Driver):
    """Also keeps the synchronous sets of the script synced_folder, as the replicated log would."""

    def __init__(self, folder: Path, *, command: tuple[str, ...], wait_s: float) -> None:
        super().__init__(folder, command=command, wait_s=wait_s)
        self.host = MonitorClient(command, folder, self._receive, hang_ms=5_000 * SLOWNESS)
        self.sync_sets = {}

    def send(self, command) -> None:
        if isinstance(command, OpenResource) and "synced_folder" in str(command.spec.private.get("ScriptFilepath")):
            self.sync_sets.setdefault(command.spec.resource, SyncSetAnswered(resource=command.spec.resource, ticket=0))
        super().send(command)

    def force_primary(self, resource, node):
        record = self.sync_sets[resource.resource]
        self.sync_sets[resource.resource] = replace(record, nodes=(node,), history=WalHistory(forced=True))

    def _receive(self, report):
        if isinstance(report, SyncSetRequested) and report.resource in self.sync_sets:
            record = replace(self.sync_sets[report.resource], ticket=report.ticket)
            if report.nodes is None:
                record = replace(record, term=record.term + 1)
            else:
                record = replace(record, nodes=report.nodes, history=WalHistory())
            self.sync_sets[report.resource] = record
            self.send(record)
        self._reports.put(report)


def marked(folder: Path) -> list[int]:
    """Return the live processes that belong to the monitor with this run directory, including the monitor."""
    wanted = os.fsencode(f"CLUSSVC_RUN={folder}")
    found = []
    for name in os.listdir("/proc"):
        if name.isdecimal():
            try:
                if wanted in Path(f"/proc/{name}/environ").read_bytes().split(b"\0") and alive(int(name)):
                    found.append(int(name))
            except OSError:
                continue
    return found


def alive(pid: int) -> bool:
    """Return whether the process is running. A zombie is not."""
    try:
        text = Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return False
    return text.rsplit(")", 1)[1].split()[0] not in ("Z", "X")


def read_pid(path: Path) -> int:
    """Wait until a process has written a number to the file, and return it."""
    wait_until(lambda: path.exists() and path.read_text().strip(), f"{path} is written")
    return int(path.read_text())


@pytest.fixture
def driver(tmp_path: Path) -> Iterator[Driver]:
    """A running monitor with a lease."""
    made = Driver(tmp_path / "run").start()
    yield made
    made.finish()
