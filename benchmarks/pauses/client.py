"""The client, which runs through a whole sequence of faults and the recoveries between them."""

from __future__ import annotations

import json
import time
from collections.abc import Sequence
from typing import Final

from benchmarks.faults.trial import gaps
from cluster_cli.lab.lab import Lab, eventually

RATE_HZ: Final = 50
"""On a busy machine, the server cannot work off the abandoned connections of a pause at a higher rate."""
GAP_S: Final = 0.2
"""A longer time without an answer is an interruption."""
STEADY_S: Final = 1.5
TIMEOUT_S: Final = 120.0


def interruptions(answers_s: Sequence[float], since_s: float, until_s: float) -> list[tuple[float, float]]:
    """Return the start and length of each interruption that ends after ``since_s``, or is open at ``until_s``."""
    return [(start_s, length_s) for start_s, length_s in gaps(answers_s, since_s, until_s) if length_s > GAP_S]


class Client:
    """A probe whose file is read only once, because a sequence takes minutes. The lab stops it."""

    def __init__(self, lab: Lab) -> None:
        self._path = lab.probe(rate_hz=RATE_HZ).path
        self._path.touch()
        self._offset = 0
        self._answers_s = [0.0]

    def answers_s(self) -> list[float]:
        """Return the times of all answers so far."""
        with self._path.open("rb") as file:
            file.seek(self._offset)
            complete_lines = file.read().split(b"\n")[:-1]
        for line in complete_lines:
            self._offset += len(line) + 1
            attempt = json.loads(line)
            if attempt["answer"]:
                self._answers_s.append(attempt["ended_s"])
        return self._answers_s

    def wait_served(self, since_s: float) -> None:
        """Wait until the last ``STEADY_S`` were after ``since_s``, and had no interruption."""

        def is_steady() -> bool:
            now_s = time.monotonic()
            recent_s = [0.0, *self.answers_s()[-int(2 * STEADY_S * RATE_HZ) :]]
            return now_s - STEADY_S > since_s and not interruptions(recent_s, now_s - STEADY_S, now_s)

        eventually(is_steady, "the client is served without an interruption", timeout_s=TIMEOUT_S)
