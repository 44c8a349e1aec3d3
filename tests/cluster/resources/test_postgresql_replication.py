"""PostgreSQL replication on three machines: every acknowledged commit survives every fault."""

from __future__ import annotations

import json
import os
import re
import shlex
import signal
import subprocess
import sys
import time
from contextlib import contextmanager
from functools import partial

import pytest

from clussvc.model.service_log.lines import stamp
from cluster_cli.lab.cluster import run_cli
from cluster_cli.lab.lab import NETWORK, Lab, signal_all
from tests.lab.commit_client import PROGRAMS, PgbenchLoad, as_postgres
from tests.lab.metrics import METRICS_PORT, metric
from tests.lab.replicated_database import ADDRESS, FAULTS, MOUNT_POINT, Database
from tests.waiting import wait_until

pytestmark = pytest.mark.skipif(
    not (PROGRAMS / "postgres").exists() or not os.path.exists("/dev/loop-control"),
    reason="needs the package postgresql, and loop devices",
)

DATA = f"{MOUNT_POINT}/data"
KEEP_MB = 128
READERS = f"{NETWORK}.202"


def create_manually(node, table):
    node.run("chown", "postgres", MOUNT_POINT)
    as_postgres(node, f"{PROGRAMS}/initdb", "--no-sync", "--locale=C.UTF-8", DATA)
    as_postgres(node, "sh", "-c", f"echo 'create table {table} as select 7' | {PROGRAMS}/postgres --single -D {DATA}")


@pytest.fixture(scope="module")
def grown(directory):
    """A database that was created manually on one machine, after which two more machines joined."""
    with Lab(directory=directory) as lab:
        database = Database(lab, small_disks=True)
        create_manually(lab[1], "old")
        create_manually(lab[3], "strange")
        database.cluster.create("loopback")
        database.create("new=0", f"read={READERS}/24")
        database.command("res", "SQL Copy", "/priv", f"KeepMB={KEEP_MB}")
        for node, token in zip(lab.nodes[1:], database.cluster.tokens(), strict=True):
            database.cluster.join(node, token)
            wait_until(lambda node=node: database.cluster.is_active_member(node), f"{node.name} is an active member")
        wait_for_log(lab[3], "are another database")
        assert not lab[3].run("mv", DATA, f"{MOUNT_POINT}/kept").returncode, "foreign data must be kept"
        yield database


@pytest.fixture
def database(grown):
    """The database with all nodes in sync, even if an earlier test failed while a machine was down."""
    for node in grown.lab.nodes:
        if not node.up:
            grown.boot(node)
    grown.settle()
    return grown


def wait_for_log(node, words):
    wait_until(lambda: words in node.log.read_text(), f"{node.name} logs {words!r}")


def wait_for_status(database, words):
    wait_until(
        lambda: words in run_cli(database.lab[1].socket, ("res", "SQL Leader")).stderr, f"the status shows {words!r}"
    )


def wait_for_result(database, nodes, query, expected):
    for node in nodes:
        wait_until(lambda node=node: database.query(node, query) == expected, f"{node.name}: {query}")


def answer(database, node, query):
    """Return the first answer of a replica, which may be restarting to apply a setting or to be rewound."""
    answers = []
    wait_until(lambda: answers.append(database.query(node, query)) or answers[-1], f"{node.name} answers {query}")
    return answers[-1]


def client(database, address, query):
    place = f"host={address} user=postgres connect_timeout=2"
    args = database.lab.enter_client(f"{PROGRAMS}/psql", "-XAtq", place, "-c", query)
    return subprocess.run(args, capture_output=True, text=True, timeout=60).stdout.strip()


def roles(database):
    primary = database.primary
    return primary, *(node for node in database.lab.nodes if node is not primary)


def preview(database, value):
    done = database.lab[1].cluster("res", "SQL Copy", "/priv", value, "/whatif")
    return done.stdout + done.stderr


def restart(database):
    for word in ("/offline", "/online"):
        database.command("group", "SQL", word, "/wait:60")


def test_new_replicas_get_the_existing_data(database):
    wait_for_result(database, database.lab.nodes, "table old", "7")
    wait_for_status(database, "The replica on NODE3 streams timeline")


@pytest.mark.parametrize("fault", FAULTS)
def test_no_acknowledged_commit_is_lost(database, fault):
    """All replicas also return to being in sync without intervention."""
    load = PgbenchLoad(database.lab, ADDRESS, rate_hz=20)
    try:
        seen = database.run_fault(fault)
    finally:
        load.stop()
    assert seen.lost == 0 and seen.acknowledged >= 40


