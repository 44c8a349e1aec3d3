"""Simulated local disk: which data a power failure may lose, and which it must keep."""

from __future__ import annotations

import random
from pathlib import Path

import pytest

from clussvc.consensus.raft.persistence.initial_snapshot import JOURNAL_NAME
from tests.simulation.components.local_disk import Disk


class _Case:
    """A disk with a durable journal of ten bytes, and a clock."""

    def __init__(self, directory: Path, seed: int = 1) -> None:
        self.now_us = 0
        self.disk = Disk(directory, random.Random(seed), lambda: self.now_us)
        self.path = directory / JOURNAL_NAME
        self.disk.replace(self.path, b"0123456789")
        self.file = self.disk.append_to(self.path, 10)

    def sync_in_a_stall(self, until_us: int) -> None:
        self.disk.stalled_until_us = until_us
        self.file.write(b"abcdefghij")
        self.file.sync()

    def left(self) -> bytes:
        self.disk.lose_power()
        return self.disk.read(self.path) or b""


@pytest.mark.parametrize("seed", range(10))
def test_sync_completed_between_two_stalls_is_durable(tmp_path: Path, seed: int) -> None:
    """The sync completed before the second stall, and other nodes were notified of it."""
    case = _Case(tmp_path, seed)
    case.sync_in_a_stall(100)
    case.now_us = 150
    case.disk.stalled_until_us = 300
    case.now_us = 200
    assert case.left() == b"0123456789abcdefghij"


def test_stalled_sync_is_not_durable(tmp_path: Path) -> None:
    """Part of the new data may survive a power failure. All earlier data does."""
    left = set()
    for seed in range(40):
        case = _Case(tmp_path / str(seed), seed)
        case.sync_in_a_stall(100)
        case.now_us = 99
        left.add(case.left())
    assert all(content.startswith(b"0123456789") for content in left)
    assert b"0123456789abcdefghij"[:10] in {content.rstrip(b"\0") for content in left}
    assert len(left) > 5


def test_opening_a_file_makes_it_durable(tmp_path: Path) -> None:
    """The Storage port requires this, regardless of which process wrote the data."""
    case = _Case(tmp_path)
    case.file.write(b"abcdefghij")
    case.disk.append_to(case.path, 20)
    assert case.left() == b"0123456789abcdefghij"
