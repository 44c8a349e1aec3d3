"""Garbage collection of the files that deleted resources have left in the node's run directory, and of secret files.

It compares the directory with the configuration, and so also covers what was deleted while the node was down.
The data of resources, including kept copies of databases, are elsewhere and are never removed.
"""

from __future__ import annotations

import contextlib
import itertools
import re
import shutil
import threading
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Final

import structlog

from clussvc.groups.preparations import resource_digest
from clussvc.model.config import Config
from clussvc.model.errors import error_text
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.objects.groups import INSTANCE_SIGN
from clussvc.model.objects.resources import Resource
from clussvc.model.operations import running
from clussvc.model.states import ResourceState
from clussvc.model.user_input.config_files import files_in, without_content
from clussvc.model.user_input.program_values import in_directory
from clussvc.monitor.failsafe.dirty_marker import dirty_monitors
from clussvc.plugin.paths import SecretFile, forget_file, recorded_files
from clussvc.system.files import read_record

INTERVAL_S: Final = 5.0
ROUNDS_PER_SWEEP: Final = 6
"""Secret files are looked at in every round, and the others less often."""
DELETED_KEPT: Final = 100
"""How many logs of deleted resources stay, and how many records of their configuration files. A new resource with the
same name takes over such a record.
"""
_RESOURCE_ID: Final = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_NAMED_BY_ID: Final = ("hook-locks/*", "*.metrics", "*.figures", "nlb-life-*", "*/own/*", "*/ocf-*", "config-paths/*/*")

log = structlog.get_logger()


class Sweeper:
    """The background thread. It reads the disk only after the configuration has changed."""

    def __init__(self, run: Path, node: NodeId, config: Callable[[], Config], is_member: Callable[[], bool]) -> None:
        self._node = node
        self._run = run
        self._config = config
        self._is_member = is_member
        self._swept: Config | None = None
        self._secrets_swept: Config | None = None
        self._unused: set[Path] = set()
        self._stopping = threading.Event()

    def start(self) -> None:
        """Start the thread."""
        threading.Thread(target=self._work, name="sweeper", daemon=True).start()

    def stop(self) -> None:
        """Stop soon."""
        self._stopping.set()

    def _work(self) -> None:
        rounds = itertools.count(1)
        while not self._stopping.wait(INTERVAL_S):
            try:
                self.sweep_secrets()
                if next(rounds) % ROUNDS_PER_SWEEP == 0:
                    self.sweep()
            except OSError as error:
                log.warning("sweep.failed", because=error_text(error))

    def sweep_secrets(self) -> None:
        """Remove the secret files of deleted resources, and those that a stopped resource no longer declares."""
        if not self._is_member() or self._config() is self._secrets_swept:
            return
        files = list(recorded_files(self._run))
        config = self._secrets_swept = self._config()  # It is read last, so it has the resource of every record.
        unneeded = _unneeded_secrets(files, config, self._node) if files else set()
        if not unneeded:
            return
        taken_over = {file.path for file in recorded_files(self._run) if file not in unneeded}
        for resource in config.resources.values():  # On a shared file system, another node may be using the file.
            taken_over.update(_declared_paths(resource))
        for file in unneeded:
            try:
                if file.path not in taken_over:
                    file.remove(self._run)
                elif not file.digest:
                    forget_file(self._run, file.resource, file.path)
            except OSError as error:
                log.warning("sweep.failed", because=f"{file.path}: {error.strerror}")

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


def _unneeded_secrets(files: Iterable[SecretFile], config: Config, node: NodeId) -> set[SecretFile]:
    # A program that runs here removes its former files itself, when it restarts or reloads.
    active = {key.partition(INSTANCE_SIGN)[0] for key in config.deleted}
    for resource in config.resources.values():
        is_stopped = resource.state in (ResourceState.OFFLINE, ResourceState.FAILED)
        if not is_stopped and config.groups[resource.group].owner == node:
            active.add(resource.instance_of or resource.id)

    def is_needed(file: SecretFile) -> bool:
        resource = config.resources.get(ResourceId(file.resource))
        if resource is None:
            return False
        return not file.digest or file.path in _declared_paths(resource)

    return {file for file in files if file.resource not in active and not is_needed(file)}


def _declared_paths(resource: Resource) -> Iterator[str]:
    """Yield the paths of a resource's configuration files, also of those from before a change that awaits a restart."""
    former = {name: value for name, value in resource.replaced.items() if value is not None}
    for values in (resource.effective_private, {**resource.effective_private, **former}):
        with contextlib.suppress(ValueError):  # A script or plug-in may use the property's name for something else.
            yield from (in_directory(values, file.path) for _, file in files_in(without_content(values)))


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

    yield from (path for path in run.glob("config-paths/*") if not any(path.glob("[!.]*")))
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
        log.warning("sweep.failed", because=error_text(error))
