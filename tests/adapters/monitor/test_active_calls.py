"""Hang detection: a script that holds the GIL is identified, even while other calls are in progress."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import MonitorDied
from clussvc.plugin.monitor_link.active_calls import is_busy
from tests.adapters.resources.conftest import Driver, spec
from tests.waiting import wait_until

ENDLESS = """
import os, re, time
def online(resource):
    pass
def looks_alive(resource):
    if os.path.exists({go!r}):
        re.match("(a*)*b", "a" * 60)  # Takes years, and lets nobody else run.
    return True
def is_alive(resource):
    return True
"""

PATIENT = """
import time
def online(resource):
    pass
def looks_alive(resource):
    time.sleep(0.09)
    return True
def is_alive(resource):
    return True
"""


def test_the_gil_holder_is_identified_by_its_cpu_time(tmp_path: Path) -> None:
    driver = Driver(tmp_path / "run", hang_ms=1_000).start()
    try:
        go = tmp_path / "go"
        (tmp_path / "endless.py").write_text(ENDLESS.format(go=str(go)))
        (tmp_path / "patient.py").write_text(PATIENT)
        for name in ("one", "two"):
            driver.online(spec(name, "Generic Script", ScriptFilepath=str(tmp_path / "patient.py")))
        driver.online(spec("endless", "Generic Script", ScriptFilepath=str(tmp_path / "endless.py")))
        go.touch()

        died = driver.wait(MonitorDied)

        assert ("endless", True) == (died.culprit, died.held), died
        assert "endless" in died.running
    finally:
        driver.finish()


IN_THE_MAIN_THREAD = """
import ctypes, time
@ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p)
def work(_):
    until_s = time.monotonic() + 2.5
    while time.monotonic() < until_s:
        pass
    open({done!r}, "w").close()
    return 0
def online(resource):
    ctypes.pythonapi.Py_AddPendingCall(work, None)
def looks_alive(resource):
    return True
def is_alive(resource):
    return True
"""


def test_a_monitor_that_is_only_busy_is_not_killed(tmp_path: Path) -> None:
    """With 5,000 resources on a loaded machine, killing it would make the node give up all its groups."""
    driver = Driver(tmp_path / "run", hang_ms=1_000).start()
    try:
        monitor, done = driver.host.pid, tmp_path / "done"
        (tmp_path / "busy.py").write_text(IN_THE_MAIN_THREAD.format(done=str(done)))
        driver.online(spec("busy", "Generic Script", ScriptFilepath=str(tmp_path / "busy.py")))
        wait_until(done.exists, "the main thread has done its work")

        assert driver.host.pid == monitor
    finally:
        driver.finish()


@pytest.mark.parametrize(
    ("used", "busy"),
    [
        pytest.param({1: 0.01, 2: 0.04, 3: 0.05, 4: 0.04}, True, id="many threads with little processor"),
        pytest.param({1: 1.9, 2: 0.0}, True, id="the main thread"),
        pytest.param({1: 0.01, 2: 1.9, 3: 0.01}, False, id="one holds the interpreter"),
        pytest.param({1: 0.01, 2: 0.0}, False, id="stopped, or waiting for itself"),
        pytest.param({}, False, id="gone"),
    ],
)
def test_busy_is_distinguished_from_hung(used, busy) -> None:
    assert is_busy(1, {1: 7.0}, {thread: each + (7.0 if thread == 1 else 0) for thread, each in used.items()}) is busy


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can mount a file system")
@pytest.mark.parametrize("steps", ["calls = ActiveCalls(path); fill()", "fill(); calls = ActiveCalls(path)"])
def test_a_full_disk_does_not_kill_the_monitor(tmp_path, steps):
    program = f"""
import os
from clussvc.plugin.monitor_link.active_calls import ActiveCalls
assert 0 == os.system("mount -t tmpfs -o size=64k none {tmp_path}")
path, fill = "{tmp_path}/calls", lambda: os.system("cat /dev/zero >{tmp_path}/fill")
{steps}
calls.erase(calls.write("resource"))
"""

    assert 0 == subprocess.run(["unshare", "--mount", sys.executable, "-c", program], check=False).returncode
