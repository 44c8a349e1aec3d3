"""The decision whether a run was a whole pass of its suite, and may be recorded."""

from __future__ import annotations

import os
import subprocess
from datetime import UTC, datetime

from tests.tiers import passes
from tests.tiers.results import Outcome
from tests.tiers.runner import SuiteRun
from tests.tiers.source import Source, is_still_committed
from tests.tiers.suites import SEED_VARIABLE, Suite

NARROWING_VARIABLES = ("PYTEST_ADDOPTS", "CLUSSVC_TESTS", "CLUSSVC_TEST_DIST", SEED_VARIABLE)
SWEEP_MINUTES_MIN = 5
SKIPPED_SHARE_MAX = 0.25
"""Every machine skips some tests, such as those for another kernel or another version of a server."""


def _missing_packages(suite: Suite, source: Source) -> list[str]:
    if not suite.packages:
        return []
    command = ["bash", "-ec", f"source script/lib.sh; missing_for_{suite.packages}"]
    return subprocess.check_output(command, cwd=source.root, text=True).split()


def _skipped(run: SuiteRun) -> int:
    return sum(record.outcome is Outcome.SKIPPED for record in run.records())


def objection(run: SuiteRun, source: Source) -> str | None:
    """Return why the run is not a whole pass, if it is not."""
    if run.verdict != "passed":
        return "it did not pass"
    if run.arguments:
        return "it ran with arguments"
    for variable in NARROWING_VARIABLES:
        if os.environ.get(variable):
            return f"{variable} is set"
    if run.suite.is_sweep and run.suite.minutes < SWEEP_MINUTES_MIN:
        return f"its budget was under {SWEEP_MINUTES_MIN} minutes"
    if not is_still_committed(source):
        return "the source has uncommitted changes, changed during the run, or is not a git clone"
    if not run.suite.can_run_whole:
        return "some of its tests need root"
    missing = _missing_packages(run.suite, source)
    if missing:
        return f"these packages are missing: {' '.join(missing)}"
    if _skipped(run) > SKIPPED_SHARE_MAX * len(run.records()):
        return f"{_skipped(run)} of its {len(run.records())} tests were skipped"
    return None


def record(run: SuiteRun, source: Source) -> None:
    """Record the run if it was a whole pass, and print the decision."""
    reason = objection(run, source)
    if reason:
        print(f"{run.suite.name} is not recorded: {reason}.", flush=True)
        return
    entry = passes.Pass(
        suite=run.suite.name,
        commit=source.commit,
        date=datetime.now(UTC).isoformat(timespec="seconds"),
        duration_s=round(run.seconds),
        skipped=_skipped(run) if run.records() else None,
        seed=run.seed,
    )
    try:
        passes.update(source.root, entry)
    except OSError as error:
        print(f"{run.suite.name} is not recorded: {error}.", flush=True)
    else:
        print(f"{run.suite.name} is recorded. Commit {passes.RECORD} and {passes.PAGE}.", flush=True)
