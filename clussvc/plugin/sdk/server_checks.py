"""Helpers for the entry point ``check_config`` of types that run a server."""

from __future__ import annotations

import re
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.sdk.paths import root_only_problem
from clussvc.plugin.types.config_check import CANNOT_CHECK, Trial
from clussvc.system.guarded import GuardedPath

_MISSING_FILE: Final = re.compile(r"no such file|file does ?n.t exist|(cannot|unable to) open", re.I)


def missing_directory(trial: Trial, name: str, path: str, *, is_created: bool = False) -> list[str]:
    """Report a missing directory that would make the next start of a running resource fail.

    ``is_created`` means that the resource creates the directory itself, so only its parent must exist. Nothing is
    reported for an offline resource, whose disk may not be mounted.
    """
    found = trial.path_on_disk(path) if trial.online else None
    needed = found.parent if found is not None and is_created else found
    if needed is None or needed.is_dir():
        return []
    return [f"{name}: there is no directory {needed}; create it first, or correct the path"]


def root_only_directory(trial: Trial, name: str, path: str) -> list[str]:
    """Report a directory of a root server that another user could change, or that cannot be created."""
    found = trial.path_on_disk(path)
    if found is not None and (not trial.changed or name.casefold() in map(str.casefold, trial.changed)):
        directory = GuardedPath(found)
        problem = root_only_problem(name, directory)
        # A missing one may be created in a sticky directory, or be on a disk that is not mounted.
        if problem and (directory.redirection() or directory.exists()):
            return [problem]
    return missing_directory(trial, name, path, is_created=True)


def rejection(trial: Trial, server: str, complaint: str) -> list[str]:
    """Turn the error message of a server's configuration checker into a list with one problem.

    Raises ClusterError(``cannot-check``) if the resource is offline and a file is missing, since it may be on the disk.
    """
    complaint = complaint.replace(f"{trial.folder}/", "")
    if not trial.online and _MISSING_FILE.search(complaint):
        raise ClusterError(CANNOT_CHECK, f"{server} needs a file that may come with the group's disk: {complaint}")
    return [f"{server} rejects the configuration: {complaint}"]
