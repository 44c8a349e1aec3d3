"""Runs the parts of a plan, each in its own process, with a time limit and a clean-up."""

from __future__ import annotations

import contextlib
import functools
import json
import math
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from benchmarks.published import results
from benchmarks.published.results import Result, Revision, Row
from benchmarks.support.machine import ROOT, machine
from clussvc.system.process.procfs import environment_of, other_processes
from cluster_cli.lab.cgroups import remove_groups

LANES: Final = 4
"""How many parts of one stage run at the same time."""
LIMIT_FACTOR: Final = 2
LIMIT_MARGIN_S: Final = 60
SHUTDOWN_S: Final = 30
"""How long a part may take to shut its lab down before it is killed."""
POLL_S: Final = 0.1
PRODUCTS: Final = {
    "pacemakerd": "Pacemaker",
    "corosync": "Corosync",
    "keepalived": "keepalived",
    "patroni": "Patroni",
    "etcd": "etcd",
    "psql": "PostgreSQL",
    "mariadbd": "MariaDB",
    "haproxy": "HAProxy",
    "nginx": "nginx",
}
"""The programs whose versions are published."""


class RevisionChanged(Exception):
    """The working tree changed during a run."""


@dataclass(frozen=True, slots=True)
class Part:
    """One product in one benchmark. It is the unit that is saved, limited in time and repeated after a failure."""

    name: str
    expected_s: float
    """Its duration on a quiet machine with two cores."""
    measure: Callable[..., Iterator[Row]]
    """A generator function at the top level of a module. It gets ``rounds`` and the ``arguments``."""
    rounds: int
    arguments: Mapping[str, Any] = field(default_factory=dict)
    programs: tuple[str, ...] = ()
    """What must be installed."""

    @property
    def limit_s(self) -> float:
        return LIMIT_FACTOR * self.expected_s + LIMIT_MARGIN_S


Stage = Sequence[Part]
"""Parts that do not disturb each other, and run side by side."""


def expected_s(stage: Stage) -> float:
    """Return the expected duration of a stage, in which each part takes the first lane that becomes free."""
    lanes_s = [0.0] * LANES
    for part in stage:
        lanes_s[lanes_s.index(min(lanes_s))] += part.expected_s
    return max(lanes_s)


def missing_programs(part: Part) -> list[str]:
    """Return the programs that a part needs and that are not installed."""
    path = os.pathsep.join([str(Path(sys.executable).parent), *os.get_exec_path()])
    return [program for program in part.programs if shutil.which(program, path=path) is None]


@functools.cache
def _version(program: str) -> str:
    option = "-v" if program in ("corosync", "haproxy", "nginx") else "--version"
    completed = subprocess.run([program, option], capture_output=True, text=True, check=False)
    match = re.search(r"\d+(\.\d+)+", completed.stdout + completed.stderr)
    return match[0] if match else "unknown"


def versions(programs: Sequence[str]) -> dict[str, str]:
    """Return the versions of the products among these programs."""
    return {PRODUCTS[program]: _version(program) for program in programs if program in PRODUCTS}


