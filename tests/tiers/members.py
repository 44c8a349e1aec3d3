"""Lookup in ``members.toml``, which assigns every test to one suite."""

from __future__ import annotations

import re
import tomllib
from pathlib import Path

_TABLE = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
MEMBERS: dict[str, list[str]] = _TABLE["suites"]
SAFETY: list[str] = _TABLE["safety"]
_SUITE_OF_ENTRY = {entry: suite for suite, entries in MEMBERS.items() for entry in entries}
UNLISTED = "unit"
"""The suite of a test that no entry covers, so that a new directory cannot be forgotten."""


def entries_for(test: str) -> list[str]:
    """Return the entries that would cover a test or path below ``tests``, the most specific one first."""
    parents = [test[: separator.start()] for separator in re.finditer(r"/|::|\[", test)]
    return [test, *reversed(parents)]


def suite_of(test: str) -> str:
    return next((_SUITE_OF_ENTRY[entry] for entry in entries_for(test) if entry in _SUITE_OF_ENTRY), UNLISTED)


def may_contain(path: str, suite: str) -> bool:
    """Return whether a file or directory can have tests of the suite."""
    return suite_of(path) == suite or any(path in entries_for(entry) for entry in MEMBERS[suite])


def checks_safety(test: str) -> bool:
    return any(entry in SAFETY for entry in entries_for(test))
