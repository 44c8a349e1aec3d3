"""The jobs of a restore. ``source`` names another repository, and ``folder`` the directory of a new group."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from clussvc.plugin.jobs import ClusterError, Job, job
from clussvc.plugin.paths import GuardedPath
from clussvc.plugin.replication.kept_data import kept_path, list_kept, set_aside
from clussvc.resources.types.mariadb.jobs.backup import tool_for
from clussvc.resources.types.mariadb.server import programs, settings
from clussvc.resources.types.mariadb.server.layout import Layout, sync_path
from clussvc.resources.types.mariadb.server.process import CLONED_HISTORY

STAGED: Final = "restore"
RANK: Final = "clussvc-rank"
"""The file in kept data that has 2 for those of the primary, 1 for those of an in-sync replica, and otherwise 0."""


def _layout(job: Job, folder: str = "") -> Layout:
    return Layout.of({**job.values, "Folder": folder or job.values["Folder"]})


@job()
def inspect(job: Job) -> dict[str, Any]:
    """Return whether there are data, and the rank of each set of kept data. Fails if the data cannot be exchanged."""
    layout = _layout(job)
    if layout.data.is_symlink() or layout.data.is_mount():
        remedy = f"Mount its disk at {layout.folder}, or restore with --into"
        raise ClusterError("not-supported", f"{layout.data} is a mount point or a link. {remedy}")
    sets = {kept.label: GuardedPath(kept.path) for kept in list_kept(layout.data)}
    ranks = {label: _rank_of(path) for label, path in sets.items() if (path / "mysql").is_dir()}
    return {"has_data": layout.has_data, "ranks": ranks}


def _rank_of(data: GuardedPath) -> int:
    try:
        return int((data / RANK).read_text())
    except FileNotFoundError, ValueError:
        return 0


@job()
def check_copy(job: Job, changes: Mapping[str, Any]) -> None:
    """Check that the directory and the ports of a new group are free."""
    layout = Layout.of(changes)
    if any(layout.data.glob("*")):
        raise ClusterError("data-exists", f"{layout.folder} holds data. Move them away, or give another --folder")
    problems = programs.port_problems(layout)
    if problems:
        raise ClusterError("not-ready", "; ".join(problems))


@job()
def check_target(job: Job, target: Mapping[str, Any], source: Mapping[str, Any], folder: str, is_growing: bool) -> Any:
    """Return the backup and the timeline that lead to the target, if this node can restore them."""
    layout = _layout(job, folder)
    plan = tool_for(job, source).call("plan", target=target, is_growing=is_growing)
    theirs = plan.pop("settings")
    for name in settings.FIXED_AT_CREATION:
        if theirs.get(name) != settings.fixed_at_creation(layout).get(name):
            problem = f"the backup {plan['backup']} needs {name}={theirs.get(name, 'the default')}"
            raise ClusterError("bad-property", f"{problem}. Restore it in an empty group with that in its Settings")
    directory = next(path for path in (layout.folder, *layout.folder.parents) if path.exists())
    free = directory.free_bytes()
    if free < plan["needed_bytes"] and not (layout.folder / STAGED).exists():
        problem = f"the restore needs {plan['needed_bytes'] >> 20} MiB, but {directory} has {free >> 20} MiB"
        raise ClusterError("disk-full", f"{problem}. Free some space, or give another --node")
    return plan


@job()
def check_logged(job: Job, gtid: str) -> None:
    """Check on the primary that it has a transaction."""
    tool_for(job, {}).call("check_logged", gtid=gtid)


@job(exclusive=True, limit_s=0)
def stage(job: Job, target: Mapping[str, Any], source: Mapping[str, Any], folder: str, resume: bool) -> Any:
    """Restore and recover beside the data directory."""
    layout = _layout(job, folder)
    scratch = layout.folder / STAGED
    layout.prepare()
    layout.make_directory(scratch)
    return tool_for(job, source).call("restore", target=target, scratch=str(scratch), resume=resume)


@job(exclusive=True, limit_s=0)
def discard_staged(job: Job, folder: str) -> None:
    """Delete what ``stage`` has written."""
    (_layout(job, folder).folder / STAGED).remove_tree()


@job(exclusive=True)
def keep(job: Job, label: str, rank: int) -> None:
    """Set the data of the stopped server aside."""
    layout = _layout(job)
    process = programs.server_on(layout.data)
    if process is not None:
        raise ClusterError("already-running", f"a server (process {process}) is running on {layout.data}. Stop it")
    if layout.has_data:
        layout.write(layout.data / RANK, str(rank))
    set_aside(layout.data, label)
    layout.primary_mark.unlink(missing_ok=True)


@job(exclusive=True)
def install(job: Job, use: str, label: str, rank: int) -> None:
    """Keep the present data, and replace them with the kept data ``use``, or else with the staged ones."""
    layout = _layout(job)
    scratch = layout.folder / STAGED
    new = kept_path(layout.data, use) if use else scratch / "data"
    if new.exists():
        keep(job, label, rank)
        new.rename(layout.data)
        sync_path(layout.folder)
    elif not _is_installed(layout, label):
        raise ClusterError("no-data", f"{new} has disappeared. Repeat the command")
    (layout.data / RANK).unlink(missing_ok=True)
    scratch.remove_tree()


def _is_installed(layout: Layout, label: str) -> bool:
    traces = (kept_path(layout.data, label), layout.data / CLONED_HISTORY, layout.data / RANK)
    return layout.has_data and any(path.exists() for path in traces)
