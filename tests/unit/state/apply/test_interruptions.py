"""The record of a node's interruptions: its bound, what counts once, and its expiry."""

from __future__ import annotations

import pytest

from clussvc.groups.stability import expired_series, unstable_nodes
from clussvc.model.config import Config
from clussvc.model.objects.nodes import Node
from clussvc.model.outages.interruptions import INTERRUPTIONS_MAX, SERIES_GAP_MS, Interruption, InterruptionKind
from clussvc.model.reports import Report
from clussvc.state.apply.outages.interruptions import clear_interruptions, report_interruption
from clussvc.state.updates import ReportInterruption

NODES = {key: Node(id=key, name=f"n{key}", addresses=(), port=1, up=True) for key in (1, 2, 3)}
STABLE = Config(cluster="c", name="C", level=4, nodes=NODES)


def interrupted(config, *times_s, kind=InterruptionKind.PAUSE):
    for time_s in times_s:
        interruption = Interruption(kind=kind, ended_ms=1_000 * time_s, duration_ms=1_000, because="a test")
        config = report_interruption(config, ReportInterruption(node=1, interruption=interruption)).config
    return config


def test_the_record_is_bounded():
    config = interrupted(STABLE, *range(10, 1_000, 10))

    assert len(config.nodes[1].interruptions) == INTERRUPTIONS_MAX
    assert "at least 20 times" in unstable_nodes(config)[1]


@pytest.mark.parametrize("first", [InterruptionKind.TOLERATED_PAUSE, InterruptionKind.PAUSE])
def test_a_pause_and_the_loss_right_after_it_count_once(first):
    config = interrupted(interrupted(STABLE, 10, kind=first), 11, kind=InterruptionKind.LEASE_LOSS)

    assert [loss.kind for loss in config.nodes[1].interruptions] == [InterruptionKind.PAUSE]


def test_crashes_do_not_affect_placement():
    assert unstable_nodes(interrupted(STABLE, 10, 20, 30, kind=InterruptionKind.CRASH)) == {}


def test_a_series_expires_unless_it_has_continued():
    config = interrupted(STABLE, 10, 20, 30)
    assert expired_series(config, SERIES_GAP_MS + 29_999) == []

    (expiry,) = expired_series(config, SERIES_GAP_MS + 30_000)

    assert clear_interruptions(config, expiry).config == STABLE
    assert isinstance(clear_interruptions(interrupted(config, 40), expiry), Report)


def test_a_series_from_a_clock_that_is_far_ahead_expires_at_once():
    assert expired_series(interrupted(STABLE, 10**7, 10**7 + 10, 10**7 + 20), 0)
