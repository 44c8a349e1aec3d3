"""The expected outage of a group, as APIs return it."""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.quorum.recovery.waits import WaitReason


@dataclass(frozen=True, slots=True, kw_only=True)
class ExpectedOutage:
    """How long a group would be down if its node crashed now. The field names are public JSON keys."""

    group: str
    node: str
    detection_ms: int
    wait_ms: int
    fencing_ms: int
    backlog_ms: int
    """What the promoted replica would still have to replay after the other waits."""
    start_ms: int
    """It includes the wait for provider groups that fail over too."""
    total_ms: int | None
    """The sum of the parts; None if the group would not recover by itself."""
    obstacle: str = ""
    """Why it would not."""
    unknowns: tuple[str, ...] = ()
    """Why the outage may be longer, as clauses."""
    wait_reason: WaitReason
    recovery_time_ms: int = 0
    """The group's RecoveryTime; 0 if it has none."""
    misses_recovery_time: bool = False
    text: str = ""
    """All of this in one or more sentences."""
