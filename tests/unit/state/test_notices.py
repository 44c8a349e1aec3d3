"""Warnings, events and failed reloads, from the monitor to the configuration."""

from dataclasses import replace

from clussvc.model.facts.resources.details import RestartPending
from clussvc.model.monitor_messages import RESTART_PENDING_KEY, ReloadFailed, WarningChanged
from clussvc.model.states import ResourceState
from clussvc.monitor.notices import EVENTS_PER_PERIOD, REWORD_PAUSE_MS, NoticeLimiter
from clussvc.state.notice_queue import NoticeQueue
from clussvc.state.updates import SetResourceProperties
from tests.unit.state.world import APP, N1, N2, three_nodes

OLD = {"CommandLine": "sleep 1000"}
FAILED = ReloadFailed(resource=APP, text="no", rejected={"CommandLine": "bad"}, last_good=OLD)
SLOW = WarningChanged(resource=APP, key="speed", text="slow")


def running():
    return three_nodes().report(APP, ResourceState.ONLINE)


def drain(world, queue, *notices):
    """Propose all queued notices, and return the names of the resulting events."""
    names = []
    for notice in notices:
        queue.add(notice, world.config)
    while queue.first is not None:
        names += [each.name for each in world.do(queue.first).records]
        queue.request = "asked"
        queue.settled("asked")
    return names


def configure(world, line):
    return world.do(SetResourceProperties(resource=APP, private={"CommandLine": line}))


def test_the_last_good_values_stay_until_the_properties_are_set_again():
    world = configure(running(), "bad")
    assert drain(world, NoticeQueue(N1), FAILED) == ["resource.reload_failed"]
    assert (world.resource(APP).private, world.resource(APP).effective_private) == ({"CommandLine": "bad"}, OLD)
    assert configure(world, "bad").resource(APP).effective_private == {"CommandLine": "bad"}


def test_a_late_report_does_not_override_a_correction():
    world = configure(configure(running(), "bad"), "corrected")
    drain(world, NoticeQueue(N1), FAILED)
    assert world.resource(APP).effective_private == {"CommandLine": "corrected"}


def test_a_warning_is_one_event_and_ends_with_the_next_start():
    world, queue = running(), NoticeQueue(N1)
    assert drain(world, queue, SLOW, replace(SLOW, text="slower")) == ["resource.warning"]
    assert world.resource(APP).active_warnings == ("slower",)
    queue.starting([APP], world.config)
    drain(world, queue)
    drain(world, NoticeQueue(N2), SLOW)  # NODE2 does not own the group.
    assert world.resource(APP).active_warnings == ()


def test_a_warning_keeps_its_fact():
    world = running()
    drain(world, NoticeQueue(N1), replace(SLOW, key=RESTART_PENDING_KEY, text=RestartPending(properties=("Port",))))
    assert world.resource(APP).awaits_restart_for("Port")


def test_resource_notices_are_rate_limited():
    reported, now_ms = [], 0
    notices = NoticeLimiter(APP, reported.append, lambda *_: None, lambda: now_ms)
    for number in range(100):
        notices.raise_warning("lag", f"{number} s behind")
        notices.report_event("again", error=False)
    assert len(reported) == 1 + EVENTS_PER_PERIOD
    now_ms = REWORD_PAUSE_MS
    notices.raise_warning("lag", "far behind")
    assert reported[-1].text == "far behind"
