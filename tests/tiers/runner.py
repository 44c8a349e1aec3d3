"""Execution of suites: one after another, with one repeat after a timeout, and continuing after an interruption."""

from __future__ import annotations

import json
import os
import random
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path

import pytest

from tests.tiers.results import DIRECTORY_VARIABLE, Outcome, Record, Results
from tests.tiers.suites import SEED_VARIABLE, Suite

REPEATED_FILES_MAX = 3
"""Timeouts in more files of one suite are no accident, so none of them is repeated."""


class SuiteRun:
    """One suite in one run of ``script/test``. All its state is in its directory."""

    def __init__(self, suite: Suite, directory: Path, arguments: Sequence[str] = ()) -> None:
        self.suite = suite
        self.first = Results(directory)
        self.repeat = Results(directory / "repeat")
        self.arguments = arguments
        self._state_file = directory / "state.json"
        self._state = {"seconds": 0.0, "exit_code": None, "finished": False, "seed": None}
        if self._state_file.exists():
            self._state = json.loads(self._state_file.read_text())

    @property
    def seconds(self) -> float:
        return self._state["seconds"]

    @property
    def seed(self) -> int | None:
        return self._state["seed"]

    @property
    def is_due(self) -> bool:
        return not self._state["finished"] and not self.lacks_root

    @property
    def lacks_root(self) -> bool:
        return self.suite.needs_root and os.geteuid() != 0

    def records(self) -> list[Record]:
        """Return the final record of each test. A repeat replaces a timeout, and can add failures."""
        final = self.first.worst()
        for test, record in self.repeat.worst().items():
            if record.outcome is not Outcome.SKIPPED:
                final[test] = record
        return list(final.values())

    @property
    def verdict(self) -> str:
        if self.lacks_root:
            return "skipped"
        outcomes = {record.outcome for record in self.records()}
        if outcomes & {Outcome.FAILED, Outcome.TIMED_OUT}:
            return "FAILED"
        if not self._state["finished"]:
            return "unfinished"
        if self._state["exit_code"]:
            return "FAILED"
        return "skipped" if outcomes == {Outcome.SKIPPED} else "passed"

    def run(self) -> None:
        print(f"\n=== {self.suite.name}: {self.suite.contents}", flush=True)
        if self._state["exit_code"] is None:
            if not self.suite.records_tests:
                self._state["seconds"] = 0.0  # It starts from the beginning after an interruption.
            if self.suite.is_sweep:
                self._state["seed"] = _draw_seed()
            self._save(exit_code=self._execute(self._command(), self.first))
        files = self.first.files_to_repeat()
        ran_to_its_end = self._state["exit_code"] in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED)
        if self.suite.has_deadlines and ran_to_its_end and 0 < len(files) <= REPEATED_FILES_MAX and not self.arguments:
            print(f"\n=== {self.suite.name}: repeating alone after a timeout: {' '.join(files)}", flush=True)
            self._save(exit_code=self._execute(self._pytest(1, files), self.repeat))
        self._save(finished=True)

    def _command(self) -> list[str]:
        if self.suite.is_sweep and not self.arguments:
            return [*self.suite.script, "--minutes", f"{self.suite.minutes:g}"]
        if self.suite.script:
            return [*self.suite.script, *(self.arguments or self.suite.script_defaults)]
        return self._pytest(self.suite.workers, self.arguments)

    def _pytest(self, workers: int, arguments: Sequence[str]) -> list[str]:
        options = ["-q", "-rN", "-p", "no:cacheprovider", f"--suite={self.suite.name}", f"-n{workers}"]
        return [sys.executable, "-m", "pytest", *options, *arguments]

    def _execute(self, command: list[str], results: Results) -> int:
        results.directory.mkdir(parents=True, exist_ok=True)
        environment = dict(os.environ)
        if self.suite.records_tests:
            environment[DIRECTORY_VARIABLE] = str(results.directory)
        if self.suite.is_sweep:
            environment[SEED_VARIABLE] = str(self.seed)
        started_s = time.monotonic()
        try:
            exit_code = _call(command, environment)
        finally:
            self._save(seconds=self.seconds + time.monotonic() - started_s)
        nothing_was_left = exit_code == pytest.ExitCode.NO_TESTS_COLLECTED and results.finished_tests()
        return 0 if nothing_was_left else exit_code

    def _save(self, **changes: object) -> None:
        self._state.update(changes)
        new_file = self._state_file.with_suffix(".new")
        new_file.write_text(json.dumps(self._state))
        new_file.replace(self._state_file)


def _draw_seed() -> int:
    chosen = os.environ.get(SEED_VARIABLE)
    if not chosen:
        return random.SystemRandom().randrange(1, 2**31)
    if not chosen.isdecimal():
        raise SystemExit(f"test: {SEED_VARIABLE} is {chosen!r}; set it to a number or unset it")
    return int(chosen)


def _call(command: list[str], environment: dict[str, str]) -> int:
    """Run a command in its own session. Pass an interruption on to it, and let it clean up."""
    bound = ["setpriv", "--pdeathsig", "INT", *command]
    with subprocess.Popen(bound, env=environment, start_new_session=True) as process:
        try:
            return process.wait()
        except KeyboardInterrupt:
            os.killpg(process.pid, signal.SIGINT)
            process.wait()
            raise


def run_suites(
    suites: Sequence[Suite],
    directory: Path,
    arguments: Sequence[str],
    resume_key: str,
    on_finished: Callable[[SuiteRun], None] | None = None,
) -> list[SuiteRun]:
    """Run the suites. An interrupted run in ``directory`` continues if it had the same ``resume_key``."""
    unfinished = directory / "unfinished"
    if unfinished.exists() and unfinished.read_text() == resume_key:
        print("Continuing the interrupted run. Add --restart to start from the beginning.", flush=True)
    else:
        if directory.exists():
            shutil.rmtree(directory)
        directory.mkdir(parents=True)
        unfinished.write_text(resume_key)
    runs = [SuiteRun(suite, directory / suite.name, arguments) for suite in suites]
    try:
        for run in runs:
            if run.is_due:
                run.run()
                if on_finished:
                    on_finished(run)
    except KeyboardInterrupt:
        print("\nInterrupted. The same command continues from here, unless the source changes.")
    else:
        unfinished.unlink()
    return runs
