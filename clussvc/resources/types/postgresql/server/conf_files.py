"""Reading and writing PostgreSQL's configuration files without a server."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from clussvc.resources.types.postgresql.server.connection import literal

AUTO_CONF: Final = "postgresql.auto.conf"
"""The file that ALTER SYSTEM writes. It overrides all others."""
STOP_TARGETS: Final = tuple(f"recovery_target{suffix}" for suffix in ("", "_lsn", "_name", "_time", "_xid"))
"""The settings that end a recovery before the end of the WAL."""
TRUE_WORDS: Final = ("on", "true", "yes", "1")
INCLUDE_DEPTH_MAX: Final = 10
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


def read_settings(*files: Path) -> dict[str, str]:
    """Return the settings in these files and their includes. A later value wins, and a missing file is skipped."""
    return {name: value for path in files for name, value in _entries(path, INCLUDE_DEPTH_MAX)}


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


def _entries(path: Path, depth: int) -> Iterator[tuple[str, str]]:
    if not depth or not path.is_file():
        return
    for name, value in map(parse_line, path.read_text(errors="replace").splitlines()):
        if name in ("include", "include_if_exists"):
            yield from _entries(path.parent / value, depth - 1)
        elif name == "include_dir":
            for included in sorted((path.parent / value).glob("[!.]*.conf")):
                yield from _entries(included, depth - 1)
        elif name:
            yield name, value
