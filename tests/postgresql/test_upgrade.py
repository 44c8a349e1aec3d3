"""Minor updates, major upgrades and their rollback. The tests of major versions build on each other."""

from __future__ import annotations

import json
import os
import tempfile
import time
from pathlib import Path

import pytest

from cluster_cli.lab.lab import NETWORK, Lab
from tests.lab.commit_client import PROGRAMS, RULE, TABLE, run_query
from tests.lab.replicated_database import ADDRESS, MOUNT_POINT, Database
from tests.postgresql.interruptions import (
    TIMEOUT_S,
    await_operation,
    begin,
    last_operation,
    run,
    run_one_step,
    run_with_crashes,
    shell,
)
from tests.waiting import wait_until

NEW = Path(os.environ.get("CLUSSVC_TEST_NEW_POSTGRESQL", "/nonexistent/bin"))
OLDER_MINOR = NEW.parent.with_name("postgresql18-older") / "bin"
OLD = PROGRAMS.parent.name
SPACE, WAL = f"{MOUNT_POINT}/space", f"{MOUNT_POINT}/wal"
PG_RESTORE = f"""#!/bin/sh
if [ $# -gt 1 ] && [ -e /run/hang ]; then touch {MOUNT_POINT}/hanging; exec sleep 600; fi
if [ $# -gt 1 ] && [ -e /run/fail ]; then echo 'ERROR:  injected failure'; exit 1; fi
exec {NEW}/pg_restore "$@"
"""

pytestmark = [pytest.mark.xdist_group("upgrade"), pytest.mark.skipif(not NEW.exists(), reason="needs PostgreSQL 18")]


@pytest.fixture(scope="module")
def shared():
    """A directory that the user postgres reaches on all nodes."""
    with tempfile.TemporaryDirectory(prefix="clussvc-upgrade-") as name:
        os.chmod(name, 0o755)
        yield Path(name)


@pytest.fixture(scope="module")
def upgrade(shared):
    """The command, with programs whose pg_restore hangs or fails on request, in the middle of pg_upgrade."""
    (shared / "bin").mkdir()
    (shared / "lib").symlink_to(NEW.parent / "lib")
    (shared / "bin/pg_restore").write_text(PG_RESTORE)
    (shared / "bin/pg_restore").chmod(0o755)
    for program in set(NEW.iterdir()) - {NEW / "pg_restore"}:
        (shared / "bin" / program.name).symlink_to(program)
    return "upgrade", "SQL", "--to", "18", "--programs", str(shared / "bin")


@pytest.fixture(scope="module")
def site(directory, shared):
    with Lab(directory=directory) as lab:
        made = Database(lab)
        made.cluster.form("vm")
        yield made


def create(site, group, values, *properties):
    site.command("group", group, "/create", "/template:postgresql-ha", *values)
    site.command("group", f"{group} Replicas", "/offline", "/wait:60")
    site.command("res", f"{group} Replica", "/priv", f"Access={RULE}", "LogFile=", *properties)
    site.lab[1].cluster("group", "start", f"{group} Replicas", "--no-wait")
    site.command("group", group, "/online:NODE1", "/wait:60")

    def in_sync():
        return len(site.cluster.query("res", f"{group} Primary", on=site.lab[1])[0]["in_step"]) == 3

    wait_until(in_sync, "all nodes are in sync")


@pytest.fixture(scope="module")
def database(site):
    if OLD == "18":
        pytest.skip("there is no newer major version")
    values = f"address={ADDRESS}/24", f"folder={MOUNT_POINT}", f"read={NETWORK}.202/24"
    create(
        site,
        "SQL",
        values,
        f"WalFolder={WAL}",
        "Settings=shared_preload_libraries=pg_stat_statements,wal_level=logical",
    )
    site.command("group", "SQL Read", "/online", "/wait:60")
    for node in site.lab.nodes:
        shell(
            node,
            f"install -d -o postgres {SPACE}; echo 'work_mem = {node.number}MB' >> {MOUNT_POINT}/data/postgresql.conf",
        )
    sql(site, f"create tablespace space location '{SPACE}'")
    sql(site, f"{TABLE}; create extension pg_stat_statements")
    sql(
        site, "create table orders with (autovacuum_enabled = off) tablespace space as select generate_series(1, 100) n"
    )
    # PostgreSQL 17.12 sets an option that 18.6 does not know, so the check would refuse the upgrade.
    sql(site, "update pg_attribute set attoptions = null where attoptions::text ~ 'pg_attver'")
    return site


