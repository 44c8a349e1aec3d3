"""What resource monitors are told, in which order."""

from __future__ import annotations

import pytest

from clussvc.model.ids import ResourceId
from clussvc.model.monitoring import (
    BringOnline,
    CloseResource,
    EverythingTerminated,
    LeaseExtended,
    MonitorDied,
    OpenResource,
    ResourceSpec,
    TakeOffline,
    TerminateEverything,
)
from clussvc.model.settings import LAN
from clussvc.resources.monitoring import Monitoring, StartMonitor, StopMonitor

A, B = ResourceId("a"), ResourceId("b")


class Owned:
    """The groups of this node; ``b`` has a monitor of its own."""

    def __init__(self):
        self.command_line = "x"
        self.gone = set()
        self.in_use = set()

    def monitor_of(self, resource_id):
        return B if resource_id == B else ""

    def monitors_in_use(self):
        return self.in_use

    def spec(self, resource_id):
        return ResourceSpec(
            resource=resource_id,
            name=resource_id,
            type="Generic Application",
            group="g",
            group_name="G",
            node_name="n1",
            private={"CommandLine": self.command_line},
            looks_alive_interval_ms=1,
            is_alive_interval_ms=1,
            pending_timeout_ms=1,
        )

    def known(self, resource_id):
        return resource_id not in self.gone


@pytest.fixture
def owned():
    return Owned()


@pytest.fixture
def monitoring():
    """The default monitor is ready, and fed until 1000."""
    made = Monitoring(leftovers=(), now_ms=0)
    assert made.start(0) == [StartMonitor(monitor="")]
    clean(made)
    made.feed(1_000, LAN, 0, stopping=False)
    return made


def clean(monitoring, name=""):
    asked = monitoring.began(name, 0, member=False)
    assert isinstance(asked.command, TerminateEverything)
    assert not monitoring.clean
    assert monitoring.answered(name, EverythingTerminated(ticket=asked.command.ticket), 0)


def kinds(commands):
    return [type(each.command) for each in commands]


def test_a_resource_is_opened_before_it_is_started_and_when_it_has_changed(monitoring, owned):
    online = [BringOnline(resource=A, epoch=1)]

    assert kinds(monitoring.tell(online, (), owned, 0)) == [OpenResource, BringOnline]
    assert kinds(monitoring.tell(online, (), owned, 0)) == [BringOnline]
    owned.command_line = "y"
    assert kinds(monitoring.tell([TakeOffline(resource=A, epoch=1)], (), owned, 0)) == [TakeOffline]
    assert kinds(monitoring.tell(online, (), owned, 0)) == [OpenResource, BringOnline]


def test_what_nobody_knows_any_more_is_closed(monitoring, owned):
    monitoring.tell([BringOnline(resource=A, epoch=1)], (), owned, 0)
    owned.gone = {A}
    other = ResourceId("other")

    assert kinds(monitoring.tell([BringOnline(resource=other, epoch=1)], (), owned, 0)) == [
        OpenResource,
        BringOnline,
        CloseResource,
    ]


def test_a_separate_monitor_lives_as_long_as_something_runs_in_it(monitoring, owned):
    assert not monitoring.ready(B, owned, 0)
    assert monitoring.start(0) == [StartMonitor(monitor=B)]
    clean(monitoring, B)
    owned.in_use = {B}
    assert monitoring.end_idle(owned) == []
    owned.in_use = set()
    assert monitoring.end_idle(owned) == [StopMonitor(monitor=B)]


def test_deadmen_are_fed_in_steps(monitoring, owned):
    """And at once when little is left."""
    step_ms = LAN.heartbeat_interval_ms // 2

    assert monitoring.feed(1_000 + step_ms - 1, LAN, 0, stopping=False) == []
    (fed,) = monitoring.feed(1_000 + step_ms, LAN, 0, stopping=False)
    assert fed.command == LeaseExtended(until_ms=1_000 + step_ms, budget_ms=LAN.release_budget_ms)
    assert monitoring.feed(1_000 + step_ms + 1, LAN, 1_000, stopping=False)


def test_who_was_not_fed_in_time_has_ended_what_ran(monitoring, owned):
    """Nobody need be asked who has nothing."""
    assert monitoring.starved(1_000) is None
    monitoring.tell([BringOnline(resource=A, epoch=1)], (), owned, 0)
    assert [monitoring.starved(now_ms) for now_ms in (999, 1_000)] == [None, ""]
    assert "not fed in time by its service" in monitoring.why_starved("", None)
    monitoring.died("", MonitorDied(why="signal 9"), None, 900)
    assert monitoring.starved(1_000) == ""
    assert "ended, and the next one did not start" in monitoring.why_starved("", None)


def test_a_monitor_that_was_to_end_may_die(monitoring):
    assert monitoring.died("unknown", MonitorDied(why="signal 9"), None, 0) is None
    death = monitoring.died("", MonitorDied(why="signal 9"), None, 0)
    assert death is not None
    assert death.why == "the default monitor ended: signal 9"
    assert not monitoring.clean