class _Job:
    """The process of a part. Its temporary directory also identifies the processes that it starts."""

    def __init__(self, part: Part, directory: Path, deadline_s: float) -> None:
        self.part = part
        self.started_s = time.monotonic()
        self.deadline_s = min(deadline_s, self.started_s + part.limit_s)
        self.log = directory / f"{part.name}.log"
        self._scratch = Path(tempfile.mkdtemp(prefix="bench-"))
        self._scratch.chmod(0o1777)  # Like /tmp: servers that run as other users write there.
        self._rows = self._scratch / "rows"
        self._rows.touch()
        arguments = json.dumps({"rounds": part.rounds, **part.arguments})
        worker = (sys.executable, "-u", "-m", "benchmarks.published.worker")
        function = (part.measure.__module__, part.measure.__name__)
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "TERM", "--", *worker, *function, arguments, self._rows],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd=ROOT,
                env={**os.environ, "TMPDIR": str(self._scratch)},
                start_new_session=True,
            )

    def problem(self) -> str | None:
        """Return why the part must end, an empty string if it has succeeded, or None while it may continue."""
        if (exit_code := self.process.poll()) is not None:
            return "failed" if exit_code else ""
        return "ran out of time" if time.monotonic() > self.deadline_s else None

    def finish(self) -> list[Row]:
        """Stop the part, remove whatever it has left, and return its rows."""
        self.process.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(SHUTDOWN_S)
        self.process.kill()
        self.process.wait()
        self._kill_descendants()
        rows = [json.loads(line) for line in self._rows.read_text().split("\n")[:-1]]
        remove_groups(self._scratch)
        shutil.rmtree(self._scratch, ignore_errors=True)
        return rows

    def _kill_descendants(self) -> None:
        mark = f"TMPDIR={self._scratch}".encode()
        deadline_s = time.monotonic() + SHUTDOWN_S
        while pids := [pid for pid in other_processes() if mark in environment_of(pid)]:
            assert time.monotonic() < deadline_s, f"the processes {pids} of {self.part.name} cannot be killed"
            for pid in pids:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            time.sleep(POLL_S)


@dataclass(frozen=True, slots=True, kw_only=True)
class Run:
    """The measurements of one revision."""

    root: Path
    revision: Revision
    directory: Path
    deadline_s: float = math.inf
    """The monotonic time after which nothing runs."""

    def measure(self, stages: Sequence[Stage]) -> None:
        """Run the stages in turn and save each part. Raises RevisionChanged rather than save a part of another one."""
        self.directory.mkdir(parents=True, exist_ok=True)
        for stage in stages:
            jobs: list[_Job] = []
            try:
                self._measure_stage(stage, jobs)
            finally:
                for job in jobs:
                    job.finish()

    def _measure_stage(self, stage: Stage, jobs: list[_Job]) -> None:
        waiting = deque(stage)
        while waiting or jobs:
            while waiting and len(jobs) < LANES:
                part = waiting.popleft()
                if obstacle := self._obstacle(part):
                    self._skip(part, obstacle)
                else:
                    jobs.append(_Job(part, self.directory, self.deadline_s))
            time.sleep(POLL_S if jobs else 0)
            for job in list(jobs):
                if (problem := job.problem()) is not None:
                    jobs.remove(job)
                    self._save(job, problem, alone=len(stage) == 1)

    def _obstacle(self, part: Part) -> str:
        if missing := missing_programs(part):
            return f"needs {', '.join(missing)}"
        return "did not fit into the time" if time.monotonic() + part.expected_s > self.deadline_s else ""

    def _skip(self, part: Part, obstacle: str) -> None:
        earlier = results.load(self.directory).get(part.name)
        if earlier is None or not earlier.rows:
            results.save(self.directory, part.name, Result(rows=[], problem=obstacle))
        _report(part, obstacle)

    def _save(self, job: _Job, problem: str, *, alone: bool) -> None:
        rows = job.finish()
        if results.revision_of(self.root) != self.revision:
            raise RevisionChanged(
                f"The working tree is no longer at {self.revision}, so {job.part.name} was discarded."
            )
        result = Result(
            rows=rows,
            problem=problem,
            revision=str(self.revision),
            machine=machine(),
            versions=versions(job.part.programs),
            load=round(os.getloadavg()[0], 1),
            alone=alone,
            took_s=round(time.monotonic() - job.started_s, 1),
        )
        results.save(self.directory, job.part.name, result)
        outcome = f"{problem} after {result.took_s:.0f} s; see {job.log}" if problem else f"{result.took_s:.0f} s"
        _report(job.part, f"{outcome} (rows: {len(rows)}, load: {result.load})")


def _report(part: Part, outcome: str) -> None:
    print(f"{time.strftime('%H:%M:%S')} {part.name}: {outcome}", flush=True)
