"""Workloads with data: counters on shared disks, and a replicated PostgreSQL database.

They show that nothing acts after another node has taken over, in particular nothing that was suspended. A counter that
did would overwrite its successor's numbers or damage the file system. A former primary would acknowledge commits.
"""

from __future__ import annotations

import itertools
import os
import shutil
import socket
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO, Final

from cluster_cli.lab.lab import Node
from tests.lab.cluster import Cluster
from tests.lab.commit_client import PROGRAMS, PROTOCOL, run_query
from tests.lab.replicated_database import GROUP, MOUNT_POINT, Database
from tests.torture import counter
from tests.torture.overlaps import Line, read_lines

WORKLOADS: Final = ("disk", "postgresql")
FAILOVER_DELAY_S: Final = 3
"""The FailoverDelay of the groups that have one."""
DISK_BYTES: Final = 1 << 30
"""The size of a sparse image, which is enough for the records of a week."""
COMMIT_INTERVAL_S: Final = 0.05
RETRY_S: Final = 0.2


@dataclass(frozen=True, slots=True, kw_only=True)
class Check:
    """One invariant of a workload: how many acknowledgements were checked, and which ones violate it."""

    violation: str
    checked: int
    found: Sequence[str]


def available_workloads() -> tuple[str, ...]:
    """Return the workloads that can run here. Both need the real root user, not that of a user namespace."""
    root = os.geteuid() == 0 and Path("/proc/self/uid_map").read_text().split()[2] != "1"
    disk = root and Path("/dev/loop-control").exists() and shutil.which("mkfs.ext4") is not None
    return (*(("disk",) if disk else ()), *(("postgresql",) if root and (PROGRAMS / "initdb").exists() else ()))


def never_give_up(cluster: Cluster, group: str, *resources: str) -> None:
    """Allow practically unlimited failovers and restarts."""
    cluster.command("group", group, "/prop", "FailoverThreshold=1000000")
    for resource in resources:
        cluster.command("res", resource, "/prop", "RestartThreshold=1000000")


# --- a counter on a shared disk ---------------------------------------------------------------------------------------


class DiskCounter:
    """A group with a disk image and a counter on it."""

    def __init__(self, cluster: Cluster, group: str, home: Node, *, delay_s: int, recorder_file: Path) -> None:
        """Create the group and bring it online."""
        self.group, self._cluster, self._recorder_file = group, cluster, recorder_file
        self._image, point = cluster.lab.directory / f"{group}.img", cluster.lab.directory / group
        subprocess.run(["mkfs.ext4", "-qF", self._image, f"{DISK_BYTES >> 10}k"], check=True, capture_output=True)
        disk, program = f"{group} Disk", f"{group} Program"
        command_line = f"{sys.executable} -I -S {counter.__file__} {recorder_file} {group} {point}"
        for args in (
            ("group", group, "/create"),
            ("group", group, "/prop", f"FailoverDelay={delay_s}"),
            ("res", disk, "/create", f"/group:{group}", "/type:Physical Disk"),
            ("res", disk, "/priv", f"Disk={self._image}", f"MountPoint={point}"),
            ("res", program, "/create", f"/group:{group}", "/type:Generic Application"),
            ("res", program, "/priv", f"CommandLine={command_line}"),
            ("res", program, "/adddep:" + disk),
        ):
            cluster.command(*args)
        never_give_up(cluster, group, disk, program)
        cluster.command("group", group, f"/online:{home.name}", "/wait:60")

    def finish(self) -> list[Check]:
        """Take the group offline, and check its disk."""
        self._cluster.command("group", self.group, "/offline", "/wait:60")
        lines = [line for line in read_lines(self._recorder_file) if line.name == self.group]
        stored = subprocess.run(["debugfs", "-R", "cat counter", self._image], capture_output=True, check=False).stdout
        fsck = subprocess.run(["e2fsck", "-fn", self._image], capture_output=True, text=True, check=False)
        lost = lost_numbers(lines, stored.decode(errors="replace"))
        return [
            Check(violation=f"{self.group}: numbers lost or overwritten", checked=len(lines), found=lost),
            Check(
                violation=f"{self.group}: file system damaged", checked=1, found=[fsck.stdout] * bool(fsck.returncode)
            ),
        ]


def lost_numbers(lines: Iterable[Line], stored: str) -> list[str]:
    """Return the acknowledged numbers whose record on the disk is missing, or is that of another instance."""
    records = {tuple(record.split()) for record in stored.splitlines()}
    return [f"{line.word} of {line.instance}" for line in lines if (line.word, line.instance) not in records]


# --- PostgreSQL -------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True, kw_only=True)
class Commit:
    """An acknowledged commit. ``primary`` is the node and the timeline, which together identify one promotion."""

    number: int
    primary: str
    begun_ns: int
    ended_ns: int


