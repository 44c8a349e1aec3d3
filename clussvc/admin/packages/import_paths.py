"""Finds packages that were installed after this process started, including editable ones."""

from __future__ import annotations

import contextlib
import importlib
import site
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from pathlib import Path
from typing import Final

_read: Final[set[tuple[Path, int]]] = set()
"""The path configuration files that were read here, with their modification times."""


def find_package(name: str) -> ModuleSpec | None:
    """Return the specification of a top-level package or module without importing it, or None."""
    importlib.invalidate_caches()
    return find_spec(name) or _find_editable(name)


def _find_editable(name: str) -> ModuleSpec | None:
    """An editable install adds a path configuration file, which Python itself reads only when it starts."""
    for directory in site.getsitepackages():
        for path in sorted(Path(directory).glob("*.pth")):
            with contextlib.suppress(OSError, ValueError):
                version = path, path.stat().st_mtime_ns
                if version not in _read:
                    _read.add(version)
                    site.addpackage(directory, path.name, None)
    return find_spec(name)
