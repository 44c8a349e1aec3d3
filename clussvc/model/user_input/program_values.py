"""A program's account and paths. Its type and the limits of deploy tokens must read them in the same way."""

from __future__ import annotations

import posixpath
from collections.abc import Mapping
from typing import Final

from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.user_input.config_files import FILES, SECRET_FILES

Values = Mapping[str, PropertyValue]

USER_DIRECTORY: Final = "UserDirectory"
DEFAULT_MODES: Final = {FILES: "0644", SECRET_FILES: "0600"}


def text_of(values: Values, name: str) -> str:
    """Return a property as text; empty if it is not set."""
    return str(values.get(name, "")).strip()


def in_directory(values: Values, path: str) -> str:
    """Resolve a path against CurrentDirectory."""
    return posixpath.normpath(posixpath.join(text_of(values, "CurrentDirectory") or "/", path))


def account_of(values: Values) -> tuple[str, str]:
    """Return the user and the group, each empty if it is not set. User may be USER:GROUP."""
    user, _, group = text_of(values, "User").partition(":")
    return user, text_of(values, "Group") or group


def is_in_user_directory(values: Values, path: str) -> bool:
    """Return whether a normalized absolute path is below the program's UserDirectory."""
    directory = text_of(values, USER_DIRECTORY)
    return directory.startswith("/") and path.startswith(directory.rstrip("/") + "/")
