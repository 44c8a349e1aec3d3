"""Local files whose content becomes a configuration file of a resource."""

from __future__ import annotations

import contextlib
import os
import sys
from collections.abc import Iterator
from contextvars import ContextVar
from pathlib import Path

from clussvc.model.settings import FILES_BYTES_MAX
from clussvc.model.user_input.text import STANDARD_INPUT, read_text

_is_remote = ContextVar("is_remote", default=False)


@contextlib.contextmanager
def for_remote_user() -> Iterator[None]:
    """Run a command for the user of a browser, whose documents must not name the files of this machine."""
    token = _is_remote.set(True)
    try:
        yield
    finally:
        _is_remote.reset(token)


def environment_variable(name: str) -> str | None:
    """Return a variable of the user's environment. The user of a browser has none."""
    return None if _is_remote.get() else os.environ.get(name)


def read_source(path: Path) -> str:
    """Return a file that a document names. Raises ValueError."""
    if _is_remote.get():
        raise ValueError("the console cannot read a source; give the content instead, or use a terminal")
    return read_content(path)


def read_content(path: Path | None) -> str:
    """Return a text file, or standard input for None, byte for byte. Raises ValueError."""
    name = path or "standard input"
    try:
        with sys.stdin.buffer if path is None else path.open("rb") as file:
            content = file.read(FILES_BYTES_MAX + 1)
    except OSError as error:
        raise ValueError(f"{name} cannot be read: {error.strerror}") from error
    if len(content) > FILES_BYTES_MAX:
        limit = f"{FILES_BYTES_MAX >> 10} KiB, the limit for configuration files"
        raise ValueError(f"{name} is larger than {limit}; install it with the program")
    return read_text(content, path or STANDARD_INPUT, keep_mark=True)
