"""The counters of an address with ResetConnections."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class ConnectionCounts:
    """What one node knows and has done about the TCP connections of one address."""

    group: str
    resource: str
    tracked: int
    """The connections that the owner has, or that another node has in its copy of the owner's list."""
    tickled: int
    """The connections to which this node has sent a first tickle since its service started."""
    packets: int
    """The tickles that it has sent, including repetitions."""
    has_problem: bool
