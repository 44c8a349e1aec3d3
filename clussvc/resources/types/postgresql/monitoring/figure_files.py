"""The files through which a replica passes its figures to the service and to other resources on its node.

A file is overwritten in place, because a rename would make ext4 write it to the disk every second. A checksum detects a
read that overlaps a write.
"""

from __future__ import annotations

import json
import os
import zlib
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.linux.syscalls import boottime_s
from clussvc.model.resources.figures import FIGURES_AGE_MAX_MS, Figures

SIZE_MAX: Final = 4_096
READ_ATTEMPTS: Final = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class Published:
    """The current figures of one replica."""

    resource: str
    age_ms: int
    figures: Figures


def figure_file(run: Path, port: int) -> Path:
    """Return the file of the replica with this port. ``run`` is the node's run directory."""
    return run / f"postgresql-{port}.figures"


def publish(path: Path, resource: str, figures: Figures, measured_s: float) -> None:
    """Write figures that were measured at that time since boot. Raises OSError."""
    text = json.dumps([resource, measured_s, figures]).encode()
    assert len(text) < SIZE_MAX - 9
    with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
        file.write(b"%08x%b\n" % (zlib.crc32(text), text))


def read_figures(path: Path) -> Published | None:
    """Return the figures in a file, or None if they are missing, damaged or stale."""
    for _ in range(READ_ATTEMPTS):
        try:
            line = path.read_bytes().partition(b"\n")[0]
        except OSError:
            return None
        if line[8:] and line[:8] == b"%08x" % zlib.crc32(line[8:]):
            resource, measured_s, figures = json.loads(line[8:])
            age_ms = round(1000 * (boottime_s() - measured_s))
            is_current = 0 <= age_ms <= FIGURES_AGE_MAX_MS
            return Published(resource=resource, age_ms=age_ms, figures=figures) if is_current else None
    return None


def local_figures(run: Path) -> list[Published]:
    """Return the current figures of all replicas on this node."""
    return [found for path in run.glob("postgresql-*.figures") if (found := read_figures(path))]
