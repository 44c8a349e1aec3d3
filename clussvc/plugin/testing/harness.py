"""The fixture ``harness``, which runs resources in a real resource monitor, without a cluster."""

from __future__ import annotations

import functools
import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

import pytest

from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.monitor_messages import (
    BringOnline,
    MonitorDied,
    OpenResource,
    PropertyValue,
    ProviderSpec,
    ResourceSpec,
    TakeOffline,
    TerminateResource,
)
from clussvc.model.resources.resource_type import complete_private
from clussvc.model.states import ResourceState
from clussvc.plugin.monitor_link.standalone_monitor import COMMAND, StandaloneMonitor
from clussvc.plugin.sdk.catalogue import TypeCatalogue
from clussvc.system.process.tree import RESOURCE_MARKER, RUN_MARKER, ProcessSelector, kill_all, living, tree_of

TIMEOUT_MS: Final = 60_000
"""The limit of every start, stop and wait. It is generous, because test machines are often busy."""
CHECK_INTERVAL_MS: Final = 500


@functools.cache
def _built_in_types() -> dict[str, str]:
    return dict(json.loads(subprocess.check_output([sys.executable, "-m", "clussvc.service.type_list_main"])))


def node_catalogue() -> TypeCatalogue:
    """Return the types that the service finds in this environment."""
    return TypeCatalogue(_built_in_types())


class Harness:
    """Drives resources as the cluster service does. A step that the resource does not complete fails the test."""

    def __init__(self, directory: Path, prefix: Sequence[str] = ()) -> None:
        self.monitor = StandaloneMonitor(directory, command=(*prefix, *COMMAND), wait_s=TIMEOUT_MS / 1000 + 10).start()
        self._resources = 0

    def create(
        self, type_name: str, values: Mapping[str, PropertyValue], providers: Sequence[ProviderSpec] = ()
    ) -> ResourceSpec:
        """Create an offline resource with these private properties and dependencies, in a group of its own."""
        self._resources += 1
        name = f"test-{self._resources}"
        resource = ResourceSpec(
            resource=ResourceId(name),
            name=name,
            type=type_name,
            group=GroupId(name),
            group_name=name,
            level=LEVEL_MAX,
            private=complete_private(node_catalogue().find(type_name).info, values),
            providers=tuple(providers),
            looks_alive_interval_ms=CHECK_INTERVAL_MS,
            is_alive_interval_ms=CHECK_INTERVAL_MS,
            pending_timeout_ms=TIMEOUT_MS,
            suspend_ms=TIMEOUT_MS,
        )
        self.monitor.send(OpenResource(spec=resource))
        return resource

    def start(self, resource: ResourceSpec) -> None:
        """Bring the resource online."""
        report = self.monitor.online(resource, epoch=1)
        assert report.state is ResourceState.ONLINE, f"it did not start: {report.detail}"

    def begin_start(self, resource: ResourceSpec) -> None:
        """Start the resource, without waiting for the result."""
        self.monitor.send(BringOnline(resource=resource.resource, epoch=1))

    def stop(self, resource: ResourceSpec) -> None:
        """Take the resource offline, as in a planned move."""
        self.monitor.send(TakeOffline(resource=resource.resource, epoch=1))
        report = self.monitor.wait_state(resource, ResourceState.OFFLINE, ResourceState.FAILED)
        assert (report.state, report.detail) == (ResourceState.OFFLINE, ""), f"it did not stop cleanly: {report.detail}"

    def terminate(self, resource: ResourceSpec) -> None:
        """Stop the resource at once, as after a failure."""
        self.monitor.send(TerminateResource(resource=resource.resource, epoch=1))
        self.monitor.wait_state(resource, ResourceState.OFFLINE)

    def failure(self, resource: ResourceSpec) -> str:
        """Wait until the resource fails, and return the reason."""
        return self.monitor.wait_state(resource, ResourceState.FAILED).detail

    def processes(self, resource: ResourceSpec) -> list[int]:
        """Return the ids of the resource's processes."""
        return [process.pid for process in living(self._selector(resource))]

    def kill_processes(self, resource: ResourceSpec) -> None:
        """Kill the resource's processes, as a crash would."""
        kill_all(self._selector(resource), limit_ms=TIMEOUT_MS)

    def lose_lease(self, resource: ResourceSpec) -> bool:
        """Let the node's lease expire. Returns True if the resource was suspended, and False if it was terminated."""
        return bool(self.monitor.suspend(resource, budget_ms=TIMEOUT_MS).suspended)

    def resume(self, resource: ResourceSpec) -> None:
        """Renew the lease, and resume the suspended resource."""
        report = self.monitor.resume(resource, epoch=1)
        assert report.state is ResourceState.ONLINE, f"it did not resume: {report.detail}"

    def crash_monitor(self) -> None:
        """Kill the monitor and start its successor, which calls ``clean`` with the undo records."""
        assert self.monitor.host.pid is not None
        os.kill(self.monitor.host.pid, signal.SIGKILL)
        self.monitor.wait(MonitorDied)
        self.monitor.start()

    def _selector(self, resource: ResourceSpec) -> ProcessSelector:
        directory = self.monitor.directory.resolve()
        return tree_of(tuple, f"{RESOURCE_MARKER}={resource.resource}", f"{RUN_MARKER}={directory}")


@pytest.fixture
def monitor_prefix() -> Sequence[str]:
    """The words before the monitor's command line. Override it to run the monitor in a namespace, with ``nsenter``."""
    return ()


@pytest.fixture
def harness(tmp_path_factory: pytest.TempPathFactory, monitor_prefix: Sequence[str]) -> Iterator[Harness]:
    """A running resource monitor. Its resources are terminated after the test."""
    running = Harness(tmp_path_factory.mktemp("monitor") / "run", monitor_prefix)
    yield running
    assert running.monitor.stop(), "the monitor could not terminate its resources"
