"""Structured arguments that several requests share."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class Assigned:
    """A property and its new value as a user typed it. The service converts it to the property's type."""

    name: str
    text: str
    """The value as one string."""
    parts: tuple[str, ...] = ()
    """The value as a list, for list properties."""
    format: str | None = None
    """The cluster.exe format, such as ``dword``, if one was given."""


def assigned(name: str, value: object) -> Assigned:
    """Return the assignment of a single value, or of a list."""
    if isinstance(value, (list, tuple)):
        parts = tuple(map(str, value))
        return Assigned(name=name, text=",".join(parts), parts=parts)
    return Assigned(name=name, text=str(value), parts=(str(value),))
