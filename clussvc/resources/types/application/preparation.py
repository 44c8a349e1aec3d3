"""A node's records of its preparations, and the wait for them before a program starts.

The service runs preparations (:mod:`clussvc.rollouts.deployment.node.preparer`). A monitor requests one by creating a
file.
"""

from __future__ import annotations

import contextlib
import json
import os
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.user_input.program_hooks import TIMEOUT_S_MAX
from clussvc.plugin.types.base import Resource
from clussvc.system.files import read_or_empty, replace_file

RELEASES_KEPT: Final = 40


class PreparationRecords:
    """The files ``done/KEY``, ``failed/KEY`` and ``requested/KEY``. Methods that write raise OSError."""

    def __init__(self, node_run_directory: Path) -> None:
        self._directory = Path(node_run_directory, "preparations")  # unguarded: the run directory is root's

    def is_done(self, key: str) -> bool:
        """Return whether the preparation has succeeded, and the paths that it provided still exist."""
        try:
            paths = json.loads(read_or_empty(self._directory / "done" / key))
        except ValueError:
            return False
        return all(map(os.path.exists, paths))  # unguarded: nothing is opened

    def failure(self, key: str) -> str:
        """Return why the preparation has failed since it was last requested, if it has."""
        return read_or_empty(self._directory / "failed" / key)

    def requested(self) -> list[str]:
        """Return the keys that a start is waiting for."""
        return [path.name for path in self._directory.glob("requested/[0-9a-f]*")]

    def request(self, key: str) -> None:
        """Have the service run the preparation, even if it has failed before."""
        self._remove("failed", key)
        self._write("requested", key, "")

    def record_success(self, key: str, paths: Iterable[str]) -> None:
        """Record a success, which holds for as long as those of the paths exist that do now."""
        self._write("done", key, json.dumps([*filter(os.path.exists, paths)]))  # unguarded: nothing is opened
        self._remove("requested", key)

    def record_failure(self, key: str, reason: str) -> None:
        """Answer the request with a failure."""
        self._remove("requested", key)
        self._write("failed", key, reason)

    def withdraw(self, key: str) -> None:
        """Remove a request."""
        self._remove("requested", key)

    def forget(self, key: str) -> None:
        """Remove the record of a success."""
        self._remove("done", key)

    def _remove(self, kind: str, key: str) -> None:
        (self._directory / kind / key).unlink(missing_ok=True)

    def _write(self, kind: str, key: str, text: str) -> None:
        self._directory.mkdir(0o700, exist_ok=True)
        directory = self._directory / kind
        directory.mkdir(0o700, exist_ok=True)
        if text:
            replace_file(directory / key, text.encode())
        else:
            (directory / key).touch()
        with contextlib.suppress(FileNotFoundError):
            of_resource = sorted(directory.glob(f"{key.partition('-')[0]}-*"), key=lambda path: path.stat().st_mtime)
            for path in of_resource[:-RELEASES_KEPT]:
                path.unlink()


def is_prepared(resource: Resource) -> bool:
    """Return whether this node is prepared for the latest properties of the resource."""
    records = PreparationRecords(resource.run_folder.parent)
    return all(records.is_done(entry.key) for entry in resource.preparations)


def forget_pulls(resource: Resource, image: str) -> None:
    """Have the preparations that pulled this image run again before the resource starts."""
    records = PreparationRecords(resource.run_folder.parent)
    for entry in resource.preparations:
        if entry.image == image:
            records.forget(entry.key)


def await_preparations(resource: Resource) -> None:
    """Wait until this node is prepared for the resource. Raises ClusterError(``not-prepared``)."""
    if not resource.preparations:
        return
    records = PreparationRecords(resource.run_folder.parent)
    requested: set[str] = set()

    def has_ended() -> bool:
        entries = resource.preparations
        pending = next((entry for entry in entries if not records.is_done(entry.key)), None)
        if pending is None:
            return True
        if pending.key not in requested:
            requested.add(pending.key)
            resource.report_waiting(f"the preparation of {pending.resource}")
            try:
                records.request(pending.key)
            except OSError as error:
                problem = f"the preparation of {pending.resource} cannot be requested: {error.strerror}"
                raise ClusterError("not-prepared", problem) from error
        elif failure := records.failure(pending.key):
            raise ClusterError("not-prepared", f"the preparation of {pending.resource} {failure}")
        return False

    # The service enforces HookTimeout.
    resource.wait_until(has_ended, limit_ms=1000 * TIMEOUT_S_MAX, retry_on=(OSError,))
