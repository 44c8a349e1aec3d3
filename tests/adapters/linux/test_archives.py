"""Files and folders as values."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

import pytest

from clussvc.linux import archives
from clussvc.linux.archives import marks_of, pack, unpack
from clussvc.model.errors import ClusterError


@pytest.fixture
def shop(tmp_path: Path) -> Path:
    """A folder as programs keep their settings in."""
    folder = tmp_path / "shop.d"
    (folder / "sites").mkdir(parents=True)
    (folder / "main.conf").write_text("port = 80\n")
    (folder / "key").write_bytes(bytes(range(256)))
    (folder / "key").chmod(0o600)
    (folder / "sites" / "a").write_text("a")
    (folder / "sites" / "b").symlink_to("a")
    return folder


def test_it_is_elsewhere_as_it_was_here(shop: Path, tmp_path: Path) -> None:
    """Whatever stood there; equal folders have equal values."""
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


def test_a_single_file(tmp_path: Path) -> None:
    one, two = tmp_path / "one", tmp_path / "two"
    one.write_text("new")
    two.write_text("old")
    with two.open() as reader:
        assert unpack(two, pack(one))
        assert reader.read() == "old", "who reads it reads one or the other"
    assert two.read_text() == "new"
    assert [one, two] == sorted(tmp_path.iterdir())


def test_every_change_is_seen_without_reading(shop: Path) -> None:
    seen = [marks_of(shop)]
    for change in (
        lambda: (shop / "main.conf").write_text("port = 81\n"),
        lambda: (shop / "key").chmod(0o640),
        lambda: (shop / "sites" / "c").write_text(""),
        lambda: (shop / "sites" / "c").unlink(),
    ):
        change()
        seen.append(marks_of(shop))
    assert len(set(seen)) == len(seen)


def test_what_cannot_follow(shop: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    link = shop.parent / "link"
    link.symlink_to(shop)
    with pytest.raises(ClusterError, match=f"is a link; name what it leads to, {shop}"):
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
        marks_of(shop)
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
