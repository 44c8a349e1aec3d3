"""Stalls become events at a limited rate, and each names settings that would tolerate it."""

from __future__ import annotations

import pytest

from clussvc.model.settings import LAN, auto_timing
from clussvc.quorum.membership.adaptive.stalls import Stall, StallLog, describe_stall


def test_reports_are_limited_but_a_much_longer_stall_gets_through():
    log, reported = StallLog(), []
    for now_ms, stall_ms in [(0, 249), (1_000, 400), (2_000, 500), (3_000, 300), (4_000, 900), (64_000, 300)]:
        log.record(stall_ms, LAN, now_ms)
        if log.pending:
            reported.append((log.pending.stall_ms, log.pending.unreported))
        log.pending = None

    assert reported == [(400, 0), (900, 2), (300, 0)]
    assert (900, 5) == (log.worst_ms, log.count)


def test_a_shorter_stall_does_not_replace_one_that_is_still_to_be_reported():
    log = StallLog()
    log.record(5_000, LAN, 0)
    log.record(300, LAN, 100_000)

    assert log.pending is not None
    assert log.pending.stall_ms == 5_000


@pytest.mark.parametrize(
    ("stall_ms", "advice"),
    [
        (1_200, "TimingProfile=vm or TimingProfile=1600ms would tolerate that. A group with FailoverDelay=3 "),
        (9_000, "TimingProfile=cloud or TimingProfile=10400ms would tolerate that."),
        (90_000, "No timing profile tolerates that. A group with FailoverDelay=92 "),
    ],
)
def test_the_message_names_the_settings_that_help(stall_ms, advice):
    message = describe_stall("N1", Stall(at_ms=0, stall_ms=stall_ms, timing=LAN, unreported=0))

    assert message.startswith(f"N1 stalled for {stall_ms} ms")
    assert advice in message
    assert "FailoverDelay" in message


def test_auto_advises_waiting_instead_of_a_longer_lease():
    message = describe_stall("N1", Stall(at_ms=0, stall_ms=1_200, timing=auto_timing(200), unreported=0))

    assert "FailoverDelay=measured" in message
    assert "Lease" not in message and "TimingProfile" not in message
