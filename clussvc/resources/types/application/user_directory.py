"""The property UserDirectory: configuration files below it are written only where the program's user could write."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from pathlib import PurePath
from typing import Final

from clussvc.model.user_input.program_values import USER_DIRECTORY
from clussvc.plugin.types.type_info import PropertyInfo
from clussvc.system.guarded.walk import UnsafePathError, walking

USER_DIRECTORY_PROPERTY: Final = PropertyInfo(
    name=USER_DIRECTORY, kind="S", doc="Configuration files below it are written only where User could.", level=4
)
_PARENTS_MODE: Final = 0o755


@contextlib.contextmanager
def in_parent_as(path: str, account: tuple[int, int], *, create: bool) -> Iterator[tuple[int, str]]:
    """Provide a descriptor of the parent and the name, if the account could create that entry. Raises OSError."""
    for parent in reversed(PurePath(path).parents) if create else ():
        with walking(parent, follow=True, chosen_by=account[0]) as walk:
            if walk.entry.file is not None:
                continue
            walk.require_changeable()
            _create_directory(walk.entry.directory.descriptor, walk.entry.name, account)
    with walking(path, follow=False, chosen_by=account[0]) as walk:
        walk.require_changeable()
        yield walk.entry.directory.descriptor, walk.entry.name


def unwritable_directory(path: str, uid: int) -> str:
    """Return the directory in which :func:`in_parent_as` would be refused, or an empty string. Creates nothing."""
    for entry in (PurePath(path), *PurePath(path).parents):
        try:
            with walking(entry, follow=False, chosen_by=uid) as walk:
                walk.require_changeable()
        except FileNotFoundError:
            continue  # Its directory would be created first.
        except UnsafePathError:
            return str(entry.parent)
        except OSError:
            return ""  # The start reports other errors.
        break
    return ""


def _create_directory(parent: int, name: str, account: tuple[int, int]) -> None:
    with contextlib.suppress(FileExistsError):
        os.mkdir(name, _PARENTS_MODE, dir_fd=parent)
    # unguarded: one name in an open directory, and no link is followed
    descriptor = os.open(name, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=parent)
    try:
        # unguarded: an open directory. The user may have swapped it, but could also replace any empty one.
        if not os.listdir(descriptor):
            os.fchmod(descriptor, _PARENTS_MODE)
            os.fchown(descriptor, *account)
    finally:
        os.close(descriptor)
