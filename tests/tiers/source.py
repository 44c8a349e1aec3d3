"""The identity of the source under test. The record of passes and its page are not part of it."""

from __future__ import annotations

import hashlib
import subprocess
from dataclasses import dataclass
from pathlib import Path

from tests.tiers.passes import PAGE, RECORD

DIRECTORIES = (
    "benchmarks", "clussvc", "cluster_cli", "docs", "examples", "packaging", "resource_scripts", "script", "tests",
)  # fmt: skip


@dataclass(frozen=True)
class Source:
    root: Path
    digest: str
    """A hash of everything that is tested. It does not depend on git, which an archive lacks."""
    commit: str | None
    """The commit, unless there are uncommitted changes."""


def identify(root: Path) -> Source:
    return Source(root, _digest(root), _clean_commit(root))


def _digest(root: Path) -> str:
    paths = {*root.glob("*.md"), root / "pyproject.toml", root / "requirements.lock"}
    for name in DIRECTORIES:
        paths.update((root / name).rglob("*"))
    digest = hashlib.sha256()
    for path in sorted(paths - {root / RECORD, root / PAGE}):
        if path.is_file() and path.suffix not in (".pyc", ".so"):
            digest.update(bytes(path) + path.read_bytes())
    return digest.hexdigest()


def _git(root: Path, *arguments: str) -> str:
    command = ["git", "--no-optional-locks", "-C", root, *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()


def _clean_commit(root: Path) -> str | None:
    if not (root / ".git").exists():
        return None
    try:
        if _git(root, "status", "--porcelain", "--untracked-files=normal", "--", f":!{RECORD}", f":!{PAGE}"):
            return None
        return _git(root, "rev-parse", "--short=8", "HEAD")
    except OSError, subprocess.CalledProcessError:
        return None


def is_still_committed(source: Source) -> bool:
    """Return whether the clone had no uncommitted changes, and still has the source of that commit."""
    if source.commit is None or _clean_commit(source.root) is None:
        return False
    changed = _git(source.root, "diff", "--name-only", source.commit, "HEAD").splitlines()
    return set(changed) <= {RECORD, PAGE}
