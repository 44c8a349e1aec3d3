"""Generic Service with units of a real systemd: a real resource monitor on a machine that systemd runs."""

from __future__ import annotations

import os
import signal
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.model.monitoring import ResourceLogged, ResourceSpec, TakeOffline, TerminateResource
from clussvc.model.states import ResourceState
from laboratory.lab import eventually
from tests.adapters.monitor.conftest import Driver, spec
from tests.systemd.machine import GREEDY, MEMORY, Machine

MONITOR = (sys.executable, "-m", "clussvc.service.monitor_main")

UNITS = {
    "steady.service": "[Service]\nExecStart=sleep 1000\nRestart=always\nRestartSec=0\n",
    "once.service": "[Service]\nType=oneshot\nExecStart=touch /run/once-did\nExecStop=rm /run/once-did\n",
    "slow.service": "[Service]\nExecStart=sh -c 'trap \"sleep 1; exit 0\" TERM; while :; do sleep 0.1; done'\n",
    "stuck.service": "[Service]\nExecStart=sh -c 'trap : TERM; while :; do sleep 0.1; done'\nTimeoutStopSec=90\n",
    "broken.service": "[Service]\nType=oneshot\nExecStart=sh -c 'echo the disk is missing; exit 3'\n",
}


@pytest.fixture
def driver(machine: Machine, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Driver]:
    """A resource monitor on the machine."""
    made = Driver(machine.folder / f"run-{time.monotonic_ns()}", command=(*machine.entrance(), *MONITOR)).start()
    yield made
    made.finish()


@pytest.fixture(scope="module", autouse=True)
def units(machine: Machine) -> None:
    """The units of this file."""
    machine.install(UNITS)


def service(name: str, **changes: int) -> ResourceSpec:
    """A resource for a unit."""
    return spec(f"res {name}", "Generic Service", ServiceName=name, **changes)


def main_pid(machine: Machine, name: str) -> int:
    """The number of its main process, on the machine; 0: none."""
    return int(machine.show(name, "MainPID")["MainPID"])


def test_a_unit_belongs_to_the_cluster_while_it_is_online(machine: Machine, driver: Driver) -> None:
    """It is started and stopped; meanwhile systemd neither restarts it nor stops it before the cluster."""
    steady = service("steady")
    report = driver.online(steady)
    assert ResourceState.ONLINE is report.state, report
    ours = machine.show("steady", "Restart", "Before", "StartLimitIntervalUSec")
    assert "no" == ours["Restart"] and "clussvc.service" in ours["Before"] and "0" == ours["StartLimitIntervalUSec"]

    machine.run("systemctl", "kill", "--signal=SIGKILL", "steady")
    failed = driver.wait_state(steady, ResourceState.FAILED)
    assert "steady.service is failed (failed): a process of it was ended by a signal" in failed.detail
    assert 0 == main_pid(machine, "steady")

    assert ResourceState.ONLINE is driver.online(steady).state
    driver.send(TakeOffline(resource=steady.resource, epoch=1))
    assert "" == driver.wait_state(steady, ResourceState.OFFLINE).detail
    after = machine.show("steady", "ActiveState", "Restart", "DropInPaths")
    assert {"ActiveState": "inactive", "Restart": "always", "DropInPaths": ""} == after


def test_units_that_cannot_be_started(machine: Machine, driver: Driver) -> None:
    """The reason is told, and terminating what never ran is no trouble."""
    machine.run("systemctl", "mask", "--runtime", "hidden.service")
    for name, reason in {
        "ghost": "systemd knows no unit ghost.service on this node",
        "hidden": "hidden.service is masked on this node",
        "broken": "a process of it ended with an error. Its journal: ",
        "getty@": "getty@.service is a template",
    }.items():
        resource = service(name)
        failed = driver.online(resource)
        assert ResourceState.FAILED is failed.state and reason in failed.detail
        assert name != "broken" or "the disk is missing" in failed.detail
        driver.send(TerminateResource(resource=resource.resource, epoch=1))
        assert "" == driver.wait_state(resource, ResourceState.OFFLINE, ResourceState.FAILED).detail


def test_an_action_is_done_and_undone(machine: Machine, driver: Driver) -> None:
    """Type=oneshot without RemainAfterExit would look dead as soon as it has succeeded."""
    once, mark = service("once"), Path(f"/proc/{machine.pid}/root/run/once-did")
    assert ResourceState.ONLINE is driver.online(once).state
    assert mark.exists()
    driver.send(TerminateResource(resource=once.resource, epoch=1))
    driver.wait_state(once, ResourceState.OFFLINE)
    assert not mark.exists()


