"""Validation of a Physical Disk's properties against the disk and the kernel, before they are stored."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping, Sequence

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin.types.config_check import Trial
from clussvc.system.guarded import GuardedPath
from clussvc.system.storage import mount_options, volumes
from clussvc.system.storage.file_systems import ENCRYPTED, KINDS, FileSystem, recognise
from clussvc.system.storage.multipath.maps import single_path_problem


def problems(values: Mapping[str, PropertyValue], trial: Trial) -> Iterator[str]:
    """Yield the problems that would make the next mount fail. For a change, only the changed properties are checked."""
    changed = {name.casefold() for name in trial.changed}
    if changed and not changed & {"disk", "filesystem", "mountoptions", "signature"}:
        return
    disk, kind, signature = (str(values[name]) for name in ("Disk", "FileSystem", "Signature"))
    if disk.startswith("/") and (reason := GuardedPath(disk).redirection()):
        yield f"Disk: {reason}"
        return
    # unguarded: its links have just been checked
    if trial.online and "disk" in changed and not volumes.split_name(disk) and not os.path.exists(disk):
        yield f"the disk {disk} does not exist on the node where the resource is online; correct Disk"
    if (not changed or "disk" in changed) and (problem := single_path_problem(disk)):
        yield problem
        return
    found = _file_system_on(disk, trial)
    if kind and (not changed or changed & {"filesystem", "disk"}):
        # A disk that has never been online may still be waiting for its mkfs.
        if found and found.kind != kind and (trial.online or signature or not changed):
            yield f"{disk} holds {found.kind}, not {kind}; set FileSystem={found.kind}, or leave it empty"
        elif kind not in KINDS and kind not in trial.run(("blkid", "-k")).output.split():
            yield f"{kind!r} is not a known file system; set FileSystem to ext4, xfs or btrfs, or leave it empty"
    if trial.online and "signature" in changed and signature and found and found.uuid not in ("", signature):
        yield f"the file system on {disk} has the UUID {found.uuid}; set Signature to that, or leave it empty"
    kind = kind or (found.kind if found else "")
    # Other file systems may have a mount helper with options of its own.
    if kind in KINDS and (not changed or "mountoptions" in changed):
        for option in mount_options.rejected(kind, str(values["MountOptions"])):
            yield f"{kind} does not accept the mount option {option!r}; correct MountOptions"


def _file_system_on(disk: str, trial: Trial) -> FileSystem | None:
    """Identify the file system. Return None if the disk is inaccessible, empty or encrypted."""

    def run(argv: Sequence[str]) -> tuple[int, str]:
        done = trial.run(argv)
        return done.status, done.output

    names = volumes.split_name(disk)
    try:
        found = recognise(volumes.device_of(*names) if names else disk, run)
    except ClusterError:
        return None
    return None if found.kind == ENCRYPTED else found
