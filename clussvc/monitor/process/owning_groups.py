"""Finds the group for which the cluster has started a process."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import ResourceSpec
from clussvc.monitor.process.cgroups import MonitorCgroups
from clussvc.system.process.tree import GROUP_MARKER, RESOURCE_MARKER, RUN_MARKER, marker_of


def other_group_of(
    resource: ResourceId,
    pid: int,
    *,
    spec_of: Callable[[ResourceId], ResourceSpec | None],
    cgroups: MonitorCgroups,
    run_dir: Path,
) -> str:
    """Return the name of the group of a process, unless that is the resource's own or is unknown.

    A process of this monitor is known by its cgroup. One of the node's other monitors is known by its environment,
    unless it has overwritten that. A systemd unit has neither.
    """
    own = spec_of(resource)
    owner = cgroups.resource_of(pid)
    if owner is None and _is_of_this_node(pid, run_dir):
        owner = ResourceId(marker_of(pid, RESOURCE_MARKER) or "")
    if own is None or not owner or owner == resource:
        return ""
    if (theirs := spec_of(owner)) is not None:
        return "" if theirs.group == own.group else theirs.group_name
    group, _, name = (marker_of(pid, GROUP_MARKER) or "").partition(" ")
    return "" if group == own.group else name


def _is_of_this_node(pid: int, run_dir: Path) -> bool:
    """Several nodes of a test cluster may share one machine."""
    monitor = marker_of(pid, RUN_MARKER)
    return monitor is not None and monitor.rpartition("/")[0] == str(run_dir.parent)
