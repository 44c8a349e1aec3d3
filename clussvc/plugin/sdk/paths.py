"""Paths and addresses of a server resource, derived from the disks and addresses on which it depends."""

from __future__ import annotations

import contextlib
import hashlib
import os
import pwd
from pathlib import Path
from typing import Final
from urllib.parse import quote

from clussvc.model.errors import ClusterError
from clussvc.model.resources.traits import ADDRESS_KIND, DISK_KIND
from clussvc.plugin.types.base import Resource
from clussvc.system.guarded import GuardedPath

RUNTIME_ROOT: Final = GuardedPath("/run/clussvc-servers")


def on_disk(resource: Resource, path: str) -> GuardedPath:
    """Resolve a relative path against the mount point of the nearest disk on which the resource depends.

    An absolute path is only normalised. Raises ClusterError(``no-provider``).
    """
    if path.startswith("/"):
        return GuardedPath(os.path.normpath(path))
    disks = resource.providers(DISK_KIND)
    if not disks:
        raise ClusterError(
            "no-provider",
            f"{resource.name!r} has the relative path {path!r} but depends on no Physical Disk: add that dependency, "
            "or give an absolute path",
        )
    return GuardedPath(os.path.normpath(os.path.join(str(disks[0].MountPoint), path)))


def data_directory(resource: Resource, path: str, *, user: str = "", mode: int = 0o700) -> GuardedPath:
    """Resolve a directory like ``on_disk``, and create it if only its last component is missing.

    An empty directory is given to ``user``. Raises ClusterError.
    """
    directory = on_disk(resource, path)
    try:
        directory.mkdir(mode, exist_ok=True)
        account = pwd.getpwnam(user) if user else None
    except OSError as error:
        raise ClusterError(
            "folder-not-found", f"the directory {directory} cannot be created: {error.strerror}"
        ) from error
    except KeyError:
        raise ClusterError("user-not-found", f"there is no user {user!r}") from None
    if account is not None and (owner := directory.stat().st_uid) != account.pw_uid:
        if any(directory.iterdir()):
            raise ClusterError(
                "data-unusable",
                f"{directory} is owned by user id {owner}, but {user} has id {account.pw_uid}. Run"
                f" 'chown -R {user}: {directory}', and make sure that {user} has the same id on all nodes",
            )
        directory.give_to(user)
    return directory


def create_root_only(name: str, directory: GuardedPath) -> None:
    """Create a directory if it is missing, and apply ``require_root_only``. Raises ClusterError and OSError."""
    if not directory.exists(follow_symlinks=False):
        directory.mkdir(0o700, exist_ok=True)
    require_root_only(name, directory)


def require_root_only(name: str, directory: GuardedPath) -> None:
    """Raise ClusterError(``unsafe-path``) unless only root can change or replace a directory.

    A server that runs as root opens its files by name, so it would follow any link there. ``name`` is the property.
    """
    if problem := root_only_problem(name, directory):
        raise ClusterError("unsafe-path", problem)


def root_only_problem(name: str, directory: GuardedPath) -> str:
    """Return why ``require_root_only`` refuses a directory, with the remedy; empty if it does not."""
    if redirection := directory.redirection():
        return f"{name}: {redirection}"
    exposure = directory.exposure()
    return exposure and (
        f"{name}: root's server cannot use {directory} safely, because {exposure}. Let only root change it and the"
        " directories above it. Those may stay writable for others if they belong to root and are sticky (chmod +t)"
    )


def private_run_directory(resource: Resource) -> GuardedPath:
    """Return a directory for files that concern only this resource on this node."""
    directory = GuardedPath(resource.run_folder, "own", quote(resource.id, safe=""))
    directory.mkdir(0o700, parents=True, exist_ok=True)
    return directory


def runtime_directory(resource: Resource, *, user: str = "") -> GuardedPath:
    """Return a local directory for a server's generated configuration and sockets, safe from a full shared disk.

    Unlike ``private_run_directory`` it has a short path, the same on every node, that the server's ``user`` can reach.
    """
    directory = _runtime_path(resource)
    if not directory.parent.is_dir():
        directory.parent.mkdir(exist_ok=True)
        directory.parent.chmod(0o755)
    directory.mkdir(0o750, exist_ok=True)
    if user:
        directory.give_to(user)
    return directory


def remove_runtime_directory(resource: Resource) -> None:
    """Remove the resource's runtime directory."""
    _runtime_path(resource).remove_tree(ignore_errors=True)


def _runtime_path(resource: Resource) -> GuardedPath:
    is_writable = os.access(RUNTIME_ROOT.parent, os.W_OK)  # unguarded: /run is root's
    root = RUNTIME_ROOT if is_writable else resource.run_folder
    return GuardedPath(root, hashlib.sha256(resource.id.encode()).hexdigest()[:16])


def link_from_disk(resource: Resource, link: Path, target: Path) -> None:
    """Create a symbolic link for administrators on the group's disk. A correct existing link needs no free space."""
    link = GuardedPath(link)
    with contextlib.suppress(OSError):
        if link.readlink() == target:
            return
    try:
        link.unlink(missing_ok=True)
        link.symlink_to(target)
    except OSError as error:
        resource.log_warning(f"the link {link} cannot be created ({error.strerror}); use {target} instead")


def addresses(resource: Resource, *, or_local: bool = False) -> tuple[str, ...]:
    """Return the addresses on which the resource depends, directly or indirectly, IPv4 first.

    If there is none, return the loopback address with ``or_local``, and otherwise raise ClusterError(``no-provider``).
    """
    found = resource.providers(ADDRESS_KIND)
    if not found and or_local:
        return ("127.0.0.1",)
    if not found:
        # This raises an error that explains how to add one.
        resource.provider(ADDRESS_KIND)
    return tuple(str(each.Address).partition("/")[0] for each in found)


def node_run_directory(resource: Resource) -> GuardedPath:
    """Return the parent of the run directories of this node's monitors, which resources in different monitors share."""
    return GuardedPath(resource.run_folder.parent)
