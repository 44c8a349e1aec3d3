"""Helpers for tests of suspension: a counter that shows whether processes run, and suspendable resources."""

from __future__ import annotations

import shlex
import sys
import time
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import ResourceSpec
from clussvc.system.process.cgroups import freezer_problem
from tests.adapters.resources.conftest import alive, read_pid, spec, wait_until

needs_freezer = pytest.mark.skipif(bool(freezer_problem()), reason="needs root and the cgroup v2 freezer")
BUDGET_MS = 40_000
"""A release budget that a busy machine meets."""

# The counting process is a child, which the death of the monitor does not kill. It counts once more on SIGTERM.
_COUNT = """
import os, signal, sys, time
if os.fork():
    os.wait()
    sys.exit(1)
out = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT | os.O_APPEND)
signal.signal(signal.SIGTERM, lambda *_: (os.write(out, b"t"), os._exit(0)))
open(sys.argv[2], "w").write(str(os.getpid()))
while True:
    os.write(out, b".")
    time.sleep(0.005)
"""


class Counter:
    """A program that appends to a file every 5 ms, and so at once whenever it is thawed."""

    def __init__(self, folder: Path, name: str = "app", *, output: Path | None = None) -> None:
        self.path, self._pid_file = output or folder / f"{name}.count", folder / f"{name}.pid"
        (program := folder / "count.py").write_text(_COUNT)
        self.argv = [sys.executable, "-SI", str(program), str(self.path), str(self._pid_file)]
        self.name = name

    def application(self, *, group: str = "g", suspend_ms: int = 600_000) -> ResourceSpec:
        """Return a Generic Application that runs the counter."""
        made = spec(self.name, "Generic Application", group=group, CommandLine=shlex.join(self.argv))
        return suspendable(made, suspend_ms)

    @property
    def pid(self) -> int:
        return read_pid(self._pid_file)

    @property
    def value(self) -> int:
        return self.path.stat().st_size if self.path.exists() else 0

    def wait_counting(self) -> None:
        before = self.value
        wait_until(lambda: self.value > before, f"{self.name} counts")

    def frozen_value(self) -> int:
        """Check that the process exists and does not count, and return the count."""
        before = self.value
        time.sleep(0.05)
        assert (True, before) == (alive(self.pid), self.value)
        return before

    def assert_killed_at(self, value: int) -> None:
        """Check that the process is gone and never counted beyond ``value``."""
        assert (False, value) == (alive(self.pid), self.value)


def suspendable(resource: ResourceSpec, suspend_ms: int = 600_000) -> ResourceSpec:
    return replace(resource, suspend_ms=suspend_ms)
