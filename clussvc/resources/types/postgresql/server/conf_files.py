"""Reading and writing PostgreSQL's configuration files without a server."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from clussvc.model.monitor_messages import PropertyValue
from clussvc.resources.types.postgresql.server.connection import literal

AUTO_CONF: Final = "postgresql.auto.conf"
"""The file that ALTER SYSTEM writes. It overrides all others."""
STOP_TARGETS: Final = tuple(f"recovery_target{suffix}" for suffix in ("", "_lsn", "_name", "_time", "_xid"))
"""The settings that end a recovery before the end of the WAL."""
INCLUDE_DEPTH_MAX: Final = 10
_SETTING: Final = re.compile(r"\s*([\w.]+)\s*=?\s*(?:'((?:[^'\\]|\\.|'')*)'|([^\s#]*))")


def listed(value: PropertyValue | None) -> tuple[str, ...]:
    """Return the entries of a list property."""
    return value if isinstance(value, tuple) else ()


def name_in(line: str) -> str:
    """Return the name of the setting on a line, in lower case; empty for a comment."""
    found = _SETTING.match(line)
    return found[1].lower() if found else ""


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
    for found in filter(None, map(_SETTING.match, path.read_text(errors="replace").splitlines())):
        name, value = found[1].lower(), re.sub(r"\\(.)|'(')", r"\1\2", found[2] or found[3] or "")
        if name in ("include", "include_if_exists"):
            yield from _entries(path.parent / value, depth - 1)
        elif name == "include_dir":
            for included in sorted((path.parent / value).glob("[!.]*.conf")):
                yield from _entries(included, depth - 1)
        else:
            yield name, value
