"""Formats the ``restore_test`` of a group's health report."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any


def describe(group: Mapping[str, Any]) -> str:
    """Describe the last success, and the tests that have failed or were skipped since. Empty without tests."""
    status = group.get("restore_test")
    if not status:
        return ""
    # Imported late, because it would slow down the start of every status command.
    from clussvc.model.resources.data.restore_tests import Result, time_text

    parts = [f"{name} at {time_text(status[name]['started_s'])}" for name in ("skipped", "failed") if status[name]]
    if status["passed"]:
        passed = Result.of(status["passed"])
        parts.append(f"passed at {time_text(passed.started_s)} ({passed.detail})")
    return "; ".join(parts) or "none yet"
