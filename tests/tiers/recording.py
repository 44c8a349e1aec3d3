"""Pytest plugin that records results for ``script/test``, keeps the logs of failures, and skips completed files."""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import stat
import subprocess
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from cluster_cli.lab.lab import WaitTimeout
from tests.tiers.results import DIRECTORY_VARIABLE, Outcome, Record, Results, file_of

LOG_SUFFIXES = (".log", ".out", ".jsonl", "stderr", "worker.txt")
lab_directories: list[Path] = []
"""The directories of this process's labs, whose logs are kept when a test fails."""

_RESULTS = pytest.StashKey[Results]()
_FINISHED = pytest.StashKey[list[str]]()


def is_timeout(error: BaseException) -> bool:
    """Return whether a wait expired, and did not do so while cleaning up after a failed check."""
    earlier = error.__context__
    while earlier is not None:
        if isinstance(earlier, AssertionError | pytest.fail.Exception) and not isinstance(earlier, WaitTimeout):
            return False
        earlier = earlier.__context__
    if isinstance(error, ClusterError):
        return error.code == "no-report"
    # Playwright has a TimeoutError of its own.
    return isinstance(error, WaitTimeout | subprocess.TimeoutExpired) or type(error).__name__ == "TimeoutError"


def pytest_configure(config: pytest.Config) -> None:
    if hasattr(config, "workerinput"):
        if "results" in config.workerinput:
            config.stash[_RESULTS] = Results(Path(config.workerinput["results"]))
            config.stash[_FINISHED] = config.workerinput["finished"]
    elif directory := os.environ.pop(DIRECTORY_VARIABLE, ""):
        results = config.stash[_RESULTS] = Results(Path(directory))
        config.stash[_FINISHED] = results.finished_tests()
        config.pluginmanager.register(Recorder(config, results))


def pytest_configure_node(node) -> None:
    stash = node.config.stash
    if _RESULTS in stash:
        node.workerinput.update(results=str(stash[_RESULTS].directory), finished=stash[_FINISHED])


def _without_group(nodeid: str) -> str:
    return re.sub(r"@[\w.]+$", "", nodeid)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leave out the files that an interrupted run has completed."""
    finished = set(config.stash.get(_FINISHED, []))
    open_files = {file_of(item.nodeid) for item in items if _without_group(item.nodeid) not in finished}
    items[:] = [item for item in items if file_of(item.nodeid) in open_files]


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo):
    report = yield
    if report.failed and call.excinfo and _RESULTS in item.config.stash:
        report.timed_out = is_timeout(call.excinfo.value) and not item.get_closest_marker("safety")
        _keep_logs(item, report)
    return report


def _keep_logs(item: pytest.Item, report: pytest.TestReport) -> None:
    kept = item.config.stash[_RESULTS].logs / re.sub(r"\W+", "_", _without_group(item.nodeid))[-200:]
    kept.mkdir(parents=True, exist_ok=True)
    text = "\n".join((report.longreprtext, report.capstdout, report.capstderr))
    (kept / f"{report.when}.txt").write_text(text, errors="replace")
    for directory in filter(None, (*lab_directories, (item.funcargs or {}).get("tmp_path"))):
        for parent, _, names in os.walk(directory):
            for log in (Path(parent, name) for name in names if name.endswith(LOG_SUFFIXES)):
                with contextlib.suppress(OSError):  # The lab is still running, and may delete it.
                    if stat.S_ISREG(log.lstat().st_mode):
                        shutil.copyfile(log, kept / "-".join(log.relative_to(directory.parent).parts))


def _failure_cause(report: pytest.TestReport | pytest.CollectReport) -> str:
    """Return the place and message of a failure, on one line."""
    crash = getattr(report.longrepr, "reprcrash", None)
    cause = f"{os.path.basename(crash.path)}:{crash.lineno}: {crash.message}" if crash else str(report.longrepr)
    return " ".join(cause.split())[:600]


class Recorder:
    """Plugin of the controlling process, which receives the reports of all workers."""

    def __init__(self, config: pytest.Config, results: Results) -> None:
        self._config = config
        self._results = results

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        outcome, reason = Outcome.PASSED, ""
        if report.failed:
            outcome = Outcome.TIMED_OUT if getattr(report, "timed_out", False) else Outcome.FAILED
            reason = _failure_cause(report)
            # pytest itself reports nothing before the last test.
            self._config.get_terminal_writer().line(f"\nFAILED in {report.when}: {report.nodeid} {reason}")
        elif hasattr(report, "wasxfail"):
            outcome, reason = Outcome.SKIPPED, f"expected to fail: {report.wasxfail}"
        elif report.skipped:
            outcome, reason = Outcome.SKIPPED, report.longrepr[2].removeprefix("Skipped: ")
        finished = report.when == "teardown"
        if finished or outcome is not Outcome.PASSED:
            self._results.add(Record(_without_group(report.nodeid), outcome, reason, finished))

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        self.pytest_runtest_logreport(report)
