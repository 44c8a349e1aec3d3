"""A monitor that is starved is not killed as hung, and overload does not turn into timeouts."""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import OpenResource, TakeOffline
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.plugin.monitor_link.connection import PINGS_PER_HANG
from clussvc.system.process import threads
from clussvc.system.process.limits import CPU, own_v1_group
from clussvc.system.process.threads import sample_threads
from tests.adapters.resources.conftest import Driver, spec
from tests.adapters.resources.types.script.test_generic_script import script
from tests.waiting import wait_until

OVERLOADED = """
from clussvc.service import monitor_main
from clussvc.system.process import load
load._starvation = load.Starvation(lambda: 10_000)
monitor_main.main()
"""


@pytest.fixture
def overloaded(tmp_path: Path) -> Iterator[Driver]:
    """A monitor to which the machine seems to be overloaded."""
    driver = Driver(tmp_path / "run", command=(sys.executable, "-c", OVERLOADED)).start()
    yield driver
    driver.finish()


@contextlib.contextmanager
def starved(pid: int) -> Iterator[None]:
    """Give a process the lowest priority, on the one processor of some busy ones."""
    processor = {max(os.sched_getaffinity(0))}
    with contextlib.suppress(OSError):
        Path(f"/proc/{pid}/autogroup").write_text("19")
    with contextlib.ExitStack() as stack:
        for _ in range(2):
            busy = stack.enter_context(subprocess.Popen(["sh", "-c", "while :; do :; done"]))
            stack.callback(busy.kill)
            os.sched_setaffinity(busy.pid, processor)
        for thread in sample_threads(pid):
            os.sched_setaffinity(thread, processor)
            os.sched_setscheduler(thread, os.SCHED_IDLE, os.sched_param(0))
        yield
        for thread in sample_threads(pid):
            with contextlib.suppress(OSError):
                os.sched_setscheduler(thread, os.SCHED_OTHER, os.sched_param(0))
                Path(f"/proc/{pid}/autogroup").write_text("0")


def test_a_starved_monitor_is_not_killed(tmp_path: Path) -> None:
    driver = Driver(tmp_path / "run", hang_ms=400).start()
    try:
        monitor = driver.host.pid
        with starved(monitor):
            for number in range(1_000):
                driver.send(OpenResource(spec=spec(f"r{number}", "Generic Application", CommandLine="sleep 99")))
            current = driver.host._current
            wait_until(lambda: current._unanswered > 2 * PINGS_PER_HANG + 1 or driver.host.pid != monitor)

        assert driver.host.pid == monitor
    finally:
        driver.finish()


def test_a_thread_that_exits_does_not_shorten_a_sample(monkeypatch: pytest.MonkeyPatch) -> None:
    own = threads.entries(f"/proc/{os.getpid()}/task")
    monkeypatch.setattr(threads, "entries", lambda directory: [f"{directory}/0", *own])

    assert sample_threads(os.getpid())[threading.get_native_id()].is_runnable


def test_a_slow_start_does_not_time_out(overloaded: Driver, tmp_path: Path) -> None:
    path = script(tmp_path, "import time\ndef online(resource):\n    time.sleep(1.5)\n")
    slow = spec("slow", "Generic Script", ScriptFilepath=path, pending_timeout_ms=1_000)

    assert overloaded.online(slow).state is ResourceState.ONLINE


def test_a_start_that_hangs_still_times_out(overloaded: Driver, tmp_path: Path) -> None:
    path = script(tmp_path, "import time\ndef online(resource):\n    time.sleep(600)\n")
    hung = spec("hung", "Generic Script", ScriptFilepath=path, pending_timeout_ms=200)

    assert overloaded.online(hung).state is ResourceState.FAILED


def test_a_slow_readiness_check_passes(overloaded: Driver) -> None:
    limits = {"CheckTimeout": 1_000, "StartTimeout": 1}
    app = spec("app", "Generic Application", CommandLine="sleep 99", ReadinessCheck="sleep 1.5", **limits)

    assert overloaded.online(app).state is ResourceState.ONLINE


def test_a_program_that_stops_slowly_is_not_killed(overloaded: Driver, tmp_path: Path) -> None:
    ready, stopped = tmp_path / "ready", tmp_path / "stopped"
    program = f"sh -c 'trap \"sleep 1.5; touch {stopped}; exit\" TERM; touch {ready}; while :; do sleep 0.1; done'"
    app = spec("app", "Generic Application", CommandLine=program, StopTimeout=1)
    overloaded.online(app)
    wait_until(ready.exists)
    overloaded.send(TakeOffline(resource=app.resource, epoch=1, reason=StateChangeReason.ADMINISTRATOR))
    overloaded.wait_state(app, ResourceState.OFFLINE)

    assert stopped.exists()


def test_the_last_step_of_a_slow_stop_has_time_left(overloaded: Driver, tmp_path: Path) -> None:
    left = tmp_path / "left"
    path = script(
        tmp_path,
        "import pathlib, time\ndef online(resource):\n    pass\ndef offline(resource):\n    time.sleep(2)\n"
        f"    pathlib.Path({str(left)!r}).write_text(str(resource.stop_left_ms()))\n",
    )
    slow = spec("slow", "Generic Script", ScriptFilepath=path, pending_timeout_ms=10_000)
    overloaded.online(slow)
    overloaded.send(TakeOffline(resource=slow.resource, epoch=1, reason=StateChangeReason.ADMINISTRATOR))
    overloaded.wait_state(slow, ResourceState.OFFLINE)

    assert int(left.read_text()) > 8_000


THROTTLED = """
import pathlib, sys
from clussvc.system.process import load
pathlib.Path(sys.argv[1], "cgroup.procs").write_text("0")
load._starvation = load.Starvation(runnable=lambda: 0)
while load.starved_ms() < 500:
    pass
"""


def test_time_is_lost_to_the_quota_of_an_ancestor() -> None:
    own = own_v1_group(CPU)
    if own is None or not os.access(own, os.W_OK):
        pytest.skip("needs a writable CPU controller of cgroup v1")
    limited = own / f"clussvc-test-{os.getpid()}"
    with contextlib.ExitStack() as stack:
        for group in (limited, limited / "service"):
            group.mkdir()
            stack.callback(group.rmdir)
        (limited / "cpu.cfs_quota_us").write_text("5000")

        subprocess.run([sys.executable, "-c", THROTTLED, limited / "service"], timeout=60, check=True)
