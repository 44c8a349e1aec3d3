"""Generic Service with a real resource monitor and units of a real systemd."""

from __future__ import annotations

import os
import shlex
import signal
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import ResourceLogged, ResourceSpec, TakeOffline, TerminateResource
from clussvc.model.states import ResourceState
from clussvc.service.queries.resource_logs.journal import UnitJournal
from cluster_cli.lab.lab import eventually
from tests.adapters.resources.conftest import Driver, spec
from tests.adapters.resources.suspending import BUDGET_MS, Counter, suspendable
from tests.systemd.machine import MEMORY, MEMORY_HOG, Machine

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
    # It needs a control group that the machine can see, or it would suspend nothing.
    group = machine.cgroup / "payload" / "monitor"
    join = ("sh", "-ec", f'mkdir -p {group}; echo $$ > {group}/cgroup.procs; exec "$0" "$@"')
    command = (*join, *machine.enter_command(), *MONITOR)
    made = Driver(machine.directory / f"run-{time.monotonic_ns()}", command=command).start()
    yield made
    made.finish()


@pytest.fixture(scope="module", autouse=True)
def units(machine: Machine) -> None:
    machine.install(UNITS)


def service(name: str, **changes: int) -> ResourceSpec:
    """Return the specification of a resource for a unit."""
    return spec(f"res {name}", "Generic Service", ServiceName=name, **changes)


def main_pid(machine: Machine, name: str) -> int:
    """Return the unit's main process id on the machine, or 0 if it has none."""
    return int(machine.show(name, "MainPID")["MainPID"])


def test_a_unit_belongs_to_the_cluster_while_it_is_online(machine: Machine, driver: Driver) -> None:
    """While the unit is online, systemd neither restarts it nor stops it before the cluster service."""
    steady = service("steady")
    report = driver.online(steady)
    assert ResourceState.ONLINE is report.state, report
    ours = machine.show("steady", "Restart", "Before", "StartLimitIntervalUSec")
    assert "no" == ours["Restart"] and "clussvc.service" in ours["Before"] and "0" == ours["StartLimitIntervalUSec"]

    machine.run("systemctl", "kill", "--signal=SIGKILL", "steady")
    failed = driver.wait_state(steady, ResourceState.FAILED)
    assert "steady.service is failed (failed): one of its processes was killed by a signal" in failed.detail
    assert 0 == main_pid(machine, "steady")

    assert ResourceState.ONLINE is driver.online(steady).state
    driver.send(TakeOffline(resource=steady.resource, epoch=1))
    assert "" == driver.wait_state(steady, ResourceState.OFFLINE).detail
    after = machine.show("steady", "ActiveState", "Restart", "DropInPaths")
    assert {"ActiveState": "inactive", "Restart": "always", "DropInPaths": ""} == after


def test_units_that_cannot_be_started(machine: Machine, driver: Driver) -> None:
    """The cause is reported, and terminating a unit that never ran succeeds."""
    machine.run("systemctl", "mask", "--runtime", "hidden.service")
    for name, reason in {
        "ghost": "systemd knows no unit ghost.service",
        "hidden": "hidden.service is masked",
        "broken": "one of its processes exited with an error. Its journal: ",
        "getty@": "getty@.service is a template",
    }.items():
        resource = service(name)
        failed = driver.online(resource)
        assert ResourceState.FAILED is failed.state and reason in failed.detail
        assert name != "broken" or "the disk is missing" in failed.detail
        driver.send(TerminateResource(resource=resource.resource, epoch=1))
        assert "" == driver.wait_state(resource, ResourceState.OFFLINE, ResourceState.FAILED).detail


def test_a_oneshot_unit_is_started_and_stopped(machine: Machine, driver: Driver) -> None:
    """With Type=oneshot and no RemainAfterExit, the unit would look dead as soon as it succeeded."""
    once, mark = service("once"), Path(f"/proc/{machine.pid}/root/run/once-did")
    assert ResourceState.ONLINE is driver.online(once).state
    assert mark.exists()
    driver.send(TerminateResource(resource=once.resource, epoch=1))
    driver.wait_state(once, ResourceState.OFFLINE)
    assert not mark.exists()


def test_a_slow_stop_is_waited_for(machine: Machine, driver: Driver) -> None:
    """Offline waits as long as the unit needs. Terminate does not wait."""
    for name, stop, result in (("slow", TakeOffline, "success"), ("stuck", TerminateResource, "signal")):
        resource = service(name)
        assert ResourceState.ONLINE is driver.online(resource).state
        driver.send(stop(resource=resource.resource, epoch=1))
        assert "" == driver.wait_state(resource, ResourceState.OFFLINE).detail
        assert 0 == main_pid(machine, name)
        if name == "slow":
            assert result == machine.show(name, "Result")["Result"]


def test_a_unit_that_is_already_running_is_restarted(machine: Machine, driver: Driver) -> None:
    """The unit may have been started without its cluster dependencies."""
    machine.run("systemctl", "start", "steady", check=True)
    before = main_pid(machine, "steady")
    assert ResourceState.ONLINE is driver.online(service("steady")).state
    assert main_pid(machine, "steady") not in (0, before)


