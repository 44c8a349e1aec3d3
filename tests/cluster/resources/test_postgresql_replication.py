"""PostgreSQL replication on three machines: every acknowledged commit survives every fault.

The tests of routine operation are in ``tests/postgresql/test_operation.py``.
"""

from __future__ import annotations

import re
import time

import pytest

from cluster_cli.lab.cluster import run_cli
from tests.cluster.resources.replication_support import (
    DATA,
    NEEDS_POSTGRESQL,
    READERS,
    answer,
    client,
    groups,
    grown_database,
    insert,
    replica_group,
    roles,
    settled,
    wait_for_log,
    wait_for_result,
    wait_for_status,
)
from tests.lab.commit_client import PROGRAMS, PgbenchLoad, as_postgres
from tests.lab.replicated_database import ADDRESS, FAULTS, MOUNT_POINT
from tests.waiting import wait_until

pytestmark = [pytest.mark.suite("cluster"), NEEDS_POSTGRESQL, pytest.mark.safety]


@pytest.fixture(scope="module")
def grown(directory):
    with grown_database(directory) as database:
        yield database


@pytest.fixture
def database(grown):
    return settled(grown)


def test_new_replicas_get_the_existing_data(database):
    wait_for_result(database, database.lab.nodes, "table old", "7")
    wait_for_status(database, "The replica on NODE3 streams timeline")


def fault_case(fault):
    marks = pytest.mark.suite("services") if fault in ("cable", "crash", "move") else ()
    return pytest.param(fault, marks=marks)


@pytest.mark.parametrize("fault", [fault_case(fault) for fault in FAULTS])
def test_no_acknowledged_commit_is_lost(database, fault):
    """All replicas also return to being in sync without intervention."""
    load = PgbenchLoad(database.lab, ADDRESS, rate_hz=20)
    try:
        seen = database.run_fault(fault)
    finally:
        load.stop()
    assert seen.lost == 0 and seen.acknowledged >= 40


def test_a_replica_that_was_written_to_is_kept_and_loses_its_readers(database):
    # Not NODE1, whose data were made by hand and are replaced only with Discard. The pg_rewind of PostgreSQL 15 misses
    # a promotion that no checkpoint has followed, so the replica may need a base backup.
    primary, _, replica = roles(database)
    database.command("group", "SQL Read", f"/online:{replica.name}", "/wait:60")
    assert client(database, READERS, "select pg_is_in_recovery(), * from old") == "t|7"

    database.query(replica, "select pg_promote()")
    database.query(replica, 'set synchronous_commit = local; update old set "?column?" = 8')
    wait_for_log(replica, "was promoted outside the cluster")
    wait_until(lambda: client(database, READERS, "table old") == "7", "another replica serves the readers")
    database.command("group", "SQL Read", "/offline", "/wait:60")

    database.query(primary, "alter role clussvc password 'wrong'")
    replica.run("touch", f"{DATA}/standby.signal")
    database.settle()
    wait_for_result(database, [replica], "table old", "7")
    wait_for_log(primary, "the role clussvc was changed")

    # Nothing is left of the abandoned timeline, and the replica can be promoted again.
    current = database.query(primary, "select pg_walfile_name(pg_current_wal_lsn())")[:8]
    segments = re.findall(r"\b[0-9A-F]{24}\b", replica.run("ls", f"{DATA}/pg_wal").stdout)
    assert current == max(segments)[:8]
    database.command("group", "SQL", f"/moveto:{replica.name}", "/wait:60")
    assert replica is database.primary


def test_the_group_waits_when_no_replica_is_in_sync(database):
    """A forced promotion first reports what would be lost, and loses nothing more."""
    primary, successor, other = roles(database)
    database.command("res", "SQL Primary", "/priv", "Strict=0")
    for each in database.cluster.query("group", "SQL Replicas", on=primary)[0]["instances"]:
        if each["node"] != primary.name:
            database.command("group", each["name"], "/offline", "/wait:60")
    database.wait_in_sync(primary)
    database.query(primary, "create table late as select 1")
    wait_for_status(database, " bytes and ")
    primary.crash()
    wait_until(lambda: database.cluster.node_states(other)[primary.name] == "Down", "the primary is declared down")
    database.command("group", "SQL Replicas", "/online", "/wait:60")
    assert "may lack commits" in database.command("group", "SQL", "/explain")

    refused = other.cluster("res", "SQL Primary", f"/forceleader:{successor.name}")
    assert refused.returncode and "everything since" in refused.stderr and " bytes, " in refused.stderr
    database.command("res", "SQL Primary", f"/forceleader:{successor.name}", "/yes")
    database.boot(primary)
    database.settle()
    wait_for_result(database, database.lab.nodes, "select to_regclass('late') is null, * from old", "t|7")
    assert not primary.cluster("resource", "unset", "SQL Primary", "Strict").returncode


