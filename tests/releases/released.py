"""Earlier releases as runnable programs, built from the repository's history once per clone."""

from __future__ import annotations

import fcntl
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import pytest

from cluster_cli.lab.lab import REPOSITORY

BUILT = REPOSITORY / ".venv" / "releases"
"""Cache of the builds. It is inside the virtual environment, and is as easy to recreate."""


class Release(NamedTuple):
    """A released version, its commit, and the newest functional level that it supports."""

    version: str
    commit: str
    level: int


RELEASES = (
    Release("0.1.0", "fab5760", 0),
    Release("0.2.0", "9b6ec63", 1),
    Release("0.3.0", "6322860a", 2),
    Release("0.4.0", "45f84a33", 3),
    Release("0.5.0", "672c1f98", 4),
)
"""Every release whose stored data must open."""
PREVIOUS = RELEASES[-1]
"""The only release that runs beside this one, and whose manual must still hold."""
LONG_PROFILE = "wan"
"""The only timing profile with a long lease that every release knows."""

_BUILD = "import setuptools; setuptools.setup()"
_MISSING_CALLS = """
import ctypes, os, signal

def _syscall(*arguments):
    result = ctypes.CDLL(None, use_errno=True).syscall(*map(ctypes.c_long, arguments))
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result

os.MFD_CLOEXEC = 1
os.memfd_create = lambda name, flags: ctypes.CDLL(None).memfd_create(name.encode(), flags)
os.pidfd_open = lambda pid, flags=0: _syscall(434, pid, flags)
signal.pidfd_send_signal = lambda pidfd, number: _syscall(424, pidfd, number, 0, 0)
"""
"""What releases 0.1.0 and 0.2.0 need, and conda-forge's Python lacks."""


def released(commit: str) -> Path:
    """Return a directory from which the programs of a commit run, with the current environment's libraries.

    Skips the test if the commit is missing, as in a shallow clone.
    """
    known = subprocess.run(
        ["git", "cat-file", "-e", f"{commit}^{{commit}}"], cwd=REPOSITORY, capture_output=True, check=False
    )
    if known.returncode:
        pytest.skip(f"this clone does not have commit {commit}; run 'git fetch --unshallow'")
    directory = BUILT / commit
    BUILT.mkdir(parents=True, exist_ok=True)
    with (BUILT / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not directory.exists():
            half = BUILT / f"{commit}.half"
            shutil.rmtree(half, ignore_errors=True)
            half.mkdir()
            archive = subprocess.run(["git", "archive", commit], cwd=REPOSITORY, capture_output=True, check=True)
            subprocess.run(["tar", "-x"], cwd=half, input=archive.stdout, check=True)
            if commit in (RELEASES[0].commit, RELEASES[1].commit):
                with (half / "clussvc/__init__.py").open("a") as package:
                    package.write(_MISSING_CALLS)
            built = [sys.executable, "-c", _BUILD, "-q", "build_ext", "--inplace"]
            subprocess.run(built, cwd=half, check=True, capture_output=True)
            subprocess.run([sys.executable, "-m", "compileall", "-q", "clussvc", "cluster_cli"], cwd=half, check=True)
            half.rename(directory)
    return directory
