"""The common property RequiredMounts, which corresponds to systemd's ``AssertPathIsMountPoint``."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import ResourceSpec
from clussvc.monitor.handle.resource_handle import ResourceHandle
from clussvc.monitor.resource_slot import ResourceSlot
from clussvc.state.replication.takeover import MOUNT_MISSING
from clussvc.system.storage.mounts import mount_problems

WAIT_MS: Final = 15_000
"""How long one start waits, if its failure could take the group to another node."""
NO_LIMIT_MS: Final = 2**31
POLL_INTERVAL_MS: Final = 500


def await_required_mounts(slot: ResourceSlot) -> None:
    """Wait before a start. Raises ClusterError(``mount-missing``)."""

    def problem() -> str:
        return "; ".join(mount_problems(slot.spec.required_mounts))

    limit_ms = NO_LIMIT_MS if slot.spec.instance else min(WAIT_MS, slot.spec.pending_timeout_ms)
    await_volume(slot.handle, problem, "Mount it, or run the resource where its disk is online", limit_ms)


def check_required_mounts(slot: ResourceSlot) -> None:
    """Raise ClusterError(``mount-missing``) if a mount point is gone. One that was added since the start is exempt."""
    required = [point for point in slot.handle.spec.required_mounts if point in slot.spec.required_mounts]
    problems = mount_problems(required)
    if problems:
        raise ClusterError(MOUNT_MISSING, "; ".join(problems))


def added_mount_problem(old: ResourceSpec, new: ResourceSpec) -> str:
    """Describe the missing mount points that a change has added, unless the start is still waiting for others."""
    added = [point for point in new.required_mounts if point not in old.required_mounts]
    if not added or mount_problems(old.required_mounts):
        return ""
    return "; ".join(mount_problems(added))


def await_volume(handle: ResourceHandle, problem: Callable[[], str], remedy: str, limit_ms: int = NO_LIMIT_MS) -> None:
    """Show the problem in status until it is over. Raises ClusterError(``mount-missing``) at the limit."""

    def is_mounted() -> bool:
        text = problem()
        if text:
            handle.raise_warning(MOUNT_MISSING, f"{text}. {remedy}")
            handle.report_waiting(f"a volume, because {text}")
        return not text

    if is_mounted():
        return
    with contextlib.suppress(ClusterError):
        handle.wait_until(is_mounted, limit_ms=limit_ms, every_ms=POLL_INTERVAL_MS)
    handle.clear_warning(MOUNT_MISSING)
    handle.still_busy()
    remaining = problem()
    if remaining:
        raise ClusterError(MOUNT_MISSING, f"{remaining}. {remedy}")
