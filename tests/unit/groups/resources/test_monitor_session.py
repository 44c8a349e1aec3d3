"""The monitor session: which commands are sent to resource monitors, and in which order."""

from __future__ import annotations

import pytest

from clussvc.groups.resources.monitor_session import MonitorSession, StartMonitor, StopMonitor
from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import (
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

A, B = ResourceId("a"), ResourceId("b")


class Owned:
    """Fake of this node's groups. Resource ``b`` has a separate monitor."""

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
    """A session whose default monitor is ready and has a lease until 1000."""
    made = MonitorSession(leftovers=(), now_ms=0)
    assert made.start(0) == [StartMonitor(monitor="")]
    clean(made)
    made.extend_leases(1_000, LAN, 0, stopping=False, common_time_ms=lambda: 0)
    return made


def clean(monitoring, name=""):
    asked = monitoring.handle_started(name, 0, member=False)
    assert isinstance(asked.command, TerminateEverything)
    assert not monitoring.clean
    assert monitoring.handle_terminated(name, EverythingTerminated(ticket=asked.command.ticket), 0)


def kinds(commands):
    return [type(each.command) for each in commands]


def test_a_resource_is_opened_before_it_is_started_and_when_it_has_changed(monitoring, owned):
    online = [BringOnline(resource=A, epoch=1)]

    assert kinds(monitoring.dispatch(online, (), owned, 0)) == [OpenResource, BringOnline]
    assert kinds(monitoring.dispatch(online, (), owned, 0)) == [BringOnline]
    owned.command_line = "y"
    assert kinds(monitoring.dispatch([TakeOffline(resource=A, epoch=1)], (), owned, 0)) == [TakeOffline]
    assert kinds(monitoring.dispatch(online, (), owned, 0)) == [OpenResource, BringOnline]


def test_a_deleted_resource_is_closed(monitoring, owned):
    monitoring.dispatch([BringOnline(resource=A, epoch=1)], (), owned, 0)
    owned.gone = {A}
    other = ResourceId("other")

    assert kinds(monitoring.dispatch([BringOnline(resource=other, epoch=1)], (), owned, 0)) == [
        OpenResource,
        BringOnline,
        CloseResource,
    ]


def test_a_separate_monitor_lives_as_long_as_something_runs_in_it(monitoring, owned):
    assert not monitoring.ready(B, owned, 0)
    assert monitoring.start(0) == [StartMonitor(monitor=B)]
    clean(monitoring, B)
    owned.in_use = {B}
    assert monitoring.stop_idle(owned) == []
    owned.in_use = set()
    assert monitoring.stop_idle(owned) == [StopMonitor(monitor=B)]


def test_leases_are_extended_in_steps(monitoring, owned):
    """A lease that is about to expire is extended at once."""
    step_ms = LAN.heartbeat_interval_ms // 2

    assert monitoring.extend_leases(1_000 + step_ms - 1, LAN, 0, stopping=False, common_time_ms=lambda: 0) == []
    (fed,) = monitoring.extend_leases(1_000 + step_ms, LAN, 0, stopping=False, common_time_ms=lambda: 7)
    assert fed.command == LeaseExtended(
        until_ms=1_000 + step_ms, budget_ms=LAN.release_budget_ms, pause_ms=250, heartbeat_ms=100, common_time_ms=7
    )
    assert monitoring.extend_leases(1_000 + step_ms + 1, LAN, 1_000, stopping=False, common_time_ms=lambda: 0)


def test_an_expired_monitor_lease_is_detected_and_explained(monitoring, owned):
    """A monitor that runs nothing is not reported."""
    assert monitoring.expired_monitor(1_000) is None
    monitoring.dispatch([BringOnline(resource=A, epoch=1)], (), owned, 0)
    assert [monitoring.expired_monitor(now_ms) for now_ms in (999, 1_000)] == [None, ""]
    assert "did not extend the lease of the default monitor" in monitoring.expiry_reason("", None)
    monitoring.handle_died("", MonitorDied(why="signal 9"), None, 900)
    assert monitoring.expired_monitor(1_000) == ""
    assert "exited, and the next one did not start" in monitoring.expiry_reason("", None)


def test_only_the_exit_of_a_wanted_monitor_is_a_crash(monitoring):
    assert monitoring.handle_died("unknown", MonitorDied(why="signal 9"), None, 0) is None
    death = monitoring.handle_died("", MonitorDied(why="signal 9"), None, 0)
    assert death is not None
    assert death.reason.fields == {"monitor": "the default monitor", "error": "signal 9"}
    assert not monitoring.clean
