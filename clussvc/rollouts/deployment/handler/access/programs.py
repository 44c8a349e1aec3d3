"""Keeps the programs that a deploy token changes within the rights of their user."""

from __future__ import annotations

import contextlib
import os
import re
import shlex
from collections.abc import Iterator
from dataclasses import replace
from pathlib import PurePath
from typing import Final

from clussvc.admin.checks.deploy_tokens import Avoidable
from clussvc.model.errors import ClusterError
from clussvc.model.objects.resources import Resource
from clussvc.model.user_input.config_files import ConfigFile, files_in
from clussvc.model.user_input.program_values import (
    DEFAULT_MODES,
    USER_DIRECTORY,
    account_of,
    in_directory,
    is_in_user_directory,
    text_of,
)
from clussvc.rollouts.deployment.handler.access.allow_list import CONTAINER, PARAMETERS
from clussvc.system.guarded.walk import UnsafePathError, walking
from clussvc.system.process.run_as import owner_ids

_NO_NEW_PRIVILEGES: Final = re.compile(r"(^| )--security-opt[= ]no-new-privileges([=:]true)?( |$)")
_PRIVILEGE: Final = re.compile(r"(--privileged|--cap-add|--user|--rootfs)(=.*)?|-[diqt]*u.*", re.DOTALL)
_VERSION: Final = re.compile(r"(:\w[\w.-]{0,127})?(@sha256:[0-9a-f]{64})?\Z", re.ASCII)


def privilege_of(resource: Resource) -> str:
    """Return why control of a resource would give more than an ordinary user's rights, or an empty string."""
    if resource.type not in PARAMETERS:
        return f"it has the type {resource.type}"
    user, group = account_of(resource.private)
    if resource.type != CONTAINER:
        return "it runs as root" if not user or _uid(user) == 0 else ""
    # An image decides what a name means, and may have setuid programs.
    options = _options(resource)
    is_ordinary = user.isdecimal() and group.isdecimal() and _uid(user) not in (0, None)
    if not is_ordinary or not _NO_NEW_PRIVILEGES.search(" ".join(options)):
        return (
            "a container can become root unless it has a numeric User such as 1000:1000, and "
            "--security-opt=no-new-privileges in Options"
        )
    return "its Options give it privileges" if any(map(_PRIVILEGE.fullmatch, options)) else ""


def has_same_rights(first: Resource, second: Resource) -> bool:
    """Return whether two programs have the same account, and the same confinement if one is a container."""
    if (first.type == CONTAINER) != (second.type == CONTAINER):
        return False
    return account_of(first.private) == account_of(second.private) and _options(first) == _options(second)


def denied_values(old: Resource, new: Resource, *, is_new: bool) -> Iterator[str | Avoidable]:
    """Yield the denied actions. For a new resource, ``old`` is an existing one with the same rights."""
    if _repository(old) != _repository(new):
        yield f"give {new.name!r} an Image from another repository than {_repository(old)}"
    directory = text_of(new.private, "CurrentDirectory")
    if directory != text_of(old.private, "CurrentDirectory") and _is_closed(directory, new):
        yield f"give {new.name!r} a CurrentDirectory that its user cannot reach"
    try:
        former = dict(_files(old))
        present = list(_files(new))
    except ValueError as error:
        yield f"give {new.name!r} a malformed file: {error}"
        return
    for path, file in present:
        yield from _denied_write(old, new, path, former.get(path), file)
    for path in sorted(former.keys() - dict(present).keys()):
        if not is_new and not _is_users(former[path], old):
            yield f"remove the file {path} of {new.name!r}: it has another owner or group than the program"


def _denied_write(
    old: Resource, new: Resource, path: str, former: ConfigFile | None, file: ConfigFile
) -> Iterator[str | Avoidable]:
    action = f"write the file {path} of {new.name!r}"
    is_confined = is_in_user_directory(new.private, path)
    was_confined = is_in_user_directory(old.private, path)
    if file == former and is_confined == was_confined:
        return
    if not _is_users(file, new) or (former is not None and not _is_users(former, old)):
        yield f"{action}: it has another owner or group than the program"
    elif is_confined or (former is not None and not was_confined):
        return
    elif new.type != CONTAINER:
        remedy = f"Set {USER_DIRECTORY} to a directory that the program's user can write to, and put the file there."
        yield Avoidable(f"{action}: it is not below {USER_DIRECTORY}", remedy)
    elif _is_in_volume(new, path):
        yield f"{action}: root would create its mount point in a volume"


def _files(resource: Resource) -> Iterator[tuple[str, ConfigFile]]:
    """Yield each file with its full path. Its default mode depends on its list, so the mode is filled in."""
    for name, file in files_in(resource.private):
        yield in_directory(resource.private, file.path), replace(file, mode=file.mode or DEFAULT_MODES[name])


def _is_users(file: ConfigFile, resource: Resource) -> bool:
    user, group = account_of(resource.private)
    if file.owner not in ("", user):
        return False
    if file.group in ("", group):
        return True
    with contextlib.suppress(ClusterError, ValueError):
        return owner_ids(user, file.group) == owner_ids(user, group)
    return False


def _is_in_volume(container: Resource, path: str) -> bool:
    volumes = container.private.get("Volumes")
    targets = [volume.split(":")[1] for volume in volumes if ":" in volume] if isinstance(volumes, tuple) else []
    return any(PurePath("/", path.lstrip("/")).is_relative_to(target) for target in targets)


def _is_closed(directory: str, resource: Resource) -> bool:
    """Return whether the user cannot reach a directory on this node. Root may enter it before it changes the user."""
    try:
        with walking(directory or "/", follow=True, chosen_by=_uid(account_of(resource.private)[0])) as walk:
            walk.require_access(os.X_OK)
    except UnsafePathError:
        return True
    except OSError, ValueError:
        return False  # The preparation may create it.
    return False


def _uid(user: str) -> int | None:
    try:
        return owner_ids(user, "")[0]
    except ClusterError, ValueError:
        return None


def _options(resource: Resource) -> list[str]:
    try:
        return shlex.split(text_of(resource.private, "Options"))
    except ValueError:
        return []


def _repository(resource: Resource) -> str:
    return _VERSION.sub("", text_of(resource.private, "Image"), count=1)
