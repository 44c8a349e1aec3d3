"""Placement of the old server's directories on the group's disk.

A directory below the mount point stays where it is. Any other keeps its whole path below the mount point, so that
directories contain each other exactly as they did.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from pathlib import PurePosixPath

from cluster_cli.importers.file_servers.findings import Findings, Untranslatable
from cluster_cli.importers.file_servers.sources import Place

STATE_DIRECTORIES = (".samba", ".nfs")


class Directories:
    """Maps the paths of the old server to paths relative to the mount point."""

    def __init__(self, mount_point: str, wanted: Iterable[str], shared: Mapping[str, str], findings: Findings) -> None:
        """``wanted`` has all paths of the import, and ``shared`` maps those of existing shares to their names."""
        self._mount_point, self._shared, self._findings = PurePosixPath(mount_point), shared, findings
        self._in_place = [path for each in wanted if (path := PurePosixPath(each)).is_relative_to(mount_point)]
        self.used: dict[str, str] = {}
        """The new absolute path of each directory that is imported."""

    def place(self, written: str, where: Place, *, as_root: bool) -> str:
        """Return the Path of a share. ``as_root`` means that a client can act as root. Raises Untranslatable."""
        old = PurePosixPath(f"/{written.lstrip('/')}")
        if not written.startswith("/") or ".." in old.parts or not written.isprintable():
            raise Untranslatable(where, f"{written!r} is not a plain absolute path; write the directory's real path")
        if old == PurePosixPath("/"):
            raise Untranslatable(where, "the root directory of a server cannot move; share the directories below it")
        stays = old.is_relative_to(self._mount_point)
        new = old if stays else self._mount_point / old.relative_to("/")
        relative = new.relative_to(self._mount_point)
        if not stays and (other := next((each for each in self._in_place if _overlap(each, new)), None)):
            remedy = "import it into another group, or choose another mount point"
            raise Untranslatable(where, f"{old} would move to {new}, which overlaps with the shared {other}; {remedy}")
        if (as_root and not relative.parts) or (relative.parts and relative.parts[0] in STATE_DIRECTORIES):
            problem = f"its clients could read the servers' passwords and keys, which are kept in {self._mount_point}"
            raise Untranslatable(where, f"{problem}; choose another mount point, and move the data")
        for path, resource in self._shared.items():
            if _overlap(self._mount_point / path, new):
                self._findings.note(where, f"{new} overlaps with what {resource} shares, so its clients reach it too")
        self.used[str(old)] = str(new)
        return str(relative)


def _overlap(one: PurePosixPath, other: PurePosixPath) -> bool:
    return one.is_relative_to(other) or other.is_relative_to(one)