def test_settings_are_applied_to_replicas_before_the_primary(database):
    primary, *replicas = roles(database)
    for value in ("Settings=work_mem=lots", "Access=host shop shop 10.0.0.0/8 scram-sha256"):
        refused = primary.cluster("res", "SQL Copy", "/priv", value)
        assert refused.returncode and "invalid" in refused.stderr, refused

    assert "applies Settings now" in preview(database, "Settings=work_mem=9MB")
    assert "/srv/typo/data does not exist on NODE" in preview(database, "Folder=/srv/typo")
    raised = primary.cluster("res", "SQL Copy", "/priv", "Settings=max_connections=120,work_mem=9MB").stderr
    assert "to apply max_connections. The primary then needs a switchover" in raised
    wait_for_result(database, database.lab.nodes, "show work_mem", "9MB")
    wait_for_result(database, replicas, "show max_connections", "120")
    wait_for_status(database, "a restart is pending to apply max_connections")
    assert json.loads(primary.cluster("status", "SQL", "-o", "json").stdout)["restart_pending"]
    database.settle()
    database.move(primary)
    wait_for_result(database, database.lab.nodes, "show max_connections", "120")

    # A replica cannot run with a lower limit than the primary.
    lowered = primary.cluster("res", "SQL Copy", "/priv", "Settings=max_connections=90,work_mem=8MB").stderr
    assert "Lowering max_connections needs a restart of the primary" in lowered
    wait_for_result(database, database.lab.nodes, "show work_mem", "8MB")
    wait_for_status(database, "a switchover cannot lower max_connections")
    database.cluster.wait_caught_up()
    problems = database.cluster.query("/health", on=primary)["problems"]
    (step,) = (each["next_step"] for each in problems if "cannot lower" in each["cause"])
    database.command(*shlex.split(step.partition(": cluster ")[2]), "/wait:60")
    wait_for_result(database, database.lab.nodes, "show max_connections", "90")


def test_replicas_follow_a_changed_leader_address_without_a_restart(database):
    """The new value is the primary's own address, so clients of the other tests are not affected."""
    primary, *replicas = roles(database)
    source = "select sender_host, pg_postmaster_start_time() from pg_stat_wal_receiver where status = 'streaming'"
    started = {node: answer(database, node, "select pg_postmaster_start_time()") for node in replicas}
    for address in (primary.address, ADDRESS):
        database.command("res", "SQL Copy", "/priv", f"LeaderAddress={address}")
        for node in replicas:
            wait_for_result(database, [node], source, f"{address}|{started[node]}")


def test_a_rolling_restart_switches_over_and_loses_no_commit(database):
    started = "select pg_postmaster_start_time()"
    before = [answer(database, node, started) for node in database.lab.nodes]
    primary = database.primary
    database.query(primary, "create table restarted as select 5")
    rewinds = [node.log.read_text().count("are rewound") for node in database.lab.nodes]

    output = database.command("group", "SQL Copies", "/restart")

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
    database.command("res", "SQL Leader", f"/forceleader:{forced.name}", "/yes")
    groups(database, "/online", "SQL")
    wait_until(lambda: primary.run("sh", "-c", f"ls {DATA}/pg_wal/*.history").stdout != histories, "it has the history")

    groups(database, "/offline", replica_group(database, primary))
    groups(database, "/online", replica_group(database, primary))

    database.settle()
    assert "start on their own timeline" in primary.log.read_text()
    wait_for_result(database, database.lab.nodes, "select to_regclass('diverged') is null", "t")


def test_a_replica_that_was_written_to_is_kept_and_loses_its_readers(database):
    primary, replica, _ = roles(database)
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
    report = database.cluster.query("/health", on=node)
    (health,) = (each["health"] for each in report["groups"] if each["name"] == "SQL")
    return health, {each["code"]: each for each in report["problems"] if each["group"] == "SQL"}


