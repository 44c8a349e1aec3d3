"""A container's configuration files, which are written to a private directory of the node and mounted read-only.

A create-only file is written into its volume instead, where the program can change it.
"""

from __future__ import annotations

import contextlib
import os
import posixpath
import secrets
from collections.abc import Iterator, Sequence
from pathlib import PurePosixPath

from clussvc.model.errors import ClusterError
from clussvc.model.user_input.config_files import CREATE_ONLY, ConfigFile, files_in
from clussvc.plugin.sdk.server import items
from clussvc.resources.types.application.file_writer import DEFAULT_MODES
from clussvc.resources.types.application.settings import Values
from clussvc.resources.types.container import selinux
from clussvc.resources.types.container.volumes import Volume
from clussvc.system.guarded import GuardedPath, trees


def problems_in(values: Values) -> Iterator[str]:
    """Yield a sentence for each file that cannot be mounted as it is declared."""
    for name, file in files_in(values):
        if not file.path.startswith("/") or ":" in file.path:
            yield f"{name}: {file.path} must be an absolute path in the container, without a colon"
        if not all(account in ("", "root") or account.isdecimal() for account in (file.owner, file.group)):
            yield f"{name}: give the owner and group of {file.path} as numbers, or leave them to the container's user"
        elif file.group and not file.owner:
            yield f"{name}: {file.path} has a group; give its owner too"
        if file.create_only and not _is_in_writable_volume(values, file.path):
            yield f"{name}: {file.path} is {CREATE_ONLY}, so it must be in a writable volume; add one to Volumes"


def _is_in_writable_volume(values: Values, path: str) -> bool:
    entries = ((*entry.split(":", 2), "", "")[1:3] for entry in items(values, "Volumes"))
    above = {posixpath.normpath(target): flags for target, flags in entries if _is_below(path, target)}
    return bool(above) and "ro" not in above[max(above, key=len)].split(",")


def _is_below(path: str, directory: str) -> bool:
    return PurePosixPath(directory) in PurePosixPath(path).parents


def create_in_volumes(values: Values, volumes: Sequence[Volume]) -> None:
    """Write the create-only files that are missing. Raises ClusterError(``write-failed``)."""
    for name, file in files_in(values):
        above = [volume for volume in volumes if file.create_only and _is_below(file.path, volume.target)]
        if not above:
            continue  # A preparation does without the volumes on absent disks.
        volume = max(above, key=lambda volume: len(volume.target))
        try:
            _create_in(volume, file, int(file.mode or DEFAULT_MODES[name], 8))
        except OSError as error:
            raise ClusterError("write-failed", f"the file {file.path} cannot be written: {error.strerror}") from error


def _create_in(volume: Volume, file: ConfigFile, mode: int) -> None:
    """Follow no link in the volume: those of root in a container look like an administrator's."""
    *parents, name = PurePosixPath(file.path).relative_to(volume.target).parts
    with contextlib.ExitStack() as opened:
        directory, _ = opened.enter_context((volume.source / name).in_parent())
        for parent in parents:
            directory = opened.enter_context(_subdirectory(directory, parent))
        with contextlib.suppress(FileNotFoundError), trees.entry(directory, name):
            return
        status = os.fstat(directory)
        owner = (_id(file.owner), _id(file.group or file.owner)) if file.owner else (status.st_uid, status.st_gid)
        temporary = f".{secrets.token_hex(8)}{trees.NEW}"
        opened.callback(trees.remove, directory, temporary)
        trees.create_file(directory, temporary, file.content.encode(), owner, mode)
        os.replace(temporary, name, src_dir_fd=directory, dst_dir_fd=directory)


@contextlib.contextmanager
def _subdirectory(parent: int, name: str) -> Iterator[int]:
    """Open a directory. A missing one is created for the owner of its parent."""
    is_new = False
    with contextlib.suppress(FileExistsError):
        os.mkdir(name, 0o755, dir_fd=parent)
        is_new = True
    with trees.subdirectory(parent, name) as directory:
        if is_new:
            status = os.fstat(parent)
            os.fchown(directory, status.st_uid, status.st_gid)
        yield directory


class MountedFiles:
    """The files of one run."""

    def __init__(self, directory: GuardedPath) -> None:
        self._directory = directory
        self._sources: dict[str, GuardedPath] = {}

    def create(self, values: Values) -> list[str]:
        """Write the files, and return the options of ``podman create`` that mount them read-only."""
        self.remove()
        declared = [file for _, file in files_in(values) if not file.create_only]
        self._sources = {file.path: self._directory / str(number) for number, file in enumerate(declared)}
        self.update(values)
        volumes = ((Volume(source=self._sources[file.path], target=file.path, flags="ro"), file) for file in declared)
        return [volume.option(chown=not file.owner, relabel=selinux.is_enabled()) for volume, file in volumes]

    def update(self, values: Values) -> None:
        """Write the files in place, since a mount would keep showing a replaced one. Raises ClusterError."""
        declared = [(name, file) for name, file in files_in(values) if not file.create_only]
        if {file.path for _, file in declared} != self._sources.keys():
            raise ClusterError("needs-restart", "a running container cannot gain or lose a file; restart it")
        for name, file in declared:
            source = self._sources[file.path]
            try:
                self._directory.mkdir(0o700, exist_ok=True)
                source.write_bytes(file.content.encode())
                if file.owner:
                    # unguarded: the directory is root's own, and the mount is read-only
                    os.chown(source, _id(file.owner), _id(file.group or file.owner))
                source.chmod(int(file.mode or DEFAULT_MODES[name], 8))
            except OSError as error:
                message = f"the file {file.path} cannot be written: {error.strerror}"
                raise ClusterError("write-failed", message) from error

    def remove(self) -> None:
        """Remove the files, which may be secret."""
        self._directory.remove_tree(ignore_errors=True)


def _id(account: str) -> int:
    return 0 if account == "root" else int(account)
