"""MemoryLimit and CpuLimit with cgroup v2, in the packaged systemd unit.

The service takes minutes to start under emulation. This process therefore enters the unit in its place, and drives
real monitors as it would. The unit's other commands and settings are unchanged.
"""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
import time
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import EventReported, TakeOffline, TerminateResource
from clussvc.model.states import ResourceState
from clussvc.system.process.cgroups import SERVICE_LEAF, group_of_process
from clussvc.system.process.limits import CPU, MEMORY, limit_problem
from cluster_cli.lab.lab import REPOSITORY
from tests.adapters.resources.conftest import WAIT_S, Driver, alive, read_pid, spec, wait_until

pytestmark = pytest.mark.skipif("CLUSSVC_SYSTEMD" not in os.environ, reason="runs only in script/test-kernels")

UNIT = Path("/sys/fs/cgroup/system.slice/clussvc.service")
STAND_IN = "[Service]\nExecStart=\nExecStart=sleep infinity\nExecReload=true\n"
HOG = "dd if=/dev/zero of=/dev/null bs=200M count=1"
BUSY = "while :; do :; done"
LIMITS = {"MemoryLimit": 20, "CpuLimit": "50%"}
LIMITED = [str(20 << 20), "0", "50000 100000"]
UNLIMITED = ["max", "max", "max 100000"]


def wait(condition, what):
    wait_until(condition, what, limit_s=WAIT_S)


def systemctl(*words):
    return subprocess.run(["systemctl", *words], check=True, stdout=subprocess.PIPE, text=True).stdout


def invocations():
    return systemctl("show", "--property=InvocationID,ActiveState", "clussvc", "monitors-clussvc")


def start_service():
    systemctl("start", "clussvc")
    (UNIT / "cgroup.procs").write_text(str(os.getpid()))


class Program:
    """A shell that runs the commands that it is sent."""

    def __init__(self, driver, directory, **limits):
        self._driver, self._directory = driver, directory
        directory.mkdir(exist_ok=True)
        os.mkfifo(directory / "commands")
        line = shlex.join(["sh", "-c", 'echo $$ >pid; while :; do read -r line <commands; eval "$line"; done'])
        times = {"looks_alive_interval_ms": 2_000, "is_alive_interval_ms": 60_000, "pending_timeout_ms": 120_000}
        values = {"CommandLine": line, "CurrentDirectory": str(directory), **times}
        self._unlimited = spec(directory.name, "Generic Application", group=directory.name, **values)
        self.start(**limits)

    def start(self, **limits):
        (self._directory / "pid").unlink(missing_ok=True)
        self.spec = replace(self._unlimited, private={**self._unlimited.private, **limits}, suspend_ms=600_000)
        report = self._driver.online(self.spec)
        assert ResourceState.ONLINE is report.state, report.detail
        self.pid = read_pid(self._directory / "pid")
        wait(lambda: group_of_process(self.pid).path.is_relative_to(UNIT), "it is in the service's unit")
        self.cgroup = group_of_process(self.pid).path

    def end(self, command, epoch=1):
        self._driver.send(command(resource=self.spec.resource, epoch=epoch))
        self._driver.wait_state(self.spec, ResourceState.OFFLINE)
        wait(lambda: not self.cgroup.exists(), "its processes and its cgroup are gone")

    def run(self, line):
        (self._directory / "commands").write_text(f"{line}\n")

    def limits(self):
        return [(self.cgroup / name).read_text().strip() for name in ("memory.max", "memory.swap.max", "cpu.max")]

    def number(self, file, name):
        return int(dict(line.split() for line in (self.cgroup / file).read_text().splitlines())[name])


@pytest.fixture(scope="module")
def service():
    Path("/opt/clussvc").mkdir()
    Path("/opt/clussvc/current").symlink_to(sys.prefix)
    unit = Path("/etc/systemd/system/clussvc.service")
    unit.write_text((REPOSITORY / "packaging/clussvc.service").read_text() + STAND_IN)
    systemctl("daemon-reload")
    start_service()


