"""Comma-separated lists, whose items may be quoted."""

from __future__ import annotations

from collections.abc import Iterable

from clussvc.model.user_input.text import without_quotes


def split_list(text: str) -> tuple[str, ...]:
    """Split at commas outside double quotes, and unquote each part. An empty text has no parts."""
    parts = []
    current = ""
    quoted = False
    for char in text:
        if char == '"':
            quoted = not quoted
        if char == "," and not quoted:
            parts.append(current)
            current = ""
        else:
            current += char
    parts.append(current)
    return tuple(without_quotes(part.strip()) for part in parts) if text else ()


def joined(items: Iterable[str]) -> str:
    """Invert :func:`split_list`."""
    return ",".join(f'"{item}"' if "," in item else item for item in items)
