"""Shared disks: a disk follows its group. The disk is a file on the host, which every lab machine can see."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster_cli.lab.lab import Node, eventually
from tests.lab.cluster import Cluster

pytestmark = pytest.mark.skipif(
    not os.path.exists("/dev/loop-control") or shutil.which("mkfs.ext4") is None,
    reason="needs loop devices and mkfs.ext4 (package e2fsprogs)",
)

GROWING = """
import os, sys
file, acks = open(sys.argv[1], "a+"), open(sys.argv[2], "a")
file.seek(0)
number = len(file.readlines())
while True:
    number += 1
    print(number, file=file, flush=True)
    os.fsync(file.fileno())
    print(number, file=acks, flush=True)
"""
"""Program that appends numbers to a file on the disk, and records each synced number in a file outside it."""


class Data:
    """A group with a disk and a program that writes to it."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        directory = cluster.lab.directory
        self.disk, self.point, self.acks = directory / "shared.img", directory / "shared", directory / "acks"
        self.acks.write_text("")
        program = directory / "growing.py"
        program.write_text(GROWING)
        with self.disk.open("wb") as file:
            file.truncate(64 << 20)
        subprocess.run(["mkfs.ext4", "-q", "-F", str(self.disk)], check=True)
        for args in (
            ("group", "DATA", "/create"),
            ("res", "DISK", "/create", "/group:DATA", "/type:Physical Disk"),
            ("res", "DISK", "/priv", f"Disk={self.disk}", f"MountPoint={self.point}"),
            ("res", "GROWING", "/create", "/group:DATA", "/type:Generic Application"),
            ("res", "GROWING", "/priv", f"CommandLine={sys.executable} {program} {self.point}/file {self.acks}"),
            ("res", "GROWING", "/adddep:DISK"),
            ("group", "DATA", f"/online:{cluster.lab[1].name}", "/wait:60"),
        ):
            cluster.command(*args)

    def acknowledged(self) -> int:
        """Return the last number that the program has synced."""
        lines = self.acks.read_text().splitlines()
        return int(lines[-1]) if lines else 0

    def wait_for_more(self) -> None:
        """Wait until the program has written more numbers."""
        before = self.acknowledged()
        eventually(lambda: self.acknowledged() > before + 10, "the file grows")

    def lines(self, node: Node) -> list[str]:
        """Return the lines of the file as read on a node."""
        return node.run("cat", f"{self.point}/file").stdout.splitlines()

    def is_mounted(self, node: Node) -> bool:
        assert node.holder is not None
        return f" {self.point} " in Path(f"/proc/{node.holder.pid}/mountinfo").read_text()


@pytest.fixture
def data(cluster: Cluster) -> Iterator[Data]:
    """The group, online on NODE1. Teardown checks that the disk is unmounted everywhere."""
    made = Data(cluster)
    yield made
    other = cluster.lab[2]
    cluster.command("group", "DATA", "/offline", "/wait:60", on=other)
    assert [] == [node.name for node in cluster.lab.nodes if node.up and made.is_mounted(node)]
    for name in ("GROWING", "DISK"):
        cluster.command("res", name, "/delete", on=other)
    cluster.command("group", "DATA", "/delete", on=other)


def test_the_disk_follows_when_its_node_is_killed(data: Data) -> None:
    """The next owner has every acknowledged number and continues the file, with each number once."""
    cluster = data.cluster
    first, second, _ = cluster.lab.nodes
    data.wait_for_more()

    first.crash()
    acknowledged = data.acknowledged()
    data.wait_for_more()

    cluster.wait_caught_up(*cluster.lab.nodes[1:])
    owner = cluster.group("DATA", on=second)
    assert owner is not None and owner.node != first.name
    lines = data.lines(cluster.lab.named(owner.node))
    assert len(lines) > acknowledged
    assert [str(number + 1) for number in range(len(lines) - 1)] == lines[:-1]


def test_a_planned_move_leaves_nothing_behind(data: Data) -> None:
    """The disk is unmounted on the old owner and mounted on the new one."""
    cluster = data.cluster
    first, second, _ = cluster.lab.nodes
    data.wait_for_more()

    cluster.command("group", "DATA", f"/moveto:{second.name}", "/wait:60")

    assert not data.is_mounted(first)
    assert data.is_mounted(second)
    data.wait_for_more()
