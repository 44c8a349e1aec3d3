"""The service's scheduling priority and locked memory, and its warnings when they are not permitted."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

SAY = """
import os, sys
from clussvc.system.process.priority import reset_priority, raise_priority
print("\\n".join(raise_priority(int(sys.argv[1]))))
print("policy", os.sched_getscheduler(0), os.getpriority(os.PRIO_PROCESS, 0))
reset_priority()
print("policy", os.sched_getscheduler(0), os.getpriority(os.PRIO_PROCESS, 0))
"""

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root, to give privileges up")


def run(lease_ms: int, *before: str) -> list[str]:
    done = subprocess.run(
        [*before, sys.executable, "-c", SAY, str(lease_ms)], capture_output=True, text=True, check=True
    )
    return done.stdout.split("\n")


@needs_root
@pytest.mark.parametrize(("lease_ms", "kind"), [(100, "real-time priority"), (500, "priority over others")])
def test_missing_privileges_are_reported(lease_ms: int, kind: str) -> None:
    """Both warnings name the problem, its consequence and the remedy, and the priority stays unchanged."""
    lines = run(lease_ms, "setpriv", "--bounding-set", "-sys_nice,-sys_resource,-ipc_lock")

    assert f"no {kind}" in lines[0]
    assert "CAP_SYS_NICE" in lines[0]
    assert "memory is not locked" in lines[1]
    assert "CAP_IPC_LOCK" in lines[1]
    assert len(set(lines[2:4])) == 1


@needs_root
@pytest.mark.parametrize(
    ("lease_ms", "taken"), [(100, f"policy {os.SCHED_RR} 0"), (500, f"policy {os.SCHED_OTHER} -10")]
)
def test_priority_is_raised_and_reset(lease_ms: int, taken: str) -> None:
    """Only a short lease gets real-time priority. Monitors run administrators' code and must not inherit it."""
    lines = run(lease_ms, "nice", "-n", "0")
    if "priority (" in lines[0]:
        pytest.skip("this machine permits no priority")

    assert taken in lines
    assert lines[-2] == f"policy {os.SCHED_OTHER} 0"


def test_the_gil_switch_interval_is_short() -> None:
    """With Python's default, three busy threads kept the core waiting for 30 ms each time."""
    code = "import sys; from clussvc.system.process.priority import raise_priority; raise_priority(500)"
    done = subprocess.run(
        [sys.executable, "-c", f"{code}; print(sys.getswitchinterval())"], capture_output=True, text=True, check=True
    )

    assert float(done.stdout) <= 0.001


CHANGE = """
import os, threading
from clussvc.system.process.priority import change_priority, raise_priority
def policies():
    threads = map(int, os.listdir("/proc/self/task"))
    return sorted((os.sched_getscheduler(each), os.getpriority(os.PRIO_PROCESS, each)) for each in threads)
end = threading.Event()
if any("priority" in each for each in raise_priority(500)):
    raise SystemExit(77)
threading.Thread(target=end.wait).start()
def native():
    os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(50))
    ready.set()
    end.wait()
ready = threading.Event()
threading.Thread(target=native).start()
ready.wait()
for lease_ms in (500, 100, 500):
    assert change_priority(lease_ms) == ()
    print(policies())
end.set()
"""


def test_a_changed_lease_changes_the_priority_of_every_thread() -> None:
    """The exception is the heartbeat thread, which always has a higher priority."""
    done = subprocess.run(
        ["nice", "-n", "0", sys.executable, "-c", CHANGE], capture_output=True, text=True, check=False
    )
    if done.returncode == 77:
        pytest.skip("this machine permits no priority")
    ordinary, native = (os.SCHED_OTHER, -10), (os.SCHED_FIFO, -10)
    realtime = (os.SCHED_RR, -10)
    assert done.stderr == ""
    assert done.stdout.splitlines() == [
        str(sorted([ordinary, ordinary, native])),
        str(sorted([realtime, realtime, native])),
        str(sorted([ordinary, ordinary, native])),
    ]


@needs_root
@pytest.mark.skipif(not os.path.exists("/proc/self/autogroup"), reason="this kernel does not group by sessions")
@pytest.mark.parametrize(("shell", "nice"), [('exec "$@"', "-6"), ('"$@"; true', "0")], ids=["its own", "a shell's"])
def test_the_session_gets_priority_only_if_the_service_leads_it(shell: str, nice: str) -> None:
    """A thread's nice value has no effect between sessions."""
    code = (
        "from clussvc.system.process.priority import *; print(raise_priority(500), open('/proc/self/autogroup').read())"
    )
    words = ["sh", "-c", shell, "-", sys.executable, "-c", code]
    said = subprocess.run(words, start_new_session=True, capture_output=True, text=True, check=True).stdout
    if "priority over others" in said:
        pytest.skip("this machine permits no priority")

    assert said.split()[-1] == nice
