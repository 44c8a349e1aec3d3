"""The summary of a run: what it left out, skipped, repeated and failed, and one table."""

from __future__ import annotations

import textwrap
from collections import Counter
from collections.abc import Iterator, Sequence

from tests.tiers.passes import format_duration
from tests.tiers.results import Outcome, Record
from tests.tiers.runner import SuiteRun
from tests.tiers.suites import SEED_VARIABLE, SUITES

WHY_LEFT_OUT = {
    "default": "'script/test' runs them",
    "system": "they take longer, or need root, servers or the git history; 'script/test system' runs them",
    "all": "together they take hours; 'script/test all' or 'script/test SUITE' runs them",
}
FAILURES_SHOWN_MAX = 30
ROW = "{:<21}{:<12}{:>8}{:>8}{:>9}{:>10}{:>9}"


def summary(runs: Sequence[SuiteRun]) -> str:
    lines = []
    for title, entries in (
        ("Suites left out:", list(_left_out(runs))),
        ("Skipped:", [line for run in runs for line in _skipped(run)]),
        ("Repeated once, alone, after a timeout:", [line for run in runs for line in _with_logs(run, _repeated(run))]),
        ("To repeat a sweep with its seed:", [_sweep_command(run) for run in runs if run.seed is not None]),
        ("Failed:", [line for run in runs for line in _failures(run)]),
    ):
        if entries:
            lines += ["", title, *(f"  {entry}" for entry in entries)]
    lines += ["", ROW.format("Suite", "Result", "Passed", "Failed", "Skipped", "Repeated", "Time"), *map(_row, runs)]
    lines.append(ROW.format("total", *[""] * 5, format_duration(sum(run.seconds for run in runs))))
    return "\n".join(lines)


def _left_out(runs: Sequence[SuiteRun]) -> Iterator[str]:
    selected = {run.suite.name for run in runs}
    for tier, why in WHY_LEFT_OUT.items():
        names = [suite.name for suite in SUITES if suite.tier == tier and suite.name not in selected]
        if names:
            yield from textwrap.wrap(f"{', '.join(names)}: {why}.", 110, subsequent_indent="  ", break_on_hyphens=False)


def _sweep_command(run: SuiteRun) -> str:
    arguments = " ".join(run.arguments) or f"--minutes {run.suite.minutes:g}"
    return f"{SEED_VARIABLE}={run.seed} script/test {run.suite.name} {arguments}"


def _skipped(run: SuiteRun) -> Iterator[str]:
    if run.lacks_root:
        yield f"{run.suite.name}: the whole suite needs root"
    reasons = Counter(record.reason for record in run.records() if record.outcome is Outcome.SKIPPED)
    for reason, count in reasons.most_common():
        yield f"{run.suite.name} ({count}): {reason}"


def _repeated(run: SuiteRun) -> list[Record]:
    again = run.repeat.worst()
    return [first for test, first in run.first.worst().items() if first.outcome is Outcome.TIMED_OUT and test in again]


def _failed(run: SuiteRun) -> list[Record]:
    return [record for record in run.records() if record.outcome >= Outcome.TIMED_OUT]


def _failures(run: SuiteRun) -> Iterator[str]:
    failed = _failed(run)
    if run.verdict == "FAILED" and not failed:
        yield f"{run.suite.name}: its command failed; see the output after '=== {run.suite.name}'."
    yield from _with_logs(run, failed)


def _with_logs(run: SuiteRun, records: list[Record]) -> Iterator[str]:
    for record in records[:FAILURES_SHOWN_MAX]:
        yield f"{record.test}: {record.reason}"
    if len(records) > FAILURES_SHOWN_MAX:
        yield f"... and {len(records) - FAILURES_SHOWN_MAX} more"
    if records:
        yield f"The logs are in {run.first.directory}."


def _row(run: SuiteRun) -> str:
    outcomes = Counter(record.outcome for record in run.records())
    counts = (outcomes[Outcome.PASSED], len(_failed(run)), outcomes[Outcome.SKIPPED], len(_repeated(run)))
    return ROW.format(run.suite.name, run.verdict, *(counts if outcomes else "----"), format_duration(run.seconds))
