"""File shares: SMB and NFS clients keep reading after a planned move and after a node failure.

Run with ``pytest -s`` to see the outage that a client measures.
"""

from __future__ import annotations

import itertools
import os
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster_cli.lab.lab import NETWORK, Node, environment, eventually
from tests.lab.cluster import Cluster

pytestmark = [
    pytest.mark.skipif(shutil.which("smbd") is None, reason="needs the package samba"),
    pytest.mark.skipif(shutil.which("smbclient") is None, reason="needs the package smbclient"),
    pytest.mark.skipif(
        not os.path.exists("/dev/loop-control") or shutil.which("mkfs.ext4") is None,
        reason="needs loop devices and the package e2fsprogs",
    ),
]

ADDRESS = f"{NETWORK}.210"
USER = "games"
"""An account that exists on every machine."""
READING = """
import socket, subprocess, sys, time
address, *words = sys.argv[1:]
while True:
    begun_s, read = time.monotonic(), False
    try:
        # Do not wait for the retransmission of a lost packet.
        socket.create_connection((address, 445), timeout=0.1).close()
        read = not subprocess.run(words, capture_output=True, stdin=subprocess.DEVNULL, timeout=5).returncode
    except (OSError, subprocess.TimeoutExpired):
        time.sleep(0.02)
    print(begun_s, time.monotonic(), int(read), flush=True)
"""
"""Client program that reads a file repeatedly, with a new connection each time."""


class Reader:
    """Handle of the READING program, which records the start, end and success of each attempt."""

    def __init__(self, cluster: Cluster) -> None:
        self._path = cluster.lab.directory / f"reader-{time.monotonic_ns()}"
        args = ["smbclient", f"//{ADDRESS}/data", "-U", f"{USER}%secret", "-c", "get file /dev/null"]
        with self._path.open("wb") as output:
            self._process = subprocess.Popen(
                cluster.lab.enter_client(sys.executable, "-c", READING, ADDRESS, *args),
                stdout=output,
                env=environment(),
            )

    def reads(self) -> list[float]:
        """Return the times at which reads succeeded."""
        rows = [line.split() for line in self._path.read_text().splitlines() if line.count(" ") == 2]
        return [float(ended) for _, ended, read in rows if read == "1"]

    def outage_s(self, since_s: float) -> tuple[float, float]:
        """Wait until reads succeed after ``since_s``. Return the length of the outage and the time at which
        it ended.
        """
        # A read that was in progress at that moment may still have succeeded.
        eventually(lambda: len([at for at in self.reads() if at > since_s]) > 5, "the client reads again", timeout_s=60)
        reads = self.reads()
        gaps = [(after - before, after) for before, after in itertools.pairwise(reads) if after > since_s]
        return max(gaps)

    def end(self) -> None:
        self._process.kill()
        self._process.wait()


class Mounted(threading.Thread):
    """Thread that waits until a disk is mounted on a machine, and records the last time that it was not."""

    def __init__(self, node: Node, point: Path) -> None:
        super().__init__(daemon=True)
        self._node = node
        self._point = f" {point} "
        self.at_s = 0.0
        self.start()

    def run(self) -> None:
        absent_s = time.monotonic()
        deadline_s = absent_s + 60
        while (polled_s := time.monotonic()) < deadline_s:
            if self._point in self._node.run("cat", "/proc/self/mountinfo").stdout:
                self.at_s = absent_s
                return
            absent_s = polled_s
            time.sleep(0.02)


