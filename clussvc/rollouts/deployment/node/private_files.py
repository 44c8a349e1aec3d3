"""Shows a command its configuration files, while the running revision keeps its own.

Each file that differs is covered by a bind mount in a mount namespace of this process. A missing file first gets an
empty placeholder, which is removed afterwards. A file that a start would leave as it is stays visible, with its edits.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

from clussvc.model.errors import ClusterError
from clussvc.resources.types.application.file_writer import DeclaredFile, declared_files
from clussvc.resources.types.application.path_records import PathRecord
from clussvc.resources.types.application.settings import Values
from clussvc.system.guarded import GuardedPath, trees
from clussvc.system.process import private_mounts


@contextlib.contextmanager
def private_files(
    values: Values, run: Path, scratch: Path, is_wanted: Callable[[str], bool], is_kept: Callable[[DeclaredFile], bool]
) -> Iterator[None]:
    """Provide the wanted files. Missing ones that are to be kept are written as at a start. Raises ClusterError."""
    with contextlib.ExitStack() as cleanup:
        for file in declared_files(values):
            try:
                if is_wanted(file.path) and not file.is_current(PathRecord(run, file.path).origin()):
                    _provide(file, scratch, cleanup, keep=is_kept(file))
            except OSError as error:
                message = f"the file {file.path} cannot be provided: {error.strerror}"
                raise ClusterError("write-failed", message) from error
        yield


def _provide(file: DeclaredFile, scratch: Path, cleanup: contextlib.ExitStack, *, keep: bool) -> None:
    target = GuardedPath(file.path)
    is_missing = not target.exists(follow_symlinks=False)
    if is_missing and (keep or os.geteuid() != 0):
        file.write()
        file.mark_origin()
        return
    private_mounts.enter_namespace()
    if is_missing:
        replace(file, content=b"").write()
    directory, name = cleanup.enter_context(file.in_parent())
    covered = cleanup.enter_context(trees.entry(directory, name))
    if is_missing:
        cleanup.callback(_remove_placeholder, directory, name, covered.status)
    scratch.mkdir(0o700, exist_ok=True)
    source = scratch / os.urandom(8).hex()
    source.write_bytes(file.content)
    os.chown(source, *file.owner)  # unguarded: the directory is root's own
    source.chmod(file.mode)
    private_mounts.bind(str(source), str(covered.pinned))
    cleanup.callback(private_mounts.detach, directory, name)


def _remove_placeholder(directory: int, name: str, placeholder: os.stat_result) -> None:
    with contextlib.suppress(OSError):
        if os.path.samestat(placeholder, os.stat(name, dir_fd=directory, follow_symlinks=False)):
            os.unlink(name, dir_fd=directory)
