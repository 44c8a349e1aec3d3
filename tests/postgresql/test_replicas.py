"""Everyday operation of replicas: rewinds, new data, tablespaces, the server log and TLS."""

import json
import signal
import time

import pytest

from clussvc.resources.types.postgresql.replication.stall import STALLED_AFTER_S
from cluster_cli.lab.lab import Lab, signal_all
from tests.lab.commit_client import PROGRAMS
from tests.lab.replicated_database import ADDRESS, MOUNT_POINT, Database
from tests.postgresql.support import await_result, diverge, fill_segments, roles, run, shared_directory, shell, sql
from tests.waiting import wait_until

DATA, TABLESPACE, WAL, LOG = (f"{MOUNT_POINT}/{name}" for name in ("data", "space", "wal", "log/server.log"))


@pytest.fixture(scope="module")
def database(directory):
    with Lab(directory=directory) as lab:
        database = Database(lab, small_disks=True)
        database.cluster.form("vm")
        database.create("keep=64", settings="max_wal_size=16MB,min_wal_size=8MB", WalFolder=WAL, LogFile=LOG)
        database.settle()
        for node in lab.nodes:
            shell(node, f"install -d -o postgres {TABLESPACE}")
            shell(node, f"echo \"cluster_name = '{node.name}'\" >> {DATA}/postgresql.conf")
            shell(node, f"echo {node.name} | install -o postgres -m 600 /dev/stdin {DATA}/server.key")
        sql(lab[1], f"create tablespace far location '{TABLESPACE}'", "create table far tablespace far as select 7")
        yield database


def assert_whole(database, node):
    database.settle()
    await_result(node, "table far", "7")
    assert shell(node, f"readlink {DATA}/pg_wal {DATA}/pg_tblspc/*").split() == [WAL, TABLESPACE]
    assert sql(node, "show cluster_name") == node.name
    assert shell(node, f"cat {DATA}/server.key; stat -c %U%a {DATA}/server.key").split() == [node.name, "postgres600"]
    assert not shell(node, f"ls {MOUNT_POINT} | grep -e clussvc- -e ^data. -e node-files | grep -v rewound || true")


def events(node):
    return run(node, "events", "--output", "json")


def test_the_server_writes_its_log_file(database):
    sql(database.primary, "select no_such_column")
    assert "no_such_column" in shell(database.primary, f"cat {LOG}")


def test_programs_of_another_major_version_are_refused(database):
    programs = shared_directory(database.lab, "programs")
    (programs / "postgres").write_text("#!/bin/sh\necho 'postgres (PostgreSQL) 99.1'")
    (programs / "postgres").chmod(0o755)
    assert "PostgreSQL 99" in run(
        database.primary, "resource", "set", "SQL Replica", f"ProgramFolder={programs}", status=1
    )


def test_a_rewind_keeps_the_files_of_the_node(database):
    primary, other, _ = roles(database)
    diverge(database, "create table lost ()")

    assert_whole(database, primary)
    assert "are rewound" in events(other)


def test_a_replica_that_lacks_wal_is_replaced_even_without_room_for_two_copies(database):
    primary, replica, _ = roles(database)
    run(primary, "group", "stop", "SQL Replicas", "--node", replica.name, "--force", "--wait")
    fill_segments(primary, 24)
    sql(primary, "checkpoint")
    shell(replica, f"fallocate -l $(($(df -B1 --output=avail {DATA} | tail -1) - 25000000)) {MOUNT_POINT}/ballast")

    run(primary, "group", "start", "SQL Replicas", "--wait")

    assert_whole(database, replica)
    shell(replica, f"rm {MOUNT_POINT}/ballast")
    assert "removed to make room" in events(primary)


def test_a_replica_keeps_its_data_while_a_new_copy_would_not_fit(database):
    primary, replica, _ = roles(database)
    inode = replica.run("stat", "-c%i", DATA).stdout
    run(primary, "group", "stop", "SQL Replicas", "--node", replica.name, "--force", "--wait")
    shell(primary, f"truncate -s 1G {DATA}/large; chown postgres {DATA}/large")
    fill_segments(primary, 24)
    sql(primary, "checkpoint")
    shell(replica, f"fallocate -l 24M {MOUNT_POINT}/ballast1")
    shell(replica, f"fallocate -l $(($(df -B1 --output=avail {DATA} | tail -1) - 2000000)) {MOUNT_POINT}/ballast2")
    run(primary, "group", "start", "SQL Replicas", "--wait")

    wait_until(lambda: "no room for more WAL" in replica.log.read_text(), "the full disk is reported")
    shell(replica, f"rm {MOUNT_POINT}/ballast1")
    wait_until(lambda: "the present data are kept" in replica.log.read_text(), "the shortage is reported", limit_s=120)

    assert inode == replica.run("stat", "-c%i", DATA).stdout
    shell(primary, f"rm {DATA}/large")
    shell(replica, f"rm {MOUNT_POINT}/ballast2")
    assert_whole(database, replica)


