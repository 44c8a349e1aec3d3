"""The journal on a disk that runs out of space: a write is repeated, and a sync never is."""

from __future__ import annotations

import errno
import os
from unittest.mock import patch

import pytest

from clussvc.consensus.raft.persistence.journal import Journal, JournalIdentity
from clussvc.consensus.raft.persistence.storage import DiskStorage
from clussvc.system.space_reserve import RESERVE_BYTES, RESERVE_NAME, NoSpace, restore_reserve

IDENTITY = JournalIdentity(cluster_id="c", node_id=1, members=(1,), joining=False)
FULL = OSError(errno.ENOSPC, "No space left on device")


@pytest.fixture
def journal(tmp_path):
    made = Journal(tmp_path / "journal", IDENTITY, DiskStorage(), create=True)
    for index in (1, 2, 3):
        made.add(b"\x01", index, 1)
    yield made
    made.close()


def stored(directory):
    reopened = Journal(directory / "journal", IDENTITY, DiskStorage(), create=False)
    reopened.close()
    return len(reopened)


def full_disk(has_space=lambda: False):
    real_write = os.write

    def write(descriptor, data):
        if has_space():
            return real_write(descriptor, data)
        real_write(descriptor, data[:5])
        raise FULL

    return patch.object(os, "write", write)


def test_a_partial_write_is_removed_and_can_be_repeated(journal, tmp_path):
    with full_disk(), pytest.raises(NoSpace):
        journal.sync()
    journal.sync()

    assert stored(tmp_path) == 3


def test_a_write_takes_only_a_part_of_the_reserve(journal, tmp_path):
    reserve = tmp_path / "run" / RESERVE_NAME
    reserve.parent.mkdir()
    restore_reserve(reserve.parent)
    with full_disk(lambda: reserve.stat().st_size < RESERVE_BYTES - 50_000):
        journal.sync()

    assert stored(tmp_path) == 3
    assert RESERVE_BYTES // 2 < reserve.stat().st_size < RESERVE_BYTES
    restore_reserve(reserve.parent)
    assert reserve.stat().st_size == RESERVE_BYTES


def test_compaction_without_space_keeps_the_journal(journal, tmp_path):
    with full_disk():
        journal.deleteEntriesTo(1)
    journal.sync()

    assert (stored(tmp_path), os.listdir(tmp_path)) == (3, ["journal"])


def test_a_sync_without_space_is_fatal(journal):
    with patch.object(os, "fdatasync", side_effect=FULL), pytest.raises(OSError, match="No space") as caught:
        journal.sync()

    assert not isinstance(caught.value, NoSpace)
    with pytest.raises(AssertionError, match="after a failed write"):
        journal.sync()
