"""The diff of a program's variables or configuration files, item by item."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from clussvc.model.user_input.config_files import FILES, SECRET_FILES, ConfigFile, parse_item
from clussvc.model.user_input.programs import ENVIRONMENT

LINES_SHOWN: Final = 5
"""The number of removed lines, and of added ones, that are shown of each file."""


def changed_variables(change: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Split a change of Environment into one for each variable that differs. Empty if that is not possible."""
    if change["name"] != f"Parameters/{ENVIRONMENT}" or not _has_lists(change):
        return []
    items = [*(change["old"] or ()), *(change["new"] or ())]
    is_truncated = change["partial"] and any(item.endswith("...") for item in items)
    if is_truncated or not all("=" in item for item in items):
        return []
    old, new = (dict(item.partition("=")[::2] for item in change[side] or ()) for side in ("old", "new"))
    return [
        {**change, "name": f"{change['name']}.{name}", "old": old.get(name), "new": new.get(name)}
        for name in {**old, **new}
        if old.get(name) != new.get(name)
    ]


def file_lines(change: Mapping[str, Any]) -> list[str]:
    """Describe a change of ConfigFiles by paths and differing lines. Empty for any other change.

    For SecretConfigFiles, the service has sent the lines.
    """
    if change["name"] == f"Parameters/{SECRET_FILES}" and isinstance(change["new"], list | tuple):
        return list(change["new"])
    if change["name"] != f"Parameters/{FILES}" or not _has_lists(change):
        return []
    if not any("\n" in item for side in ("old", "new") for item in change[side] or ()):
        return []  # A script may have a property of this name.
    try:
        old, new = (_by_path(change[side] or []) for side in ("old", "new"))
    except ValueError:
        return []
    paths = [path for path in {**old, **new} if old.get(path) != new.get(path)]
    return [line for path in paths for line in _of_file(path, old.get(path), new.get(path))]


def _has_lists(change: Mapping[str, Any]) -> bool:
    """Return whether both values are lists or absent. A secret one is a text."""
    return all(isinstance(change[side], list | tuple | None) for side in ("old", "new"))


def _by_path(items: list[str]) -> dict[str, ConfigFile]:
    # The service reduces a file to its differing lines. If there are none, only the header is left.
    return {file.path: file for file in (parse_item(f"{item}\n") for item in items)}


def _of_file(path: str, old: ConfigFile | None, new: ConfigFile | None) -> Iterator[str]:
    if new is None:
        yield f"{FILES} {path}: (removed)"
        return
    before = old or ConfigFile(path=path, content="")
    facts = ["changed" if old else "new"]
    for name in {**before.options, **new.options}:
        former, present = (file.options.get(name, "(default)") for file in (before, new))
        if former != present:
            facts.append(f"{name} {former} -> {present}" if old else f"{name} {present}")
    yield f"{FILES} {path}: {', '.join(facts)}"
    yield from _lacking("-", before.content, new.content)
    yield from _lacking("+", new.content, before.content)


def _lacking(sign: str, content: str, other: str) -> Iterator[str]:
    """Yield the first lines that ``other`` does not have."""
    common = set(other.split("\n"))
    lines = [line for line in content.split("\n") if line and line not in common]
    yield from (f"  {sign} {line}" for line in lines[:LINES_SHOWN])
    if lines[LINES_SHOWN:]:
        yield f"  {sign} ..."
