"""Routine operation of replicated PostgreSQL: settings, restarts, readers, slots, timelines and recovery."""

from __future__ import annotations

import json
import re
import shlex
import signal
import sys
import time
from contextlib import contextmanager
from functools import partial

import pytest

from clussvc.model.service_log.lines import stamp
from cluster_cli.lab.lab import NETWORK, signal_all
from tests.cluster.resources.replication_support import (
    DATA,
    KEEP_MB,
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
    wait_for_result,
    wait_for_status,
)
from tests.lab.commit_client import PROGRAMS, as_postgres
from tests.lab.metrics import METRICS_PORT, metric
from tests.lab.replicated_database import ADDRESS, MOUNT_POINT
from tests.waiting import wait_until

pytestmark = NEEDS_POSTGRESQL


@pytest.fixture(scope="module")
def grown(directory):
    with grown_database(directory) as database:
        yield database


@pytest.fixture
def database(grown):
    return settled(grown)


def preview(database, value):
    done = database.lab[1].cluster("res", "SQL Replica", "/priv", value, "/whatif")
    return done.stdout + done.stderr


def restart(database):
    for word in ("/offline", "/online"):
        database.command("group", "SQL", word, "/wait:60")


def test_settings_are_applied_to_replicas_before_the_primary(database):
    primary, *replicas = roles(database)
    for value in ("Settings=work_mem=lots", "Access=host shop shop 10.0.0.0/8 scram-sha256"):
        refused = primary.cluster("res", "SQL Replica", "/priv", value)
        assert refused.returncode and "invalid" in refused.stderr, refused

    assert "applies Settings now" in preview(database, "Settings=work_mem=9MB")
    assert "the data would not move with it" in preview(database, "Folder=/srv/typo")
    raised = primary.cluster("res", "SQL Replica", "/priv", "Settings=max_connections=120,work_mem=9MB").stderr
    assert "to apply max_connections. The primary then needs a switchover" in raised
    wait_for_result(database, database.lab.nodes, "show work_mem", "9MB")
    wait_for_result(database, replicas, "show max_connections", "120")
    wait_for_status(database, "a restart is pending to apply max_connections")
    assert json.loads(primary.cluster("status", "SQL", "-o", "json").stdout)["restart_pending"]
    database.settle()
    database.move(primary)
    wait_for_result(database, database.lab.nodes, "show max_connections", "120")

    # A replica cannot run with a lower limit than the primary.
    lowered = primary.cluster("res", "SQL Replica", "/priv", "Settings=max_connections=90,work_mem=8MB").stderr
    assert "Lowering max_connections needs a restart of the primary" in lowered
    wait_for_result(database, database.lab.nodes, "show work_mem", "8MB")
    wait_for_status(database, "a switchover cannot lower max_connections")
    database.cluster.wait_caught_up()
    problems = database.health(primary)["problems"]
    (step,) = (each["next_step"] for each in problems if "cannot lower" in each["cause"])
    assert primary.cluster(*shlex.split(step.partition(": cluster ")[2]), "--timeout", "60").returncode == 0
    wait_for_result(database, database.lab.nodes, "show max_connections", "90")


def test_replicas_follow_a_changed_leader_address_without_a_restart(database):
    """The new value is the primary's own address, so clients of the other tests are not affected."""
    primary, *replicas = roles(database)
    source = "select sender_host, pg_postmaster_start_time() from pg_stat_wal_receiver where status = 'streaming'"
    started = {node: answer(database, node, "select pg_postmaster_start_time()") for node in replicas}
    for address in (primary.address, ADDRESS):
        database.command("res", "SQL Replica", "/priv", f"LeaderAddress={address}")
        for node in replicas:
            wait_for_result(database, [node], source, f"{address}|{started[node]}")


def test_replicas_keep_streaming_while_the_floating_address_is_changed(database):
    source = "select sender_host from pg_stat_wal_receiver where status = 'streaming'"
    for address in (f"{NETWORK}.209", ADDRESS):
        primary, *replicas = roles(database)
        database.command("res", "SQL IP", "/priv", f"Address={address}")
        wait_for_result(database, replicas, source, primary.address)
        database.command("res", "SQL IP", "/restart")
        wait_for_result(database, replicas, source, address)


def test_a_rolling_restart_switches_over_and_loses_no_commit(database):
    started = "select pg_postmaster_start_time()"
    before = [answer(database, node, started) for node in database.lab.nodes]
    primary = database.primary
    database.query(primary, "create table restarted as select 5")
    rewinds = [node.log.read_text().count("are rewound") for node in database.lab.nodes]

    output = database.command("group", "SQL Replicas", "/restart")

    assert output.rindex("Restarting") > output.index(f"Moving resource group 'SQL' away from {primary.name}")
    assert not {answer(database, node, started) for node in database.lab.nodes} & set(before)
    wait_for_result(database, database.lab.nodes, "table restarted", "5")
    since = database.command("events", "/object:SQL").rpartition("is moving")[2]
    assert "failed" not in since
    assert rewinds == [node.log.read_text().count("are rewound") for node in database.lab.nodes]


