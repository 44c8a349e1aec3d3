"""The command line of ``script/test``."""

from __future__ import annotations

import fcntl
import hashlib
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from itertools import takewhile
from pathlib import Path

from tests.tiers.runner import run_suites
from tests.tiers.suites import SUITES, TIERS, Suite, select
from tests.tiers.summary import summary

ROOT = Path(__file__).resolve().parents[2]
SOURCE = ("clussvc", "cluster_cli", "resource_scripts", "tests", "benchmarks", "script", "docs", "packaging")
USAGE = """\
Usage: script/test [TIER or SUITE ...] [--restart]   the tier "default" if none is named; "all" runs every suite
       script/test SUITE ARGUMENTS                   the arguments go to pytest, or to the suite's script
       script/test PYTEST-ARGUMENTS                  any tests, such as tests/unit/test_codec.py

An interrupted run continues when you repeat the command, unless the source has changed or you add --restart.
"""


def _source_digest() -> str:
    """Return a hash of everything that is tested. It does not use git, which an archive lacks."""
    digest = hashlib.sha256()
    paths = [*ROOT.glob("*.md"), ROOT / "pyproject.toml", ROOT / "requirements.lock"]
    paths += [path for name in SOURCE for path in (ROOT / name).rglob("*")]
    for path in sorted(paths):
        if path.is_file() and path.suffix not in (".pyc", ".so"):
            digest.update(bytes(path) + path.read_bytes())
    return digest.hexdigest()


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
    if any(suite.tier != "default" and (suite.has_deadlines or suite.needs_root) for suite in suites):
        offer = 'source script/lib.sh; offer_packages --tests "$(missing_for_all_tests | xargs)"'
        subprocess.run(["bash", "-euo", "pipefail", "-c", offer, "test"], check=True)


def _run(names: list[str], arguments: list[str], *, restart: bool) -> int:
    suites = [suite for suite in SUITES if any(suite in select(name) for name in names)]
    if arguments and len(suites) > 1:
        sys.exit(f"test: {arguments[0]!r} is not a tier or suite, and only one suite takes arguments; see --help")
    _offer_packages(suites)
    directory = _work_directory() / "+".join(names)
    with directory.with_suffix(".lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit(f"test: '{' '.join(names)}' is already running in this clone; wait for it or interrupt it")
        if restart:
            (directory / "unfinished").unlink(missing_ok=True)
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            if number == signal.SIGINT or signal.getsignal(number) != signal.SIG_IGN:  # Respect nohup(1).
                signal.signal(number, signal.default_int_handler)
        runs = run_suites(suites, directory, arguments, resume_key=f"{_source_digest()} {arguments}")
        text = summary(runs)
        (directory / "summary.txt").write_text(text + "\n")
    print(text)
    if ROOT not in directory.parents and not any(run.first.logs.exists() for run in runs):
        shutil.rmtree(directory.parent)  # It is the temporary directory for a read-only clone.
    return 0 if {run.verdict for run in runs} - {"skipped"} == {"passed"} else 1


def main(words: list[str]) -> int:
    if words in (["--help"], ["-h"], ["--list"]):
        print(USAGE, *(f"{suite.tier:<9}{suite.name:<15}{suite.contents}" for suite in SUITES), sep="\n")
        return 0
    restart = "--restart" in words
    words = [word for word in words if word != "--restart"] or ["default"]
    names = list(takewhile(select, words))
    if names:
        return _run(names, words[len(names) :], restart=restart)
    if not words[0].startswith(("-", "@")) and not Path(words[0].partition("::")[0]).exists():
        sys.exit(f"test: {words[0]!r} is not a tier ({', '.join(TIERS)}), a suite or a file; see script/test --help")
    return os.execv(sys.executable, [sys.executable, "-m", "pytest", *words])


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
