"""What failback waits for: that a node stays up."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.groups.probation import Probation, left_ms
from clussvc.model.config import Config
from clussvc.model.view import Trial
from tests.unit.groups.samples import N1, cluster, node

HOUR_MS = 3_600_000


@pytest.mark.parametrize(
    ("delay_s", "trial", "left"),
    [
        (10, Trial(up_ms=0), 10_000),
        (10, Trial(up_ms=9_999, losses=1), 1),
        (10, Trial(up_ms=10_000, losses=1), 0),
        (10, Trial(up_ms=10_000, losses=2), 30_000),
        (10, Trial(up_ms=0, losses=4), 640_000),
        (10, Trial(up_ms=0, losses=12), HOUR_MS),
        (10, Trial(up_ms=0, losses=10**9), HOUR_MS),
        (7_200, Trial(up_ms=0, losses=12), 2 * HOUR_MS),
        (0, Trial(up_ms=0, losses=12), 0),
        (10, Trial(up_ms=0, newcomer=True), 0),
    ],
)
def test_the_wait(delay_s: int, trial: Trial, left: int) -> None:
    """Four times as long after each further loss, up to an hour; never for who is new."""
    assert left == left_ms(trial, delay_s)


class Follower:
    """Reads what becomes of NODE1."""

    def __init__(self) -> None:
        self.now_ms = 1_000
        self.node = node(1, incarnation=3)
        self.probation = Probation()
        self.after(0)

    def after(self, ms: int, **fields: object) -> None:
        """So much later the log says this of the node."""
        self.now_ms += ms
        self.node = replace(self.node, **fields)  # type: ignore[arg-type]
        self.probation.follow(self.config, self.now_ms)

    @property
    def config(self) -> Config:
        return cluster(self.node, node(2))

    @property
    def trial(self) -> Trial | None:
        return self.probation.trials(self.config, self.now_ms).get(N1)


def test_losses_in_a_row_are_counted() -> None:
    """Also one that is seen only by the next incarnation; while the node is down there is nothing to say."""
    follower = Follower()
    follower.after(500, up=False)
    assert follower.trial is None
    follower.after(100, up=True, incarnation=4)
    follower.after(300, incarnation=5)
    follower.after(200, description="something else was changed")

    assert Trial(up_ms=200, losses=2) == follower.trial


def test_a_node_that_was_well_begins_anew() -> None:
    """After an hour, whatever was before."""
    follower = Follower()
    follower.after(1, incarnation=4)
    follower.after(1, incarnation=5)
    follower.after(HOUR_MS, incarnation=6)

    assert Trial(up_ms=0, losses=1) == follower.trial


def test_a_stop_in_order_is_no_loss() -> None:
    """The node waits as after any start, but no longer."""
    follower = Follower()
    follower.after(1, stopping=True)
    follower.after(1, stopping=False, up=False)
    follower.after(1, up=True, incarnation=4)

    assert Trial(up_ms=0, losses=0) == follower.trial


def test_who_was_never_up_before_is_new() -> None:
    """The first incarnation, as when a cluster is formed."""
    probation = Probation()
    probation.follow(cluster(node(1, up=False, joining=True, incarnation=0)), 5)
    formed = cluster(node(1, incarnation=1))
    probation.follow(formed, 7)

    assert {N1: Trial(up_ms=3, newcomer=True)} == probation.trials(formed, 10)


@pytest.mark.parametrize("up", [True, False])
def test_an_admission_that_is_only_expected(*, up: bool) -> None:
    """Groups are planned together with it, and must not take the node for one that has been up for long."""
    follower = Follower()
    follower.after(500, up=up)
    expected = cluster(replace(follower.node, up=True, incarnation=4))

    assert {N1: Trial(up_ms=0, losses=1)} == follower.probation.trials(expected, follower.now_ms)
