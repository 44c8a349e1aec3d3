"""Undo log: resources record their changes to the system in advance, so that these can be undone after a monitor crash.

There is one small JSON file per resource in ``<run directory>/state``. It is not synced to disk: a monitor crash does
not lose it, and a machine crash undoes the changes that it describes.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import quote

from clussvc.model.ids import ResourceId
from clussvc.system.files import replace_file


@dataclass(frozen=True, slots=True, kw_only=True)
class UndoRecord:
    """The changes that one resource has made."""

    resource: ResourceId
    type: str
    made: Mapping[str, Any]


class UndoLog:
    """The undo records in one run directory."""

    def __init__(self, run_dir: Path) -> None:
        self._directory = run_dir / "state"
        self._directory.mkdir(mode=0o700, parents=True, exist_ok=True)

    def write(self, record: UndoRecord) -> None:
        """Store a record, replacing the resource's previous one."""
        path = self._path(record.resource)
        text = json.dumps({"resource": record.resource, "type": record.type, "made": dict(record.made)})
        replace_file(path, text.encode())

    def read(self, resource: ResourceId) -> UndoRecord | None:
        """Return the record of a resource, or None."""
        return _parse(self._path(resource))

    def erase(self, resource: ResourceId) -> None:
        """Delete a record whose changes have been undone."""
        with contextlib.suppress(FileNotFoundError):
            self._path(resource).unlink()

    def all(self) -> Iterator[UndoRecord]:
        """Yield every record, including those of resources that this monitor does not know."""
        for path in sorted(self._directory.glob("*.json")):
            record = _parse(path)
            if record is not None:
                yield record

    def _path(self, resource: ResourceId) -> Path:
        return self._directory / f"{quote(resource, safe='')}.json"


def _parse(path: Path) -> UndoRecord | None:
    try:
        values = json.loads(path.read_text(encoding="utf-8"))
        return UndoRecord(resource=ResourceId(values["resource"]), type=values["type"], made=values["made"])
    except OSError, ValueError, KeyError, TypeError:
        return None
