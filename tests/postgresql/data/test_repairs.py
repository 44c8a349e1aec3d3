"""Diverged replicas rejoin by themselves, and what they lose is kept."""

import json
import signal

import pytest

from cluster_cli.lab.lab import PREFIX, Lab, signal_all
from tests.lab.commit_client import PROGRAMS
from tests.lab.replicated_database import ADDRESS, LOG, MOUNT_POINT, Database
from tests.postgresql.support import await_result, diverge, kept, roles, run, serving, shell, sql
from tests.waiting import wait_until

DATA = f"{MOUNT_POINT}/data"


@pytest.fixture(scope="module")
def database(directory):
    with Lab(directory=directory) as lab:
        database = Database(lab)
        database.cluster.form("vm")
        database.create()
        database.settle()
        run(lab[1], "resource", "set", "SQL Primary", "Strict=0", "--force")
        yield database


def await_log(node, text, start):
    wait_until(lambda: text in node.log.read_text()[start:], f"{node.name} logs {text!r}", limit_s=120)


def test_a_former_primary_is_rewound_after_the_slow_first_checkpoint_of_its_successor(database):
    former, *replicas = roles(database)
    inode, start = shell(former, f"stat -c%i {DATA}"), len(former.log.read_text())
    checkpointers = [process for node in replicas for process in node.processes() if "checkpointer" in process.argv[0]]
    assert len(checkpointers) == 2
    signal_all(checkpointers, signal.SIGSTOP)
    try:
        diverge(database, "create table unacknowledged ()")
        await_log(former, "waits for the first checkpoint", start)
    finally:
        signal_all(checkpointers, signal.SIGCONT)

    database.settle()
    assert inode == shell(former, f"stat -c%i {DATA}")
    (wal,) = kept(former)
    assert wal["label"].startswith("rewound-")
    assert shell(former, f"grep -l unacknowledged {wal['path']}/pg_wal/*")
    wait_until(
        lambda: json.loads(run(former, "postgresql", "status", "SQL", "--output", "json"))["health"] == "ok",
        "the database is healthy",
    )


def test_rewound_data_that_do_not_start_are_replaced(database):
    former = database.primary
    start, rewind = len(former.log.read_text()), f"{PROGRAMS}/pg_rewind"

    def damage_after_rewind():
        script = f'#!/bin/sh\n/run/pg_rewind "$@" && echo damaged | tee -a {DATA}/pg_wal/*.history\n'
        (former.directory / "sql/wrapper").write_text(script)
        shell(former, f"touch /run/pg_rewind; mount --bind {rewind} /run/pg_rewind")
        shell(former, f"chmod 755 {MOUNT_POINT}/wrapper; mount --bind {MOUNT_POINT}/wrapper {rewind}")

    diverge(database, "create table unacknowledged ()", before_start=damage_after_rewind)

    await_log(former, "were replaced by a base backup", start)
    database.wait_in_sync(*database.lab.nodes)
    shell(former, f"umount {rewind}")
    assert "do not start" in run(former, "events")


def leave_commit_on_one_node(database, table):
    """Let the primary acknowledge a commit alone and crash, and return it with a stale node."""
    primary, stale, other = roles(database)
    for node in (other, stale):  # The node that stops later may have more WAL, and must not diverge by that.
        run(primary, "group", "stop", "SQL Replicas", "--node", node.name, "--force", "--wait")
    database.wait_in_sync(primary)
    run(primary, "resource", "restart", "SQL Primary", "--force")  # The stale nodes know nothing of this timeline.
    await_result(primary, "select pg_is_in_recovery()", "f")
    assert not sql(primary, f"create table {table} as select 7")
    primary.crash()
    wait_until(lambda: "Down" in stale.cluster("node", "list").stdout, "the node is down", limit_s=60)
    return primary, stale


def assert_commit_is_kept(database, node, table):
    database.boot(node)
    database.settle()
    assert sql(node, f"select to_regclass('{table}') is null") == "t"
    (data,) = (data for data in kept(node) if data["label"].startswith("diverged-"))
    with serving(node, data["path"]) as place:
        assert sql(node, f"table {table}", **place) == "7"
    assert data["label"] in run(node, "replica", "kept", "SQL")
    run(node, "postgresql", "discard", "SQL", data["label"], "--force")


def test_the_commits_that_a_forced_promotion_leaves_out_can_be_read(database):
    former, stale = leave_commit_on_one_node(database, "forced")
    stale.cluster("group", "start", "SQL Replicas", "--no-wait")

    run(stale, "resource", "promote", "SQL Primary", stale.name, "--force")

    await_result(stale, "select pg_is_in_recovery()", "f")
    assert_commit_is_kept(database, former, "forced")


def test_the_commits_of_a_deleted_resource_are_kept_although_their_timeline_is_reused(database):
    former, stale = leave_commit_on_one_node(database, "recreated")
    for group in ("SQL", "SQL Replicas"):
        run(stale, "group", "stop", group, "--force")
        run(stale, "group", "delete", group, "--force")
    values = f"address={ADDRESS}/{PREFIX}", f"folder={MOUNT_POINT}"
    run(stale, "group", "create", "SQL", "--node", stale.name, "--template", "postgresql-ha", *values, LOG)
    stale.cluster("group", "start", "SQL Replicas", "--no-wait")
    run(stale, "resource", "promote", "SQL Primary", stale.name, "--force")
    run(stale, "group", "start", "SQL", "--on", stale.name)

    assert_commit_is_kept(database, former, "recreated")
    assert not [data for node in database.lab.nodes for data in kept(node) if data["version"]]
