"""Calls that are aborted at each step of running a program.

The scenarios run in processes of their own, because an abort can leak descriptors and half-built objects.
"""

import itertools
import os
import subprocess
import sys
from pathlib import Path
from unittest.mock import Mock

import pytest

from clussvc.model.monitor_messages import ResourceSpec
from clussvc.model.states import StateChangeReason
from clussvc.monitor.calls.workers import Call, CallKind, CallPool
from clussvc.monitor.failsafe.deadman import StartGate
from clussvc.monitor.failsafe.undo_log import UndoLog
from clussvc.monitor.handle.resource_handle import ResourceHandle
from clussvc.monitor.handle.sink import HandleSink
from clussvc.monitor.process.cgroups import MonitorCgroups
from clussvc.monitor.process.outputs import Outputs
from clussvc.monitor.process.spawner import Spawner
from clussvc.monitor.process.tags import ProcessTags
from clussvc.plugin.monitor_link.active_calls import ActiveCalls
from clussvc.system.process.programs import run_tool
from clussvc.system.process.tree import children_of_thread
from tests.waiting import LIMIT_S, wait_until


def aborts(pool, action):
    """Run ``action`` as a call repeatedly, aborting it one step later each time, and yield after each abort.

    Fail if a call hangs or closes a descriptor twice. In a monitor, another thread may have reused the number.
    """
    closed_twice, close = [], os.close

    def checked_close(number):
        try:
            close(number)
        except OSError:
            closed_twice.append(number)
            raise

    os.close = checked_close
    for last in itertools.count():

        def work(last=last):
            steps, call = itertools.count(), pool.current()

            def strike(frame, event, _):
                is_step = event in ("call", "c_return") and frame.f_code is not work.__code__
                if is_step and next(steps) >= last and not call._lock.locked():
                    call.abort()

            try:
                sys.setprofile(strike)
                action()
            finally:
                sys.setprofile(None)

        call = pool.submit(Call(CallKind.POLL, None, work, 1_000))
        assert call.finished.wait(LIMIT_S), f"the call hangs after an abort at step {last}"
        if not call.aborted:
            assert last, "it was never aborted"
            return
        yield last
        assert [] == closed_twice, f"closed twice after an abort at step {last}"


def command_of_a_resource(directory, pool):
    """The expiry of the lease aborts a health check, and then reaps the processes of its resource."""
    gate, tags = StartGate(), ProcessTags()
    spawner = Spawner(gate.lock, tags, lambda: None)
    spawner.start()
    spec = ResourceSpec(resource="r", name="r", type="t", group="g", group_name="g")
    handle = ResourceHandle(
        spec,
        run_folder=directory,
        sink=Mock(HandleSink),
        gate=gate,
        spawner=spawner,
        pool=pool,
        undo_log=UndoLog(directory),
        cgroups=MonitorCgroups(directory, tags),
        outputs=Outputs(directory),
    )
    handle.begin_run(spec, gate.permit(), StateChangeReason.UNKNOWN)

    def is_reaped():
        handle.reap_exited()
        return not handle.tracked()

    for step in aborts(pool, lambda: handle.run(["/bin/true"])):
        wait_until(is_reaped, f"the process is reaped after an abort at step {step}")
        assert set() == children_of_thread(spawner._thread.native_id), f"a process is lost at step {step}"


def subprocess_of_a_script(directory, pool):
    for _ in aborts(pool, lambda: run_tool(["/bin/true"], LIMIT_S)):
        pass


@pytest.mark.parametrize("scenario", [command_of_a_resource, subprocess_of_a_script])
def test_an_abort_at_any_step_leaves_the_monitor_intact(scenario, tmp_path):
    command = [sys.executable, "-m", __name__, scenario.__name__, str(tmp_path)]

    done = subprocess.run(command, cwd=Path(__file__).parents[3], capture_output=True, text=True, check=False)

    assert 0 == done.returncode, done.stderr[-3000:]


if __name__ == "__main__":
    run_directory = Path(sys.argv[2])
    globals()[sys.argv[1]](run_directory, CallPool(lambda *_: None, ActiveCalls(run_directory / "calls")))
