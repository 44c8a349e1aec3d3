"""How much a CPU quota on the service's cgroup, or on an ancestor, slows work down.

Throttled tasks leave the kernel's run queues, so a quota can starve a node while its machine looks idle.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Collection
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.system.process.cgroups import group_of_process
from clussvc.system.process.limits import CPU, own_v1_group

QUOTA_SAMPLE_MS: Final = 500
"""The least time between two samples. The kernel counts throttling once in each period, which is usually 100 ms."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Quota:
    processors: float
    throttled_ms: float
    """The total over all processors."""


def service_cpu_groups() -> set[Path]:
    """Return the cgroups of this process and its parent, with their ancestors.

    Under systemd, a monitor leaves the unit of the service, which is its parent, but its resources stay there.
    """
    if (v1_group := own_v1_group(CPU)) is not None:
        leaves = [v1_group]
    else:
        unified = (group_of_process(os.getpid()), group_of_process(os.getppid()))
        leaves = [group.path for group in unified if group is not None]
    return {group for leaf in leaves for group in (leaf, *leaf.parents) if os.path.exists(group / "cgroup.procs")}


def _read_quota(group: Path) -> _Quota | None:
    """Return the quota of a cgroup of v1 or v2, or None if it has none."""
    with contextlib.suppress(OSError, KeyError, ValueError):
        is_v2 = (group / "cpu.max").exists()
        names = ("cpu.max",) if is_v2 else ("cpu.cfs_quota_us", "cpu.cfs_period_us")
        quota_us, period_us = " ".join((group / name).read_text() for name in names).split()
        if quota_us not in ("max", "-1"):
            counters = dict(line.split() for line in (group / "cpu.stat").read_text().splitlines())
            throttled_ms = int(counters["throttled_usec"]) / 1e3 if is_v2 else int(counters["throttled_time"]) / 1e6
            return _Quota(processors=int(quota_us) / int(period_us), throttled_ms=throttled_ms)
    return None


class QuotaSlowdown:
    """Compares the time for which a quota has kept work waiting with the time that it has granted. Not thread-safe."""

    def __init__(self, find_groups: Callable[[], Collection[Path]] = service_cpu_groups) -> None:
        self._find_groups = find_groups
        self._groups: Collection[Path] | None = None
        self._throttled_ms: dict[Path, float] = {}
        self._sampled_ms = -QUOTA_SAMPLE_MS
        self._slowdown = 1.0

    def __call__(self, now_ms: int) -> float:
        """Return how many times longer work has recently taken; 1 without throttling."""
        elapsed_ms = now_ms - self._sampled_ms
        if elapsed_ms >= QUOTA_SAMPLE_MS:
            self._sampled_ms = now_ms
            self._slowdown = self._measure(elapsed_ms)
        return self._slowdown

    def _measure(self, elapsed_ms: int) -> float:
        if self._groups is None:
            self._groups = self._find_groups()
        before_ms, self._throttled_ms = self._throttled_ms, {}
        slowdown = 1.0
        for group in self._groups:
            if (quota := _read_quota(group)) is not None:
                self._throttled_ms[group] = quota.throttled_ms
                waited_ms = quota.throttled_ms - before_ms.get(group, quota.throttled_ms)
                slowdown = max(slowdown, 1 + waited_ms / (quota.processors * elapsed_ms))
        return slowdown
