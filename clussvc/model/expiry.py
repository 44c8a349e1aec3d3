"""Decides by the clocks of several nodes whether a certificate has expired, so that one wrong clock does no harm."""

from __future__ import annotations

from collections.abc import Sequence


def is_past(moment_ms: int, clocks_ms: Sequence[int]) -> bool:
    """Whether more than half of the known clocks are past the moment."""
    return 2 * sum(each > moment_ms for each in clocks_ms) > len(clocks_ms)


def has_expired(end_ms: int, clocks_ms: Sequence[int], nodes: int) -> bool:
    """Whether a certificate is refused. One clock decides alone only in a cluster of one node."""
    return is_past(end_ms, clocks_ms) and len(clocks_ms) >= min(2, nodes)


def issue_time_ms(clocks_ms: Sequence[int]) -> int:
    """The median of the clocks. Of two it is the later one: a certificate that ends late locks nobody out."""
    return sorted(clocks_ms)[len(clocks_ms) // 2]