def test_reinit_needs_force_and_spares_the_primary(database):
    primary, replica, _ = roles(database)
    assert "Move it first" in run(primary, "postgresql", "reinit", "SQL", primary.name, "--force", status=1)
    assert "add --force" in run(primary, "postgresql", "reinit", "SQL", replica.name, status=1)
    shell(replica, f"truncate -s 0 {DATA}/" + sql(primary, "select pg_relation_filepath('far')"))
    shell(replica, f"mkdir {DATA}.old")

    run(primary, "postgresql", "reinit", "SQL", replica.name, "--force")

    shell(replica, f"rmdir {DATA}.old")  # A directory that an administrator has set aside is still there.
    assert_whole(database, replica)


def test_a_rebuild_keeps_the_old_data_with_their_tablespaces(database):
    primary, replica, _ = roles(database)

    run(primary, "replica", "rebuild", "SQL", replica.name, "--force")

    (kept,) = (
        data for data in json.loads(run(primary, "replica", "kept", "SQL", "--output", "json")) if data["version"]
    )
    assert kept["label"] in run(primary, "postgresql", "kept", "SQL")
    assert shell(replica, f"ls {kept['path']}/pg_tblspc/*/")
    run(primary, "replica", "discard", "SQL", kept["label"], "--force")
    assert_whole(database, replica)


def test_a_replica_is_built_from_a_backup_at_a_limited_rate_with_progress(database):
    repository = shared_directory(database.lab, "repository")
    run(
        database.lab[1],
        "postgresql",
        "setup-backups",
        "SQL",
        "--unencrypted",
        "--repository",
        str(repository),
        "--force",
    )
    database.settle()
    primary, replica, _ = roles(database)
    size_mb = int(sql(primary, "select (sum(pg_database_size(oid)) / 2^20)::int from pg_database"))
    run(primary, "resource", "set", "SQL Replica", "CloneFrom=backup", "CloneRateMB=2")
    started_s = time.monotonic()

    run(primary, "postgresql", "reinit", "SQL", replica.name, "--force", "--no-wait")

    wait_until(lambda: "%" in run(primary, "postgresql", "status", "SQL"), "the status shows the progress")
    assert_whole(database, replica)
    assert time.monotonic() - started_s > size_mb / 2 * 0.7
    assert "replaced by the newest backup" in events(primary)
    await_result(replica, "show restore_command", "")


def test_a_stalled_rebuild_causes_a_warning_until_it_continues(database):
    primary, replica, _ = roles(database)
    run(primary, "resource", "set", "SQL Replica", "CloneFrom=primary", "CloneRateMB=2")
    run(primary, "postgresql", "reinit", "SQL", replica.name, "--force", "--no-wait")

    def copying():
        return [process for process in replica.processes() if "--max-rate" in process.argv]

    def status():
        return " ".join(primary.cluster("status").stdout.split())

    wait_until(lambda: len(copying()) == 2, "pg_basebackup copies the data and the WAL")
    signal_all(copying(), signal.SIGSTOP)
    wait_until(lambda: "no progress" in status(), "the status has a warning", limit_s=3 * STALLED_AFTER_S)
    assert "is stopped" in status()
    signal_all(copying(), signal.SIGCONT)

    database.settle()
    wait_until(lambda: "no progress" not in status(), "the warning is withdrawn")


def test_nodes_verify_each_other_with_tls(database):
    keys, primary = shared_directory(database.lab, "keys"), database.primary
    request = f"cd {keys}; openssl req -x509 -noenc -days 90 -newkey ec -pkeyopt group:prime256v1"
    shell(primary, f"{request} -subj /CN=ca -keyout ca.key -out ca.crt")
    for name, address in (("node", ADDRESS), ("wrong", "192.0.2.1")):
        signed = f"-CA ca.crt -CAkey ca.key -addext subjectAltName=IP:{address} -addext basicConstraints=CA:FALSE"
        shell(primary, f"{request} {signed} -subj /CN={name} -keyout {name}.key -out {name}.crt; chown postgres *")

    def use(name, status=0):
        files = f"TlsCertificate={keys}/{name}.crt", f"TlsKey={keys}/{name}.key", f"TlsAuthority={keys}/ca.crt"
        return run(primary, "resource", "set", "SQL Replica", *files, status=status)

    assert f"valid for {ADDRESS}" in use("wrong", status=1)
    shell(lacking := roles(database)[2], f"mount -t tmpfs none {keys}")
    assert f"on {lacking.name}" in use("node", status=1)
    shell(lacking, f"umount {keys}")
    use("node")
    run(primary, "postgresql", "durability", "SQL", "--any", "1")  # Replicas then also connect to each other.

    verified = "select count(*) from pg_stat_replication join pg_stat_ssl using (pid) where client_dn = '/CN=node'"
    await_result(primary, verified, "2")
    for mode, refusal in (("disable", "rejects connection"), ("require", "valid client certificate")):
        place = f"host={ADDRESS} user=clussvc dbname=postgres passfile={MOUNT_POINT}/password sslmode={mode}"
        assert refusal in primary.run(f"{PROGRAMS}/psql", "-w", place, "-c", "select").stderr
    database.settle()
    assert database.run_fault("crash").lost == 0
    await_result(database.primary, verified, "2")
