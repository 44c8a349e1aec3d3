"""Recognises a checker's timeout in the reply of a node before release 0.5.0, which has no field for it."""

from __future__ import annotations


def is_timeout(reason: str) -> bool:
    """Return whether this reason for unchecked values is a timeout."""
    return "did not finish in time" in reason or "does not respond on this node" in reason
