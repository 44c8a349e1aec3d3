"""The Notify Command type in a real monitor."""

from __future__ import annotations

import pytest

from clussvc.model.monitor_messages import EventReported, TakeOffline, TerminateResource
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.resources.types.application.notify_command import COMMANDS
from tests.adapters.resources.types.conftest import refusal
from tests.waiting import wait_until


@pytest.mark.parametrize(
    ("command", "reason", "expected"),
    [
        (TakeOffline, StateChangeReason.MOVE, "OnOffline"),
        (TakeOffline, StateChangeReason.SHUTDOWN, "OnShutdown"),
        (TakeOffline, StateChangeReason.FAILOVER, "OnFailure"),
        (TerminateResource, StateChangeReason.DEPENDENCY, "OnFailure"),
    ],
)
def test_each_stop_runs_one_command(site, command, reason, expected):
    log = site.disk / "log"
    resource = site.online(site.resource("Notify Command", **{on: f"sh -c 'echo {on} >>{log}'" for on in COMMANDS}))
    wait_until(lambda: log.exists() and log.read_text(), "OnOnline has run")
    site.driver.send(command(resource=resource.resource, epoch=1, reason=reason))
    site.driver.wait_state(resource, ResourceState.OFFLINE)
    site.kill(resource)
    assert log.read_text().split() == ["OnOnline", expected]


def test_failing_commands_are_only_events(site):
    site.offline(site.online(site.resource("Notify Command", OnOnline="/none", OnFailure="sleep 600", Timeout=100)))
    first, second = [each.text for each in site.driver.reports if isinstance(each, EventReported)][-2:]
    assert first.startswith("OnOnline has failed")
    assert second == "OnFailure has failed: it did not finish within 100 ms"


def test_the_command_for_a_lost_lease_runs_and_is_killed(site):
    site.online(site.resource("Notify Command", OnFailure=f"sh -c 'touch {site.disk}/ran; sleep 600'"))
    assert not site.driver.suspend(budget_ms=40_000).left
    site.driver.renew_lease()
    assert (site.disk / "ran").exists()


def test_shell_syntax_is_refused():
    assert "no shell is run" in refusal("Notify Command", OnOnline="date > /tmp/master")


def test_a_drain_runs_the_offline_command_by_default(site):
    resource = site.online(site.resource("Notify Command", OnOffline=f"touch {site.disk}/ran"))
    site.driver.send(TakeOffline(resource=resource.resource, epoch=1, reason=StateChangeReason.SHUTDOWN))
    site.driver.wait_state(resource, ResourceState.OFFLINE)
    assert (site.disk / "ran").exists()
