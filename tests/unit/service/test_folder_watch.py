"""A data folder that is deleted or replaced under the running service."""

from __future__ import annotations

import shutil
import threading
from pathlib import Path

import pytest

from clussvc.global_update.raft.storage import DiskStorage
from clussvc.service.folder_watch import FolderWatch


@pytest.mark.parametrize("replaced", [False, True])
def test_a_folder_that_is_gone_is_noticed(tmp_path: Path, replaced: bool) -> None:
    data = tmp_path / "data"
    data.mkdir()
    (data / "lock").touch()
    shutil.copytree(data, tmp_path / "copy")
    gone = threading.Event()
    watch = FolderWatch(data / "lock", gone.set, look_s=0.01)
    watch.start()
    assert not gone.wait(0.1)
    data.rename(tmp_path / "away")
    if replaced:
        (tmp_path / "copy").rename(data)

    assert gone.wait(30)
    watch.stop()


def test_a_file_that_was_deleted_keeps_no_promise(tmp_path: Path) -> None:
    """The kernel would write to it as if nothing had happened."""
    path = tmp_path / "journal"
    path.write_bytes(b"")
    file = DiskStorage().append_to(path, 0)
    file.write(b"a promise")
    file.sync()
    path.unlink()
    file.write(b"another one")
    with pytest.raises(OSError, match="deleted while it was in use"):
        file.sync()
    file.close()
