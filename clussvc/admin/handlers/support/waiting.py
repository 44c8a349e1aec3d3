"""Long polling for ``Cluster.progress``: waits until an operation has a final result.

:mod:`clussvc.groups.progress` computes the result; this module adds the clock. The result is recomputed whenever the
node applies a log entry, so the client learns of the end at once and need not poll.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

from clussvc.admin.access import ClusterAccess
from clussvc.api.support.row_facts import with_row_facts
from clussvc.groups.progress import FAILURE_STANDS_MS, Progress, Stage, of_all

if TYPE_CHECKING:
    from clussvc.api.results.cluster import ProgressReport

POLL_INTERVAL_S = 1.0
"""Also poll at this interval, because the node's live view changes without a log entry."""

PAUSE_FACTOR = 4
PAUSE_S_MAX = 0.25
"""The pause after a check lasts PAUSE_FACTOR times as long as the check, up to this limit. Otherwise, checking a
thousand groups during a burst of changes would use a whole core.
"""


def wait_for_operation(
    access: ClusterAccess, poll: Callable[[], Mapping[str, Progress]], wait_ms: int
) -> ProgressReport:
    """Wait at most ``wait_ms`` until everything is done or has failed permanently, and return the progress.

    ``poll`` returns the current progress of each object, by name.
    """
    until_s = time.monotonic() + wait_ms / 1_000
    failed_s: float | None = None
    while True:
        # Read the index first, so that an entry applied in the meantime ends the wait below.
        index = access.view().index
        started_s = time.monotonic()
        found = poll()
        stage, now_s = of_all([*found.values()]), time.monotonic()
        failed_s = (now_s if failed_s is None else failed_s) if stage is Stage.FAILED else None
        confirmed_s = failed_s + FAILURE_STANDS_MS / 1_000 if failed_s is not None else None
        final = stage is Stage.DONE or (confirmed_s is not None and now_s >= confirmed_s)
        if final or now_s >= until_s:
            return _answer(found, stage, final=final)
        next_s = min(until_s, now_s + POLL_INTERVAL_S, *([confirmed_s] if confirmed_s is not None else []))
        applied = access.wait_for_index(index + 1, max(1, int((next_s - now_s) * 1_000)))
        if not applied and time.monotonic() < next_s - 0.01:
            # The service is shutting down; the client has to try another node.
            return _answer(found, stage, final=False)
        time.sleep(min(PAUSE_S_MAX, PAUSE_FACTOR * (now_s - started_s)))


def _answer(found: Mapping[str, Progress], stage: Stage, *, final: bool) -> ProgressReport:
    first = next((each for each in found.values() if each.stage is stage), None)
    report: ProgressReport = {
        "progress": stage.value,
        "final": final,
        "why": first.why if first is not None else "",
        "waits_for": first.waits_for if first is not None else "",
        "open": [name for name, each in found.items() if each.stage is not Stage.DONE],
        "of": len(found),
    }
    return with_row_facts(report)
