"""Releasing real processes that are slow to exit, have data left to send, or have no working monitor."""

from __future__ import annotations

import contextlib
import os
import shlex
import signal
import socket
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.groups.resources.monitor_session import ResourcesReleased
from clussvc.model.monitor_messages import (
    BringOnline,
    DeadmanFired,
    LeaseExtended,
    MonitorDied,
    OpenResource,
    TerminateEverything,
    TerminateResource,
)
from clussvc.model.settings import auto_timing
from clussvc.model.states import ResourceState
from clussvc.monitor.client import leftovers
from clussvc.monitor.client.leftovers import Leftovers, release_leftovers
from clussvc.monitor.failsafe.dirty_marker import mark_dirty
from clussvc.monitor.failsafe.undo_log import UndoLog, UndoRecord
from clussvc.plugin.monitor_link.connection import MonitorClient, OutsideRelease
from clussvc.service.workers.health_probe import count_processes
from clussvc.system.process import cgroups, exiting
from clussvc.system.process.tree import kill_all, started_at
from clussvc.system.storage.mounts import mounts
from clussvc.system.syscalls import boottime_ms
from tests.adapters.monitor import without_workers
from tests.adapters.resources.conftest import WAIT_S, Driver, alive, read_pid, spec, wait_until
from tests.adapters.resources.suspending import BUDGET_MS, Counter, needs_freezer, suspendable
from tests.unit.state.world import three_nodes

pytestmark = needs_freezer

# Mapping the same pages many times makes an exit as slow as that of a large process, without needing the memory.
LARGE = """
import ctypes, mmap, os, sys, time
output = open(sys.argv[1], "w")
memory = ctypes.CDLL(None).memfd_create(b"pages", 0)  # conda-forge's Python lacks os.memfd_create.
os.posix_fallocate(memory, 0, 1 << 26)
maps = [mmap.mmap(memory, 1 << 26, mmap.MAP_SHARED | mmap.MAP_POPULATE) for _ in range(150)]
print(flush=True)
time.sleep(600)
"""

# The peer does not read, so most of the data stays in the sender's queue.
SENDER = """
import socket, sys, time
connection = socket.create_connection(("127.0.0.1", int(sys.argv[1])))
connection.setblocking(False)
open(sys.argv[2], "w").write(str(connection.send(bytes(200_000))))
time.sleep(600)
"""


@pytest.mark.parametrize("shared", [False, True])
def test_a_process_that_only_frees_memory_counts_as_gone_unless_it_can_write_to_shared_storage(
    tmp_path, monkeypatch, shared
):
    monkeypatch.setattr(exiting, "SHARED_FILE_SYSTEMS", {mount.kind for mount in mounts() if shared})
    processes, verdicts = exiting.ExitingProcesses(), []

    def is_harmless(process):
        verdicts.append(processes.is_harmless(process))
        return verdicts[-1]

    with subprocess.Popen([sys.executable, "-SIc", LARGE, tmp_path / "file"], stdout=subprocess.PIPE) as large:
        large.stdout.readline()
        assert kill_all(lambda _: {large.pid}, 60_000, is_harmless=is_harmless) == ()
        assert (False, not shared) == (verdicts[0], verdicts[-1])
        processes.wait()
        assert started_at(large.pid) is None


def test_a_kernel_thread_does_not_keep_a_cgroup_from_counting_as_frozen(tmp_path, monkeypatch):
    """The files imitate an older kernel. The user thread is really frozen."""
    real = cgroups.ControlGroup(cgroups.own_group().path / f"clussvc-test-{os.getpid()}")
    monkeypatch.setattr(cgroups, "is_kernel_thread", lambda thread: thread == os.getpid())
    real.make()
    with subprocess.Popen(["sleep", "600"]) as guest:
        try:
            for name, text in {"events": "frozen 0", "freeze": "1", "threads": f"{os.getpid()} {guest.pid}"}.items():
                (tmp_path / f"cgroup.{name}").write_text(text)
            assert real.add(guest.pid)
            assert not cgroups.ControlGroup(tmp_path).frozen()
            real.freeze()
            wait_until(cgroups.ControlGroup(tmp_path).frozen, "the cgroup counts as frozen")
        finally:
            guest.kill()
            real.remove(10_000)


