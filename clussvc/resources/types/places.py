"""Where the data of a group are, and where its clients find it: what types for servers take from below them."""

from __future__ import annotations

import contextlib
import hashlib
import os
import pwd
import shutil
from pathlib import Path
from typing import Final
from urllib.parse import quote

from clussvc.model.errors import ClusterError
from clussvc.model.resource_type import ADDRESS_TYPE
from clussvc.resources.types.base import Resource

RUNTIME_ROOT: Final = Path("/run/clussvc-servers")


def on_disk(resource: Resource, path: str) -> Path:
    """An absolute path as it is; any other is meant from the mount point of the nearest disk that it depends on.

    Raises ClusterError(``no-provider``).
    """
    if path.startswith("/"):
        return Path(os.path.normpath(path))
    disks = resource.providers("Physical Disk")
    if not disks:
        raise ClusterError(
            "no-provider",
            f"{resource.name!r} has the path {path!r} and depends on no Physical Disk to which that could belong:"
            " let it depend on one, or give an absolute path",
        )
    return Path(os.path.normpath(os.path.join(str(disks[0].MountPoint), path)))


def data_folder(resource: Resource, path: str, *, user: str = "", mode: int = 0o700) -> Path:
    """The same, made if only its last part is missing; an empty one is given to ``user``. Raises ClusterError."""
    folder = on_disk(resource, path)
    try:
        folder.mkdir(mode, exist_ok=True)
        account = pwd.getpwnam(user) if user else None
    except OSError as error:
        raise ClusterError("folder-not-found", f"the folder {folder} cannot be made: {error.strerror}") from error
    except KeyError:
        raise ClusterError("user-not-found", f"there is no user {user!r} on this node") from None
    if account is not None and (owner := folder.stat().st_uid) != account.pw_uid:
        if any(folder.iterdir()):
            raise ClusterError(
                "data-unusable",
                f"{folder} is owned by user id {owner}, but {user} has id {account.pw_uid} on this node. Run"
                f" 'chown -R {user}: {folder}', and make sure that {user} has the same id on all nodes",
            )
        os.chown(folder, account.pw_uid, account.pw_gid)
    return folder


def own_run_folder(resource: Resource) -> Path:
    """For files that concern one resource on this node alone."""
    folder = resource.run_folder / "own" / quote(resource.id, safe="")
    folder.mkdir(0o700, parents=True, exist_ok=True)
    return folder


def runtime_folder(resource: Resource, *, user: str = "") -> Path:
    """A directory on this node for a server's generated configuration and sockets, safe from a full shared disk.

    Unlike ``own_run_folder`` it has a short path, the same on every node, that the server's ``user`` can reach.
    """
    folder = _runtime_path(resource)
    if not folder.parent.is_dir():
        folder.parent.mkdir(exist_ok=True)
        folder.parent.chmod(0o755)
    folder.mkdir(0o750, exist_ok=True)
    if user:
        account = pwd.getpwnam(user)
        os.chown(folder, account.pw_uid, account.pw_gid)
    return folder


def remove_runtime_folder(resource: Resource) -> None:
    """Remove that directory."""
    shutil.rmtree(_runtime_path(resource), ignore_errors=True)


def _runtime_path(resource: Resource) -> Path:
    root = RUNTIME_ROOT if os.access(RUNTIME_ROOT.parent, os.W_OK) else resource.run_folder
    return root / hashlib.sha256(resource.id.encode()).hexdigest()[:16]


def link_from_disk(resource: Resource, link: Path, target: Path) -> None:
    """Make a symbolic link for administrators on the group's disk. A link that is right already needs no free space."""
    with contextlib.suppress(OSError):
        if link.readlink() == target:
            return
    try:
        link.unlink(missing_ok=True)
        link.symlink_to(target)
    except OSError as error:
        resource.log_warning(f"the link {link} cannot be made ({error.strerror}); use {target} instead")


def addresses(resource: Resource, *, or_local: bool = False) -> tuple[str, ...]:
    """The addresses on which it depends, directly or through others; those of IPv4 first.

    Where there is none: that of loopback with ``or_local``, else ClusterError(``no-provider``).
    """
    found = resource.providers(ADDRESS_TYPE)
    if not found and or_local:
        return ("127.0.0.1",)
    if not found:
        # It says how to add one.
        resource.provider(ADDRESS_TYPE)
    return tuple(str(each.Address).partition("/")[0] for each in found)


def run_folder_of_node(resource: Resource) -> Path:
    """The folder that holds those of all monitors of this node: resources in several of them meet there."""
    return resource.run_folder.parent