def sql(database, query):
    return run_query(database.primary, MOUNT_POINT, query).strip()


def assert_everywhere(database, version, orders):
    query = (
        "select current_setting('server_version_num')::int / 10000, current_setting('work_mem'), count(*) from orders"
    )
    for node in database.lab.nodes:
        wait_until(
            lambda node=node: database.query(node, query) == f"{version}|{node.number}MB|{orders}",
            f"{node.name} is current",
        )
        assert [f"PG_{version}"] == [each.rpartition("_")[0] for each in shell(node, f"ls {SPACE}").split()]
        assert WAL == shell(node, f"readlink {MOUNT_POINT}/data/pg_wal")
    wait_until(
        lambda: database.cluster.resource_states(database.lab[1])["SQL Read IP"] == "Online", "readers are served"
    )


def test_the_check_lists_all_problems_while_the_database_serves(database, upgrade, shared):
    one, two, three = database.lab.nodes
    run(one, "setup-backups", "SQL", "--unencrypted", "--repository", str(shared / "repository"), "--force")
    started = sql(database, "select pg_postmaster_start_time()")
    sql(database, "create table odd (p regproc); select pg_create_physical_replication_slot('barman')")
    sql(database, "update pg_attribute set attoptions = '{future=1}' where attrelid = 'odd'::regclass and attnum = 1")
    shell(two, f"mkdir {SPACE}/PG_18_1; mount -t tmpfs none {NEW.parent}/share/extension")
    shell(two, f"cp $({PROGRAMS}/pg_config --sharedir)/extension/plpgsql* {NEW.parent}/share/extension")
    expected = ["NODE2: the extension pg_stat_statements", f"NODE2: {SPACE}/PG_18_1 exists", "public.odd.p"]
    expected += ["the physical slot barman will be lost", "does not know the column option future"]
    if OLD == "15":
        shell(three, f"echo 'force_parallel_mode = off' >> {MOUNT_POINT}/data/postgresql.conf")
        expected += ['unrecognized configuration parameter "force_parallel_mode"']
    if old_pgbackrest := shell(one, "pgbackrest version") < "pgBackRest 2.55":
        expected += ["cannot back up PostgreSQL 18"]

    report = run(one, *upgrade, "--force", status=1)

    print(report)
    assert not [each for each in expected if each not in report], report
    assert "PostgreSQL 99 is not installed" in run(one, "upgrade", "SQL", "--to", "99", status=1)
    assert "cannot downgrade" in run(one, "upgrade", "SQL", "--to", "13", status=1)
    assert "nothing to roll back" in run(one, "upgrade", "SQL", "--rollback", status=1)
    assert started == sql(database, "select pg_postmaster_start_time()")
    sql(database, "drop table odd; select pg_drop_replication_slot('barman')")
    shell(two, f"rmdir {SPACE}/PG_18_1; umount {NEW.parent}/share/extension")
    shell(three, f"sed -i /^force_parallel_mode/d {MOUNT_POINT}/data/postgresql.conf")
    if old_pgbackrest:
        run(one, "setup-backups", "SQL", "--off", "--force")
        database.settle()


def test_a_failure_of_pg_upgrade_brings_the_old_version_back(database, upgrade):
    primary = database.primary
    shell(primary, "touch /run/fail")

    output = run(primary, *upgrade, status=1)

    assert "injected failure" in output and f"SQL runs PostgreSQL {OLD}" in output, output
    shell(primary, "rm /run/fail")
    database.settle()
    assert_everywhere(database, OLD, 100)