def test_a_running_unit_is_adopted_with_adoptrunning(machine: Machine, driver: Driver) -> None:
    """The unit keeps running, and the cluster manages it from then on."""
    machine.run("systemctl", "start", "steady", check=True)
    before = main_pid(machine, "steady")
    steady = service("steady", AdoptRunning=1)
    assert ResourceState.ONLINE is driver.online(steady).state
    assert before == main_pid(machine, "steady") and "no" == machine.show("steady", "Restart")["Restart"]
    driver.send(TakeOffline(resource=steady.resource, epoch=1))
    assert "" == driver.wait_state(steady, ResourceState.OFFLINE).detail
    assert 0 == main_pid(machine, "steady")


def test_the_unit_of_a_dead_monitor_is_killed(machine: Machine) -> None:
    """The next monitor kills the unit, however long a normal stop would take."""
    directory = machine.directory / "dead-monitor"
    command = (*machine.enter_command(), *MONITOR)
    first = Driver(directory, command=command).start()
    assert ResourceState.ONLINE is first.online(service("stuck")).state
    machine.run("pkill", "--signal", "KILL", "--full", f"monitor_main.*{directory}")
    second = Driver(directory, command=command).start()
    assert 0 == main_pid(machine, "stuck")
    second.finish()


def test_a_systemd_reexec_does_not_fail_a_healthy_service(machine: Machine, driver: Driver) -> None:
    """systemd does not respond during a reexec, which implies nothing about the service."""
    steady = service("steady", looks_alive_interval_ms=50, is_alive_interval_ms=50)
    assert ResourceState.ONLINE is driver.online(steady).state
    before = main_pid(machine, "steady")
    for _ in range(5):
        machine.run("systemctl", "daemon-reexec")
    assert before == main_pid(machine, "steady")
    machine.run("systemctl", "kill", "--signal=SIGKILL", "steady")
    assert "was killed by a signal" in driver.wait_state(steady, ResourceState.FAILED).detail


def test_nothing_waits_for_a_frozen_systemd(machine: Machine, driver: Driver) -> None:
    """A healthy service keeps running, and can still be terminated."""
    steady = service("steady", looks_alive_interval_ms=50, is_alive_interval_ms=50)
    assert ResourceState.ONLINE is driver.online(steady).state
    (pid,) = machine.processes("steady")
    os.kill(machine.pid, signal.SIGSTOP)
    try:
        warning = driver.wait(
            ResourceLogged, lambda report: "the service's processes are checked instead" in report.text
        )
        assert "systemd did not report the state of steady.service" in warning.text
        assert [pid] == machine.processes("steady")
        driver.send(TerminateResource(resource=steady.resource, epoch=1))
        assert "" == driver.wait_state(steady, ResourceState.OFFLINE, ResourceState.FAILED).detail
        assert not machine.processes("steady")
    finally:
        os.kill(machine.pid, signal.SIGCONT)
    eventually(lambda: machine.show("steady", "ActiveState")["ActiveState"] == "failed", "systemd has noticed")


def test_systemd_does_not_restart_an_oom_killed_unit(machine: Machine, driver: Driver) -> None:
    """The unit has Restart=always, but restarting it is left to the cluster."""
    if not MEMORY.is_dir():
        pytest.skip("limiting memory from outside needs cgroup v1")
    machine.install(
        {
            "greedy.service": f"[Service]\nExecStart={sys.executable} {MEMORY_HOG} {machine.directory}/greed\n"
            "Restart=always\n"
        }
    )
    greedy = service("greedy")
    assert ResourceState.ONLINE is driver.online(greedy).state
    (pid,) = machine.processes("greedy")
    with machine.limit_memory(pid):
        (machine.directory / "greed").touch()
        assert "greedy.service is failed" in driver.wait_state(greedy, ResourceState.FAILED).detail
    assert [] == machine.processes("greedy")


def test_a_unit_is_suspended_and_never_runs_again_without_a_resume(machine: Machine, driver: Driver) -> None:
    """Neither Restart=always nor the signals of a manual stop make it run."""
    counter = Counter(machine.directory, "unit")
    machine.install({"counts.service": f"[Service]\nExecStart={' '.join(counter.argv)}\nRestart=always\n"})
    counts = suspendable(service("counts"))
    for epoch in (1, 2):  # The second run shows that no frozen control group was left.
        driver.renew_lease()
        assert ResourceState.ONLINE is driver.online(counts, epoch).state
        counter.wait_counting()
        assert driver.suspend(counts, budget_ms=BUDGET_MS).not_suspended == {}
        assert ResourceState.ONLINE is driver.resume(counts, epoch).state
        counter.wait_counting()

        assert driver.suspend(counts).suspended == (counts.resource,)
        value = counter.value
        machine.run("systemctl", "kill", "--signal=SIGCONT", "counts", check=True)
        if epoch == 2:
            machine.run("systemctl", "stop", "--no-block", "counts", check=True)
        driver.send(TerminateResource(resource=counts.resource, epoch=epoch))
        assert "" == driver.wait_state(counts, ResourceState.OFFLINE, ResourceState.FAILED).detail
        eventually(lambda: machine.show("counts", "ActiveState")["ActiveState"] in ("failed", "inactive"), "it is down")
        assert (value, []) == (counter.value, machine.processes("counts"))


