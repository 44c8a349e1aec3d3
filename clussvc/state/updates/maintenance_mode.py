"""Updates for maintenance mode."""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.model.tags import tagged


@tagged("SetHold")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetMaintenanceMode:
    """Start or extend maintenance mode, or end it with ``until_ms`` 0.

    If ``expired_ms`` is set, the update applies only while that is still the end time.
    """

    key: str
    until_ms: int = 0
    expired_ms: int = 0
    left_ms: int = 0
    """The remaining duration. If set, it determines the end, and ``until_ms`` is only displayed."""