def test_a_primary_whose_disk_hangs_is_failed_over(database):
    primary, *replicas = roles(database)
    before = database.client()
    try:
        before.wait_for(10, since_s=0)
        assert not primary.run("fsfreeze", "-f", MOUNT_POINT).returncode
        try:
            wait_until(
                lambda: any(database.query(each, "select pg_is_in_recovery()") == "f" for each in replicas),
                "a replica is promoted",
                limit_s=90,
            )
            before.wait_for(10, since_s=time.monotonic())
        finally:
            primary.run("fsfreeze", "-u", MOUNT_POINT)
    finally:
        before.stop()
    database.settle()
    assert [] == before.lost(database.primary, MOUNT_POINT)
    assert "has not completed a write" in primary.log.read_text()


def test_a_node_whose_disk_was_reverted_is_not_promoted(database):
    """The Raft log still lists the node as in sync, and the primary returns last."""
    primary, stale, other = roles(database)
    groups(database, "/offline", replica_group(database, stale), replica_group(database, other))
    stale.run("cp", "-a", DATA, f"{MOUNT_POINT}/snapshot")
    groups(database, "/online", replica_group(database, stale))
    database.wait_in_sync(*(node for node in database.lab.nodes if node is not other))
    insert(database, 1, 100)
    written = int(database.query(primary, "select pg_current_wal_flush_lsn() - '0/0'"))
    wait_until(
        lambda: database.cluster.query("res", "SQL Primary", on=primary)[0]["position"]["offset"] >= written,
        "the WAL position is recorded",
    )

    for node in (primary, stale):
        node.crash()
    stale.boot()
    database.mount(stale)
    assert not stale.run("sh", "-c", f"find {DATA} -mindepth 1 -delete; mv {MOUNT_POINT}/snapshot/* {DATA}").returncode
    database.start(stale)
    wait_for_log(stale, f"the data on {stale.name} lack commits: they end at")
    assert "t" == answer(database, stale, "select pg_is_in_recovery()")

    database.boot(primary)
    groups(database, "/online", "SQL Replicas")
    database.wait_in_sync(*database.lab.nodes)
    wait_for_result(database, database.lab.nodes, "select count(*) from rows", "100")


def test_foreign_data_with_its_own_commits_is_kept_until_discarded(database):
    _, node, other = roles(database)
    groups(database, "/offline", replica_group(database, node))
    elsewhere = f"""
        cd {MOUNT_POINT}; cp -a data other; rm -r data other/standby.signal; mv other data
        echo 'create table precious as select 1' |
            {PROGRAMS}/postgres --single -D data -c synchronous_commit=local postgres
    """
    as_postgres(node, "sh", "-ec", elsewhere)
    database.command("group", "SQL", f"/moveto:{other.name}", "/wait:60")
    database.lab[1].cluster("group", replica_group(database, node), "/online", "/wait:0")
    wait_for_log(node, "were not created by the cluster, and have changes")
    assert not node.run("grep", "-rqs", "precious", f"{DATA}/base").returncode

    code = re.findall(r"Discard=(\w+)", node.log.read_text())[-1]
    database.command("res", "SQL Replica", "/priv", f"Discard={code}")
    database.lab[1].cluster("group", "SQL Replicas", "/online", "/wait:0")
    database.settle()
    wait_for_result(database, [node], "select to_regclass('precious') is null", "t")


def test_a_stale_replica_is_not_promoted_after_a_forced_quorum(database):
    """Its old configuration lists it as in sync. The group waits, and goes to a current node once all are back."""
    primary, other, stale = roles(database)
    database.query(primary, "drop table if exists rows")
    stale.crash()
    database.wait_in_sync(*(node for node in database.lab.nodes if node is not stale))
    insert(database, 1, 100)
    for node in (other, primary):
        node.crash()

    stale.boot()
    database.mount(stale)
    stale.start_service(f"/forcequorum:{stale.name}")
    for node in (other, primary):
        database.command("node", node.name, "/confirmdown", "/yes")
    wait_until(
        lambda: "may have later commits" in run_cli(stale.socket, ("res", "SQL Primary")).stderr,
        "the status has the cause",
    )
    assert "f" != database.query(stale, "select pg_is_in_recovery()")
    assert "may have commits that" in stale.cluster("res", "SQL Primary", f"/forceleader:{stale.name}").stderr

    for node in (other, primary):
        database.boot(node)
    database.wait_in_sync(*database.lab.nodes)
    wait_for_result(database, database.lab.nodes, "select count(*) from rows", "100")
