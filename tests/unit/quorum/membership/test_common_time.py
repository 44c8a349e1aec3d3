"""Common time: no pause that a profile tolerates uses up a replica's time to connect."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from clussvc.model.settings import PROFILES
from clussvc.quorum.membership.common_time import CommonTime

STEP_MS = 10
START_MS = 100_000


def readings(timing, *, paused=range(0), is_up=True):
    """Yield the local time and the common time since START_MS. Node 3 sends no heartbeat while it is ``paused``."""
    nodes = {number: SimpleNamespace(id=number, up=is_up or number != 3) for number in (2, 3)}
    config, clock, heard_ms = SimpleNamespace(nodes=nodes, timing=timing), CommonTime(), {2: 0, 3: 0}
    table = SimpleNamespace(unheard_ms=lambda node, now_ms: now_ms - heard_ms[node])
    for now_ms in range(START_MS - 5_000, START_MS + 60_000, STEP_MS):
        for node in nodes:
            is_due = now_ms - heard_ms[node] >= timing.heartbeat_interval_ms
            if is_due and not (node == 3 and now_ms in paused):
                heard_ms[node] = now_ms
        reading_ms = clock.read_ms(config, table, now_ms)
        if now_ms <= START_MS:
            origin_ms = reading_ms
        else:
            yield now_ms - START_MS, reading_ms - origin_ms


def expiry_ms(timing, **conditions):
    return next(now_ms for now_ms, common_ms in readings(timing, **conditions) if common_ms > timing.waits.connect_ms)


@pytest.mark.parametrize("timing", PROFILES.values(), ids=PROFILES)
@pytest.mark.parametrize("from_ms", [-300, 0, 150, 390])
@pytest.mark.parametrize("share", [0.1, 0.3, 1])
def test_a_paused_node_still_runs_for_its_whole_time_to_connect(timing, from_ms, share):
    until_ms = from_ms + int(share * timing.waits.pause_ms)
    paused = range(START_MS + from_ms, START_MS + until_ms)

    assert expiry_ms(timing, paused=paused) - len(range(max(from_ms, 0), until_ms)) >= 400


@pytest.mark.parametrize("timing", PROFILES.values(), ids=PROFILES)
def test_without_a_pause_the_time_ends_within_three_more_heartbeats(timing):
    assert expiry_ms(timing) <= 400 + 3 * timing.heartbeat_interval_ms


def test_a_node_that_is_down_does_not_stop_the_clock():
    timing = PROFILES["vm"]

    assert expiry_ms(timing, paused=range(10 * START_MS), is_up=False) == expiry_ms(timing)