def test_execstop_does_not_run_from_a_suspension_until_the_resume(machine: Machine, driver: Driver) -> None:
    """Without the cluster, systemd would run it for a manual stop, and also after the kill because of the "-"."""
    mark = machine.directory / "stopped"
    machine.install({"web.service": f"[Service]\nExecStart=-sleep 1000\nExecStop=touch {mark}\n"})
    web = suspendable(service("web"))

    def start_and_suspend(epoch: int) -> None:
        driver.renew_lease()
        assert ResourceState.ONLINE is driver.online(web, epoch).state
        assert {} == driver.suspend(web, budget_ms=BUDGET_MS).not_suspended

    for epoch in (1, 2):
        start_and_suspend(epoch)
        if epoch == 1:
            machine.run("systemctl", "stop", "web", check=True)
        driver.send(TerminateResource(resource=web.resource, epoch=epoch))
        assert "" == driver.wait_state(web, ResourceState.OFFLINE, ResourceState.FAILED).detail
        eventually(lambda: machine.show("web", "ActiveState")["ActiveState"] in ("failed", "inactive"), "it is down")
        assert not mark.exists()
    machine.run("systemctl", "start", "web", check=True)  # The override may still be loaded, and must not block that.

    start_and_suspend(3)
    assert ResourceState.ONLINE is driver.resume(web, 3).state
    mark.unlink(missing_ok=True)
    driver.send(TakeOffline(resource=web.resource, epoch=3))
    assert "" == driver.wait_state(web, ResourceState.OFFLINE).detail
    assert mark.exists()


def test_units_on_which_systemd_would_act_are_not_suspended(machine: Machine, driver: Driver) -> None:
    settings = {"ExecStopPost": "true", "WatchdogSec": "1h", "RuntimeMaxSec": "1h"}
    machine.install({f"{n}.service": f"[Service]\nExecStart=sleep 1000\n{n}={v}\n" for n, v in settings.items()})
    machine.install(
        {"forks.service": "[Service]\nType=forking\nGuessMainPID=no\nExecStart=sh -c 'sleep 1000 &'\nExecStop=true\n"}
    )
    resources = [suspendable(service(name)) for name in (*settings, "forks")]
    assert all(driver.online(each).state is ResourceState.ONLINE for each in resources)

    reply = driver.suspend(*resources, budget_ms=BUDGET_MS)

    expected = {f"res {name}": f"{name}.service has the setting {name}" for name in settings}
    assert {**expected, "res forks": "forks.service has ExecStop but no main process"} == reply.not_suspended


def test_a_health_check_follows_a_unit_without_controlling_it(machine: Machine, driver: Driver) -> None:
    values = {"Kind": "unit", "Interval": 100, "Timeout": 30_000, "StartPeriod": 0}
    assert "no unit absent.service" in driver.online(spec("absent", "Health Check", Target="absent", **values)).detail
    unit, check = service("steady"), spec("check", "Health Check", Target="steady", **values)
    assert driver.online(unit).state is ResourceState.ONLINE
    pid = main_pid(machine, "steady")
    assert driver.online(check).state is ResourceState.ONLINE
    assert pid == main_pid(machine, "steady")
    driver.send(TakeOffline(resource=unit.resource, epoch=1))
    assert "steady.service is " in driver.wait_state(check, ResourceState.FAILED).detail


def test_the_journal_of_a_unit_is_read_by_position(machine: Machine, tmp_path: Path, monkeypatch) -> None:
    machine.install(
        {"talker.service": "[Service]\nType=oneshot\nExecStart=sh -c 'echo one; printf \"t\\awo\"; sleep .2'\n"}
    )
    machine.run("systemctl", "start", "talker")
    machine.run("journalctl", "--sync")
    (tmp_path / "journalctl").write_text(
        f'#!/bin/sh\nexec {shlex.join(machine.enter_command())} /usr/bin/journalctl "$@"\n'
    )
    (tmp_path / "journalctl").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    journal = UnitJournal("talker.service")

    entries = [*journal.after("", 0)]

    assert {"one", "t\awo"} <= {entry.text for entry in entries}
    assert entries[::-1] == [*journal.backwards()]
    assert entries[2:] == [*journal.after(entries[1].position, 0)]
    assert [] == [*journal.after(entries[-1].position, 0)] == [*journal.after("", entries[-1].at_ms + 1)]
    assert entries == [*journal.after("", entries[0].at_ms)]
    assert [] == [*UnitJournal("silent.service").backwards()]
