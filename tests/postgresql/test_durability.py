"""The guarantee of each durability mode and node option, on real servers."""

from __future__ import annotations

import json
import shlex
import subprocess
import time
from contextlib import contextmanager

import pytest

from cluster_cli.lab.lab import Lab
from tests.lab.commit_client import PROGRAMS
from tests.lab.replicated_database import MOUNT_POINT, Database
from tests.waiting import wait_until

PSQL = f"{PROGRAMS}/psql", "-XAtq", "-h", MOUNT_POINT, "-U", "postgres"


@pytest.fixture(scope="module")
def created(directory):
    with Lab(directory=directory) as lab:
        database = Database(lab)
        database.cluster.form("lan")
        database.create()
        yield database


@pytest.fixture
def database(created):
    for node in created.lab.nodes:
        if not node.up:
            created.boot(node)
    created.settle()
    return created


def run(database, verb, *words):
    done = database.primary.cluster("postgresql", verb, "SQL", *words, "--output", "json")
    assert not done.returncode, done.stderr
    return json.loads(done.stdout)


def refusal(database, *words):
    done = database.primary.cluster(*words)
    assert done.returncode and "Traceback" not in done.stderr, done.stdout + done.stderr
    return done.stdout + done.stderr


def choose(database, *options):
    """Set a mode, and return the primary and its replicas."""
    assert run(database, "durability", "--no-strict", "--no-remote-apply", *options, "--force")["in_effect"]
    primary = database.primary
    return primary, *(node for node in database.lab.nodes if node is not primary)


def status(database, on):
    return (database.cluster.query("res", "SQL Primary", on=on) or [{}])[0]


def wait_out_of_sync(database, *nodes):
    database.wait_in_sync(*(each for each in database.lab.nodes if each not in nodes))


def wait_for_result(database, node, query, expected):
    wait_until(lambda: database.query(node, query) == expected, f"{query} gives {expected} on {node.name}")


@contextmanager
def frozen(node, pid):
    assert not node.run("kill", "-STOP", pid).returncode
    try:
        yield
    finally:
        node.run("kill", "-CONT", pid)


@contextmanager
def in_background(node, query):
    with subprocess.Popen(node.enter(*PSQL, "-c", query), stdout=subprocess.DEVNULL) as process:
        try:
            yield process
        finally:
            process.kill()


def commit_without(database, primary, slow, table):
    """Commit while one replica receives nothing, and crash before the manager can notice that."""
    pids = database.query(
        primary,
        f"select pid from pg_stat_activity where application_name ~ '^({slow.name}@|clussvc$)'",
    ).split()
    stop = f"\\! kill -STOP {' '.join(pids)} $(head -1 {MOUNT_POINT}/data/postmaster.pid)"
    done = primary.run(*PSQL, "-c", stop, "-c", f"create table {table} as select generate_series(1, 100000)")
    primary.crash()
    assert not done.returncode, done.stderr


@pytest.mark.parametrize("forced", [False, True])
def test_a_slow_replica_delays_no_quorum_commit_and_is_promoted_only_with_proof_or_by_force(database, forced):
    primary, slow, fast = choose(database, "--any", "1")
    table = f"quorum_{forced}"
    database.command("node", fast.name, "/pause")
    with frozen(fast, fast.run("head", "-1", f"{MOUNT_POINT}/data/postmaster.pid").stdout.strip()):
        commit_without(database, primary, slow, table)
        wait_until(lambda: "waits for 1 of these replicas" in str(status(database, slow).get("warnings")))
        assert "t|" == database.query(slow, f"select pg_is_in_recovery(), to_regclass('{table}')")
        if forced:
            assert slow.cluster("res", "SQL Primary", f"/forceleader:{slow.name}").returncode
            database.command("res", "SQL Primary", f"/forceleader:{slow.name}", "/yes")
            database.wait_in_sync(slow)
    wait_out_of_sync(database, primary)
    database.command("node", fast.name, "/resume")

    assert slow is database.primary
    assert ("" if forced else "100000") == database.query(slow, f"select count(*) from {table}")


def test_quorum_commit_loses_nothing_in_repeated_failovers(database):
    choose(database, "--any", "1", "--strict")
    for fault in ("move", "silence", "server"):
        assert 0 == database.run_fault(fault).lost, fault


def test_strict_mode_blocks_commits_until_a_replica_returns(database):
    primary, one, other = choose(database, "--all", "--strict")
    receiver = "select pid from pg_stat_wal_receiver"
    assert "needs synchronous" in refusal(database, "postgresql", "durability", "SQL", "--async", "--force")
    assert "would block all commits" in refusal(database, "postgresql", "durability", "SQL", "--any", "3")
    pid = database.query(one, receiver)
    with (
        frozen(one, pid),
        frozen(other, database.query(other, receiver)),
        in_background(primary, "create table blocked ()") as commit,
    ):
        wait_until(lambda: "commits are blocked" in str(status(database, primary).get("warnings")))
        assert "1" == database.query(primary, "select count(*) from pg_stat_activity where wait_event = 'SyncRep'")
        one.run("kill", "-CONT", pid)
        assert 0 == commit.wait(60)


def test_blocked_commits_leave_connections_for_a_returning_replica(database):
    primary, *_ = choose(database, "--any", "3", "--strict")
    commit = shlex.join([*PSQL, "-c", "insert into pgbench_history default values"])
    count = "select count(*) from pg_stat_activity where backend_type = 'client backend'"
    clients = f"for n in $(seq 90); do {commit} 2>/dev/null && echo acknowledged & done; wait"
    with subprocess.Popen(primary.enter("sh", "-c", clients), stdout=subprocess.PIPE, text=True) as process:
        try:
            wait_for_result(database, primary, f"select ({count}) < 90 and exists (table pgbench_history)", "t")
        finally:
            database.command("res", "SQL Primary", "/priv", "Strict=0")
        assert 0 < process.communicate(timeout=60)[0].count("acknowledged") < 90


