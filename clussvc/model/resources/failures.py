"""Failure records: how and when a resource last failed on each node."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from clussvc.model.facts.fact import Text
from clussvc.model.ids import NodeId

IGNORED_FAILURE: Final = "(ignored failure)"
"""The key of the warning with which a monitor reports a failure that maintenance mode keeps it from acting on."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeFailure:
    """The latest failure of a resource on one node."""

    node: NodeId
    detail: Text
    """The failure as the monitor has reported it; see ``failure_in``."""
    first_ms: int
    """The wall-clock time of the first failure that ``count`` includes."""
    last_ms: int
    count: int = 1
    recovered: bool = False
    """Whether the resource has been online since, on any node."""
    ran_again: bool = False
    """Whether the resource has been online since on this same node."""
