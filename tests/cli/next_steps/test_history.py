"""The next steps of ``cluster diagnose``. The past does not go away, so all of them only inspect."""

from __future__ import annotations

import time
import zipfile

import pytest

from clussvc.model.service_log.lines import stamp
from tests.cli.next_steps.test_groups import fail_everywhere
from tests.cli.next_steps.user import DEVICE, covers
from tests.simulation.groups.test_unstable_nodes import crash, recover
from tests.simulation.world import FenceAgent

pytestmark = pytest.mark.suite("simulation")


@pytest.fixture
def user(user):
    user.view = "cluster diagnose"
    return user


def log_twice(user, event, message):
    line = f'{stamp(time.time_ns() // 1_000_000)}Z WARN {event} message="{message}"'
    user.access.replies["n1"] = {"lines": [line, line]}


@covers("cluster-outage")
def test_a_power_failure(user):
    user.wait()
    user.world.crash()
    user.wait(20_000)
    user.world.start()
    recover(user.world)
    user.inspect("cluster-outage", "power", NODE="n2")


def test_a_node_that_is_lost_repeatedly(user):
    for _ in range(3):
        crash(user.world)
        recover(user.world)
    user.inspect("node-down", "no heartbeat")


@covers("failover-repeated")
def test_a_group_that_fails_everywhere(user):
    fail_everywhere(user, "")
    user.inspect("failover-repeated", "it would not start")
    user.inspect("resource-failed", "SIGKILL")


def test_a_failed_fence(user):
    user.create_device()
    user.run("cluster config set FencingDelay=0 FencingRequired=1")
    user.world.agents[DEVICE] = FenceAgent(works=False)
    user.access.broken_devices[DEVICE] = "the login was refused"
    user.world.crash("n2")
    user.wait()
    user.inspect("fencing-failed", "the login was refused", NAME=DEVICE, exits=(1,))


@covers("lease-lost", "timing-reverted")
def test_lost_leases(user):
    for code, event in (("lease-lost", "node.releasing"), ("timing-reverted", "timing.reverting")):
        log_twice(user, event, "its lease expired")
        user.inspect(code, "104 ms")


@covers("service-aborted")
def test_an_aborted_service(user, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    log_twice(user, "service.dies", "a thread has died")
    user.paste(user.suggestion("service-aborted", "cluster "))
    with zipfile.ZipFile("cluster-support.zip") as bundle:
        assert any(b"a thread has died" in bundle.read(name) for name in bundle.namelist())


@covers("self-fenced")
@pytest.mark.suite("services")
def test_a_node_that_has_fenced_itself(user):
    log_twice(user, "fence.self", "a resource did not stop")
    user.inspect("self-fenced", "ms passed offline", TYPE="Generic Application", VALUE="sleep 100")
