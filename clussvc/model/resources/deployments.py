"""What a group remembers of its deployments. Field names and outcomes are part of the stored format."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from clussvc.model.facts.fact import Text
from clussvc.model.records import NOBODY, Author

REVISIONS_KEPT: Final = 20
RUNNING: Final = "running"
SUCCEEDED: Final = "succeeded"
UNTESTED: Final = "untested"
"""The outcome of a revision that is configured, but has not run. It becomes SUCCEEDED once it has."""
UNTESTED_LEVEL: Final = 5
APPLIED: Final = "applied"
"""The outcome of a revision that was made by ordinary changes. The other outcomes are the statuses of operations."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Revision:
    """One version of the configuration of a group and its resources."""

    number: int
    outcome: str
    content: bytes = field(repr=False)
    """The configuration with its secrets, as compressed JSON. The API never returns it."""
    files: tuple[str, ...] = field(default=(), repr=False)
    """The digests that stand for its configuration files in ``content``. The group has their texts."""
    operation: int = 0
    at_ms: int = 0
    author: Author = NOBODY
    restores: int = 0
    """The revision to which a rollback has returned."""
    error: Text = ""

    @property
    def took_effect(self) -> bool:
        """Whether the group kept this revision until the next one."""
        return self.outcome in (SUCCEEDED, APPLIED, UNTESTED)

    @property
    def is_known_good(self) -> bool:
        """Whether a rollback may choose this revision by itself."""
        return self.took_effect and self.outcome != UNTESTED


@dataclass(frozen=True, slots=True, kw_only=True)
class DrainedHost:
    """A load-balancing host that an operation has drained."""

    farm: str
    node: str
    rules: tuple[str, ...] = ()
    """The titles of the port rules that it served before."""
    drain_s: int = 0
    """How long its connections may take to end."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RolloutMark:
    """Marks a group or an instance that an operation restarts. While that runs, a failure causes no failover.

    The mark outlives its operation only if that has left a broken instance out of the load balancer.
    """

    operation: int
    hosts: tuple[DrainedHost, ...] = ()


def in_effect(revisions: Sequence[Revision]) -> Revision | None:
    """Return the latest revision that took effect."""
    return next((revision for revision in reversed(revisions) if revision.took_effect), None)


def last_known_good(revisions: Sequence[Revision]) -> Revision | None:
    """Return the latest revision that took effect, and is not untested."""
    return next((revision for revision in reversed(revisions) if revision.is_known_good), None)


def trimmed(revisions: Sequence[Revision]) -> tuple[Revision, ...]:
    """Drop the oldest revisions. Failed and untested ones never displace the two that a rollback needs."""
    good = [revision.number for revision in revisions if revision.is_known_good][-2:]
    current = [revision.number for revision in revisions if revision.took_effect][-1:]
    needed = {*good, *current}
    others = [revision.number for revision in revisions if revision.number not in needed]
    kept = {*needed, *others[len(needed) - REVISIONS_KEPT :]}
    return tuple(revision for revision in revisions if revision.number in kept)
