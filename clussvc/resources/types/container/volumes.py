"""Container volumes: places them on the group's disk, including those that only the image declares."""

from __future__ import annotations

import contextlib
import os
import posixpath
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote

from clussvc.model.errors import ClusterError
from clussvc.plugin.sdk.paths import on_disk
from clussvc.plugin.types.base import Resource
from clussvc.resources.types.container import selinux
from clussvc.system.guarded import GuardedPath, UnsafePathError

IMAGE_VOLUMES: Final = ".clussvc-volumes"
"""The directory on the disk for volumes that the property Volumes does not cover."""

Command = Callable[..., str]
"""Runs a command and returns its output. Raises ClusterError if it fails."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Volume:
    """A directory or file of the node that is mounted into the container."""

    source: GuardedPath
    target: str
    flags: str = ""
    on_disk: bool = True
    """Whether the path was given relative to the group's disk. Such a directory is created if it is missing."""

    @property
    def is_writable(self) -> bool:
        """Whether the container can change what is in it."""
        return "ro" not in self.flags.split(",")

    @property
    def exists(self) -> bool:
        """Whether there is anything at the source, even a broken link. Raises OSError."""
        return self.source.exists(follow_symlinks=False)

    def option(self, *, chown: bool, relabel: bool = False) -> str:
        """Return the option of ``podman create``. ``chown`` makes the container's user the owner of the directory.

        ``relabel`` gives it the SELinux label that all containers share. A private label would change at each start.
        """
        label = "z" if relabel and not selinux.asks_for_label(self.flags) else ""
        flags = dict.fromkeys(filter(None, (*self.flags.split(","), "U" if chown else "", label)))
        return f"--volume={self.source}:{self.target}:{','.join(flags)}".removesuffix(":")


def configured(resource: Resource, entries: Sequence[str]) -> list[Volume]:
    """Parse the entries of the property Volumes. Raises ClusterError(``no-provider``)."""
    found = []
    for entry in entries:
        source, target, flags = (*entry.split(":", 2), "")[:3]
        path, inside = on_disk(resource, source), posixpath.normpath(target)
        found.append(Volume(source=path, target=inside, flags=flags, on_disk=not source.startswith("/")))
    return found


def anonymous(mounts: Sequence[Mapping[str, Any]]) -> dict[str, str]:
    """Return the names of a container's anonymous volumes by their path in it, given the Mounts of its inspection."""
    return {
        posixpath.normpath(each["Destination"]): each["Name"]
        for each in mounts
        if each["Type"] == "volume" and re.fullmatch(r"[0-9a-f]{64}", each["Name"])
    }


def volume_on_disk(resource: Resource, target: str, volumes: Sequence[Volume]) -> Volume | None:
    """Return a volume that keeps an anonymous volume's data with the group; None if the resource depends on no disk."""
    above = [each for each in volumes if target.startswith(f"{each.target}/")]
    if parent := max(above, key=lambda each: len(each.target), default=None):
        source = parent.source / posixpath.relpath(target, parent.target)
        # The container can write there, so it could have left a link to anything on the node.
        with contextlib.suppress(OSError):
            if parent.is_writable and source.resolve().is_relative_to(parent.source.resolve()):
                return Volume(source=source, target=target, flags=parent.flags)
    if not resource.providers("Physical Disk"):
        return None
    directory = f"{IMAGE_VOLUMES}/{quote(resource.id, safe='')}/{quote(target.strip('/'), safe='')}"
    return Volume(source=on_disk(resource, directory), target=target)


def link_problem(source: GuardedPath, volumes: Sequence[Volume]) -> str:
    """Return why a link would give the container something that is not its own; empty if none would.

    Root in a container makes links that look like an administrator's, so none may lead out of a writable volume.
    """
    try:
        nearest = next(path for path in (source, *source.parents) if path.exists(follow_symlinks=False))
        target = nearest.checked_target()
        links = nearest.links()
    except OSError as error:
        return f"Volumes: {source} cannot be used: {error.strerror}"
    for volume in volumes if links else ():
        if not volume.is_writable or volume.source.redirection():
            continue
        top = volume.source.resolve()
        inside = [link for link in links if link.is_relative_to(top)]
        if inside and not target.is_relative_to(top):
            return (
                f"Volumes: the symbolic link {inside[0]} leads out of {top}, which the container can change. Remove the"
                " link, or if you made it, name its target in Volumes"
            )
    return ""


def require_safe(source: GuardedPath, volumes: Sequence[Volume]) -> None:
    """Raise ClusterError(``unsafe-path``) for a ``link_problem``."""
    if problem := link_problem(source, volumes):
        raise ClusterError("unsafe-path", problem)


def create_missing(volumes: Sequence[Volume], image: str, podman: Command, run: Command) -> list[Path]:
    """Create missing volume directories on the disk, and copy the image's files into them as podman does for a new
    volume.

    Returns the directories that stay empty because the image has no directory at their target. A missing absolute path
    is an error: it may belong to a disk that is not mounted.
    """
    missing = [each for each in volumes if not each.exists]
    for volume in missing:
        if not volume.on_disk:
            raise ClusterError(
                "folder-not-found",
                f"Volumes: {volume.source} does not exist. Create it, or give a path relative to the disk",
            )
    if not missing:
        return []
    # unguarded: an image cannot be changed, and only what is inside it is copied
    root = Path(podman("image", "mount", "--", image).splitlines()[-1]).resolve()
    try:
        empty: list[Path] = []
        for volume in sorted(missing, key=lambda each: each.source):
            require_safe(volume.source, volumes)  # The volume above it may have got a link from the image.
            if _create(volume, root, run):
                empty.append(volume.source)
        return empty
    except OSError as error:
        raise ClusterError("folder-not-found", f"Volumes: cannot create {volume.source}: {error.strerror}") from error
    finally:
        podman("image", "unmount", "--", image)


def _create(volume: Volume, root: Path, run: Command) -> bool:
    """Create a volume's directory. Return whether it is empty because the image has no directory at the target."""
    source, original = volume.source, (root / volume.target.lstrip("/")).resolve()
    if volume.exists:
        return False  # It was copied with the volume above it.
    source.parent.mkdir_public()
    if not (original.is_relative_to(root) and original.is_dir()):
        source.mkdir()
        return True
    # An interrupted copy must not be taken for the data at the next start.
    partial = source.with_name(f".{source.name}.clussvc-new")
    partial.remove_tree()
    partial.mkdir(0o700)
    with partial.pinned_for_programs(os.W_OK) as private:
        status = os.stat(private)  # unguarded: a pinned directory
        if status.st_uid != os.geteuid() or status.st_mode & 0o077:
            raise UnsafePathError(f"another user has replaced {partial}")
        run("cp", "--archive", "--no-target-directory", str(original), f"{private}/copy")
        run("sync", "--file-system", private)
    (partial / "copy").rename(source)
    partial.rmdir()
    return False
