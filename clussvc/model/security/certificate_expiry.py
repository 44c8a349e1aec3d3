"""Certificate expiry, decided by the clocks of several nodes so that one wrong clock does no harm."""

from __future__ import annotations

from collections.abc import Sequence


def is_past(moment_ms: int, clocks_ms: Sequence[int]) -> bool:
    """Whether more than half of the known clocks are past the moment."""
    return 2 * sum(each > moment_ms for each in clocks_ms) > len(clocks_ms)


def has_expired(end_ms: int, clocks_ms: Sequence[int], nodes: int) -> bool:
    """Return whether a certificate counts as expired. At least two clocks must be known, except in a single-node
    cluster.
    """
    return is_past(end_ms, clocks_ms) and len(clocks_ms) >= min(2, nodes)


def issue_time_ms(clocks_ms: Sequence[int]) -> int:
    """Return the median of the clocks. With two clocks, return the later one, because a certificate that expires late
    locks no one out.
    """
    return sorted(clocks_ms)[len(clocks_ms) // 2]