class Commits:
    """The database, and a client of each node's server.

    The clients use the servers' Unix sockets, so they reach an isolated primary too. They have no timeout, so a request
    to a suspended primary is waiting if it ever runs again.
    """

    group = GROUP

    def __init__(self, cluster: Cluster, *, delay_s: int) -> None:
        """Create the database and bring it online."""
        self.database = Database(cluster.lab)
        self.database.create()
        run_query(self.database.primary, MOUNT_POINT, "create role root superuser login")
        never_give_up(cluster, GROUP, f"{GROUP} Primary")
        never_give_up(cluster, f"{GROUP} Replicas", f"{GROUP} Replica")
        cluster.command("group", GROUP, "/prop", f"FailoverDelay={delay_s}")
        self.database.wait_in_sync(*cluster.lab.nodes)
        self._commits: list[Commit] = []
        self._numbers = itertools.count(1)

    def start(self, stop: threading.Event) -> None:
        """Commit on every node that accepts it, until ``stop`` is set."""
        for node in self.database.lab.nodes:
            threading.Thread(target=self._run, args=(node, stop), daemon=True).start()

    def _run(self, node: Node, stop: threading.Event) -> None:
        while not stop.wait(RETRY_S):
            with suppress(OSError), socket.socket(socket.AF_UNIX) as connection:
                connection.connect(str(node.directory / "sql" / ".s.PGSQL.5432"))
                with connection.makefile("rb") as stream:
                    connection.sendall(
                        _message(b"", struct.pack("!I", PROTOCOL) + b"user\0root\0database\0postgres\0\0")
                    )
                    if _answer(stream) is not None:
                        self._commit(node, connection, stream, stop)

    def _commit(self, node: Node, connection: socket.socket, stream: BinaryIO, stop: threading.Event) -> None:
        timeline: str | None = None
        while not stop.wait(COMMIT_INTERVAL_S if timeline else RETRY_S):
            number, begun_ns = next(self._numbers), time.monotonic_ns()
            query = f"insert into commits values ({number}) returning left(pg_walfile_name(pg_current_wal_lsn()), 8)"
            connection.sendall(_message(b"Q", query.encode() + b"\0"))
            if timeline := _answer(stream):
                primary = f"{node.name} on timeline {timeline}"
                self._commits.append(
                    Commit(number=number, primary=primary, begun_ns=begun_ns, ended_ns=time.monotonic_ns())
                )

    def committed_since(self, since_ns: int) -> bool:
        """Return whether a commit that was sent after this time has been acknowledged."""
        return bool(self._commits) and self._commits[-1].begun_ns >= since_ns

    def finish(self) -> list[Check]:
        """Check the acknowledged commits against the final primary."""
        commits = list(self._commits)
        stored = set(map(int, run_query(self.database.primary, MOUNT_POINT, "select number from commits").split()))
        primaries = len({commit.primary for commit in commits})
        return [
            Check(violation=violation, checked=len(commits), found=[f"{one.number} of {one.primary}" for one in found])
            for violation, found in (
                ("acknowledged commits lost", lost_commits(commits, stored)),
                (f"commits acknowledged by a former primary (of {primaries})", list(stale_commits(commits))),
            )
        ]


def lost_commits(commits: Iterable[Commit], stored: Collection[int]) -> list[Commit]:
    """Return the commits that are not stored."""
    return [commit for commit in commits if commit.number not in stored]


def stale_commits(commits: Iterable[Commit]) -> Iterator[Commit]:
    """Yield the commits that were sent to a primary after a later primary had acknowledged one."""
    ordered = sorted(commits, key=lambda commit: commit.ended_ns)
    first_ns: dict[str, int] = {}
    for commit in ordered:
        since_ns = first_ns.setdefault(commit.primary, commit.ended_ns)
        if any(since_ns < other_ns < commit.begun_ns for other_ns in first_ns.values()):
            yield commit


def _message(kind: bytes, body: bytes) -> bytes:
    return kind + struct.pack("!I", len(body) + 4) + body


def _answer(stream: BinaryIO) -> str | None:
    """Read until the server is ready again. Return the first column, or None after an error or a warning.

    A warning means that the wait for the synchronous replicas was cancelled, so the commit is not acknowledged.
    """
    column, failed = "", False
    while len(head := stream.read(5)) == 5:
        kind, payload = head[:1], stream.read(int.from_bytes(head[1:], "big") - 4)
        failed |= kind in (b"E", b"N")
        if kind == b"D":
            column = payload[6:].decode()
        if kind == b"Z":
            return None if failed else column
    raise ConnectionError("the server has closed the connection")
