"""The value that a command returns."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from clussvc.model.user_input.text import sanitize


@dataclass(frozen=True, slots=True, kw_only=True)
class Screen:
    """The output of a command, both as text and as data."""

    text: str
    data: Any
    status: int = 0
    """The command's Win32 status."""
    failure: str = ""
    """Why the command did not succeed, although it has output."""
    exit_code: int | None = None
    """The exit status of a user's program, which the Linux style passes on."""
    is_prose: bool = False
    """Each line of the text is a sentence, which a front end without a terminal can show too."""


KIND_NAMES: Final[Mapping[str, str]] = {
    "cluster": "cluster",
    "node": "node",
    "group": "resource group",
    "resource": "resource",
    "fence": "fence device",
    "resourcetype": "resource type",
    "network": "network",
    "netinterface": "network interface",
}
"""The name of each kind of object in messages."""


def value_texts(kind: str, value: object) -> list[str]:
    """Format a property value, with one string for each row that it takes."""
    if isinstance(value, list):
        return [one_row(str(part)) for part in value] or [""]
    if kind == "D" and isinstance(value, int):
        return [f"{value} ({value:#x})"]
    return ["" if value is None else one_row(str(value))]


def one_row(text: str) -> str:
    """Escape line breaks and tabs."""
    return "".join(_ROW_ENDS.get(char, char) for char in text)


_ROW_ENDS: Final[Mapping[str, str]] = {"\n": "\\n", "\r": "\\r", "\t": "\\t", "\v": "\\v", "\f": "\\f"}


def printable(text: str) -> str:
    """Remove control characters, which a resource's output could send to an administrator's terminal."""
    return sanitize(text)
