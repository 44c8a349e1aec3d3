"""Ways to damage a repository, and to observe scheduled restore tests."""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cluster_cli.lab.lab import Node, eventually


def contents(directory: Path) -> dict[Path, tuple[int, str]]:
    """Return the modification time and the digest of everything below a directory."""
    return {
        path: (path.stat().st_mtime_ns, hashlib.sha256(path.read_bytes()).hexdigest() if path.is_file() else "")
        for path in directory.rglob("*")
    }


@contextlib.contextmanager
def missing(*paths: Path) -> Iterator[None]:
    """Remove files for a while."""
    saved = [(path, path.stat(), path.read_bytes()) for path in paths]
    assert saved
    for path in paths:
        path.unlink()
    try:
        yield
    finally:
        for path, status, data in saved:
            path.write_bytes(data)
            os.chown(path, status.st_uid, status.st_gid)


@contextlib.contextmanager
def damaged(path: Path, offset: int | None = None) -> Iterator[None]:
    """Invert one byte for a while, by default in the middle."""
    original = path.read_bytes()
    changed = bytearray(original)
    changed[len(changed) // 2 if offset is None else offset] ^= 0xFF
    path.write_bytes(changed)
    try:
        yield
    finally:
        path.write_bytes(original)


def status_of(node: Node, group: str) -> Any:
    """Return the output of ``cluster replica status``."""
    return json.loads(node.cluster("replica", "status", group, "--output", "json").stdout)


def next_scheduled(node: Node, group: str) -> Any:
    """Let the schedule start a test, and return its result, which the problems must reflect."""

    def schedule(text: str) -> None:
        done = node.cluster("replica", "setup-restore-tests", group, "--schedule", text)
        assert not done.returncode, done.stderr

    def newest() -> Any:
        time.sleep(0.5)  # Each poll starts a process.
        rows = json.loads(node.cluster("operation", "list", "--output", "json").stdout)
        return max(rows, key=lambda row: row["number"])

    before = newest()["number"]
    schedule("every 1s")
    eventually(lambda: newest()["number"] > before, "a test has started", timeout_s=60)
    schedule("@yearly")
    eventually(lambda: newest()["ended"], "the test has ended", timeout_s=120)
    status = status_of(node, group)
    tests = status["restore_test"]
    assert bool(tests["failed"]) == any(problem["code"] == "restore-test-failed" for problem in status["problems"])
    assert not tests["skipped"], tests["skipped"]
    return tests["failed"] or tests["passed"]
