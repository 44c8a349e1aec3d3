"""Reads the reasons that are stored in the configuration or sent between nodes, which any release may have written."""

from __future__ import annotations

from typing import Final

EXCLUDED: Final = "it was excluded, because "


def in_past_tense(because: str) -> str:
    """Return the reason for a group's placement as the continuation of a sentence about the group."""
    who, moved, rest = because.partition(" moved it")
    if moved and " " not in who:  # The name of an account must keep its case.
        return f"it was moved by {who}{rest}"
    return because
