"""The reaper: orphans are reaped when they exit, but no caller loses the exit status of its child."""

from __future__ import annotations

from pathlib import Path

from clussvc.model.monitor_messages import TakeOffline
from clussvc.model.states import ResourceState
from tests.adapters.resources.conftest import Driver, spec

ALIVE = """
def looks_alive(resource):
    return True
is_alive = looks_alive
"""

AGENT = """#!/bin/sh
case "$1" in
    start) sleep 1000 > /dev/null 2>&1 &
           echo $! > "$0.pid" ;;
    stop) kill "$(cat "$0.pid")"
          for _ in $(seq 19); do kill -0 "$(cat "$0.pid")" || exit 0; sleep 0.1; done
          exit 1 ;;
esac
"""


def test_an_agent_need_not_wait_for_the_monitor(driver: Driver, tmp_path: Path) -> None:
    """The agent polls its daemon with kill -0, which also succeeds for an unreaped process."""
    agent = tmp_path / "agent"
    agent.write_text(AGENT)
    agent.chmod(0o755)
    script = tmp_path / "script.py"
    for start in ("resource.run", "subprocess.run"):
        script.write_text(f"""{ALIVE}
import subprocess
def online(resource):
    {start}([{str(agent)!r}, "start"])
def offline(resource):
    done = subprocess.run([{str(agent)!r}, "stop"], capture_output=True)
    assert done.returncode == 0, "it waited in vain"
""")
        resource = spec("agent", "Generic Script", ScriptFilepath=str(script))
        assert ResourceState.ONLINE is driver.online(resource).state
        driver.send(TakeOffline(resource=resource.resource, epoch=1))
        assert "" == driver.wait_state(resource, ResourceState.OFFLINE).detail


def test_a_script_does_not_lose_an_exit_status(driver: Driver, tmp_path: Path) -> None:
    """The script waits in another thread than the one that started the process, and that thread has exited."""
    script = tmp_path / "script.py"
    script.write_text(f"""{ALIVE}
import subprocess, threading, time
def online(resource):
    started = []
    def start(session):
        started.append(subprocess.Popen(["sh", "-c", "exit 7"], start_new_session=session))
    for session in (False, True):
        thread = threading.Thread(target=start, args=(session,))
        thread.start()
        thread.join()
    time.sleep(0.5)  # Long enough for a mistake of the monitor.
    assert [7, 7] == [process.wait() for process in started]
""")
    reported = driver.online(spec("s", "Generic Script", ScriptFilepath=str(script)))
    assert ResourceState.ONLINE is reported.state, reported


def test_finished_helpers_do_not_pile_up_while_the_resource_runs(driver: Driver, tmp_path: Path) -> None:
    """A pid stays reserved only while the script could signal it, or while it identifies a session."""
    script = tmp_path / "script.py"
    script.write_text(f"""{ALIVE}
import os
def online(resource):
    def finished(command):
        process = resource.start_process(["sh", "-c", command], essential=False)
        assert process.wait(20_000) == 0
        return process
    held = finished("true")
    leader = finished("sleep 1000 &").pid
    dropped = [finished("true").pid for _ in range(3)]
    finished("true")
    left = [pid for pid in (held.pid, leader, *dropped) if os.path.exists(f"/proc/{{pid}}")]
    assert left == [held.pid, leader], left
""")
    reported = driver.online(spec("s", "Generic Script", ScriptFilepath=str(script)))
    assert ResourceState.ONLINE is reported.state, reported
