"""The memory and processor limits of the processes of one resource."""

from __future__ import annotations

import signal
from collections.abc import Sequence

from clussvc.model.ids import ResourceId
from clussvc.monitor.process.cgroups import MonitorCgroups
from clussvc.monitor.process.spawner import ManagedProcess
from clussvc.system.process.limits import Limits


class ProcessLimits:
    """The limits of the current run, if the resource type has set any."""

    def __init__(self, resource: ResourceId, cgroups: MonitorCgroups) -> None:
        self._resource = resource
        self._cgroups = cgroups
        self._limits: Limits | None = None

    @property
    def are_set(self) -> bool:
        """Whether this run has limits."""
        return self._limits is not None

    def begin_run(self) -> None:
        """Forget the limits of the previous run."""
        self._limits = None

    def create(self) -> Limits:
        """Return new limits for the processes that start from now on. The caller applies their values."""
        limits = self._cgroups.new_limits(self._resource)
        self._limits = limits
        return limits

    def command_prefix(self) -> Sequence[str]:
        """Return the wrapper that puts a new process under the limits."""
        return self._limits.command_prefix() if self._limits is not None else ()

    def ran_out_of_memory(self, process: ManagedProcess) -> bool:
        """Return whether the memory limit explains an exit. A shell or podman passes its child's kill on as 137."""
        if self._limits is None:
            return False
        was_killed = process.ended in (-signal.SIGKILL, 128 + signal.SIGKILL)
        return self._limits.memory_kills() > (0 if was_killed else self._limits.reported_kills)

    def take_memory_kills(self) -> int:
        """Return how many processes the memory limit has killed since the last call."""
        if self._limits is None:
            return 0
        kills = self._limits.memory_kills() - self._limits.reported_kills
        if kills > 0:
            self._limits.reported_kills += kills
        return kills
