"""Maintenance mode lasts for its duration, regardless of the wall clocks."""

import pytest

from clussvc.groups.planning.maintenance_timers import REFRESH_MS, MaintenanceTimers
from clussvc.groups.planning.planner import plan
from clussvc.state.updates import SetMaintenanceMode
from tests.unit.groups.planning.test_drain import CLUSTER
from tests.unit.groups.samples import NOW_MS
from tests.unit.state.world import World

MINUTE_MS = 60_000
YEARS_MS = 3 * 365 * 86_400_000


def duration_ms(asked_off_ms=0, off_ms=lambda now_ms: 0, restart_ms=None):
    """Return the real duration and the events of a 10-minute maintenance period, given two nodes' clock offsets."""
    world, timers, now_ms, events = World(), MaintenanceTimers(), 0, []
    world.config = CLUSTER
    world.do(SetMaintenanceMode(key="cluster", until_ms=NOW_MS + asked_off_ms + 10 * MINUTE_MS, left_ms=10 * MINUTE_MS))
    for _ in range(100):
        if restart_ms is not None and now_ms >= restart_ms:
            timers, restart_ms = MaintenanceTimers(), None
        timers.update(world.config, now_ms)
        wall_ms = NOW_MS + now_ms + off_ms(now_ms)
        planned = plan(world.config, now_ms=wall_ms, holds_elapsed=timers.elapsed(now_ms))
        for update in planned.updates:
            events += [each.because for each in world.do(update).records]
        if not world.config.holds:
            assert not world.config.holds_left
            return now_ms, events
        if not planned.updates:
            assert world.config.holds["cluster"] - wall_ms <= 10 * MINUTE_MS
            now_ms += min(planned.next_ms - wall_ms, 25_000)
    raise AssertionError("the hold does not end")


@pytest.mark.parametrize("asked_off_ms", [0, YEARS_MS, -20 * MINUTE_MS])
def test_clock_of_the_requesting_node_does_not_matter(asked_off_ms):
    assert duration_ms(asked_off_ms) == (10 * MINUTE_MS, ["the maintenance period expired"])


@pytest.mark.parametrize("jump_ms", [YEARS_MS, -YEARS_MS])
def test_a_jump_of_the_coordinators_clock_does_not_matter(jump_ms):
    assert duration_ms(off_ms=lambda now_ms: jump_ms * (now_ms > MINUTE_MS))[0] == 10 * MINUTE_MS


def test_a_restart_of_all_nodes_loses_at_most_one_refresh_interval():
    assert 10 * MINUTE_MS < duration_ms(restart_ms=7 * MINUTE_MS + 20_000)[0] <= 10 * MINUTE_MS + REFRESH_MS
