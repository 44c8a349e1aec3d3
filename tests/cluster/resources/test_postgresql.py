"""PostgreSQL on a shared disk, created from its template: no commit is lost when the owner fails."""

from __future__ import annotations

import os
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster_cli.lab.cluster import Cluster
from cluster_cli.lab.lab import NETWORK, Node
from tests.lab.commit_client import CommitClient, allow_client, run_query

pytestmark = pytest.mark.skipif(
    not Path("/usr/lib/postgresql").is_dir() or shutil.which("mkfs.ext4") is None or not os.path.exists("/dev/loop0"),
    reason="needs the packages postgresql and e2fsprogs, and loop devices",
)

ADDRESS = f"{NETWORK}.201"
DATA = "/run/SQL/data"
DISK_BYTES = 512 << 20


@pytest.fixture
def owner(cluster: Cluster) -> Iterator[Node]:
    """NODE1, running a new database. The group is deleted afterwards."""
    disk, first = cluster.lab.directory / "sql.img", cluster.lab[1]
    with disk.open("wb") as file:
        file.truncate(DISK_BYTES)
    subprocess.run(["mkfs.ext4", "-q", "-F", disk], check=True)
    cluster.command(
        *("group", "SQL", "/create", "/template:postgresql"),
        *(f"address={ADDRESS}/24", f"disk={disk}", "mount=/run/SQL"),
    )
    cluster.command("group", "SQL", f"/online:{first.name}", "/wait:60")
    allow_client(first, DATA)
    yield first
    cluster.command("group", "SQL", "/offline", "/wait:60")
    for resource in ("Server", "IP", "Disk"):
        cluster.command("res", f"SQL {resource}", "/delete")
    cluster.command("group", "SQL", "/delete")


def test_no_commit_is_lost(cluster: Cluster, owner: Node) -> None:
    """Covers a planned move, a crash of the owner and a failback. The database is initialised only once."""
    second = cluster.lab[2]
    client = CommitClient(cluster.lab, ADDRESS)
    try:
        client.wait_for(100, since_s=time.monotonic())
        cluster.command("group", "SQL", f"/moveto:{second.name}", "/wait:60")
        client.wait_for(100, since_s=time.monotonic())
        second.crash()
        client.wait_for(100, since_s=time.monotonic())
        cluster.fail_back("SQL", second)
        client.wait_for(100, since_s=time.monotonic())
    finally:
        client.stop()

    assert [] == client.lost(second, DATA)
    assert "0" == run_query(second, DATA, "select count(*) - count(distinct number) from commits").strip()
