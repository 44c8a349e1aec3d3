"""The files through which a resource passes its figures and metrics to the service.

A file is overwritten in place, because a rename would make ext4 write it to the disk every second. A checksum detects a
read that overlaps a write.
"""

from __future__ import annotations

import contextlib
import json
import os
import zlib
from collections.abc import Iterable
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Final

from clussvc.linux.syscalls import boottime_s
from clussvc.model.ids import ResourceId
from clussvc.model.resources.figures import FIGURES_AGE_MAX_MS, Figures, Sample
from clussvc.resources.types.handle import Resource

SIZE_MAX: Final = 64 * 1024
READ_ATTEMPTS: Final = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class Published:
    """The current figures of one replica."""

    resource: str
    age_ms: int
    figures: Figures


def gauge(name: str, help_: str, value: float, /, **labels: object) -> Sample:
    """Return a value that rises and falls. Raises ValueError for an invalid name or value."""
    texts = {label: str(text) for label, text in labels.items()}
    return Sample(name=name, kind="gauge", help=help_, labels=texts, value=float(value))


def counter(name: str, help_: str, value: float, /, **labels: object) -> Sample:
    """Return a value that only rises. Its name ends in ``_total``. Raises ValueError for an invalid name or value."""
    texts = {label: str(text) for label, text in labels.items()}
    return Sample(name=name, kind="counter", help=help_, labels=texts, value=float(value))


def publish_metrics(resource: Resource, samples: Iterable[Sample], *, valid_s: float = 120) -> None:
    """Replace the resource's metrics. They are served for ``valid_s`` while it runs. Raises ValueError above 64 KiB."""
    unique = {(sample.name, *sorted(sample.labels.items())): asdict(sample) for sample in samples}
    with contextlib.suppress(OSError):  # A full /run must not fail a health check.
        _write(resource.run_folder.parent / f"{resource.id}.metrics", [boottime_s() + valid_s, [*unique.values()]])


def publish_figures(resource: Resource, figures: Figures) -> None:
    """Replace the figures of a replica, from which status takes its lag. They are valid for 5 s."""
    with contextlib.suppress(OSError):
        publish(resource.run_folder.parent / f"{resource.id}.figures", resource.id, figures, boottime_s())


def publish(path: Path, resource: str, figures: Figures, measured_s: float) -> None:
    """Write figures that were measured at that time since boot. Raises OSError."""
    _write(path, [resource, measured_s, figures])


def read_figures(path: Path) -> Published | None:
    """Return the figures in a file, or None if they are missing, damaged or stale."""
    content = _read(path)
    if content is None:
        return None
    resource, measured_s, figures = content
    age_ms = round(1000 * (boottime_s() - measured_s))
    is_current = 0 <= age_ms <= FIGURES_AGE_MAX_MS
    return Published(resource=resource, age_ms=age_ms, figures=figures) if is_current else None


def local_figures(run: Path) -> list[Published]:
    """Return the current figures of all replicas on this node. ``run`` is the node's run directory."""
    return [*filter(None, map(read_figures, run.glob("*.figures")))]


def local_metrics(run: Path) -> dict[ResourceId, list[Sample]]:
    """Return the valid metrics of all resources on this node."""
    published = {}
    for path in run.glob("*.metrics"):
        with contextlib.suppress(ValueError, TypeError):
            until_s, samples = _read(path)
            if boottime_s() <= until_s:
                published[ResourceId(path.stem)] = [Sample(**sample) for sample in samples]
    return published


def _write(path: Path, content: object) -> None:
    text = json.dumps(content).encode()
    if len(text) > SIZE_MAX:
        raise ValueError(f"a resource may publish {SIZE_MAX} bytes, and these values have {len(text)}")
    with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
        file.write(b"%08x%b\n" % (zlib.crc32(text), text))


def _read(path: Path) -> Any:
    for _ in range(READ_ATTEMPTS):
        try:
            line = path.read_bytes().partition(b"\n")[0]
        except OSError:
            return None
        if line[8:] and line[:8] == b"%08x" % zlib.crc32(line[8:]):
            return json.loads(line[8:])
    return None
