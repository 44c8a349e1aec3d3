"""Waits of the PostgreSQL types, with timeout messages that describe the problem."""

from __future__ import annotations

from collections.abc import Callable

from clussvc.model.errors import ClusterError
from clussvc.model.messages import fields_of
from clussvc.plugin.types.base import Resource


def wait_for[T](
    resource: Resource, question: Callable[[], T], problem: str, *, limit_ms: int | None = None, every_ms: int = 100
) -> T:
    """Wait like ``Resource.wait_until``, but on timeout report ``problem`` instead of the name of ``question``."""
    try:
        return resource.wait_until(question, limit_ms=limit_ms, every_ms=every_ms)
    except ClusterError as error:
        fields = fields_of(error.message)
        if error.code != "not-in-time" or "limit_s" not in fields:
            raise
        cause = f": {fields['last_error']}" if fields["last_error"] else ""
        raise ClusterError(error.code, f"{problem} within {fields['limit_s']:g} s{cause}") from error
