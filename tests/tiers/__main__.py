"""The command line of ``script/test``."""

from __future__ import annotations

import fcntl
import math
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from dataclasses import replace
from functools import partial
from itertools import takewhile
from pathlib import Path

from tests.tiers import oldest, passes, whole_pass
from tests.tiers.runner import SuiteRun, run_suites
from tests.tiers.source import identify
from tests.tiers.suites import SUITES, TIERS, Suite, select
from tests.tiers.summary import summary

ROOT = Path(__file__).resolve().parents[2]


def _work_directory() -> Path:
    """Return the directory for results, and keep the tools' caches there. Each user of a clone has their own."""
    directory = ROOT / "build" / ("tests" if ROOT.stat().st_uid == os.geteuid() else f"tests-{os.geteuid()}")
    try:
        directory.mkdir(parents=True, exist_ok=True)
    except OSError:  # The clone is read-only.
        directory = Path(tempfile.mkdtemp(prefix="clussvc-tests-"))
    for variable in ("MYPY_CACHE_DIR", "RUFF_CACHE_DIR", "HYPOTHESIS_STORAGE_DIRECTORY"):
        os.environ.setdefault(variable, str(directory / ".cache" / variable.partition("_")[0].lower()))
    return directory


def _offer_packages(suites: list[Suite]) -> None:
    """Install the servers that the suites need. A suite with a script installs its further packages itself."""
    if any(suite.packages or suite.needs_root for suite in suites):
        offer = 'source script/lib.sh; offer_packages --tests "$(missing_for_all_tests | xargs)"'
        subprocess.run(["bash", "-euo", "pipefail", "-c", offer, "test"], check=True)


def _minutes(arguments: list[str]) -> float | None:
    """Return N if the arguments are exactly ``--minutes N``."""
    match = re.fullmatch(r"--minutes[ =](\S+)", " ".join(arguments))
    if not match:
        return None
    if not re.fullmatch(r"\d*\.?\d+", match[1]) or float(match[1]) == 0:
        sys.exit(f"test: --minutes is {match[1]!r}; give a positive number")
    return float(match[1])


def _run(suites: list[Suite], directory: Path, arguments: list[str], flags: set[str]) -> list[SuiteRun]:
    _offer_packages(suites)
    with directory.with_suffix(".lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit(f"test: '{directory.name}' is already running in this clone; wait for it or interrupt it")
        if "--restart" in flags:
            (directory / "unfinished").unlink(missing_ok=True)
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            if number == signal.SIGINT or signal.getsignal(number) != signal.SIG_IGN:  # Respect nohup(1).
                signal.signal(number, signal.default_int_handler)
        source = identify(ROOT)
        record = None if "--no-record" in flags else partial(whole_pass.record, source=source)
        if record and source.commit is None:
            print("The source is not committed, so no pass will be recorded.", flush=True)
        runs = run_suites(suites, directory, arguments, resume_key=f"{source.digest} {arguments}", on_finished=record)
        (directory / "summary.txt").write_text(summary(runs) + "\n")
    return runs


def _run_named(names: list[str], arguments: list[str], flags: set[str]) -> int:
    suites = [suite for suite in SUITES if any(suite in select(name) for name in names)]
    minutes = _minutes(arguments)
    if minutes:
        if not any(suite.is_sweep for suite in suites):
            sys.exit("test: only 'oldest' and sweeps take --minutes; see --help")
        suites = [replace(suite, minutes=minutes) if suite.is_sweep else suite for suite in suites]
        arguments = []
    if arguments and len(suites) > 1:
        sys.exit(f"test: {arguments[0]!r} is not a tier or suite, and only one suite takes arguments; see --help")
    work = _work_directory()
    return _report(_run(suites, work / "+".join(names), arguments, flags), work)


def _run_oldest(arguments: list[str], flags: set[str]) -> int:
    minutes = _minutes(arguments)
    if minutes is None:
        sys.exit("test: 'oldest' needs a time budget and nothing else, as in: script/test oldest --minutes 60")
    recorded = passes.read(ROOT)
    suites = [suite for suite in SUITES if suite.can_run_whole]
    shortest_s = min(oldest.expected_s(suite, recorded) for suite in suites)
    if shortest_s > minutes * 60:
        sys.exit(f"test: no suite fits into {minutes:g} minutes; give at least {math.ceil(shortest_s / 60)}")
    work = _work_directory()
    deadline_s = time.monotonic() + minutes * 60
    runs = []
    for suite in oldest.choose(suites, recorded, lambda: math.ceil(deadline_s - time.monotonic())):
        runs += _run([suite], work / suite.name, [], flags)
        if (work / suite.name / "unfinished").exists():
            break
    return _report(runs, work)


def _report(runs: list[SuiteRun], work: Path) -> int:
    """Print the summary, and return the exit code."""
    print(summary(runs))
    if ROOT not in work.parents and not any(run.first.logs.exists() for run in runs):
        shutil.rmtree(work)  # It is the temporary directory for a read-only clone.
    return 0 if {run.verdict for run in runs} - {"skipped"} == {"passed"} else 1


def main(words: list[str]) -> int:
    flags = {"--restart", "--no-record"}.intersection(words)
    words = [word for word in words if word not in flags]
    if not words:
        # The everyday command leaves the tracked files alone.
        return _run_named(["default"], [], flags | {"--no-record"})
    if words[0] == "oldest":
        return _run_oldest(words[1:], flags)
    names = list(takewhile(select, words))
    if names:
        return _run_named(names, words[len(names) :], flags)
    if not words[0].startswith(("-", "@")) and not Path(words[0].partition("::")[0]).exists():
        sys.exit(f"test: {words[0]!r} is not a tier ({', '.join(TIERS)}), a suite or a file; see script/test --help")
    return os.execv(sys.executable, [sys.executable, "-m", "pytest", *words])


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
