"""Interruptions: the recent pauses, lease losses and crashes of a node (flapping).

Each node reports its own, and the configuration keeps the newest. A *series* of them makes the node unstable: status
reports that, and placement prefers other nodes (docs/decisions/membership.md).
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum, unique
from typing import Final

from clussvc.model.facts.fact import Text

INTERRUPTIONS_MAX: Final = 20
"""How many are kept for each node. The oldest is dropped."""
SERIES_MIN: Final = 3
SERIES_GAP_MS: Final = 26 * 3_600_000
"""A series ends after this time without an interruption. It spans nightly backups, even if one of them is late."""
DEGRADED_MS: Final = 15 * 60_000
"""How long each loss in a series degrades the cluster."""


@unique
class InterruptionKind(Enum):
    """What happened to the node."""

    TOLERATED_PAUSE = "tolerated-pause"
    """It was stalled, and kept its lease."""
    PAUSE = "pause"
    """It was stalled until its lease had expired."""
    LEASE_LOSS = "lease-loss"
    """It lost or gave up its lease while it was running."""
    CRASH = "crash"


@dataclass(frozen=True, slots=True, kw_only=True)
class Interruption:
    """One unplanned period in which a node did not serve."""

    kind: InterruptionKind
    ended_ms: int
    """On the node's wall clock."""
    duration_ms: int
    because: Text
    whole_cluster: bool = False
    """No other node remained a member in the meantime."""
    shared: bool = False
    """It does not count against this node. ``apply`` decides that from the reports of all nodes."""

    @property
    def began_ms(self) -> int:
        """When it began."""
        return self.ended_ms - self.duration_ms

    @property
    def is_pause(self) -> bool:
        """Whether the node measured a stall."""
        return self.kind in (InterruptionKind.TOLERATED_PAUSE, InterruptionKind.PAUSE)


def latest_series(interruptions: Iterable[Interruption]) -> list[Interruption]:
    """Return the series that ends with the last of these, or an empty list if they are too few or too far apart."""
    series: list[Interruption] = []
    for interruption in interruptions:
        if series and abs(interruption.ended_ms - series[-1].ended_ms) > SERIES_GAP_MS:
            series = []
        series.append(interruption)
    return series if len(series) >= SERIES_MIN else []


def avoided_series(interruptions: Iterable[Interruption]) -> list[Interruption]:
    """Return the series for which placement avoids a node. Crashes are left to FailbackDelay and to quarantine."""
    own = (interruption for interruption in interruptions if not interruption.shared)
    return latest_series(interruption for interruption in own if interruption.kind is not InterruptionKind.CRASH)


def degrading_series(interruptions: Iterable[Interruption], now_ms: int, *, shared: bool) -> list[Interruption]:
    """Return the series of a node's own losses, or of the shared ones, if it degrades the cluster now."""
    losses = (loss for loss in interruptions if loss.kind is not InterruptionKind.TOLERATED_PAUSE)
    series = latest_series(loss for loss in losses if loss.shared == shared)
    # A time far in the future comes from a wrong clock, and is ignored.
    return series if series and abs(now_ms - series[-1].ended_ms) < DEGRADED_MS else []


def describe_series(series: list[Interruption]) -> str:
    """Return a predicate such as ``has stalled 3 times``."""
    kinds = {interruption.kind for interruption in series}
    if all(interruption.is_pause for interruption in series):
        what = "stalled"
    elif kinds == {InterruptionKind.CRASH}:
        what = "crashed"
    elif InterruptionKind.CRASH in kinds:
        what = "crashed or lost its lease"
    elif InterruptionKind.TOLERATED_PAUSE in kinds:
        what = "stalled or lost its lease"
    else:
        what = "lost its lease"
    bound = "at least " if len(series) == INTERRUPTIONS_MAX else ""
    return f"has {what} {bound}{len(series)} times"
