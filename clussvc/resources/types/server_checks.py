"""Helpers for the entry point ``check_config`` of types that run a server."""

from __future__ import annotations

import re
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.resources.types.trial import CANNOT_CHECK, Trial

_MISSING_FILE: Final = re.compile(r"no such file|file does ?n.t exist|(cannot|unable to) open", re.I)


def missing_folder(trial: Trial, name: str, path: str, *, is_created: bool = False) -> list[str]:
    """A problem if a running resource is given a directory with which its next start would fail.

    ``is_created``: the resource creates the directory itself, so only its parent must exist. Nothing is reported for a
    resource that is offline, whose disk may not be mounted.
    """
    found = trial.path_on_disk(path) if trial.online else None
    needed = found.parent if found is not None and is_created else found
    if needed is None or needed.is_dir():
        return []
    return [f"{name}: there is no folder {needed}; create it first, or correct the path"]


def rejection(trial: Trial, server: str, complaint: str) -> list[str]:
    """The problem for a checker's complaint. Raises ClusterError(``cannot-check``) if an absent disk may explain it."""
    complaint = complaint.replace(f"{trial.folder}/", "")
    if not trial.online and _MISSING_FILE.search(complaint):
        raise ClusterError(CANNOT_CHECK, f"{server} needs a file that may come with the group's disk: {complaint}")
    return [f"{server} rejects the configuration: {complaint}"]
