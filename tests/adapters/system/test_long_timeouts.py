"""Waits whose limit is longer than poll(2) accepts. A timeout property may be up to 2^32 - 1 ms."""

from __future__ import annotations

import os
import subprocess

from clussvc.monitor.process.spawner import ManagedProcess
from clussvc.system.process.programs import communicate

LIMIT_MS = 2**32 - 1


def test_the_output_of_a_program_is_collected() -> None:
    with subprocess.Popen(["echo", "done"], stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        assert communicate(process, LIMIT_MS, 100) == (b"done\n", b"")


def test_the_process_of_a_resource_is_awaited() -> None:
    with subprocess.Popen(["sleep", "0.2"]) as popen:
        process = ManagedProcess(popen.pid, ["sleep"])
        try:
            assert process.wait(LIMIT_MS) == 0
        finally:
            os.close(process.pidfd)
