"""Multipath maps in a copy of sysfs, and how their lost paths are reported."""

from __future__ import annotations

from pathlib import Path

import pytest

from clussvc.system.storage import device_mapper
from clussvc.system.storage.multipath import gate, maps
from clussvc.system.storage.protocols import scsi

STATUS = "2 0 0 0 2 1 A 0 1 2 8:16 {} 0 0 1 E 0 1 2 8:0 A 1 0 1 "


class Tree:
    """sda and sdb are the paths of dm-0. dm-1 is its partition, and dm-2 a volume on that."""

    def __init__(self, root: Path) -> None:
        self.block, self.status = root / "block", STATUS.format("A")
        self.add("sda", "8:0")
        self.add("sdb", "8:16")
        self.add("dm-0", "253:0", "mpath-3600a", "sda", "sdb")
        self.add("dm-1", "253:1", "part1-mpath-3600a", "dm-0")
        self.add("dm-2", "253:2", "LVM-abc", "dm-1")

    def add(self, name: str, number: str, uuid: str = "", *slaves: str) -> None:
        for part in ("slaves", "holders", *(("dm",) if uuid else ())):
            (self.block / name / part).mkdir(parents=True)
        (self.block / name / "dev").write_text(f"{number}\n")
        if uuid:
            (self.block / name / "dm/uuid").write_text(f"{uuid}\n")
            (self.block / name / "dm/name").write_text("mpatha\n")
        for each in slaves:
            (self.block / name / "slaves" / each).symlink_to(self.block / each)
            (self.block / each / "holders" / name).symlink_to(self.block / name)


@pytest.fixture
def tree(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Tree:
    made = Tree(tmp_path)
    monkeypatch.setattr(maps, "SYSTEM", tmp_path)
    monkeypatch.setattr(gate, "UDEV", tmp_path / "udev")
    monkeypatch.setattr(maps, "_directory_of", lambda device: made.block / device)
    monkeypatch.setattr(device_mapper, "target_status", lambda number: made.status)
    return made


def test_a_map_is_reserved_only_for_a_device_that_has_it_to_itself(tree: Tree) -> None:
    (disk,) = maps.all_maps()
    assert [None, disk, disk, None] == [maps.whole_map(each) for each in ("sda", "dm-0", "dm-1", "dm-2")]
    assert [disk] == maps.maps_under("dm-2") and disk.is_scsi()
    tree.add("dm-3", "253:3", "part2-mpath-3600a", "dm-0")
    assert maps.whole_map("dm-1") is None


def test_a_single_path_is_refused_with_the_name_of_its_map(tree: Tree) -> None:
    (tree.block / "sda/sda1").mkdir()
    (tree.block / "sda/sda1/partition").write_text("1\n")
    assert maps.single_path_problem("sdb").endswith("use /dev/disk/by-id/dm-uuid-mpath-3600a instead")
    assert maps.single_path_problem("sda/sda1").endswith("use /dev/disk/by-id/dm-uuid-part1-mpath-3600a instead")
    assert not any(map(maps.single_path_problem, ("dm-0", "dm-1")))


def test_lost_paths_are_reported(tree: Tree) -> None:
    assert (["sdb", "sda"], "") == (list(maps.map_at("dm-0").paths()), gate.path_problems("dm-2"))
    tree.status = STATUS.format("F")
    assert gate.path_problems("dm-2").startswith("the multipath device mpatha has lost 1 of 2 paths (sdb); ")
    (tree.block / "dm-0/slaves/sdb").unlink()
    assert "has only one path" in gate.path_problems("dm-2")


@pytest.mark.parametrize("sense", ["70 00 05 00", "f0 00 25 00", "72 05 20 00"])
def test_both_formats_of_sense_data_are_understood(sense: str) -> None:
    assert scsi.ILLEGAL_REQUEST == scsi.parse_sense(bytes.fromhex(sense)).key