def test_an_asynchronous_replica_that_advances_beyond_the_lag_limit_is_not_promotable(database):
    assert "--force" in refusal(database, "postgresql", "durability", "SQL", "--async", "--no-strict")
    primary, slow, _ = choose(database, "--async", "--max-lag", "1MiB")
    assert "" == database.query(primary, "show synchronous_standby_names")
    database.lab.on_switch(*f"tc qdisc add dev {slow.port} root tbf rate 16mbit burst 64kb latency 50ms".split())
    try:
        database.query(primary, "create table bulk as select generate_series(1, 150000)")
        wait_until(lambda: slow.name not in status(database, primary)["in_step"])
    finally:
        database.lab.on_switch("tc", "qdisc", "del", "dev", slow.port, "root")
    run(database, "durability", "--max-lag", "16MiB")


def test_with_remote_apply_every_in_sync_replica_shows_a_commit(database):
    primary, paused, other = choose(database, "--all", "--remote-apply")
    wait_for_result(database, primary, "show synchronous_commit", "remote_apply")
    database.query(paused, "select pg_wal_replay_pause()")

    database.query(primary, "create table applied as select 1")

    assert paused.name not in status(database, primary)["in_step"]
    assert "1" == database.query(other, "table applied")
    database.query(paused, "select pg_wal_replay_resume()")


def test_excluded_nodes_leave_the_synchronous_set(database):
    primary, one, other = choose(database, "--all")
    configure = "postgresql", "configure-node", "SQL"
    assert "Move the group" in refusal(database, *configure, primary.name, "--never-promoted")
    assert "no node 'node9'" in refusal(database, "res", "SQL Replica", "/priv", "NeverPromoted=NODE9")
    run(database, "configure-node", other.name, "--never-promoted", "--dry-run")
    run(database, "configure-node", one.name.lower(), "--never-synchronous", "--force")
    wait_out_of_sync(database, one)
    shown = primary.cluster("postgresql", "durability", "SQL").stdout
    assert "all in-sync replicas\n" in shown and "never synchronous" in shown and "never promoted" not in shown
    wait_until(lambda: "out of sync" not in primary.cluster("/health").stdout)
    assert "no replica that can take over" in refusal(database, *configure, other.name, "--never-promoted")
    database.command("res", "SQL Primary", f"/removeowner:{other.name}")
    wait_out_of_sync(database, one, other)
    wait_for_result(database, primary, "show synchronous_standby_names", "")

    run(database, "configure-node", one.name, "--synchronous", "--never-promoted")
    database.command("res", "SQL Primary", f"/addowner:{other.name}")
    wait_out_of_sync(database, one)
    assert "is never promoted" in refusal(database, "group", "SQL", f"/moveto:{one.name}")
    run(database, "configure-node", one.name, "--promotable")


def test_a_delayed_replica_keeps_its_delay_through_a_switchover(database):
    primary, delayed, other = choose(database, "--all")
    run(database, "configure-node", delayed.name, "--delay", "12s", "--force")
    wait_out_of_sync(database, delayed)
    wait_for_result(database, delayed, "show recovery_min_apply_delay", "12s")
    started, begun_s = database.query(delayed, "select pg_postmaster_start_time()"), time.monotonic()
    database.query(primary, "create table late as select 1")
    database.command("group", "SQL", "/moveto", "/wait:60")
    assert other is database.primary

    wait_for_result(database, delayed, "table late", "1")

    assert time.monotonic() - begun_s >= 12
    run(database, "configure-node", delayed.name, "--delay", "0")
    database.settle()
    assert started == database.query(delayed, "select pg_postmaster_start_time()")


def test_a_blocked_replay_lowers_the_rank_and_does_not_hold_up_a_promotion(database):
    primary, blocked, other = choose(database, "--all")
    database.command(
        "res", "SQL Replica", "/priv", "Settings=max_standby_streaming_delay=-1,max_standby_archive_delay=-1"
    )
    wait_for_result(database, blocked, "show max_standby_streaming_delay", "-1")

    def ranks_lower():
        scores = {each["node"]: each["fitness"] for each in status(database, primary)["copies"]}
        return scores[blocked.name] < scores[other.name]

    with in_background(blocked, "select pg_sleep(600) from pgbench_branches") as reader:
        wait_for_result(database, blocked, "select count(*) from pg_stat_activity where wait_event = 'PgSleep'", "1")
        database.query(blocked, "select pg_wal_replay_pause()")
        database.query(primary, "truncate pgbench_branches")
        wait_until(ranks_lower)
        database.command("group", "SQL", f"/moveto:{blocked.name}", "/wait:20")
        assert reader.wait(10)
    assert "f|0" == database.query(blocked, "select pg_is_in_recovery(), count(*) from pgbench_branches")


def test_unlogged_tables_are_named_until_they_are_logged_or_accepted(database):
    def sql(name, statement):
        done = primary.run(*PSQL, "-d", name, "-c", statement)
        assert not done.returncode, done.stderr

    primary = database.primary
    sql("postgres", "create database shop")
    sql("shop", "create unlogged table cache (n int primary key); create unlogged table carts (n int)")
    wait_until(lambda: "shop.public.cache" in primary.cluster("status").stdout, "status names them", limit_s=40)
    assert "shop.public.carts" in primary.cluster("validate").stdout

    sql("shop", "alter table carts set logged; comment on table cache is 'clussvc: disposable'")
    wait_until(lambda: "shop.public" not in primary.cluster("status").stdout, "the warning ends", limit_s=40)
