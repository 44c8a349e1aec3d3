"""A container's configuration files, which are written to a private directory of the node and mounted."""

from __future__ import annotations

import os
from collections.abc import Iterator

from clussvc.model.errors import ClusterError
from clussvc.model.user_input.config_files import files_in
from clussvc.resources.types.application.file_writer import DEFAULT_MODES
from clussvc.resources.types.application.settings import Values
from clussvc.resources.types.container import selinux
from clussvc.resources.types.container.volumes import Volume
from clussvc.system.guarded import GuardedPath


def problems_in(values: Values) -> Iterator[str]:
    """Yield a sentence for each file that cannot be mounted as it is declared."""
    for name, file in files_in(values):
        if not file.path.startswith("/") or ":" in file.path:
            yield f"{name}: {file.path} must be an absolute path in the container, without a colon"
        if not all(account in ("", "root") or account.isdecimal() for account in (file.owner, file.group)):
            yield f"{name}: give the owner and group of {file.path} as numbers, or leave them to the container's user"
        elif file.group and not file.owner:
            yield f"{name}: {file.path} has a group; give its owner too"


class MountedFiles:
    """The files of one run."""

    def __init__(self, directory: GuardedPath) -> None:
        self._directory = directory
        self._sources: dict[str, GuardedPath] = {}

    def create(self, values: Values) -> list[str]:
        """Write the files, and return the options of ``podman create`` that mount them read-only."""
        self.remove()
        declared = [file for _, file in files_in(values)]
        self._sources = {file.path: self._directory / str(number) for number, file in enumerate(declared)}
        self.update(values)
        volumes = ((Volume(source=self._sources[file.path], target=file.path, flags="ro"), file) for file in declared)
        return [volume.option(chown=not file.owner, relabel=selinux.is_enabled()) for volume, file in volumes]

    def update(self, values: Values) -> None:
        """Write the files in place, since a mount would keep showing a replaced one. Raises ClusterError."""
        declared = list(files_in(values))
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