def test_a_slow_stop_is_waited_for(machine: Machine, driver: Driver) -> None:
    """Offline waits as long as the unit needs; terminate does not."""
    for name, stop, result in (("slow", TakeOffline, "success"), ("stuck", TerminateResource, "signal")):
        resource = service(name)
        assert ResourceState.ONLINE is driver.online(resource).state
        driver.send(stop(resource=resource.resource, epoch=1))
        assert "" == driver.wait_state(resource, ResourceState.OFFLINE).detail
        assert 0 == main_pid(machine, name)
        if name == "slow":
            assert result == machine.show(name, "Result")["Result"]


def test_a_unit_that_runs_already_is_stopped_first(machine: Machine, driver: Driver) -> None:
    """It may have been started without what it depends on here."""
    machine.run("systemctl", "start", "steady", check=True)
    before = main_pid(machine, "steady")
    assert ResourceState.ONLINE is driver.online(service("steady")).state
    assert main_pid(machine, "steady") not in (0, before)


def test_a_unit_that_runs_already_is_taken_over_if_somebody_says_so(machine: Machine, driver: Driver) -> None:
    """It runs on, and belongs to the cluster from then on."""
    machine.run("systemctl", "start", "steady", check=True)
    before = main_pid(machine, "steady")
    steady = service("steady", AdoptRunning=1)
    assert ResourceState.ONLINE is driver.online(steady).state
    assert before == main_pid(machine, "steady") and "no" == machine.show("steady", "Restart")["Restart"]
    driver.send(TakeOffline(resource=steady.resource, epoch=1))
    assert "" == driver.wait_state(steady, ResourceState.OFFLINE).detail
    assert 0 == main_pid(machine, "steady")


def test_a_dead_monitor_leaves_no_unit(machine: Machine) -> None:
    """However long the unit would take to stop by itself."""
    folder = machine.folder / "dead-monitor"
    command = (*machine.entrance(), *MONITOR)
    first = Driver(folder, command=command).start()
    assert ResourceState.ONLINE is first.online(service("stuck")).state
    machine.run("pkill", "--signal", "KILL", "--full", f"monitor_main.*{folder}")
    second = Driver(folder, command=command).start()
    assert 0 == main_pid(machine, "stuck")
    second.finish()


def test_a_systemd_that_executes_itself_harms_no_healthy_service(machine: Machine, driver: Driver) -> None:
    """It answers nobody meanwhile, which says nothing about the service."""
    steady = service("steady", looks_alive_interval_ms=50, is_alive_interval_ms=50)
    assert ResourceState.ONLINE is driver.online(steady).state
    before = main_pid(machine, "steady")
    for _ in range(5):
        machine.run("systemctl", "daemon-reexec")
    assert before == main_pid(machine, "steady")
    machine.run("systemctl", "kill", "--signal=SIGKILL", "steady")
    assert "was ended by a signal" in driver.wait_state(steady, ResourceState.FAILED).detail


def test_nothing_waits_for_a_systemd_that_stands_still(machine: Machine, driver: Driver) -> None:
    """A healthy service is left alone, and ends all the same when it has to."""
    steady = service("steady", looks_alive_interval_ms=50, is_alive_interval_ms=50)
    assert ResourceState.ONLINE is driver.online(steady).state
    (pid,) = machine.processes("steady")
    os.kill(machine.pid, signal.SIGSTOP)
    try:
        told = driver.wait(ResourceLogged, lambda report: "the processes of the service are looked at" in report.text)
        assert "systemd does not say how steady.service is" in told.text
        assert [pid] == machine.processes("steady")
        driver.send(TerminateResource(resource=steady.resource, epoch=1))
        assert "" == driver.wait_state(steady, ResourceState.OFFLINE, ResourceState.FAILED).detail
        assert not machine.processes("steady")
    finally:
        os.kill(machine.pid, signal.SIGCONT)
    eventually(lambda: machine.show("steady", "ActiveState")["ActiveState"] == "failed", "systemd has noticed")


def test_a_unit_without_memory_is_started_again_by_the_cluster_alone(machine: Machine, driver: Driver) -> None:
    """The kernel kills it; systemd would restart it at once."""
    if not MEMORY.is_dir():
        pytest.skip("memory can be limited from outside only by control groups of version 1")
    machine.install(
        {"greedy.service": f"[Service]\nExecStart={sys.executable} {GREEDY} {machine.folder}/greed\nRestart=always\n"}
    )
    greedy = service("greedy")
    assert ResourceState.ONLINE is driver.online(greedy).state
    (pid,) = machine.processes("greedy")
    with machine.little_memory(pid):
        (machine.folder / "greed").touch()
        assert "greedy.service is failed" in driver.wait_state(greedy, ResourceState.FAILED).detail
    assert [] == machine.processes("greedy")
