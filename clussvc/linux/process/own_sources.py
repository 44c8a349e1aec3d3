"""Lets a long-running process import only the release with which it has started, even if pip replaces its files.

Most modules are imported on first use, to save memory. So the process notes the identity of each source file when it
starts, and keeps a copy of all of them open. A module whose file has changed or vanished since is compiled from that
copy. The processes of one node share it.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import sys
from collections.abc import Iterator, Mapping, Sequence
from importlib.machinery import ModuleSpec, SourceFileLoader
from importlib.util import spec_from_file_location
from pathlib import Path
from types import CodeType
from typing import Final, NamedTuple

from clussvc.linux.process.procfs import boot_id

PACKAGES: Final = ("clussvc", "cluster_cli")
FREE_BYTES_MIN: Final = 256 << 20
"""The copy takes about 10 MB, which the Raft log needs more on a nearly full disk."""
_ROOT: Final = Path(__file__).parents[3]
_COMPILED: Final = "clussvc.native._"
"""The extension is loaded at the start, and the other libraries are only for other programs."""


class _Source(NamedTuple):
    """A source file as it was at the start, and its place in the copy."""

    offset: int
    size: int
    modified_ns: int
    inode: int

    def is_at(self, path: str) -> bool:
        try:
            status = os.stat(path)
        except OSError:
            return False
        return (status.st_size, status.st_mtime_ns, status.st_ino) == (self.size, self.modified_ns, self.inode)


def pin_sources(directory: Path) -> None:
    """From now on, import only the sources that are installed now. The copy is kept in this private directory.

    If it cannot be written, the import of a changed module fails instead.
    """
    sources = _list_sources()
    try:
        copy = _open_copy(directory, sources)
    except OSError:
        copy = None
    sys.meta_path.insert(0, _Finder(sources, copy))


def _list_sources() -> dict[str, _Source]:
    sources = {}
    offset = 0
    for package in PACKAGES:
        for path in sorted(_source_files(f"{_ROOT}/{package}")):
            status = os.stat(path)
            sources[path] = _Source(offset, status.st_size, status.st_mtime_ns, status.st_ino)
            offset += status.st_size
    return sources


def _source_files(top: str) -> Iterator[str]:
    for directory, subdirectories, names in os.walk(top):
        subdirectories[:] = [name for name in subdirectories if name != "__pycache__"]
        yield from (f"{directory}/{name}" for name in names if name.endswith(".py") and not name.startswith("."))


def _open_copy(directory: Path, sources: Mapping[str, _Source]) -> int | None:
    """The name depends on the boot, because the copy is not synced."""
    digest = hashlib.sha256(repr((boot_id(), sources)).encode()).hexdigest()
    path = directory / f"sources-{digest[:16]}"
    with contextlib.suppress(FileNotFoundError):
        return os.open(path, os.O_RDONLY)
    directory.mkdir(mode=0o700, exist_ok=True)
    for outdated in directory.glob("sources-*"):
        if not outdated.name.startswith(path.name):
            outdated.unlink(missing_ok=True)  # The processes that need it have it open.
    space = os.statvfs(directory)
    if space.f_bavail * space.f_frsize < FREE_BYTES_MIN:
        return None
    return _write_copy(path, sources)


def _write_copy(path: Path, sources: Mapping[str, _Source]) -> int | None:
    partial = path.with_suffix(f".{os.getpid()}")
    try:
        with open(partial, "x+b", opener=lambda name, flags: os.open(name, flags, 0o600)) as copy:
            for source_path, source in sources.items():
                with open(source_path, "rb", buffering=0) as file:
                    copy.write(file.read())
                if not source.is_at(source_path):
                    return None
            copy.flush()
            partial.rename(path)
            return os.dup(copy.fileno())
    finally:
        partial.unlink(missing_ok=True)


class _Finder:
    """Finds exactly the modules that existed at the start."""

    def __init__(self, sources: Mapping[str, _Source], copy: int | None) -> None:
        self._sources = sources
        self._copy = copy

    def find_spec(self, name: str, _path: Sequence[str] | None, _target: object = None, /) -> ModuleSpec | None:
        if name.partition(".")[0] not in PACKAGES or name.startswith(_COMPILED):
            return None
        stem = f"{_ROOT}/{name.replace('.', '/')}"
        for path in (f"{stem}/__init__.py", f"{stem}.py"):
            if path in self._sources:
                return spec_from_file_location(name, path, loader=_Loader(name, path, self._sources[path], self._copy))
        raise ModuleNotFoundError(f"No module named {name!r}", name=name)


class _Loader(SourceFileLoader):
    """Uses the installed file and its bytecode while they are unchanged, and otherwise the copy."""

    def __init__(self, name: str, path: str, source: _Source, copy: int | None) -> None:
        super().__init__(name, path)
        self._source = source
        self._copy = copy

    def get_code(self, fullname: str) -> CodeType | None:
        with contextlib.suppress(OSError, SyntaxError, ValueError, EOFError):  # It may be half written.
            code = super().get_code(fullname)
            if self._source.is_at(self.path):
                return code
        if self._copy is None:
            raise ImportError(f"{self.path} has changed since this process started. Restart the cluster service.")
        return self.source_to_code(os.pread(self._copy, self._source.size, self._source.offset), self.path)
