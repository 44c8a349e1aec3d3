"""The words for services of which each node has a copy and one leads (docs/decisions/copies-with-one-leader.md)."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

FITNESS_MAX: Final = 2**63 - 1
WORDS_MAX: Final = 400


@dataclass(frozen=True, slots=True, kw_only=True)
class Standing:
    """How the copy on one node stood when it was seen last."""

    node: str
    fitness: int
    """Of the copies that may lead, one with the greatest is chosen."""
    until_ms: int = 0
    """It has everything that was written until this time of its leader's day, and its fitness is how many bytes that
    were. 0: neither is known."""
    words: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Leader:
    """Who leads, as the copies are told."""

    node: str
    address: str
    """The first one of that node."""
    term: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Position:
    """A point in the write-ahead log of a replicated database."""

    system: str
    """The identifier of the database system."""
    timeline: int
    offset: int
    """In bytes from the beginning of the log."""


@dataclass(frozen=True, slots=True, kw_only=True)
class History:
    """What the cluster has recorded about a replicated database. It needs functional level 2."""

    position: Position | None = None
    """Every in-sync node has reached it, and a node is promoted only if its data contain it."""
    allotted: int = 0
    """The highest timeline that was reserved for a promotion."""
    started: int = 0
    """The highest timeline on which a primary reported a position."""
    awaited: tuple[str, ...] = ()
    """After a forced start: the nodes, by name, that must report the end of their WAL before the next promotion."""
    forced_start: int = 0
    """Identifies the last forced start, unless an administrator has chosen the primary since; then 0."""