def test_stalled_replicas_degrade_the_health_and_lose_their_readers(database):
    primary, replica, other = roles(database)
    since = stamp(time.time_ns() // 1_000_000)
    database.command("/priv", f"MetricsPort={METRICS_PORT}")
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
        assert re.search("WARN.*Out of sync with SQL Leader.*No replica is left", events())
        wait_until(lambda: events().count("It cannot be promoted until") == 2, "the history has both causes")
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
    database.command("res", "SQL Leader", "/priv", "Asynchronous=1")
    restart(database)
    wait_for_status(database, "commits wait for no replica")
    wait_for_result(
        database, [database.primary], "select string_agg(sync_state, ' ') from pg_stat_replication", "async async"
    )
    database.command("res", "SQL Leader", "/priv", "Asynchronous=0")
    database.settle()
    assert database.run_fault("move").lost == 0, "a planned move must lose nothing"


def test_the_group_waits_when_no_replica_is_in_sync(database):
    """A forced promotion first reports what would be lost, and loses nothing more."""
    primary, successor, other = roles(database)
    for each in database.cluster.query("group", "SQL Copies", on=primary)[0]["instances"]:
        if each["node"] != primary.name:
            database.command("group", each["name"], "/offline", "/wait:60")
    database.wait_in_sync(primary)
    database.query(primary, "create table late as select 1")
    wait_for_status(database, " bytes and ")
    primary.crash()
    wait_until(lambda: database.cluster.node_states(other)[primary.name] == "Down", "the primary is declared down")
    database.command("group", "SQL Copies", "/online", "/wait:60")
    assert "may lack commits" in database.command("group", "SQL", "/explain")

    refused = other.cluster("res", "SQL Leader", f"/forceleader:{successor.name}")
    assert refused.returncode and "everything since" in refused.stderr and " bytes." in refused.stderr
    database.command("res", "SQL Leader", f"/forceleader:{successor.name}", "/yes")
    database.boot(primary)
    database.settle()
    wait_for_result(database, database.lab.nodes, "select to_regclass('late') is null, * from old", "t|7")


def insert(database, first, last):
    database.query(
        database.primary,
        f"create table if not exists rows (n int); insert into rows select generate_series({first}, {last})",
    )


def groups(database, word, *names):
    for name in names:
        database.command("group", name, word, "/wait:60")


def replica_group(database, node):
    instances = database.cluster.query("group", "SQL Copies", on=node)[0]["instances"]
    return next(each["name"] for each in instances if each["node"] == node.name)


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
        lambda: database.cluster.query("res", "SQL Leader", on=primary)[0]["position"]["offset"] >= written,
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
    groups(database, "/online", "SQL Copies")
    database.wait_in_sync(*database.lab.nodes)
    wait_for_result(database, database.lab.nodes, "select count(*) from rows", "100")


def test_a_replica_follows_across_a_skipped_timeline(database):
    """The forced primary has missed a timeline. A replica that merely lagged needs no new base backup."""
    primary, forced, behind = roles(database)
    groups(database, "/offline", replica_group(database, behind), replica_group(database, forced))
    restart(database)
    groups(database, "/offline", "SQL")
    copied = behind.log.read_text().count("taking a base backup")

    database.command("res", "SQL Leader", f"/forceleader:{forced.name}", "/yes")
    groups(database, "/online", "SQL Copies", "SQL")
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
    groups(database, "/offline", "SQL", "SQL Copies")
    restore = f"""
        mv {DATA}/pg_wal {MOUNT_POINT}/archive; find {DATA} -mindepth 1 -delete; mv {MOUNT_POINT}/backup/* {DATA}
        cd {DATA}
        echo "restore_command = 'cp {MOUNT_POINT}/archive/%f %p'" >> postgresql.auto.conf
        echo "recovery_target_name = 'good'" >> postgresql.auto.conf; touch recovery.signal
    """
    as_postgres(primary, "sh", "-ec", restore)

    groups(database, "/online", "SQL Copies")
    database.lab[1].cluster("group", "SQL", f"/online:{primary.name}", "/wait:0")
    wait_for_status(database, "is a restored backup and waits for confirmation")
    assert "add /yes" in primary.cluster("res", "SQL Leader", f"/forceleader:{primary.name}").stderr
    database.command("res", "SQL Leader", f"/forceleader:{primary.name}", "/yes")
    database.settle()
    insert(database, 21, 30)
    database.move(primary)
    database.settle()
    wait_for_result(database, database.lab.nodes, "select count(*) from rows", "30")
    assert "recovery_target" not in successor.run("cat", f"{DATA}/postgresql.auto.conf").stdout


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
    database.command("res", "SQL Copy", "/priv", f"Discard={code}")
    database.lab[1].cluster("group", "SQL Copies", "/online", "/wait:0")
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
        database.command("node", node.name, "/confirmdown")
    wait_until(
        lambda: "may have later commits" in run_cli(stale.socket, ("res", "SQL Leader")).stderr,
        "the status has the cause",
    )
    assert "f" != database.query(stale, "select pg_is_in_recovery()")
    assert "Quorum was forced" in stale.cluster("res", "SQL Leader", f"/forceleader:{stale.name}").stderr

    for node in (other, primary):
        database.boot(node)
    database.wait_in_sync(*database.lab.nodes)
    wait_for_result(database, database.lab.nodes, "select count(*) from rows", "100")
