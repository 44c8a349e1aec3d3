"""Missing volumes, a promotion that waits for the replay, and a primary that cannot commit."""

import pytest

from cluster_cli.lab.lab import Lab
from tests.lab.commit_client import PROGRAMS
from tests.lab.replicated_database import MOUNT_POINT, Database
from tests.postgresql.support import await_result, roles, run, shell, sql
from tests.waiting import wait_until


@pytest.fixture(scope="module")
def database(directory):
    with Lab(directory=directory) as lab:
        database = Database(lab)
        database.cluster.form("vm")
        database.create()
        yield database


def await_status(node, text):
    wait_until(lambda: text in " ".join(node.cluster("status").stdout.split()), f"status has {text!r}", limit_s=30)


def test_what_blocks_commits_is_named(database):
    primary = database.primary
    sql(primary, "create table locked (n int)")
    client = f"{PROGRAMS}/psql -h {MOUNT_POINT} -U postgres -c"
    shell(primary, f"{client} 'begin; lock locked; select pg_sleep(99)' >/dev/null 2>&1 &")
    holders = "from pg_stat_activity where wait_event = 'PgSleep'"
    await_result(primary, f"select count(*) {holders}", "1")
    shell(primary, f"{client} 'insert into locked values (1)' >/dev/null 2>&1 &")
    holder = sql(primary, f"select pid {holders}")
    await_status(primary, f"table lock of session {holder}")
    sql(primary, f"select pg_terminate_backend({holder})")
    wait_until(lambda: "cannot commit" not in primary.cluster("status").stdout, "the warning ends")

    sql(primary, "alter system set default_transaction_read_only = on", "select pg_reload_conf()")
    await_status(primary, "switched on by ALTER SYSTEM")
    await_status(primary, "ALTER SYSTEM has set default_transaction_read_only.")
    sql(primary, "alter system reset default_transaction_read_only", "select pg_reload_conf()")


def test_a_replica_without_its_volume_is_no_target_and_is_rebuilt_only_on_request(database):
    database.settle()
    primary, replica, _ = roles(database)
    started = sql(primary, "select pg_postmaster_start_time()")
    shell(replica, f"umount --lazy {MOUNT_POINT}")

    run(primary, "group", "move", "SQL", replica.name, "--wait", status=1)
    assert started == sql(primary, "select pg_postmaster_start_time()")
    await_status(primary, f"had its data on the mount {MOUNT_POINT}")
    assert "data" not in shell(replica, f"ls {MOUNT_POINT}").split()

    run(primary, "resource", "set", "SQL Replica", f"RequiredMounts={MOUNT_POINT}")
    assert "is not mounted (RequiredMounts)" in run(primary, "validate", "SQL", status=1)
    run(primary, "resource", "set", "SQL Replica", "RequiredMounts=")
    run(primary, "replica", "rebuild", "SQL Replicas", replica.name, "--force")
    database.settle()


@pytest.mark.safety
def test_another_replica_takes_over_from_one_whose_replay_stands_still(database):
    database.settle()
    primary, *replicas = roles(database)
    startup = {
        node.name: sql(node, "select pid from pg_stat_activity where backend_type = 'startup'") for node in replicas
    }
    for node in replicas:
        shell(node, f"kill -STOP {startup[node.name]}")
    sql(primary, "create table last as select 7")
    primary.crash()
    await_status(replicas[0], "the promotion waits")
    owner = database.cluster.query("res", "SQL Primary", on=replicas[0])[0]["node"]
    slow, fast = sorted(replicas, key=lambda node: node.name != owner)

    shell(fast, f"kill -CONT {startup[fast.name]}")
    await_result(fast, "select pg_is_in_recovery(), * from last", "f|7")
    shell(slow, f"kill -CONT {startup[slow.name]}")
    database.wait_in_sync(*replicas)
    await_result(slow, "select pg_is_in_recovery(), * from last", "t|7")