@contextlib.contextmanager
def sending(driver: Driver, folder: Path, suspend_ms: int = 0):
    """Yield a resource with queued data, the peer's socket, and the number of bytes that the resource has written."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 8_192)
        server.settimeout(WAIT_S)
        (folder / "send.py").write_text(SENDER)
        argv = map(str, (sys.executable, "-SI", folder / "send.py", server.getsockname()[1], folder / "written"))
        app = suspendable(spec("sender", "Generic Application", CommandLine=shlex.join(argv)), suspend_ms)
        assert ResourceState.ONLINE is driver.online(app).state
        with server.accept()[0] as peer:
            peer.settimeout(WAIT_S)
            yield app, peer, read_pid(folder / "written")


def receive(peer: socket.socket, count: int) -> int:
    """Return how many of ``count`` bytes arrive before a reset, the end or the timeout."""
    received = 0
    with contextlib.suppress(ConnectionResetError, TimeoutError):
        while received < count and (chunk := peer.recv(count)):
            received += len(chunk)
    return received


def test_the_service_counts_the_processes_that_a_release_would_have_to_stop(driver: Driver, tmp_path: Path):
    config, counter = three_nodes().config, Counter(tmp_path)
    auto = replace(config, timing=auto_timing(500))
    run_dir = driver.directory.parent
    mark_dirty(run_dir, driver.directory.name)
    before = count_processes(auto, run_dir)
    driver.online(counter.application())
    counter.wait_counting()

    wait_until(lambda: count_processes(auto, run_dir) >= before + 2, "both processes are counted")
    assert count_processes(config, run_dir) == 0


def test_a_terminated_process_does_not_send_its_queued_data(driver: Driver, tmp_path: Path):
    with sending(driver, tmp_path) as (_, peer, written):
        driver.expire_lease()
        driver.wait(DeadmanFired)
        assert receive(peer, written) < written


@pytest.mark.parametrize("resumes", [True, False])
def test_a_suspended_process_sends_its_queued_data_only_if_it_resumes(driver: Driver, tmp_path: Path, resumes):
    with sending(driver, tmp_path, 600_000) as (app, peer, written):
        assert driver.suspend(app, budget_ms=BUDGET_MS).suspended
        peer.settimeout(0.3)
        left = written - receive(peer, written)
        assert left
        peer.settimeout(WAIT_S)
        if resumes:
            driver.resume(app)
            assert left == receive(peer, left)
        else:
            driver.send(TerminateResource(resource=app.resource, epoch=1))
            with pytest.raises(ConnectionResetError):
                peer.recv(1)


@pytest.fixture
def guarded(tmp_path: Path, monkeypatch):
    """A monitor whose client acts as the service's does. The ordinary detection of hangs is out of reach."""
    monkeypatch.setattr(leftovers, "KILL_TIMEOUT_MS", BUDGET_MS)
    driver = Driver(tmp_path / "run")
    report = driver._reports.put
    driver.host = MonitorClient(
        without_workers.COMMAND,
        driver.directory,
        report,
        hang_ms=3_600_000,
        release=OutsideRelease(make_harmless=release_leftovers, report=report),
    )
    yield driver.start()
    driver.finish()


def demand_release(driver: Driver) -> None:
    driver.send(LeaseExtended(until_ms=boottime_ms() + 600_000, budget_ms=300))
    driver.send(TerminateEverything(ticket=2, why="test"))


@pytest.mark.parametrize("fault", [signal.SIGSTOP, signal.SIGKILL])
def test_the_service_releases_the_resources_of_a_failed_monitor(guarded: Driver, tmp_path: Path, fault):
    counter = Counter(tmp_path)
    guarded.online(counter.application())
    counter.wait_counting()
    with sending(guarded, tmp_path) as (_, peer, written):
        assert {"app", "sender"} == Leftovers(guarded.directory).running()
        os.kill(guarded.host.pid, fault)
        demand_release(guarded)

        guarded.wait(MonitorDied)
        guarded.wait(ResourcesReleased)
        assert not alive(counter.pid)
        assert receive(peer, written) < written


@pytest.mark.parametrize("hang", ["re.match('(a*)*b', 'a' * 99)", "ctypes.PyDLL(None).sleep(600)"])
def test_a_monitor_whose_resource_holds_the_interpreter_is_killed_in_a_release(guarded: Driver, tmp_path: Path, hang):
    (script := tmp_path / "hang.py").write_text(
        "import ctypes, re\n"
        "def is_alive(resource): return False\n"
        "looks_alive = is_alive\n"
        f"def online(resource): ctypes.PyDLL(None).mkdir(b'{tmp_path}/hangs', 0o700); {hang}\n"
    )
    resource = spec("hang", "Generic Script", ScriptFilepath=str(script))
    guarded.send(OpenResource(spec=resource))
    guarded.send(BringOnline(resource=resource.resource, epoch=1))
    wait_until((tmp_path / "hangs").exists, "the script hangs")
    demand_release(guarded)

    assert "had to be stopped" in guarded.wait(MonitorDied).why


def test_a_change_that_only_a_monitor_can_undo_is_not_harmless(tmp_path: Path):
    assert Leftovers(tmp_path).release()
    UndoLog(tmp_path).write(UndoRecord(resource="disk", type="Physical Disk", made={}))
    assert not Leftovers(tmp_path).release()
