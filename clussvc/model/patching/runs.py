"""The runs of patching, which are operations, and the window for which one is due."""

from __future__ import annotations

import json
from typing import Final

from clussvc.model.config import Config
from clussvc.model.operations import Operation
from clussvc.model.patching.schedule import Window
from clussvc.model.patching.settings import patch_schedule

PATCH_TOPIC: Final = "patch"
"""The node query for facts about a node, and for its jobs."""
SCHEDULED_KIND: Final = "Patch.run_scheduled"
KINDS: Final = ("Patch.run", "Patch.run_with", SCHEDULED_KIND)


def patch_runs(config: Config) -> list[Operation]:
    """Return the runs that are still kept, in the order of their ends. The latest of each kind always is."""
    runs = (operation for operation in config.operations if operation.kind in KINDS)
    return sorted(runs, key=lambda run: (not run.ended, run.ended_ms))


def failed_before(config: Config) -> list[list[str]]:
    """Return each group that stopped the latest finished run, with the node on which it failed."""
    ended = [run for run in patch_runs(config) if run.ended]
    failed: list[list[str]] = json.loads(ended[-1].progress.result).get("failed", []) if ended else []
    return failed


def due_window(config: Config, now_ms: int) -> Window | None:
    """Return the latest window that has opened under the present schedule, unless it has had its run."""
    schedule = patch_schedule(config)
    window = schedule.latest_window(now_ms) if schedule else None
    if window is None or window.start_ms < config.patch_scheduled_ms:
        return None
    served = (json.loads(run.arguments)["start_ms"] for run in config.operations if run.kind == SCHEDULED_KIND)
    return None if window.start_ms in served else window
