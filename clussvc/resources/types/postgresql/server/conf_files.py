"""Reading and writing PostgreSQL's configuration files without a server."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import count
from pathlib import Path
from typing import Final

from clussvc.resources.types.postgresql.server.connection import literal
from clussvc.system.guarded import GuardedPath

AUTO_CONF: Final = "postgresql.auto.conf"
"""The file that ALTER SYSTEM writes. It overrides all others."""
STOP_TARGETS: Final = tuple(f"recovery_target{suffix}" for suffix in ("", "_lsn", "_name", "_time", "_xid"))
"""The settings that end a recovery before the end of the WAL."""
TRUE_WORDS: Final = ("on", "true", "yes", "1")
INCLUDE_DEPTH_MAX: Final = 10
INCLUDES_MAX: Final = 1_000
"""Directories that include each other would otherwise be read without end."""
_SETTING: Final = re.compile(r"\s*([\w.]+)\s*=?\s*(?:'((?:[^'\\]|\\.|'')*)'|([^\s#]*))")


def parse_line(line: str) -> tuple[str, str]:
    """Return the name of the setting on a line, in lower case, and its value. Both are empty for a comment."""
    found = _SETTING.match(line)
    if found is None:
        return "", ""
    return found[1].lower(), re.sub(r"\\(.)|'(')", r"\1\2", found[2] or found[3] or "")


def name_in(line: str) -> str:
    """Return the name of the setting on a line, in lower case; empty for a comment."""
    return parse_line(line)[0]


def read_settings(*files: Path, user: str) -> dict[str, str]:
    """Return the settings in these files and their includes. A later value wins, and a missing file is skipped.

    So is an include that the server's ``user`` may not read. The server reports that itself.
    """
    settings: dict[str, str] = {}
    for path in map(GuardedPath, files):
        if path.is_file():
            settings.update(_entries(path, path.read_bytes(), user, INCLUDE_DEPTH_MAX, count()))
    return settings


def conf_text(base: Path | None, settings: Sequence[str]) -> str:
    """Return a configuration file that includes ``base`` and overrides it with NAME=VALUE pairs."""
    pairs = (each.partition("=") for each in settings)
    include = f"include {_quoted(str(base))}\n" if base else ""
    return include + "".join(f"{name} = {_quoted(value)}\n" for name, _, value in pairs)


def _quoted(value: str) -> str:
    """Quote a value for a configuration file, whether or not it was typed with quotes."""
    return quoted(re.sub(r"^'(.*)'$", r"\1", value.strip()))


def quoted(value: str) -> str:
    """Quote a value for a configuration file."""
    return literal(value).replace("\\", "\\\\")


def _entries(
    path: GuardedPath, content: bytes, user: str, depth: int, includes: Iterator[int]
) -> Iterator[tuple[str, str]]:
    for name, value in map(parse_line, content.decode(errors="replace").splitlines()):
        if name in ("include", "include_if_exists", "include_dir"):
            for included in _included_files(path.parent / value, is_directory=name == "include_dir"):
                if depth > 1 and next(includes) < INCLUDES_MAX:
                    yield from _entries(included, _read_included(included, user), user, depth - 1, includes)
        elif name:
            yield name, value


def _included_files(path: GuardedPath, *, is_directory: bool) -> list[GuardedPath]:
    try:
        return sorted(path.glob("[!.]*.conf")) if is_directory else [path] if path.is_file() else []
    except PermissionError:
        return []


def _read_included(path: GuardedPath, user: str) -> bytes:
    try:
        return path.read_for(user)
    except PermissionError, FileNotFoundError, IsADirectoryError:
        return b""
