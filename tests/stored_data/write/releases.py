"""The releases whose stored data must open."""

from __future__ import annotations

from typing import NamedTuple


class Release(NamedTuple):
    """A released version, its commit, and the functional level of the clusters that it creates."""

    version: str
    commit: str
    level: int


RELEASES = (
    Release("0.1.0", "fab5760", 0),
    Release("0.2.0", "9b6ec63", 1),
    Release("0.3.0", "6322860a", 2),
    Release("0.4.0", "45f84a33", 3),
    Release("0.5.0", "672c1f98", 4),
)