@pytest.fixture
def point(cluster: Cluster) -> Iterator[Path]:
    """The mount point of a file server created from its template, online on NODE1, with one file and one user."""
    disk = cluster.lab.directory / "files.img"
    # Users must be able to reach the path, and they have no access to the lab's directory.
    point = Path(tempfile.mkdtemp(prefix="clussvc-files-"))
    point.chmod(0o755)
    first, second, _ = cluster.lab.nodes
    with disk.open("wb") as file:
        file.truncate(64 << 20)
    subprocess.run(["mkfs.ext4", "-q", "-F", str(disk)], check=True)
    values = (f"address={ADDRESS}/24", f"disk={disk}", f"mount={point}")
    cluster.command("group", "FILES", "/create", "/template:file-server", *values)
    cluster.command("group", "FILES", f"/setowners:{first.name},{second.name}")
    cluster.command("res", "FILES Disk", "/online", "/wait:60")
    owner = cluster.lab.named(cluster.query("group", "FILES", on=first)[0]["node"])
    made = owner.run("sh", "-c", f"mkdir -m 777 {point}/data {point}/nfs && echo text > {point}/data/file")
    assert 0 == made.returncode, made.stderr
    cluster.command("group", "FILES", "/online", "/wait:60")
    cluster.command("group", "FILES", f"/moveto:{first.name}", "/wait:60")
    typed = f"printf 'secret\\nsecret\\n' | smbpasswd -c {point}/.samba/smb.conf -s -a {USER}"
    added = first.run("sh", "-c", typed)
    assert 0 == added.returncode, added.stderr
    yield point
    cluster.command("group", "FILES", "/offline", "/wait:60", on=second)
    for name in ("Share", "Server", "IP", "Disk"):
        cluster.command("res", f"FILES {name}", "/delete", on=second)
    cluster.command("group", "FILES", "/delete", on=second)
    point.rmdir()


def test_an_smb_client_follows_the_group(cluster: Cluster, point: Path) -> None:
    """The account works on every node, and the old owner keeps no process or mount."""
    first, second, third = cluster.lab.nodes
    reader = Reader(cluster)
    try:
        eventually(lambda: len(reader.reads()) > 3, "the client reads")
        moved_s = time.monotonic()
        cluster.command("group", "FILES", f"/moveto:{second.name}", "/wait:60")
        outage_s, _ = reader.outage_s(moved_s)
        print(f"\nplanned move: {outage_s:.2f} s without the share")
        assert [] == [one for one in first.processes() if "smbd" in one.argv[0]]
        assert f" {point} " not in first.run("cat", "/proc/self/mountinfo").stdout
        assert outage_s < 10

        # NODE1 precedes NODE2 in the preferred owners, so the group moves further down the list.
        mounted = Mounted(third, point)
        second.crash()
        outage_s, served_s = reader.outage_s(time.monotonic())
        mounted.join()
        after_mount_s = served_s - mounted.at_s
        print(
            f"machine lost: {outage_s:.2f} s without the share, {after_mount_s:.2f} s of it after the disk was mounted"
        )
        assert 0 < after_mount_s < 10
        cluster.fail_back("FILES", second)
        reader.outage_s(time.monotonic())
    finally:
        reader.end()
        if not second.up:
            second.boot()
            second.start_service()
            cluster.wait_all_up()


@pytest.mark.skipif(
    not all(map(shutil.which, ("ganesha.nfsd", "nfs-cat"))),
    reason="needs the packages nfs-ganesha-vfs and libnfs-utils",
)
def test_an_nfs_client_follows_the_group(cluster: Cluster, point: Path) -> None:
    """On every owner, the client can read what it wrote earlier."""
    second, written = cluster.lab[2], []
    source = cluster.lab.directory / "for-nfs"
    source.write_text("kept")

    def client(*args: str) -> str:
        address = f"nfs://{ADDRESS}/data/{args[-1]}?version=4"
        return subprocess.run(
            cluster.lab.enter_client(*args[:-1], address), capture_output=True, text=True, timeout=60
        ).stdout

    def works(name: str) -> None:
        eventually(lambda: client("nfs-cp", str(source), name).startswith("copied"), f"the client writes {name}")
        written.append(name)
        assert {"kept"} == {client("nfs-cat", each) for each in written}

    values = ("ShareName=data", "Path=nfs", "GracePeriod=0", "Access=Everyone,grant,C")
    cluster.command("res", "NFS", "/create", "/group:FILES", "/type:NFS Share", "/priv", *values)
    for below in ("FILES Disk", "FILES IP"):
        cluster.command("res", "NFS", f"/adddep:{below}")
    cluster.command("res", "NFS", "/online", "/wait:60")
    works("online")
    cluster.command("group", "FILES", f"/moveto:{second.name}", "/wait:60")
    works("moved")
    second.crash()
    works("failed-over")
    cluster.fail_back("FILES", second)
    works("failed-back")
    cluster.command("res", "NFS", "/offline", "/wait:60")
    cluster.command("res", "NFS", "/delete")
