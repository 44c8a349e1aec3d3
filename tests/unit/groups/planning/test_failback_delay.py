"""The failback delay and its backoff, and the tracking of node uptime."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.groups.planning.failback_delay import UptimeTracker, failback_wait_ms
from clussvc.model.config import Config
from clussvc.model.view import NodeUptime
from tests.unit.groups.samples import N1, cluster, node

HOUR_MS = 3_600_000


@pytest.mark.parametrize(
    ("delay_s", "uptime", "left"),
    [
        (10, NodeUptime(up_ms=0), 10_000),
        (10, NodeUptime(up_ms=9_999, losses=1), 1),
        (10, NodeUptime(up_ms=10_000, losses=1), 0),
        (10, NodeUptime(up_ms=10_000, losses=2), 30_000),
        (10, NodeUptime(up_ms=0, losses=4), 640_000),
        (10, NodeUptime(up_ms=0, losses=12), HOUR_MS),
        (10, NodeUptime(up_ms=0, losses=10**9), HOUR_MS),
        (7_200, NodeUptime(up_ms=0, losses=12), 2 * HOUR_MS),
        (0, NodeUptime(up_ms=0, losses=12), 0),
        (10, NodeUptime(up_ms=0, newcomer=True), 0),
    ],
)
def test_delay_quadruples_with_each_failure_up_to_an_hour(delay_s: int, uptime: NodeUptime, left: int) -> None:
    """A node that is up for the first time has no delay."""
    assert left == failback_wait_ms(uptime, delay_s)


class Follower:
    """Feeds changes of NODE1 to an uptime tracker."""

    def __init__(self) -> None:
        self.now_ms = 1_000
        self.node = node(1, incarnation=3)
        self.tracker = UptimeTracker()
        self.after(0)

    def after(self, ms: int, **fields: object) -> None:
        """Advance the clock, and change these fields of the node."""
        self.now_ms += ms
        self.node = replace(self.node, **fields)  # type: ignore[arg-type]
        self.tracker.update(self.config, self.now_ms)

    @property
    def config(self) -> Config:
        return cluster(self.node, node(2))

    @property
    def uptime(self) -> NodeUptime | None:
        return self.tracker.uptimes(self.config, self.now_ms).get(N1)


def test_consecutive_failures_are_counted() -> None:
    """A failure that shows only as a new incarnation counts too. A node that is down has no uptime."""
    follower = Follower()
    follower.after(500, up=False)
    assert follower.uptime is None
    follower.after(100, up=True, incarnation=4)
    follower.after(300, incarnation=5)
    follower.after(200, description="something else was changed")

    assert NodeUptime(up_ms=200, losses=2) == follower.uptime


def test_failure_count_resets_after_an_hour_of_uptime() -> None:
    follower = Follower()
    follower.after(1, incarnation=4)
    follower.after(1, incarnation=5)
    follower.after(HOUR_MS, incarnation=6)

    assert NodeUptime(up_ms=0, losses=1) == follower.uptime


def test_clean_stop_is_not_a_failure() -> None:
    follower = Follower()
    follower.after(1, stopping=True)
    follower.after(1, stopping=False, up=False)
    follower.after(1, up=True, incarnation=4)

    assert NodeUptime(up_ms=0, losses=0) == follower.uptime


def test_first_incarnation_is_a_newcomer() -> None:
    tracker = UptimeTracker()
    tracker.update(cluster(node(1, up=False, joining=True, incarnation=0)), 5)
    formed = cluster(node(1, incarnation=1))
    tracker.update(formed, 7)

    assert {N1: NodeUptime(up_ms=3, newcomer=True)} == tracker.uptimes(formed, 10)


@pytest.mark.parametrize("up", [True, False])
def test_uncommitted_admission_counts_as_newly_up(*, up: bool) -> None:
    """Groups are planned in the same batch as the admission, and must not see the previous incarnation's uptime."""
    follower = Follower()
    follower.after(500, up=up)
    expected = cluster(replace(follower.node, up=True, incarnation=4))

    assert {N1: NodeUptime(up_ms=0, losses=1)} == follower.tracker.uptimes(expected, follower.now_ms)
