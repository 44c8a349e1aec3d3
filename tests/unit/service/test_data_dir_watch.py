"""A data directory that is deleted or replaced under the running service."""

from __future__ import annotations

import shutil
import threading
from pathlib import Path

import pytest

from clussvc.consensus.raft.persistence.storage import DiskStorage
from clussvc.service.workers.data_dir_watch import DataDirWatch


@pytest.mark.parametrize("replaced", [False, True])
def test_a_missing_or_replaced_directory_is_detected(tmp_path: Path, replaced: bool) -> None:
    data = tmp_path / "data"
    data.mkdir()
    (data / "lock").touch()
    shutil.copytree(data, tmp_path / "copy")
    gone = threading.Event()
    watch = DataDirWatch(data / "lock", gone.set, interval_s=0.01)
    watch.start()
    assert not gone.wait(0.1)
    data.rename(tmp_path / "away")
    if replaced:
        (tmp_path / "copy").rename(data)

    assert gone.wait(30)
    watch.stop()


def test_syncing_a_deleted_journal_fails(tmp_path: Path) -> None:
    """The kernel would otherwise accept the writes as if nothing had happened."""
    path = tmp_path / "journal"
    path.write_bytes(b"")
    file = DiskStorage().append_to(path, 0)
    file.write(b"a promise")
    file.sync()
    path.unlink()
    file.write(b"another one")
    with pytest.raises(OSError, match="deleted while in use"):
        file.sync()
    file.close()
