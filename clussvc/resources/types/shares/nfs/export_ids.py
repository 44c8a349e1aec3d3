"""Export ids of an NFS Share, kept stable so that clients get no stale file handle after a failover.

Every file handle contains the id of its export. An id must therefore stay with one name and directory on every node,
and must never be given to another. The table of ids is kept in the state directory, and only grows.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError, error_text
from clussvc.system.files import write_atomically
from clussvc.system.guarded import GuardedPath

TABLE: Final = "exports.json"
OLD_CONFIGURATION: Final = "ganesha.conf"
"""An old state directory has this file instead of the table, with the exports numbered by position."""
ID_MAX: Final = 65_535
_OLD_EXPORT: Final = re.compile(r'Export_Id = (\d+); Path = "([^"]*)"; Pseudo = "/([^"]*)"')


@dataclass(frozen=True, slots=True, kw_only=True)
class Export:
    """One exported directory."""

    id: int
    name: str
    path: Path


class ExportIds:
    """The table of export ids in one state directory. Raises ClusterError(``data-unusable``)."""

    def __init__(self, state: Path) -> None:
        self._state = state
        self._ids: dict[int, tuple[str, str]] = {}
        try:
            if (state / TABLE).exists():
                self._ids = {int(n): (name, path) for n, name, path in json.loads((state / TABLE).read_bytes())}
            self._stored = dict(self._ids)
            # If this file exists, a server has last run with it, and clients hold handles with its ids.
            old = (state / OLD_CONFIGURATION).read_text() if (state / OLD_CONFIGURATION).exists() else ""
        except (OSError, ValueError, TypeError) as error:
            raise ClusterError(
                "data-unusable",
                f"the export ids in {state / TABLE} cannot be read ({error_text(error)}): remove it; "
                "clients then mount again",
            ) from error
        for number, path, name in _OLD_EXPORT.findall(old):
            key = self._key(name, GuardedPath(path))
            self._ids = {n: ("", "") if each == key else each for n, each in self._ids.items()} | {int(number): key}

    def knows(self, name: str, path: Path) -> bool:
        """Return whether that directory was ever exported under that name."""
        return self._key(name, path) in self._ids.values()

    def assign(self, shares: Mapping[str, Path]) -> tuple[Export, ...]:
        """Return the exports for these shares. New ones get unused ids."""
        numbers = {key: number for number, key in self._ids.items()}
        exports = []
        for name, path in shares.items():
            number = numbers.get(self._key(name, path)) or max(self._ids, default=0) + 1
            if number > ID_MAX:
                raise ClusterError(
                    "data-unusable", f"all export ids are used: remove {self._state / TABLE}; clients then mount again"
                )
            self._ids[number] = self._key(name, path)
            exports.append(Export(id=number, name=name, path=path))
        return tuple(exports)

    def save(self) -> None:
        """Write the table if it has changed. Raises ClusterError(``write-failed``)."""
        if self._ids != self._stored:
            rows = [[number, *key] for number, key in sorted(self._ids.items())]
            write_atomically(self._state / TABLE, json.dumps(rows).encode(), mode=0o600)
            self._stored = dict(self._ids)
        (self._state / OLD_CONFIGURATION).unlink(missing_ok=True)

    def _key(self, name: str, path: Path) -> tuple[str, str]:
        # Relative, so that the ids survive a change of the mount point.
        return name, os.path.relpath(path, self._state)
