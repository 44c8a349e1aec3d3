"""PostgreSQL on a disk that three machines share, made by one command: no commit is lost when its machine is."""

from __future__ import annotations

import os
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from laboratory.commits import Commits, ask, let_in
from laboratory.formation import Cluster
from laboratory.lab import NETWORK, Node

pytestmark = pytest.mark.skipif(
    not Path("/usr/lib/postgresql").is_dir() or shutil.which("mkfs.ext4") is None or not os.path.exists("/dev/loop0"),
    reason="needs the packages postgresql and e2fsprogs, and loop devices",
)

ADDRESS = f"{NETWORK}.201"
DATA = "/run/SQL/data"
DISK_BYTES = 512 << 20


@pytest.fixture
def owner(cluster: Cluster) -> Iterator[Node]:
    """NODE1, which runs a new database; the group is gone afterwards."""
    disk, first = cluster.lab.folder / "sql.img", cluster.lab[1]
    with disk.open("wb") as file:
        file.truncate(DISK_BYTES)
    subprocess.run(["mkfs.ext4", "-q", "-F", disk], check=True)
    cluster.command(
        *("group", "SQL", "/create", "/template:postgresql"),
        *(f"address={ADDRESS}/24", f"disk={disk}", "mount=/run/SQL"),
    )
    cluster.command("group", "SQL", f"/online:{first.name}", "/wait:60")
    let_in(first, DATA)
    yield first
    cluster.command("group", "SQL", "/offline", "/wait:60")
    for resource in ("Server", "IP", "Disk"):
        cluster.command("res", f"SQL {resource}", "/delete")
    cluster.command("group", "SQL", "/delete")


def test_no_commit_is_lost(cluster: Cluster, owner: Node) -> None:
    """Neither in a planned move, nor when the owner is killed or comes back; a new database is made only once."""
    second = cluster.lab[2]
    client = Commits(cluster.lab, ADDRESS)
    try:
        client.wait_for(100, since_s=time.monotonic())
        cluster.command("group", "SQL", f"/moveto:{second.name}", "/wait:60")
        client.wait_for(100, since_s=time.monotonic())
        second.crash()
        client.wait_for(100, since_s=time.monotonic())
        cluster.fail_back("SQL", second)
        client.wait_for(100, since_s=time.monotonic())
    finally:
        client.end()

    assert [] == client.lost(second, DATA)
    assert "0" == ask(second, DATA, "select count(*) - count(distinct number) from commits").strip()
