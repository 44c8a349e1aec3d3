"""Waits of the PostgreSQL types, with timeout messages that describe the problem."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import TypeVar

from clussvc.model.errors import ClusterError
from clussvc.resources.types.base import Resource

T = TypeVar("T")


def wait_for(
    resource: Resource, question: Callable[[], T], problem: str, *, limit_ms: int | None = None, every_ms: int = 100
) -> T:
    """Wait like ``Resource.wait_until``, but on timeout report ``problem`` instead of the name of ``question``."""
    try:
        return resource.wait_until(question, limit_ms=limit_ms, every_ms=every_ms)
    except ClusterError as error:
        found = re.search(r" was not true (within [^;]*)(?:; the last error was: (.*))?", error.message, re.DOTALL)
        if error.code != "not-in-time" or found is None:
            raise
        raise ClusterError(error.code, f"{problem} {found[1]}{f': {found[2]}' if found[2] else ''}") from error
