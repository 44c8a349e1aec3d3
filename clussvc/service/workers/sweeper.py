"""Garbage collection of the files that deleted resources have left in the node's run directory.

It compares the directory with the configuration, and so also covers what was deleted while the node was down.
The data of resources, including kept copies of databases, are elsewhere and are never removed.
"""

from __future__ import annotations

import contextlib
import re
import shutil
import threading
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Final

import structlog

from clussvc.groups.preparations import resource_digest
from clussvc.linux.files import read_record
from clussvc.model.config import INSTANCE_SIGN, Config
from clussvc.model.operations import running
from clussvc.monitor.failsafe.dirty_marker import dirty_monitors

INTERVAL_S: Final = 30.0
DELETED_KEPT: Final = 100
"""How many logs of deleted resources stay, and how many records of their configuration files. A new resource with the
same name takes over such a record.
"""
_RESOURCE_ID: Final = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_NAMED_BY_ID: Final = ("hook-locks/*", "*.metrics", "*.figures", "nlb-life-*", "*/own/*", "*/ocf-*")

log = structlog.get_logger()


class Sweeper:
    """The background thread. It reads the disk only after the configuration has changed."""

    def __init__(self, run: Path, config: Callable[[], Config], is_member: Callable[[], bool]) -> None:
        self._run = run
        self._config = config
        self._is_member = is_member
        self._swept: Config | None = None
        self._unused: set[Path] = set()
        self._stopping = threading.Event()

    def start(self) -> None:
        """Start the thread."""
        threading.Thread(target=self._work, name="sweeper", daemon=True).start()

    def stop(self) -> None:
        """Stop soon."""
        self._stopping.set()

    def _work(self) -> None:
        while not self._stopping.wait(INTERVAL_S):
            try:
                self.sweep()
            except OSError as error:
                log.warning("sweep.failed", because=str(error))

    def sweep(self) -> None:
        """Remove what was unused in the previous sweep too: a file can be newer than the configuration read here."""
        if not self._is_member():
            return  # Its configuration may be outdated.
        config = self._config()
        if running(config.operations):
            return  # A deployment may be preparing resources that do not exist yet.
        if config is self._swept and not self._unused:
            return
        resources = {key.partition(INSTANCE_SIGN)[0] for key in (*config.resources, *config.deleted)}
        unused = set(_unused_paths(self._run, resources))
        self._swept = config
        confirmed = unused & self._unused
        self._unused = unused - confirmed
        for path in confirmed:
            _remove(path)


def _unused_paths(run: Path, resources: set[str]) -> Iterator[Path]:
    def is_deleted(text: str) -> bool:
        match = _RESOURCE_ID.search(text)
        return match is not None and match[0] not in resources

    # An undo record means that a cleanup is pending, which may need the files of its resource.
    resources = resources | {path.stem.partition("%")[0] for path in run.glob("*/state/*.json")}
    for pattern in _NAMED_BY_ID:
        yield from (path for path in run.glob(pattern) if is_deleted(path.name))
    yield from (path for path in _idle_monitors(run) if is_deleted(path.name))
    yield from (path for path in run.glob("*.volume") if is_deleted(str(read_record(path).get("resource"))))

    digests = set(map(resource_digest, resources))
    yield from (path for path in run.glob("preparations/*/[0-9a-f]*") if path.name.partition("-")[0] not in digests)

    yield from _oldest(path for path in run.glob("resource-logs/*") if is_deleted(path.name))
    records = {path: read_record(path) for path in run.glob("config-files/*")}
    yield from _oldest(path for path, record in records.items() if not record or is_deleted(str(record.get(""))))


def _idle_monitors(run: Path) -> Iterator[Path]:
    """Yield the directories of the separate monitors that have exited and left nothing to undo."""
    dirty = set(dirty_monitors(run))
    for state in run.glob("*/state"):
        if state.parent.name not in dirty and not any(state.glob("*.json")):
            yield state.parent


def _oldest(paths: Iterable[Path]) -> list[Path]:
    dated = []
    for path in paths:
        with contextlib.suppress(FileNotFoundError):
            dated.append((path.stat().st_mtime, path))
    return [path for _, path in sorted(dated)[:-DELETED_KEPT]]


def _remove(path: Path) -> None:
    try:
        path.unlink(missing_ok=True)
    except IsADirectoryError:
        shutil.rmtree(path, ignore_errors=True)
    except OSError as error:
        log.warning("sweep.failed", because=str(error))
