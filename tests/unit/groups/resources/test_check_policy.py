"""What the owner of a failing Health Check does and reports."""

from __future__ import annotations

import pytest

from clussvc.groups.resources.check_policy import FLAP_HOLD_MS, FLAPS
from clussvc.model.facts.resources.details import StartFailed
from clussvc.model.monitor_messages import ResourceReported
from clussvc.model.states import ResourceState
from tests.unit.groups.owner.test_sequencer import EPOCH, Bench, one


def passing(**fields):
    bench = Bench(one("check", type="Health Check", private={"Interval": 500}, **fields))
    bench.step()
    bench.online("check")
    return bench, bench.sequencer.locals["check"]


def fail_and_retry(bench, detail="refused"):
    """Fail the check and run until it is started again. Return the pause and everything reported meanwhile."""
    local, failed_ms = bench.sequencer.locals["check"], bench.now_ms
    report = ResourceReported(resource="check", epoch=EPOCH, state=ResourceState.FAILED, detail=detail)
    bench.sequencer.handle_report(report, bench.resources["check"], failed_ms)
    assert bench.step() == ["terminate check"]
    seen = {local.reported_state}
    assert bench.offline("check") == []
    seen.add(local.reported_state)
    bench.now_ms = bench.last.next_ms
    assert bench.step() == ["online check"]
    return bench.now_ms - failed_ms, seen | {local.reported_state}


def test_a_lasting_failure_is_reported_once_and_retried_at_its_interval():
    bench, local = passing(instance_of="parent")
    for number in range(500):
        assert fail_and_retry(bench, f"refused at {number}") == (500, {(ResourceState.FAILED, "refused at 0")})
        assert not bench.last.failover_requests
    assert fail_and_retry(bench, StartFailed(failure="timeout"))[1] == {(ResourceState.FAILED, "timeout")}
    assert fail_and_retry(bench, "reset")[1] == {(ResourceState.FAILED, "timeout")}
    assert len(local.untold) == 1
    bench.online("check")
    assert local.reported_state == (ResourceState.ONLINE, "")


def test_a_flapping_check_is_held_for_a_fixed_time():
    bench, local = passing(instance_of="parent")
    pauses = []
    for _ in range(20):
        pauses.append(fail_and_retry(bench)[0])
        bench.online("check")
    assert pauses == [500] * (FLAPS - 1) + [FLAP_HOLD_MS] * (21 - FLAPS)
    assert "flapping" in local.untold[-1].detail


def test_an_ordinary_group_requests_one_failover_and_recovers_if_it_stays():
    bench, local = passing()
    fail_and_retry(bench)
    assert [each.because for each in bench.last.failover_requests] == ["the check check does not pass"]
    bench.answered("check")
    fail_and_retry(bench)
    assert not bench.last.failover_requests
    local.request_failover_again()
    assert local.wants_failover
    bench.online("check")
    assert not bench.last.failover_requests


@pytest.mark.parametrize("action", [0, 1])
def test_restart_action(action):
    bench, local = passing(restart_action=action)
    bench.fails("check")
    assert (bench.last.failover_requests, local.stays_failed) == ([], action == 0)


@pytest.mark.parametrize("retrying", [False, True])
def test_a_failed_check_can_be_taken_offline(retrying):
    bench, _ = passing(instance_of="parent")
    fail_and_retry(bench) if retrying else bench.fails("check")
    bench.change("check", persistent_state=False)
    bench.step()
    bench.offline("check")
    assert bench.told("check") is ResourceState.OFFLINE
    bench.change("check", persistent_state=True)
    bench.step()
    assert bench.told("check") is ResourceState.ONLINE_PENDING
