"""Standby clusters: a migration from a running Patroni, and a second database that follows only an archive."""

import subprocess
import sys

import pytest

from benchmarks.peers.patroni import SETTINGS, Patroni
from cluster_cli.lab.lab import NETWORK, PREFIX, Lab, environment
from tests.lab.commit_client import PROGRAMS, as_postgres
from tests.lab.replicated_database import MOUNT_POINT
from tests.postgresql.support import await_result, run, shared_directory, shell, sql

NEW = {"directory": "/var/lib/postgresql/SQL", "port": 5433}
FAR = {"directory": "/var/lib/postgresql/FAR", "port": 5434}
TABLESPACE_MODE = "stat -c %a /var/lib/postgresql/SQL/data/pg_tblspc"
STREAMING = "select count(*) from pg_stat_replication where state = 'streaming'"
SYNCHRONOUS = "select count(*) from pg_stat_replication where sync_state = 'sync'"


@pytest.fixture(scope="module")
def patroni(directory):
    with Lab(directory=directory, nodes=2, own_files=True) as lab:
        patroni = Patroni(lab, {"ttl": 30, "loop_wait": 1, "retry_timeout": 10})
        patroni.create()
        patroni.cluster.form("vm")
        yield patroni
    for process in patroni._started:
        process.wait()


def assert_no_promotion_while_the_source_refuses_logins(node, source):
    """The WAL of the standby cluster then ends with a clean shutdown, although the source accepts writes."""
    sql(source, "alter role copies nologin")
    as_postgres(source, f"{PROGRAMS}/pg_ctl", "restart", "-D", f"{MOUNT_POINT}/data", "-l", f"{MOUNT_POINT}/log")
    assert "still running" in run(node, "postgresql", "promote", "SQL", status=1)
    assert "No node of SQL streams" in run(node, "postgresql", "promote", "SQL", "--when-source-stops", status=1)
    sql(source, "alter role copies login")
    await_result(source, STREAMING, "3")


def assert_no_promotion_after_an_unwatched_shutdown(node, source):
    as_postgres(source, f"{PROGRAMS}/pg_ctl", "stop", "-D", f"{MOUNT_POINT}/data")
    assert "If the source has run since then" in run(node, "postgresql", "promote", "SQL", status=1)
    as_postgres(source, f"{PROGRAMS}/pg_ctl", "start", "-D", f"{MOUNT_POINT}/data", "-l", f"{MOUNT_POINT}/log")
    await_result(source, STREAMING, "3")


def promote_when_stopped(node, source):
    """Stop the source once the command asks for that, and return the rest of its output."""
    argv = [sys.executable, "-m", "cluster_cli.main", "postgresql", "promote", "SQL", "--when-source-stops"]
    variables = environment(CLUSSVC_SOCKET=str(node.socket))
    with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=variables) as command:
        try:
            assert "Stop it now" in command.stdout.readline()
            as_postgres(source, f"{PROGRAMS}/pg_ctl", "stop", "-D", f"{MOUNT_POINT}/data")
            return command.stdout.read()
        finally:
            command.kill()


def test_a_migration_from_patroni_loses_no_commit(patroni):
    node = patroni.lab[1]
    follow = ("postgresql", "follow", "SQL", "--address", f"{NETWORK}.201/{PREFIX}", "--port", "5433", "--source")
    assert "Nothing was created" in run(node, *follow, f"host={patroni.address} user=nobody", status=1)
    for each in patroni.lab.nodes:
        shell(each, "install -d -o postgres /srv/space")
    sql(patroni.primary, "create tablespace far location '/srv/space'")
    assert "both would use the tablespace" in run(
        node, *follow, f"host={patroni.address} user=copies sslmode=disable", status=1
    )
    sql(patroni.primary, "drop tablespace far")
    client = patroni.client()
    try:
        run(node, *follow, f"host={patroni.address} user=copies sslmode=disable")
        assert "read-only" in sql(node, "create table early ()", **NEW)
        assert shell(node, TABLESPACE_MODE) == "500", "a replayed tablespace would be that of Patroni"
        assert "still running" in run(node, "postgresql", "promote", "SQL", status=1)
        patroni.move(patroni.primary)
        patroni.settle()
        source = patroni.primary
        sql(source, "create table moved as select 5")
        for each in patroni.lab.nodes:
            await_result(each, "table moved", "5", **NEW)

        assert not source.run("patronictl", "-c", SETTINGS, "pause", "--wait").returncode
        assert_no_promotion_after_an_unwatched_shutdown(node, source)
        assert_no_promotion_while_the_source_refuses_logins(node, source)
        promoted = promote_when_stopped(node, source)
        assert "has every commit" in promoted
    finally:
        client.stop()

    (node,) = (each for each in patroni.lab.nodes if each.name in promoted)
    acknowledged = {str(number) for number, _, _ in client.acknowledged()}
    assert len(acknowledged) > 100 and acknowledged <= set(sql(node, "table commits", **NEW).split())
    await_result(node, SYNCHRONOUS, "1", **NEW)
    assert shell(node, TABLESPACE_MODE) == "700"
    assert "not a standby cluster" in run(node, "postgresql", "promote", "SQL", status=1)
    again = ("resource", "set", "SQL Replica", "Standby=1", f"Source=host={source.address} user=copies sslmode=disable")
    assert "database of its own" in run(node, *again, status=1)


def test_a_standby_cluster_follows_an_archive_and_never_writes_to_it(patroni):
    node, repository = patroni.lab[1], shared_directory(patroni.lab, "repository")
    run(node, "postgresql", "setup-backups", "SQL", "--unencrypted", "--repository", str(repository), "--force")
    stanza = run(node, "resource", "get", "SQL Replica", "BackupStanza")
    follow = ("postgresql", "follow", "FAR", "--address", f"{NETWORK}.202/{PREFIX}", "--port", "5434")
    follow += ("--repository", str(repository), "--stanza")
    assert "no usable backup" in run(node, *follow, "other", status=1)
    run(node, *follow, stanza)
    (primary,) = (each for each in patroni.lab.nodes if sql(each, "select pg_is_in_recovery()", **NEW) == "f")
    sql(primary, "create table archived as select 6", "select pg_switch_wal()", **NEW)
    await_result(node, "table archived", "6", **FAR)

    assert "would be lost" in run(node, "postgresql", "promote", "FAR", status=1)
    promoted = run(node, "postgresql", "promote", "FAR", "--force")

    (primary,) = (each for each in patroni.lab.nodes if each.name in promoted)
    await_result(primary, SYNCHRONOUS, "1", **FAR)
    assert sql(primary, "insert into archived values (7) returning *", "show archive_mode", **FAR) == "7\noff"
