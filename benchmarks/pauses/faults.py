"""The sequences of faults. Every product gets the same ones."""

from __future__ import annotations

import random
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from benchmarks.hiccups import lengths


class Kind(StrEnum):
    """What happens to the node that runs the service."""

    PAUSE = "pause"
    MUTE = "mute"
    """The switch drops its packets."""
    CUT = "cut"
    """Its link goes down."""
    CRASH = "crash"
    CRASH_AFTER_PAUSE = "crash-after-pause"
    """It crashes soon after all machines paused. The pause does not count as part of the outage."""


@dataclass(frozen=True, slots=True)
class Fault:
    kind: Kind
    length_s: float = 0.0


CRASH: Final = Fault(Kind.CRASH)
PAUSE: Final = Fault(Kind.PAUSE, 2)
CRASH_AFTER_PAUSE: Final = Fault(Kind.CRASH_AFTER_PAUSE, 3)
SILENCES: Final = tuple(Fault(kind, length_s) for kind in (Kind.PAUSE, Kind.MUTE, Kind.CUT) for length_s in (0.5, 2, 5))

# The totals depend on these values, which were fixed before the first measurement. Do not fit them to a result.
TRACE_SEED: Final = 1
TRACE_PAUSES: Final = 8
TRACE_CRASHES: Final = 2
TRACE_PAUSE_RANGE_S: Final = (0.3, 15.0)


def _trace() -> tuple[Fault, ...]:
    """Return pauses of log-uniform length and crashes, in random order."""
    rng = random.Random(TRACE_SEED)
    faults = [Fault(Kind.PAUSE, round(length_s, 2)) for length_s in lengths(TRACE_PAUSES, *TRACE_PAUSE_RANGE_S, rng)]
    faults += [CRASH] * TRACE_CRASHES
    rng.shuffle(faults)
    return tuple(faults)


TRACE: Final = _trace()
SEQUENCES: Final = {
    "silences": SILENCES,
    "crash": (CRASH,),
    "pause": (PAUSE,),
    "crash-after-pause": (CRASH_AFTER_PAUSE,),
    "trace": TRACE,
}
