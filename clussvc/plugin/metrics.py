"""The files through which a resource passes its figures and metrics to the service.

A file is overwritten in place, because a rename would make ext4 write it to the disk every second. A checksum detects a
read that overlaps a write.
"""

from __future__ import annotations

import contextlib
import json
import logging
import math
import os
import zlib
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Final, Literal

from clussvc.model.ids import ResourceId
from clussvc.model.resources.figures import FIGURES_AGE_MAX_MS, Figures, Sample
from clussvc.plugin.types.handle import Resource
from clussvc.system.syscalls import boottime_s

__all__ = ["Sample", "counter", "gauge", "publish_figures", "publish_metrics"]

SIZE_MAX: Final = 64 * 1024
READ_ATTEMPTS: Final = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class Published:
    """The current figures of one replica."""

    resource: str
    age_ms: int
    figures: Figures


def gauge(name: str, help_: str, value: float | None, /, **labels: object) -> Sample | None:
    """Return a value that rises and falls, or None if it is no finite number. Raises ValueError for an invalid name.

    Names of metrics and labels consist of ``a-z``, ``0-9`` and ``_``. The labels ``cluster``, ``group``, ``resource``
    and ``node`` are reserved. A metric whose name clussvc uses itself is left out.
    """
    return _sample("gauge", name, help_, value, labels)


def counter(name: str, help_: str, value: float | None, /, **labels: object) -> Sample | None:
    """Like ``gauge``, for a value that only rises. Its name has the form ``NAME_total``."""
    return _sample("counter", name, help_, value, labels)


def _sample(
    kind: Literal["gauge", "counter"], name: str, help_: str, value: object, labels: Mapping[str, object]
) -> Sample | None:
    number = _finite(value)
    texts = {label: str(text).encode(errors="backslashreplace").decode() for label, text in labels.items()}
    return None if number is None else Sample(name=name, kind=kind, help=help_, labels=texts, value=number)


def _finite(value: Any) -> float | None:
    with contextlib.suppress(TypeError, ValueError, OverflowError):
        return float(value) if math.isfinite(float(value)) else None
    return None


def publish_metrics(resource: Resource, samples: Iterable[Sample | None], *, valid_s: float = 120) -> None:
    """Replace the resource's metrics. They are served for ``valid_s`` while it runs. Above 64 KiB, none is replaced."""
    unique = {(sample.name, *sorted(sample.labels.items())): asdict(sample) for sample in samples if sample}
    try:
        _write(resource.run_folder.parent / f"{resource.id}.metrics", [boottime_s() + valid_s, [*unique.values()]])
    except (OSError, ValueError) as error:  # Neither a full /run nor too many samples may fail a health check.
        logging.getLogger(__name__).warning("The metrics were not published: %s", error)


def publish_figures(resource: Resource, figures: Figures) -> None:
    """Replace the figures of a replica, from which status takes its lag. They are valid for 5 s.

    The values are integers. ``replay_lag_bytes`` is required, and ``replay_lag_ms``, ``receive_lag_bytes`` and
    ``receive_lag_ms`` are optional. The column LAG shows the last two.
    """
    numbers = {
        name: value if isinstance(value, int) else int(float(value))
        for name, value in figures.items()
        if _finite(value) is not None
    }
    with contextlib.suppress(OSError, ValueError):
        publish(resource.run_folder.parent / f"{resource.id}.figures", resource.id, numbers, boottime_s())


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
    # unguarded: the run directory is root's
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