@pytest.fixture(scope="module")
def driver(service, tmp_path_factory):
    made = Driver(tmp_path_factory.mktemp("run")).start()
    yield made
    made.stop()


def test_the_memory_limit_kills_and_systemd_leaves_the_units_alone(driver, tmp_path):
    units, neighbour = invocations(), Program(driver, tmp_path / "neighbour")
    program = Program(driver, tmp_path, **LIMITS)
    assert (LIMITED, UNIT / SERVICE_LEAF) == (program.limits(), group_of_process(os.getpid()).path)
    assert ["", ""] == [limit_problem(MEMORY), limit_problem(CPU)]
    assert list(UNIT.with_name("monitors-clussvc.service").glob("clussvc-*/monitor"))

    program.run(HOG)
    wait(lambda: any("out of memory" in event.text for event in driver.received(EventReported)), "a child is killed")
    program.run(f"exec {HOG}")
    assert "SIGKILL, out of memory (MemoryLimit)" in driver.wait_state(program.spec, ResourceState.FAILED).detail

    program.end(TerminateResource)
    assert units == invocations() and alive(neighbour.pid)
    neighbour.end(TakeOffline)


def test_the_cpu_limit_throttles_until_it_is_unset(driver, tmp_path):
    program = Program(driver, tmp_path, CpuLimit="10%")
    program.run(f"({BUSY}) & {BUSY}")
    began_s, used_us = time.monotonic(), program.number("cpu.stat", "usage_usec")
    periods = program.number("cpu.stat", "nr_throttled")
    wait(lambda: program.number("cpu.stat", "nr_throttled") >= periods + 50, "it is throttled")
    assert (program.number("cpu.stat", "usage_usec") - used_us) / 1e6 / (time.monotonic() - began_s) < 0.15

    program.end(TakeOffline)
    program.start()
    assert UNLIMITED == program.limits()
    program.end(TakeOffline)


def test_limits_survive_reloads_of_systemd_and_of_the_unit(driver, tmp_path):
    units, program = invocations(), Program(driver, tmp_path, **LIMITS)
    for command in ("daemon-reload", "reload clussvc", "daemon-reexec", "set-property clussvc MemoryMax=2G"):
        systemctl(*command.split())
        assert LIMITED == program.limits(), command
    assert units == invocations()
    program.end(TakeOffline)


def test_a_limited_program_is_suspended_resumed_and_terminated(driver, tmp_path):
    program = Program(driver, tmp_path, **LIMITS)
    program.run(f"setsid sh -c '{BUSY}' & {BUSY}")

    assert (program.spec.resource,) == driver.suspend(program.spec, budget_ms=40_000).suspended
    assert 1 == program.number("cgroup.events", "frozen")
    assert ResourceState.ONLINE is driver.resume(program.spec).state
    assert (0, LIMITED) == (program.number("cgroup.events", "frozen"), program.limits())

    program.end(TerminateResource, epoch=2)


def test_the_service_restarts_in_place_and_with_a_process_left_in_its_unit(driver, tmp_path):
    """After a restart in place, new monitors start in the leaf. A process that is left, here this one, keeps systemd
    from creating the unit's cgroup anew.
    """
    Program(driver, tmp_path / "first", **LIMITS).end(TakeOffline)
    assert driver.stop()
    later = Driver(tmp_path / "run").start()
    assert LIMITED == Program(later, tmp_path / "second", **LIMITS).limits()
    assert later.stop()
    assert not list(UNIT.glob("clussvc-????????"))

    systemctl("stop", "clussvc")
    assert not (UNIT / "cgroup.subtree_control").read_text().split()
    start_service()

    restarted = Driver(tmp_path / "run").start()
    assert LIMITED == Program(restarted, tmp_path / "third", **LIMITS).limits()
    assert restarted.stop()
