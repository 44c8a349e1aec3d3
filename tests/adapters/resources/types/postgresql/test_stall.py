"""The warning about the build of a replica that makes no progress."""

from __future__ import annotations

import signal
import subprocess

from clussvc.resources.types.postgresql.replication.stall import STALLED_AFTER_S, StallWatch, Step
from clussvc.system.process.procfs import describe_state
from tests.waiting import wait_until


class Watch(StallWatch):
    def __init__(self):
        self.now_s = 0.0
        super().__init__(lambda: self.now_s)

    def check_later(self):
        self.now_s += STALLED_AFTER_S
        return self.check()


def test_a_step_that_does_not_end_is_named():
    watch = Watch()
    assert ["", ""] == [watch.check_later(), watch.check_later()]

    for _ in range(2):
        watch.step = Step("asking the primary")
        assert "" == watch.check_later()
        assert watch.check_later().endswith("no progress for over 60 s while asking the primary")


def test_a_copy_stalls_only_while_its_processes_write_nothing():
    watch, pipe = Watch(), subprocess.PIPE
    with subprocess.Popen(["cat"], stdin=pipe, stdout=pipe, bufsize=0, start_new_session=True) as copy:
        try:
            watch.step = Step("copying", copy.pid, lambda: "a remark")
            for _ in range(2):
                copy.send_signal(signal.SIGCONT)
                copy.stdin.write(b"x")
                copy.stdout.read(1)
                copy.send_signal(signal.SIGSTOP)
                wait_until(lambda: describe_state(copy.pid) == "stopped", "it has stopped")

                assert "" == watch.check_later()
                assert watch.check_later().endswith(f"while copying; cat (process {copy.pid}) is stopped; a remark")
        finally:
            copy.kill()
