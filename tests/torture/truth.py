"""Status checker: compares what the nodes' status and history say about the recorders with the lines that they wrote.

All times are milliseconds of CLOCK_BOOTTIME, which the lab machines share.
"""

from __future__ import annotations

import contextlib
import itertools
import threading
import time
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from clussvc.admin.client import CommandRefused, connect
from clussvc.model.errors import ClusterError
from tests.torture.overlaps import Line
from tests.torture.workloads import Check

POLL_S: Final = 0.5
QUERY_TIMEOUT_S: Final = 2.0
STATUS_DELAY_MS: Final = 15_000
"""How far a status may be behind, in addition to the time to declare a node down. Faults follow each other closely."""
HISTORY_DELAY_MS: Final = 5_000
"""The same for the start and the end of an outage. On a busy machine a recorder starts seconds after its process."""


@dataclass(frozen=True, slots=True)
class Claim:
    """A node's answer that a group is healthy and online on ``owner``."""

    asked: str
    group: str
    owner: str
    from_ms: int
    to_ms: int


def _now_ms() -> int:
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1_000_000


def _call(socket: str, *args: Any, timeout_s: float = QUERY_TIMEOUT_S, **more: Any) -> Any:
    with contextlib.closing(connect(socket_path=socket, call_timeout_s=timeout_s)) as client:
        return client.call(*args, **more)


class StatusPoller(threading.Thread):
    """Asks the nodes for their status in turn, until ``stop`` is set."""

    def __init__(self, sockets: Mapping[str, str], stop: threading.Event) -> None:
        super().__init__(name="status poller", daemon=True)
        self._sockets, self._stopping = sockets, stop
        self.claims: list[Claim] = []

    def run(self) -> None:
        for node in itertools.cycle(self._sockets):
            if self._stopping.wait(POLL_S):
                return
            from_ms = _now_ms()
            with contextlib.suppress(ClusterError, CommandRefused):
                for group in _call(self._sockets[node], "Insight", "health", 200, "RECORDER")["groups"]:
                    if group["observed"] == "Online":
                        self.claims.append(Claim(node, group["name"], group["node"], from_ms, _now_ms()))


def read_outages(sockets: Iterable[str]) -> tuple[int, dict[str, list[dict[str, Any]]]]:
    """Return the time from which the most complete history has no gap, and its outages of each group."""
    offset_ms = time.time_ns() // 1_000_000 - _now_ms()

    def complete_from_ms(socket: str) -> int:
        gaps = _call(socket, "EventStream", "newest", 1, only={"kind": "history.gap"}, timeout_s=60)["events"]
        return max((each["at_ms"] - offset_ms for each in gaps), default=0)

    from_ms, socket = min((complete_from_ms(each), each) for each in sockets)
    outages = {row["name"]: row["gaps"] for row in _call(socket, "Insight", "outages", timeout_s=60)}
    for gap in itertools.chain(*outages.values()):
        gap["began_ms"] -= offset_ms
        gap["ended_ms"] = gap["ended_ms"] - offset_ms if gap["ended_ms"] else _now_ms()
    return from_ms, outages


def check_status(claims: Sequence[Claim], lines: Iterable[Line], delay_ms: int) -> Check:
    """Find the claims that a group was online on a node where it had not written a line for ``delay_ms``."""
    times: defaultdict[tuple[str, str], list[int]] = defaultdict(list)
    for line in sorted(lines, key=lambda each: each.at_ns):
        times[line.name, line.node].append(line.at_ns // 1_000_000)
    found = []
    for claim in claims:
        there = times[claim.group, claim.owner]
        if bisect_left(there, claim.from_ms - delay_ms) == bisect_left(there, claim.to_ms + HISTORY_DELAY_MS):
            if _was_lost_while_starting(claim, claims, times):
                continue
            found.append(f"{claim.asked} showed {claim.group} on {claim.owner} at {claim.to_ms} ms")
    return Check(violation="groups shown as online that did not run", checked=len(claims), found=found)


def _was_lost_while_starting(claim: Claim, claims: Sequence[Claim], times: Mapping[tuple[str, str], list[int]]) -> bool:
    """Return whether the owner was shown only briefly between two runs, so that it failed before the first line."""
    written = sorted(at_ms for (group, _), own in times.items() if group == claim.group for at_ms in own)
    after = bisect_left(written, claim.from_ms)
    if not 0 < after < len(written) or written[after] - written[after - 1] <= 500:
        return False
    same = (other for other in claims if (other.group, other.owner) == (claim.group, claim.owner))
    shown_ms = [other.from_ms for other in same if written[after - 1] <= other.from_ms <= written[after]]
    is_former_owner = written[after - 1] in times[claim.group, claim.owner]
    return not is_former_owner and max(shown_ms) - min(shown_ms) < 2_000


def check_history(
    outages: Mapping[str, Sequence[Mapping[str, Any]]], lines: Iterable[Line], from_ms: int, delay_ms: int
) -> Check:
    """Find the silences of a recorder that its outages do not cover, and the outages during which it kept writing."""
    times: defaultdict[str, list[int]] = defaultdict(list)
    for line in sorted(lines, key=lambda each: each.at_ns):
        if line.name.startswith("RECORDER") and line.at_ns // 1_000_000 >= from_ms:
            times[line.name].append(line.at_ns // 1_000_000)
    found, checked = [], 0
    for name, written in times.items():
        known = [each for each in outages.get(name, ()) if each["began_ms"] >= from_ms]
        silences = [(start, end) for start, end in itertools.pairwise(written) if end - start > 500]
        checked += 1 + len(silences) + len(known)
        # After a gap in the history, the group's state is unknown until its next outage.
        first_ms = min((each["began_ms"] for each in known), default=written[-1]) if from_ms else 0
        for start, end in (each for each in silences if each[0] >= first_ms):
            spans = ((start if each["at_least"] else each["began_ms"], each["ended_ms"]) for each in known)
            if end - start - sum(max(0, min(end, b) - max(start, a)) for a, b in spans) > delay_ms:
                found.append(f"{name} did not run from {start} to {end} ms")
        for outage in known:
            start, end = outage["began_ms"] + outage["uncertainty_ms"], outage["ended_ms"]
            inside = written[bisect_left(written, start) : bisect_left(written, end)]
            if sum(b - a for a, b in itertools.pairwise(inside) if b - a <= 500) > delay_ms:
                found.append(f"{name} ran during its outage from {start} to {end} ms")
    return Check(violation="outages that the history lacks or invents", checked=checked, found=found)
