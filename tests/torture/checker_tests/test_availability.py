"""The availability checker accepts only progress that is made well after the fault began."""

import time

import pytest

from tests.torture.availability import GRACE_S, LIMIT_S, WINDOW_S, Availability, recorded_within


@pytest.mark.parametrize(
    ("down_s", "verdict_s", "violations"),
    [(range(0), GRACE_S + WINDOW_S, 0), (range(25), 25, 0), (range(8, 999), LIMIT_S, 1)],
)
def test_a_fault_stays_until_everything_is_served_or_the_limit_has_passed(down_s, verdict_s, violations):
    now_s = 0
    availability = Availability(lambda _: ["WEB"] if now_s in down_s else [], lambda: now_s)
    availability.demand("pair-cut")

    while not availability.poll():
        now_s += 1

    assert (verdict_s, violations) == (now_s, len(availability.check().found))


def test_only_recent_and_complete_lines_show_that_a_group_runs(tmp_path):
    now_ns, hour_ns = time.clock_gettime_ns(time.CLOCK_BOOTTIME), 3_600 * 10**9
    path = tmp_path / "recorder.txt"
    path.write_text(f"ve 1\nOLD N1 a alive {now_ns - 2 * hour_ns}\nNEW N1 b alive {now_ns}\nOLD N2")

    assert {"NEW"} == recorded_within(path, hour_ns)
