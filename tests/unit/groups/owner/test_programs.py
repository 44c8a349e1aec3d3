"""What the owner does and reports for a program that waits, crashes repeatedly or hangs."""

import pytest

from clussvc.model.facts.resources.causes import NoResponse
from clussvc.model.facts.resources.details import CrashLoop, Waiting
from clussvc.model.monitor_messages import ResourceReported
from clussvc.model.resources.failures import NodeFailure
from clussvc.model.states import ResourceState, StateChangeReason
from tests.unit.groups.owner.test_sequencer import EPOCH, Bench, one

ONLINE, PENDING, FAILED = ResourceState.ONLINE, ResourceState.ONLINE_PENDING, ResourceState.FAILED
TIMEOUT = NoResponse(target="127.0.0.1:80", limit_ms=2_000)


def report(bench, name, state, detail, **fields):
    message = ResourceReported(resource=name, epoch=EPOCH, state=state, detail=detail, **fields)
    bench.sequencer.handle_report(message, bench.resources[name], bench.now_ms, lambda resource: resource.id == "app")
    return bench.step()


def crash_and_restart(bench, after_ms):
    bench.now_ms += after_ms
    report(bench, "app", FAILED, "exit status 1: oops", exited=True)
    assert ["online app"] == bench.offline("app")
    bench.online("app")
    return bench.sequencer.locals["app"].reported_state


def started(*resources):
    bench = Bench(*resources)
    bench.step()
    bench.online(*bench.resources)
    return bench


def test_only_what_a_start_waits_for_is_reported():
    bench = Bench(one("app"))
    bench.step()
    waiting = Waiting(subject="its check")
    for detail, expected in (("checkpoint 1", ""), ("waiting for words", ""), (waiting, waiting)):
        report(bench, "app", PENDING, detail)
        assert (PENDING, expected) == bench.sequencer.locals["app"].reported_state


def test_a_crash_loop_is_not_online_until_a_run_outlasts_the_previous_one():
    bench = started(one("app"))
    assert (ONLINE, "") == crash_and_restart(bench, 3_000)
    assert (PENDING, CrashLoop(failure="exit status 1: oops")) == crash_and_restart(bench, 3_000)

    assert bench.now_ms + 8_000 == bench.last.next_ms
    bench.now_ms = bench.last.next_ms
    bench.step()

    assert ONLINE is bench.told("app")
    assert bench.last.report_due
    assert (ONLINE, "") == crash_and_restart(bench, 60_000)


def test_a_program_cannot_print_itself_into_a_crash_loop():
    record = NodeFailure(node=2, detail="crash loop: it exited", first_ms=0, last_ms=3_000, count=2)

    assert ONLINE is started(one("app", failures=(record,))).told("app")


def test_a_check_cannot_print_itself_into_a_timeout():
    bench = started(one("app"), one("check", "app", type="Health Check"))

    report(bench, "check", FAILED, f"/check exited with status 1: {TIMEOUT}")

    assert ONLINE is bench.told("app")


def test_any_type_whose_monitor_reports_an_exit_can_be_in_a_crash_loop():
    bench = started(one("unit"))
    for _ in range(2):
        bench.now_ms += 3_000
        report(bench, "unit", FAILED, "it exited", exited=True)
        bench.offline("unit")
        bench.online("unit")

    assert (PENDING, CrashLoop(failure="it exited")) == bench.sequencer.locals["unit"].reported_state


def test_a_crash_loop_continues_on_the_next_owner_and_after_a_start_until_the_settings_change():
    old = started(one("app"))
    crash_and_restart(old, 3_000)
    crash_and_restart(old, 3_000)
    record = NodeFailure(
        node=2, detail=old.sequencer.locals["app"].untold[-1].detail, first_ms=0, last_ms=3_000, count=2
    )

    bench = started(one("app", failures=(record,)))
    bench.change("app", online_ticket=1, failures=())
    bench.step()
    assert (PENDING, CrashLoop(failure="exit status 1: oops")) == bench.sequencer.locals["app"].reported_state

    bench.change("app", private={"CommandLine": "fixed"})
    bench.step()
    assert ONLINE is bench.told("app")


@pytest.mark.parametrize("fields", [{}, {"instance_of": "parent"}])
def test_a_check_that_times_out_restarts_its_program_until_that_has_no_restarts_left(fields):
    bench = started(one("ip"), one("app", "ip"), one("check", "app", "ip", type="Health Check", **fields))
    for _ in range(3):
        bench.now_ms += 60_000
        assert ["terminate check"] == report(bench, "check", FAILED, TIMEOUT)
        assert not bench.last.failover_requests
        assert ["terminate app", "online app"] == bench.offline("check", "app")
        assert ["online check"] == bench.online("app", "check")
        assert StateChangeReason.DEPENDENCY is bench.reasons["check"], "a retry would have no start period"

    report(bench, "check", FAILED, TIMEOUT)

    assert ["app"] == [request.resource for request in bench.last.failover_requests]


@pytest.mark.parametrize(("detail", "action"), [("127.0.0.1:80 responded with HTTP status 503", 2), (TIMEOUT, 0)])
def test_a_program_that_answers_or_must_not_be_restarted_keeps_running(detail, action):
    bench = started(one("app", restart_action=action), one("check", "app", type="Health Check"))
    report(bench, "check", FAILED, detail)
    assert (ONLINE, ["check"]) == (bench.state("app"), [request.resource for request in bench.last.failover_requests])