def test_a_diverged_former_primary_that_is_restarted_before_its_rewind_rejoins(database):
    primary, forced, _ = roles(database)
    groups(database, "/offline", replica_group(database, forced))
    database.query(primary, "create table diverged ()")
    groups(database, "/offline", "SQL")
    groups(database, "/online", replica_group(database, forced))
    histories = primary.run("sh", "-c", f"ls {DATA}/pg_wal/*.history").stdout
    database.command("res", "SQL Primary", f"/forceleader:{forced.name}", "/yes")
    groups(database, "/online", "SQL")
    wait_until(lambda: primary.run("sh", "-c", f"ls {DATA}/pg_wal/*.history").stdout != histories, "it has the history")

    groups(database, "/offline", replica_group(database, primary))
    groups(database, "/online", replica_group(database, primary))

    database.settle()
    assert "start on their own timeline" in primary.log.read_text()
    wait_for_result(database, database.lab.nodes, "select to_regclass('diverged') is null", "t")


@contextmanager
def frozen_receivers(*nodes):
    receivers = [one for node in nodes for one in node.processes() if "walreceiver" in one.argv[0]]
    assert len(nodes) == len(receivers)
    signal_all(receivers, signal.SIGSTOP)
    try:
        yield
    finally:
        signal_all(receivers, signal.SIGCONT)


def problems(database, node):
    """Return the health of SQL, and its problems by code."""
    report = database.health(node)
    (health,) = (each["health"] for each in report["groups"] if each["name"] == "SQL")
    return health, {each["code"]: each for each in report["problems"] if each["group"] == "SQL"}


