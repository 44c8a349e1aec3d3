"""The impact of an operation as text, and the question before a risky one."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

LINES_MAX: Final = 20
"""Longer lists are cut in the text. The JSON output is complete."""
_KINDS: Final = {"fence": "fence device", "resourcetype": "resource type"}


def sections(impact: Mapping[str, Any]) -> list[tuple[str, list[str]]]:
    """Return the impact as titled lists, of which some may be empty."""
    affected = {key: [*map(_describe_affected, impact[key])] for key in ("stops", "starts")}
    moves = [
        f"{one['group']}: {one['source']} -> {one['target']}{'' if one['running'] else ' (not running)'}"
        for one in impact["moves"]
    ]
    deletes = [
        f"{_KINDS.get(one['kind'], one['kind'])} {one['name']}{' (running)' if one['running'] else ''}"
        for one in impact["deletes"]
    ]
    found = [
        ("Would stop:", cut(affected["stops"])),
        ("Would start:", cut(affected["starts"])),
        ("Would move:", cut(moves)),
        ("Would be deleted:", cut(deletes)),
        ("Warnings:", cut([one["text"] for one in impact["warnings"]])),
    ]
    calm = not (impact["stops"] or impact["moves"] or impact["deletes"])
    return [("", ["Nothing would stop, move or be deleted."] if calm else []), *found]


def _describe_affected(affected: Mapping[str, Any]) -> str:
    """Leave out the number of an instance, which its node identifies."""
    number = f"#{affected['instance']}" if affected.get("instance") else ""
    resources = [name.removesuffix(number) for name in affected["resources"]]
    return f"{affected['group'].removesuffix(number)} on {affected['node']}: {', '.join(cut(resources))}"


def cut(lines: list[str]) -> list[str]:
    """Return the first lines, and a count of the others."""
    return [*lines[:LINES_MAX], f"... and {len(lines) - LINES_MAX} more"] if lines[LINES_MAX:] else lines
