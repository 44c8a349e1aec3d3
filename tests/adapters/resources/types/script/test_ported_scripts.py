"""Scripts that behave like well-known Generic Scripts of MSCS can restart, move and fail over.

Each is written from a description of the original. A directory stands for a service that the script does not own.
"""

from __future__ import annotations

import textwrap
from dataclasses import dataclass, replace

import pytest

from clussvc.model.monitor_messages import (
    EverythingTerminated,
    OpenResource,
    TakeOffline,
    TerminateEverything,
    TerminateResource,
)
from clussvc.model.states import ResourceState, StateChangeReason
from tests.adapters.resources.conftest import spec

ONLINE, OFFLINE, FAILED = ResourceState.ONLINE, ResourceState.OFFLINE, ResourceState.FAILED
CHECKS = """
import os, time
def is_alive(resource):
    return os.path.isdir(resource.Service)
looks_alive = is_alive
"""


@dataclass(frozen=True)
class Ported:
    text: str
    stays: bool = False
    """Whether the service is meant to outlive the resource."""


WEB_SITE = Ported("""
    def online(resource):
        os.makedirs(resource.Service, exist_ok=True)
        return True
    def offline(resource):
        os.rmdir(resource.Service)
        return True
    def terminate(resource):
        return True
    """)
"""Microsoft's script for IIS (KB 970759): it starts and stops a site, and its Terminate is empty."""
FTP_SERVICE = Ported(
    """
    def online(resource):
        os.makedirs(resource.Service, exist_ok=True)
        return True
    def offline(resource):
        resource.log_information(f"{resource.name} leaves the service to other sites")
        return True
    def terminate(resource):
        return True
    """,
    stays=True,
)
"""Microsoft's script for FTP (KB 974603): it makes sure that the service runs, and never stops it."""
MARKER = Ported("""
    def online(resource):
        os.mkdir(resource.Service)
    def offline(resource):
        if os.path.isdir(resource.Service):
            os.rmdir(resource.Service)
    """)
"""The usual dummy resource: it keeps a marker, and has no Terminate."""
PROPERTY_SAMPLE = Ported("""
    def open(resource):
        if not resource.property_exists("Greeting"):
            resource.add_property("Greeting", "hello")
        return 0
    def online(resource):
        os.makedirs(resource.Service, exist_ok=True)
        return 0 if resource.Greeting else 1
    def offline(resource):
        os.rmdir(resource.Service)
        return 0
    def terminate(resource):
        resource.log_information("terminate")
        return 0
    def is_alive(resource):
        return True
    looks_alive = is_alive
    """)
"""The pattern of the API's samples: a property from Open, 0 for success, and health checks that examine nothing."""
FAILOVER_ACTION = Ported(
    """
    def online(resource):
        os.makedirs(resource.Service, exist_ok=True)
    def is_alive(resource):
        return True
    looks_alive = is_alive
    """,
    stays=True,
)
"""A script that only acts at each start, for example to send mail."""
SCRIPTS = {
    "web site": WEB_SITE,
    "ftp": FTP_SERVICE,
    "marker": MARKER,
    "properties": PROPERTY_SAMPLE,
    "action": FAILOVER_ACTION,
}


def ported(folder, text, **private):
    path = folder / "ported.py"
    path.write_text(CHECKS + textwrap.dedent(text))
    return spec("ported", "Generic Script", ScriptFilepath=str(path), Service=str(folder / "service"), **private)


def move(driver, resource):
    driver.send(TakeOffline(resource=resource.resource, epoch=1, reason=StateChangeReason.MOVE))
    return driver.wait_state(resource, OFFLINE, FAILED).state is OFFLINE


def terminate(driver, resource):
    driver.send(TerminateResource(resource=resource.resource, epoch=1))
    return driver.wait_state(resource, OFFLINE, FAILED).state is OFFLINE


def lose_lease(driver, _):
    driver.send(TerminateEverything(ticket=7, why="the lease expired"))
    return not driver.wait(EverythingTerminated, lambda reply: reply.ticket == 7).left


@pytest.mark.safety
@pytest.mark.parametrize("name", SCRIPTS)
def test_a_ported_script_stops_in_every_way_and_starts_again(driver, tmp_path, name):
    script = SCRIPTS[name]
    resource = ported(tmp_path, script.text)
    for stop in (move, terminate, lose_lease, move):
        assert ONLINE is driver.online(resource).state
        assert stop(driver, resource), stop.__name__
        assert script.stays == (tmp_path / "service").exists(), stop.__name__


def test_the_offline_after_an_empty_terminate_may_outlast_the_timeout_of_terminate(driver, tmp_path):
    resource = ported(tmp_path, WEB_SITE.text.replace("os.rmdir(", "time.sleep(6); os.rmdir("))
    assert ONLINE is driver.online(resource).state

    assert terminate(driver, resource)
    assert not (tmp_path / "service").exists()


@pytest.mark.safety
def test_a_service_that_nothing_stops_blocks_its_group_until_that_is_declared(driver, tmp_path):
    resource = ported(tmp_path, "def online(resource): os.mkdir(resource.Service)")
    assert ONLINE is driver.online(resource).state
    driver.send(TerminateResource(resource=resource.resource, epoch=1))
    failure = driver.wait_state(resource, OFFLINE, FAILED)
    assert FAILED is failure.state
    assert "LeavesRunning=1" in failure.detail

    driver.send(OpenResource(spec=replace(resource, private={**resource.private, "LeavesRunning": 1})))

    assert terminate(driver, resource)


@pytest.mark.safety
def test_an_empty_offline_is_a_stop_failure_on_request(driver, tmp_path):
    resource = ported(tmp_path, FTP_SERVICE.text, LeavesRunning=0)
    assert ONLINE is driver.online(resource).state

    assert not terminate(driver, resource)
    (tmp_path / "service").rmdir()


def test_a_script_with_processes_of_its_own_is_only_killed_when_the_lease_is_lost(driver, tmp_path):
    text = """
        def online(resource): resource.start_process(["sleep", "600"])
        def offline(resource): os.mkdir(resource.Service)
        def is_alive(resource): return True
        looks_alive = is_alive
        """
    resource = ported(tmp_path, text)
    assert ONLINE is driver.online(resource).state

    assert lose_lease(driver, resource)
    assert not (tmp_path / "service").exists()
