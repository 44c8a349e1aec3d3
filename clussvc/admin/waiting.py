"""The question how far an operation is, held open until there is an answer that lasts.

What the answer is, :mod:`clussvc.groups.progress` says; here is the clock for it. It is worked out again whenever this
node has applied something new, so whoever asks learns of the end at once and need not ask again and again.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping

from clussvc.admin.dto import Plain
from clussvc.groups.progress import FAILURE_STANDS_MS, Progress, Stage, of_all
from clussvc.ports import ClusterAccess

LOOK_AGAIN_S = 1.0
"""What a node knows besides the log changes without an entry."""

GAP = 4
GAP_S_MAX = 0.25
"""How much longer than a look the pause after it is: in a storm of changes to look at a thousand groups would take a
whole core otherwise."""


def wait_for_end(access: ClusterAccess, look: Callable[[], Mapping[str, Progress]], wait_ms: int) -> Plain:
    """Look until everything is done or has failed for good, at most for ``wait_ms``; then say how far it is.

    ``look`` finds the progress of each object, by name, in the configuration of that moment.
    """
    until_s = time.monotonic() + wait_ms / 1_000
    failed_s: float | None = None
    while True:
        # Read first, so that what comes meanwhile ends the wait below.
        index = access.view().index
        begun_s = time.monotonic()
        found = look()
        stage, now_s = of_all([*found.values()]), time.monotonic()
        failed_s = (now_s if failed_s is None else failed_s) if stage is Stage.FAILED else None
        stands_s = failed_s + FAILURE_STANDS_MS / 1_000 if failed_s is not None else None
        final = stage is Stage.DONE or (stands_s is not None and now_s >= stands_s)
        if final or now_s >= until_s:
            return _answer(found, stage, final=final)
        next_s = min(until_s, now_s + LOOK_AGAIN_S, *([stands_s] if stands_s is not None else []))
        news = access.wait_for_index(index + 1, max(1, int((next_s - now_s) * 1_000)))
        if not news and time.monotonic() < next_s - 0.01:
            # The service ends; whoever asked finds another node, or none.
            return _answer(found, stage, final=False)
        time.sleep(min(GAP_S_MAX, GAP * (now_s - begun_s)))


def _answer(found: Mapping[str, Progress], stage: Stage, *, final: bool) -> Plain:
    first = next((each for each in found.values() if each.stage is stage), None)
    return {
        "progress": stage.value,
        "final": final,
        "why": first.why if first is not None else "",
        "waits_for": first.waits_for if first is not None else "",
        "open": [name for name, each in found.items() if each.stage is not Stage.DONE],
        "of": len(found),
    }
