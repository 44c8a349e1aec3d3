"""A disk that all nodes reach follows its group: a file on the caller's disk, which every machine of the lab sees."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from laboratory.formation import Cluster
from laboratory.lab import Node, eventually

pytestmark = pytest.mark.skipif(
    not os.path.exists("/dev/loop-control") or shutil.which("mkfs.ext4") is None,
    reason="needs loop devices and mkfs.ext4 (package e2fsprogs)",
)

GROWING = """
import os, sys
file, told = open(sys.argv[1], "a+"), open(sys.argv[2], "a")
file.seek(0)
number = len(file.readlines())
while True:
    number += 1
    print(number, file=file, flush=True)
    os.fsync(file.fileno())
    print(number, file=told, flush=True)
"""
"""Counts on in a file on the disk, and says elsewhere what the disk has acknowledged."""


class Data:
    """The group, its disk and its program."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        folder = cluster.lab.folder
        self.disk, self.point, self.told = folder / "shared.img", folder / "shared", folder / "told"
        self.told.write_text("")
        program = folder / "growing.py"
        program.write_text(GROWING)
        with self.disk.open("wb") as file:
            file.truncate(64 << 20)
        subprocess.run(["mkfs.ext4", "-q", "-F", str(self.disk)], check=True)
        for words in (
            ("group", "DATA", "/create"),
            ("res", "DISK", "/create", "/group:DATA", "/type:Physical Disk"),
            ("res", "DISK", "/priv", f"Disk={self.disk}", f"MountPoint={self.point}"),
            ("res", "GROWING", "/create", "/group:DATA", "/type:Generic Application"),
            ("res", "GROWING", "/priv", f"CommandLine={sys.executable} {program} {self.point}/file {self.told}"),
            ("res", "GROWING", "/adddep:DISK"),
            ("group", "DATA", f"/online:{cluster.lab[1].name}", "/wait:60"),
        ):
            cluster.command(*words)

    def acknowledged(self) -> int:
        """The last number that the program has told."""
        lines = self.told.read_text().splitlines()
        return int(lines[-1]) if lines else 0

    def wait_for_more(self) -> None:
        """Until the program has counted on."""
        before = self.acknowledged()
        eventually(lambda: self.acknowledged() > before + 10, "the file grows")

    def lines(self, node: Node) -> list[str]:
        """The file as that node has it."""
        return node.run("cat", f"{self.point}/file").stdout.splitlines()

    def is_mounted(self, node: Node) -> bool:
        """Whether the disk is mounted on that machine."""
        assert node.holder is not None
        return f" {self.point} " in Path(f"/proc/{node.holder.pid}/mountinfo").read_text()


@pytest.fixture
def data(cluster: Cluster) -> Iterator[Data]:
    """Online on NODE1; afterwards nothing of it is left anywhere."""
    made = Data(cluster)
    yield made
    other = cluster.lab[2]
    cluster.command("group", "DATA", "/offline", "/wait:60", on=other)
    assert [] == [node.name for node in cluster.lab.nodes if node.up and made.is_mounted(node)]
    for name in ("GROWING", "DISK"):
        cluster.command("res", name, "/delete", on=other)
    cluster.command("group", "DATA", "/delete", on=other)


def test_the_disk_follows_when_its_node_is_killed(data: Data) -> None:
    """Everything that was acknowledged is there on the next node, where the file grows on, each number once."""
    cluster = data.cluster
    first, second, _ = cluster.lab.nodes
    data.wait_for_more()

    first.crash()
    acknowledged = data.acknowledged()
    data.wait_for_more()

    owner = cluster.group("DATA", on=second)
    assert owner is not None and owner.node != first.name
    lines = data.lines(cluster.lab.named(owner.node))
    assert len(lines) > acknowledged
    assert [str(number + 1) for number in range(len(lines) - 1)] == lines[:-1]


def test_a_planned_move_leaves_nothing_behind(data: Data) -> None:
    """Unmounted here before it is mounted there."""
    cluster = data.cluster
    first, second, _ = cluster.lab.nodes
    data.wait_for_more()

    cluster.command("group", "DATA", f"/moveto:{second.name}", "/wait:60")

    assert not data.is_mounted(first)
    assert data.is_mounted(second)
    data.wait_for_more()
