"""The suite of a test: that of its closest marker ``suite``, or else the ``SUITE`` of its directory."""

from __future__ import annotations

import importlib
import re
from functools import cache
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
_MARKER = re.compile(r'pytest\.mark\.suite\("([^"]*)"\)')
_FILE_MARKER = re.compile(rf"\npytestmark = \[?\s*{_MARKER.pattern}")


@cache
def directory_setting(directory: Path, name: str) -> str | bool | None:
    """Return a constant from the nearest ``__init__.py`` that defines it."""
    if directory == ROOT:
        return None
    package = importlib.import_module(".".join(directory.relative_to(ROOT).parts))
    return getattr(package, name, directory_setting(directory.parent, name))


@cache
def suites_in(file: Path) -> set[str]:
    """Return the suites that can have tests in a file. It reads the text, because importing all files is slow."""
    text = file.read_text()
    suites = set(_MARKER.findall(text))
    if not _FILE_MARKER.search(text):
        suites.add(directory_setting(file.parent, "SUITE"))
    return suites


def may_contain(path: Path, suite: str) -> bool:
    """Return whether a file or directory can have tests of the suite."""
    if path.is_dir():
        return any(suite in suites_in(file) for file in path.rglob("test_*.py"))
    return path.match("test_*.py") and suite in suites_in(path)


def suite_of(item: pytest.Item) -> str:
    marker = item.get_closest_marker("suite")
    suite = marker.args[0] if marker else directory_setting(item.path.parent, "SUITE")
    if suite not in suites_in(item.path):
        raise pytest.UsageError(f'No suite would run {item.nodeid}; write pytest.mark.suite("{suite}") in its file.')
    return suite