def hanging_upgrade(primary, other, upgrade):
    """Start an upgrade, and kill its command once pg_upgrade hangs. Return the number of the operation."""
    shell(primary, f"touch /run/hang; rm -f {MOUNT_POINT}/hanging")
    with begin(other, *upgrade) as command:
        mark = primary.directory / "sql/hanging"
        wait_until(lambda: command.poll() is not None or mark.exists(), "pg_upgrade hangs", limit_s=TIMEOUT_S)
        command.kill()
        assert mark.exists(), command.stdout.read()
    return str(last_operation(other)["number"])


def test_a_cancellation_ends_pg_upgrade_and_brings_the_old_version_back(database, upgrade):
    primary = database.primary
    number = hanging_upgrade(primary, primary, upgrade)
    assert "cancelled" in primary.cluster("operation", "cancel", number, timeout_s=TIMEOUT_S).stdout

    shell(primary, "rm /run/hang")
    assert not (primary.directory / "sql/data.upgrade").exists()
    database.settle()
    assert_everywhere(database, OLD, 100)


def test_the_old_version_returns_without_the_node_that_ran_pg_upgrade(database, upgrade):
    primary = database.primary
    other = next(node for node in database.lab.nodes if node is not primary)
    number = hanging_upgrade(primary, other, upgrade)
    primary.crash()
    wait_until(lambda: database.cluster.node_states(other)[primary.name] == "Down", "the node is down")

    assert f"SQL runs PostgreSQL {OLD}" in other.cluster("operation", "cancel", number, timeout_s=TIMEOUT_S).stdout

    sql(database, "update orders set n = n + 1")
    database.boot(primary)
    database.settle()
    run(other, "upgrade", "SQL", "--rollback")
    assert not (primary.directory / "sql/data.upgrade").exists()
    assert_everywhere(database, OLD, 100)


def test_a_start_of_the_old_version_without_the_node_that_was_upgraded_is_respected(database, upgrade):
    primary = database.primary
    other, third = (node for node in database.lab.nodes if node is not primary)
    assert run_one_step(other, *upgrade) and run_one_step(other, *upgrade)
    assert "18" == shell(primary, f"cat {MOUNT_POINT}/data/PG_VERSION")
    database.command("res", "SQL Replica", "/priv", "ProgramFolder=")
    database.command("res", "SQL Primary", f"/forceleader:{other.name}", "/yes")
    for group in ("SQL Replicas", "SQL"):
        database.command("group", group, f"/online:{other.name}", "/wait:60")
    database.command("group", "SQL Replicas", f"/online:{third.name}", "/wait:60")  # Commits need a replica.
    sql(database, "insert into commits values (7)")

    assert "the upgrade cannot continue" in run(other, *upgrade, status=1)

    run(other, "upgrade", "SQL", "--rollback")
    assert_everywhere(database, OLD, 100)
    assert "7" == sql(database, "select number from commits where number = 7")


def test_an_upgrade_survives_crashes_of_nodes_and_of_the_command(database, upgrade):
    primary = database.primary
    other, third = (node for node in database.lab.nodes if node is not primary)
    client = database.client()
    try:
        client.wait_for(10, since_s=0)
        hanging_upgrade(primary, other, upgrade)
        primary.crash()
        database.boot(primary)
        database.cluster.wait_all_up()
        third.crash()
        waiting = f"Waiting for {third.name}, for up to"
        wait_until(
            lambda: waiting in last_operation(other).get("progress", ""), "only that node is missing", limit_s=120
        )
        client.wait_for(10, since_s=time.monotonic())
        database.boot(third)
        assert "succeeded" == (row := await_operation(other))["status"], row
    finally:
        client.stop()

    assert_everywhere(database, 18, 100)
    assert "1" == sql(database, "select count(*) from pg_stats where tablename = 'orders'")
    assert "already runs" in run(other, *upgrade)
    assert not database.run_fault("server").lost
    assert not client.lost(database.primary, MOUNT_POINT)
    assert_backed_up(database, "18")


def assert_backed_up(database, version):
    if "pgbackrest" in sql(database, "show archive_command"):
        info = shell(database.primary, f"pgbackrest --config={MOUNT_POINT}/pgbackrest.conf --output=json info")
        (stanza,) = json.loads(info)
        assert (version, stanza["backup"][-1]["database"]["id"]) == (
            stanza["db"][-1]["version"],
            stanza["db"][-1]["id"],
        )