def test_stalled_replicas_degrade_the_health_and_lose_their_readers(database):
    primary, replica, other = roles(database)
    since = stamp(time.time_ns() // 1_000_000)
    database.command("/priv", f"MetricsPort={METRICS_PORT}")
    database.command("res", "SQL Primary", "/priv", "Strict=0")
    database.command("group", "SQL Read", f"/online:{replica.name}", "/wait:60")
    wait_until(lambda: metric(database.lab, other, "sync_replicas") == 2, "the metrics show both replicas")
    database.query(primary, "create table stalled as select 1 as n")
    frozen_s = time.monotonic()
    with frozen_receivers(replica, other):
        database.query(primary, "update stalled set n = 2")
        wait_until(lambda: "no-sync-replica" in problems(database, other)[1], "the health shows the stall")
        wait_until(lambda: client(database, READERS, "table stalled") == "2", "readers see the new row")
        assert client(database, READERS, "select pg_is_in_recovery()") == "f"

        health, found = problems(database, other)
        assert health == "degraded"
        assert "is down" not in found["no-sync-replica"]["cause"]
        assert metric(database.lab, other, "sync_replicas") == 0
        for node in (replica, other):
            assert re.search(rf"replica on {node.name} [^;]* bytes and", found["no-sync-replica"]["cause"])
            assert metric(database.lab, other, "replica_in_sync", node=node.name) == 0
            assert metric(database.lab, other, "replica_lag_bytes", node=node.name) > 0
            assert metric(database.lab, other, "replica_lag_seconds", node=node.name) <= time.monotonic() - frozen_s
        events = partial(database.command, "events", "/object:SQL", f"/since:{since}")
        assert re.search("WARN.*SQL Primary cannot fail over.*no replica is left", events())
        wait_until(lambda: events().count("cannot be promoted until") == 2, "the history has both causes")
    database.settle()
    database.cluster.wait_caught_up()
    assert "no-sync-replica" not in problems(database, other)[1]
    database.command("group", "SQL Read", "/offline", "/wait:60")
    database.command("/priv", "MetricsPort=0")


def test_readers_are_spread_by_load_balancing(database):
    address, node = f"{NETWORK}.203", database.lab[1]
    args = (
        f"/ip:{address}",
        "/mask:255.255.255.0",
        "/hosts:NODE1,NODE2,NODE3",
        "/rule:All 5432 TCP Multiple None probe=tcp",
    )
    made = node.run(
        "env", f"CLUSSVC_SOCKET={node.socket}", sys.executable, "-m", "cluster_cli.nlb_main", "create", "ALL", *args
    )
    assert not made.returncode, made.stderr
    database.command("group", "ALL", "/online", "/wait:60")
    unseen = {f"clussvc_node{number}" for number in (1, 2, 3)}
    wait_until(
        lambda: unseen.discard(client(database, address, "show primary_slot_name")) or not unseen,
        "all nodes serve readers",
    )
    database.command("group", "ALL", "/offline", "/wait:60")


def test_an_unused_replication_slot_is_reported(database):
    primary = database.lab[2]  # Its server started after KeepMB was set.
    database.move(database.lab[1])
    assert primary is database.primary
    database.query(primary, "select pg_create_physical_replication_slot('forgotten', true)")
    for _ in range(KEEP_MB // 16):
        database.query(primary, "select pg_logical_emit_message(true, '', ''), pg_switch_wal()")
    wait_for_status(database, "the slot forgotten ")
    database.query(primary, "select pg_drop_replication_slot('forgotten')")


def test_asynchronous_commits_do_not_wait_for_replicas(database):
    database.command("res", "SQL Primary", "/priv", "Asynchronous=1")
    restart(database)
    wait_for_status(database, "commits wait for no replica")
    wait_for_result(
        database, [database.primary], "select string_agg(sync_state, ' ') from pg_stat_replication", "async async"
    )
    database.command("res", "SQL Primary", "/priv", "Asynchronous=0")
    database.settle()
    assert database.run_fault("move").lost == 0, "a planned move must lose nothing"


def test_replicas_follow_a_limit_that_alter_system_raised_on_the_primary(database):
    for node in database.lab.nodes:
        database.query(node, "alter system set max_prepared_transactions = 0")
    database.query(database.primary, "alter system set max_prepared_transactions = 5")
    restart(database)
    database.query(database.primary, "create table after_the_restart ()")
    wait_for_result(
        database,
        database.lab.nodes,
        "select current_setting('max_prepared_transactions'), count(*) from after_the_restart",
        "5|0",
    )


def test_a_replica_follows_across_a_skipped_timeline(database):
    """The forced primary has missed a timeline. A replica that merely lagged needs no new base backup."""
    primary, forced, behind = roles(database)
    groups(database, "/offline", replica_group(database, behind), replica_group(database, forced))
    restart(database)
    groups(database, "/offline", "SQL")
    copied = behind.log.read_text().count("taking a base backup")

    database.command("res", "SQL Primary", f"/forceleader:{forced.name}", "/yes")
    groups(database, "/online", "SQL Replicas", "SQL")
    database.settle()

    assert forced is database.primary
    assert copied == behind.log.read_text().count("taking a base backup")
    assert not behind.run("grep", "-rq", "skipped this timeline", f"{DATA}/pg_wal", "--include=*.history").returncode
    assert "t" == answer(database, primary, "select pg_is_in_recovery()")


def test_a_point_in_time_recovery_survives_a_move(database):
    """The backup is restored into the same directory, and the other nodes keep their later data until then."""
    primary, successor, _ = roles(database)
    database.query(primary, "drop table if exists rows")
    insert(database, 1, 10)
    place = f"host={ADDRESS} user=clussvc passfile={MOUNT_POINT}/password"
    as_postgres(primary, f"{PROGRAMS}/pg_basebackup", "-N", "-c", "fast", "-D", f"{MOUNT_POINT}/backup", "-d", place)
    insert(database, 11, 20)
    database.query(primary, "select pg_create_restore_point('good')")
    database.query(primary, "delete from rows")
    groups(database, "/offline", "SQL", "SQL Replicas")
    restore = f"""
        mv {DATA}/pg_wal {MOUNT_POINT}/archive; find {DATA} -mindepth 1 -delete; mv {MOUNT_POINT}/backup/* {DATA}
        cd {DATA}
        echo "restore_command = 'cp {MOUNT_POINT}/archive/%f %p'" >> postgresql.auto.conf
        echo "recovery_target_name = 'good'" >> postgresql.auto.conf; touch recovery.signal
    """
    as_postgres(primary, "sh", "-ec", restore)

    groups(database, "/online", "SQL Replicas")
    database.lab[1].cluster("group", "SQL", f"/online:{primary.name}", "/wait:0")
    wait_for_status(database, "is a restored backup and waits for confirmation")
    assert "add /yes" in primary.cluster("res", "SQL Primary", f"/forceleader:{primary.name}").stderr
    database.command("res", "SQL Primary", f"/forceleader:{primary.name}", "/yes")
    database.settle()
    insert(database, 21, 30)
    database.move(primary)
    database.settle()
    wait_for_result(database, database.lab.nodes, "select count(*) from rows", "30")
    assert "recovery_target" not in successor.run("cat", f"{DATA}/postgresql.auto.conf").stdout
