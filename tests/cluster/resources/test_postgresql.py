"""PostgreSQL on a shared disk, created from its template: no commit is lost when the owner fails."""

from __future__ import annotations

import os
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.system.storage.loop_devices import devices_of, writers_of
from cluster_cli.lab.hiccups import stalled_network
from cluster_cli.lab.lab import NETWORK, Node, eventually
from tests.cluster.timing import restore_timing
from tests.lab.cluster import Cluster
from tests.lab.commit_client import PROGRAMS, CommitClient, allow_client, run_query

pytestmark = [
    pytest.mark.skipif(
        not Path("/usr/lib/postgresql").is_dir()
        or shutil.which("mkfs.ext4") is None
        or not os.path.exists("/dev/loop0"),
        reason="needs the packages postgresql and e2fsprogs, and loop devices",
    ),
    pytest.mark.safety,
]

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
        *("group", "SQL", "/create", "/template:postgresql", "log=/run/sql-log/server.log"),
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


@pytest.fixture
def _long_budget(cluster: Cluster) -> Iterator[None]:
    """Use a timing profile whose release budget lets a busy machine freeze a file system."""
    cluster.command("/prop", "TimingProfile=wan")
    cluster.wait_caught_up()
    yield
    restore_timing(cluster)
    cluster.wait_all_up()


@pytest.mark.usefixtures("_long_budget")
def test_a_session_survives_a_stall_and_a_failover_discards_the_suspended_server(cluster: Cluster, owner: Node) -> None:
    disk = str(cluster.lab.directory / "sql.img")
    psql = cluster.lab.enter_client(str(PROGRAMS / "psql"), "-XAtq", "-h", ADDRESS, "-U", "postgres")
    with subprocess.Popen(psql, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as session:

        def commit(number: int) -> str:
            """Return the process id of the session's backend."""
            session.stdin.write(f"insert into commits(number) values ({number}) returning pg_backend_pid();\n")
            session.stdin.flush()
            return session.stdout.readline()

        try:
            backend = commit(1)
            assert backend.strip().isdecimal()
            with stalled_network(cluster.lab):
                eventually(lambda: not writers_of(disk), "the disk is released", timeout_s=60)
                assert devices_of(disk), owner.tail()
            assert backend == commit(2)

            owner.mute()
            second = cluster.lab[2]
            eventually(lambda: len(devices_of(disk)) == 2, "another node has the disk too", timeout_s=60)
            owner.heal()
            eventually(lambda: devices_of(disk) == writers_of(disk), "the former owner discards it", timeout_s=60)
        finally:
            session.kill()
    # The former owner discards the group as soon as it reads the log, which may be before its readmission.
    cluster.wait_all_up()
    cluster.command("group", "SQL", f"/moveto:{second.name}", "/wait:60")
    assert ["1", "2"] == run_query(second, DATA, "select number from commits order by 1").split()