def test_a_rollback_says_what_it_loses_and_keeps_the_new_data(database):
    one = database.lab[1]
    sql(database, "insert into orders values (101)")
    assert "loses all commits since" in run(one, "upgrade", "SQL", "--rollback", status=7)

    assert run_with_crashes(one, "upgrade", "SQL", "--rollback", "--force") >= 5

    assert_everywhere(database, OLD, 100)
    assert "18" == shell(one, f"cat {MOUNT_POINT}/data.before-rollback-*/PG_VERSION | uniq")
    assert_backed_up(database, OLD)


def test_commits_between_two_attempts_survive_and_a_replica_has_the_way_back(database, upgrade):
    one, first = database.lab[1], database.primary
    sql(database, "create unlogged table cache as select 7 n; comment on table cache is 'clussvc: disposable'")
    assert run_one_step(one, *upgrade)
    assert (first.directory / "sql/upgrading.done").exists()
    database.command("group", "SQL Replicas", "/online", "/wait:60")
    database.command("group", "SQL", f"/online:{first.name}", "/wait:60")
    sql(database, "insert into orders values (101)")
    database.settle()

    print(run(one, *upgrade))

    assert_everywhere(database, 18, 101)
    assert "7" == sql(database, "table cache")
    shell(first, f"rm {SPACE}.clussvc-before-upgrade-*/PG_*/*/*")
    assert "was discarded or changed" in run(one, "upgrade", "SQL", "--rollback", "--force", status=1)
    other = next(node for node in database.lab.nodes if node is not first)
    run(one, "upgrade", "SQL", "--rollback", "--force", "--node", other.name)
    assert_everywhere(database, OLD, 101)


def test_a_logical_slot_is_kept_or_reported_as_lost(database, upgrade):
    def in_shop(query):
        return shell(database.primary, f'{PROGRAMS}/psql -XAt -h {MOUNT_POINT} -U postgres shop -c "{query}"')

    sql(database, "create database shop")
    sql(database, "create subscription feed connection 'host=/nonexistent' publication p with (connect = false)")
    in_shop("select pg_create_logical_replication_slot('changes', 'test_decoding')")

    output = run(database.lab[1], *upgrade, "--force")

    assert_backed_up(database, "18")
    assert ("slots changes no longer exist" in output) == (int(OLD) < 17), output
    assert ("the subscription feed" in output) == (int(OLD) < 17), output
    if int(OLD) >= 17:
        in_shop("create table t as select 4711")
        assert "4711" in in_shop("select data from pg_logical_slot_get_changes('changes', null, null)")


@pytest.mark.skipif(not OLDER_MINOR.exists(), reason="needs two minor versions of PostgreSQL 18")
def test_a_minor_update_needs_one_switchover(site):
    one, two, _ = site.lab.nodes
    for node in site.lab.nodes:
        shell(node, f"ln -s {OLDER_MINOR} /run/programs")
    create(
        site, "MINOR", (f"address={NETWORK}.203/24", "folder=/run/minor", "port=5433"), "ProgramFolder=/run/programs"
    )
    assert "All servers run the installed version" in run(one, "update", "MINOR")
    shell(two, f"ln -sfn {NEW} /run/programs")
    assert "the installed versions differ" in run(one, "update", "MINOR", status=7)
    before = json.loads(run(one, "update", "MINOR", "--programs", str(NEW), "--dry-run", "-o", "json"))
    assert all(each["running"] != each["installed"] for each in before["nodes"])

    print(run(one, "update", "MINOR", "--programs", str(NEW)))

    after = json.loads(run(one, "update", "MINOR", "-o", "json"))
    assert ("NODE1", []) == (before["restarts"][-1], after["restarts"])
    assert [each["installed"] for each in before["nodes"]] == [each["running"] for each in after["nodes"]]
    assert "00000003.history" == shell(one, "cd /run/minor/data/pg_wal; ls *.history | tail -1")
