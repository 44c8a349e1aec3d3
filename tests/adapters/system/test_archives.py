"""Packing and unpacking of files and directories."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from clussvc.system import archives
from clussvc.system.archives import change_signature, pack, unpack


@pytest.fixture
def shop(tmp_path: Path) -> Path:
    """A typical configuration directory."""
    folder = tmp_path / "shop.d"
    (folder / "sites").mkdir(parents=True)
    (folder / "main.conf").write_text("port = 80\n")
    (folder / "key").write_bytes(bytes(range(256)))
    (folder / "key").chmod(0o600)
    (folder / "sites" / "a").write_text("a")
    (folder / "sites" / "b").symlink_to("a")
    return folder


def test_unpacking_reproduces_the_directory(shop: Path, tmp_path: Path) -> None:
    """Whatever was at the path is replaced, and equal directories pack to equal values."""
    value = pack(shop)
    other = tmp_path / "other" / "shop.d"

    assert unpack(other, value)
    assert pack(other) == value
    assert (other / "key").stat().st_mode & 0o777 == 0o600
    assert os.readlink(other / "sites" / "b") == "a"
    assert not unpack(other, value), "it was that already"

    (other / "stranger").write_text("x")
    shutil.rmtree(other / "sites")
    (other / "sites").write_text("no folder")
    (other / "main.conf").unlink()
    (other / "main.conf").mkdir()
    assert unpack(other, value)
    assert pack(other) == value


def test_a_single_file_is_replaced_atomically(tmp_path: Path) -> None:
    one, two = tmp_path / "one", tmp_path / "two"
    one.write_text("new")
    two.write_text("old")
    with two.open() as reader:
        assert unpack(two, pack(one))
        assert reader.read() == "old", "who reads it reads one or the other"
    assert two.read_text() == "new"
    assert [one, two] == sorted(tmp_path.iterdir())


def test_every_change_alters_the_signature(shop: Path) -> None:
    seen = [change_signature(shop)]
    for change in (
        lambda: (shop / "main.conf").write_text("port = 81\n"),
        lambda: (shop / "key").chmod(0o640),
        lambda: (shop / "sites" / "c").write_text(""),
        lambda: (shop / "sites" / "c").unlink(),
    ):
        change()
        seen.append(change_signature(shop))
    assert len(set(seen)) == len(seen)


def test_links_special_files_and_oversized_paths_cannot_be_packed(shop: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    link = shop.parent / "link"
    link.symlink_to(shop)
    with pytest.raises(ClusterError, match=f"is a link; name its target, {shop}"):
        pack(link)
    with pytest.raises(FileNotFoundError):
        pack(shop / "nothing")
    with pytest.raises(ClusterError, match="cannot be read"):
        unpack(shop / "main.conf", b"nonsense")
    monkeypatch.setattr(archives, "BYTES_MAX", 100)
    with pytest.raises(ClusterError, match="more than 100 bytes"):
        pack(shop)
    monkeypatch.setattr(archives, "ENTRIES_MAX", 3)
    with pytest.raises(ClusterError, match="more than 3 files"):
        change_signature(shop)
    monkeypatch.undo()
    os.mkfifo(shop / "pipe")
    with pytest.raises(ClusterError, match="is a FIFO"):
        pack(shop / "pipe")


def test_special_files_in_a_directory_are_neither_saved_nor_removed(shop: Path) -> None:
    value = pack(shop)
    os.mkfifo(shop / "pipe")
    assert pack(shop) == value

    (shop / "main.conf").write_text("changed")
    assert unpack(shop, value)
    assert (shop / "pipe").is_fifo()
