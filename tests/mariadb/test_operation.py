"""Mistakes of users and administrators, and routine changes, on a running database."""

import contextlib
import re
import subprocess
import sys

import pytest

from clussvc.resources.types.mariadb.replication.cloner import UNSTARTED
from cluster_cli.lab.lab import NETWORK, PREFIX
from tests.mariadb.support import ANY_ENGINE, FOLDER, MOUNT_POINT, NEEDS_MARIADB, SMALL, Database
from tests.waiting import wait_until

pytestmark = NEEDS_MARIADB
WRITABLE = "SET SESSION TRANSACTION READ WRITE"


def replica_group(database, node):
    instances = database.cluster.query("group", "DB Replicas", on=node)[0]["instances"]
    return next(instance["name"] for instance in instances if instance["node"] == node.name)


def test_status_and_metrics_show_the_roles_and_the_lag(database):
    primary, _, spare = database.settle()
    database.wait_for_text(": ok", "status")
    database.wait_for_text(f"{spare.name} kept as a spare", "status")
    database.command("/priv", "MetricsPort=9345")

    def lag_series():
        fetch = "import sys, urllib.request; print(urllib.request.urlopen(sys.argv[1]).read().decode())"
        page = primary.run(sys.executable, "-c", fetch, f"http://{primary.address}:9345/metrics").stdout
        return re.findall(rf'^clussvc_replica_\w*lag\w*{{.*"{spare.name}".*}} 0', page, re.MULTILINE)

    wait_until(lag_series, "the metrics have the lag", limit_s=20)


@pytest.mark.parametrize(
    ("variable", "wrong", "right"),
    [
        ("rpl_semi_sync_master_enabled", 0, "1"),
        ("rpl_semi_sync_master_timeout", 1, "4000000000000"),
        ("sync_binlog", 0, "1"),
    ],
)
def test_the_primary_is_set_back(database, variable, wrong, right):
    primary, *_ = database.settle()
    database.sql(primary, f"SET GLOBAL {variable} = {wrong}")
    database.wait_for_result(primary, f"SELECT @@{variable}", right)
    database.wait_for_text("is being restored" if "enabled" in variable else f"{variable}={wrong}", "events")


def test_a_replica_is_set_back(database):
    _, acknowledger, spare = database.settle()
    assert "READ ONLY" in database.run_sql(spare, "INSERT INTO shop.numbers VALUES (1)").stderr
    with database.writing():
        database.sql(acknowledger, "SET GLOBAL read_only = 0; STOP SLAVE")
        database.sql(spare, "STOP SLAVE IO_THREAD; SET GLOBAL rpl_semi_sync_slave_enabled = 1; START SLAVE IO_THREAD")
        database.wait_for_result(acknowledger, "SELECT @@read_only", "1")
    database.wait_for_result(database.settle()[2], "SELECT @@rpl_semi_sync_slave_enabled", "0")


def test_errant_transactions_are_kept_aside(database):
    _, acknowledger, _ = database.settle()
    database.sql(acknowledger, f"{WRITABLE}; CREATE DATABASE errant")
    wait_until(lambda: database.kept(acknowledger), "the transactions are kept")
    database.settle()
    (kept,) = database.kept(acknowledger)
    assert kept.startswith("data.kept-transactions-")
    assert "CREATE DATABASE errant" in acknowledger.run("sh", "-c", f"mariadb-binlog {FOLDER}/{kept}/*").stdout
    assert "" == database.sql(acknowledger, "SHOW DATABASES LIKE 'errant'")
    database.remove_kept(acknowledger)


def test_an_errant_transaction_under_load_does_not_replace_one_of_the_primary(database):
    *_, spare = database.settle()
    with database.writing():
        database.sql(spare, f"{WRITABLE}; INSERT INTO shop.numbers VALUES (77)")
        wait_until(lambda: database.kept(spare), "the data are set aside", limit_s=60)
    database.remove_kept(spare)


def test_a_clone_that_does_not_start_is_replaced(database):
    *_, spare = database.settle()
    group = replica_group(database, spare)
    database.command("group", "stop", group, "--timeout", "60")
    assert not spare.run("sh", "-c", f"cd {FOLDER}/data && touch {UNSTARTED} && echo damaged >ibdata1").returncode
    database.command("group", "start", group, "--timeout", "90")
    database.settle()
    assert "the clone did not start" in database.command("events", "--limit", "100")
    assert [] == database.kept(spare)


def test_a_replica_whose_binary_logs_were_purged_is_cloned(database):
    primary, _, spare = database.settle()
    group = replica_group(database, spare)
    database.command("group", "stop", group, "--timeout", "60")
    with database.writing():
        database.sql(primary, "FLUSH BINARY LOGS")
        purge = "PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY; SHOW BINARY LOGS"
        wait_until(lambda: "\n" not in database.sql(primary, purge), "one binary log is left")
        database.command("group", "start", group, "--timeout", "60")
    assert "outdated" in database.kept(spare)[0]
    database.remove_kept(spare)


def test_a_broken_sql_thread_is_reported_and_its_node_is_cloned_instead_of_promoted(database):
    primary, acknowledger, spare = database.settle()
    database.sql(acknowledger, f"{WRITABLE}; SET sql_log_bin = 0; INSERT INTO shop.numbers VALUES (5)")
    database.sql(primary, "INSERT INTO shop.numbers VALUES (5)")
    database.wait_for_text("error 1062", "status")
    wait_until(lambda: spare.name in database.state()["in_step"], "the spare is in sync")
    assert primary.cluster("group", "move", "DB", acknowledger.name).returncode

    database.wait_for_text("it cannot apply a transaction", "events")
    database.settle()
    database.wait_for_result(acknowledger, "SELECT n FROM shop.numbers WHERE n = 5", "5")
    database.remove_kept(acknowledger)


def test_the_replicas_recover_from_a_dump_of_all_databases(database):
    database.move(database.settle()[1])  # The primary then has rows in mysql.gtid_slave_pos.
    primary, *replicas = database.settle()
    options = f"--no-defaults -S {FOLDER}/run/mariadb.sock"
    dump = f"mariadb-dump {options} --all-databases --single-transaction >{FOLDER}/all.sql"
    assert not primary.run("sh", "-c", dump).returncode
    with subprocess.Popen(primary.enter("sh", "-c", f"mariadb {options} <{FOLDER}/all.sql")) as load:
        assert 0 == load.wait(120)
    with database.writing():
        database.settle()
    engine = "SELECT engine FROM information_schema.tables WHERE table_schema = 'mysql' AND table_name = 'event'"
    for node in (primary, *replicas):
        database.wait_for_result(node, engine, "Aria")
    for node in replicas:
        database.remove_kept(node)


def test_settings_are_checked_and_applied_live(database):
    primary, *_ = nodes = database.settle()
    for setting, complaint in [
        ("max_conections=5", "unknown variable"),
        ("sync_binlog=0", "could lose commits"),
        ("require_secure_transport=ON,ssl=off", "turn ssl on"),
        ("innodb_page_size=8k", "must match the existing data"),
        ("tmpdir=/nope", "is no directory"),
        ("innodb_buffer_pool_size=900T", "exceeds the node's memory"),
    ]:
        refused = primary.cluster("resource", "set", "DB Replica", f"Settings={','.join(SMALL)},{setting}")
        assert refused.returncode
        assert complaint in refused.stderr

    answer = database.set_settings("max_allowed_packet=32M", "sql_mode=ANSI_QUOTES,NO_ZERO_DATE", "back_log=99")
    assert "without a restart" not in answer
    for node in nodes:
        database.wait_for_result(node, "SELECT @@max_allowed_packet, @@sql_mode", "33554432\tANSI_QUOTES,NO_ZERO_DATE")
    database.wait_for_text("a restart is needed for back_log", "status")
    with database.writing():
        database.command("resource", "restart", "DB Replica", "--timeout", "120")
    assert ["99"] * 3 == [database.sql(node, "SELECT @@back_log") for node in nodes]


def test_a_full_server_is_busy_and_can_be_switched_over(database):
    primary, acknowledger, _ = database.settle()
    database.set_settings("back_log=99", "max_connections=12")
    database.wait_for_result(primary, "SELECT @@max_connections", "12")
    server_id = database.sql(primary, "SELECT @@server_id")
    sleeper = primary.enter("mariadb", "--no-defaults", "-S", f"{FOLDER}/run/mariadb.sock", "-e", "DO SLEEP(600)")
    with contextlib.ExitStack() as sessions:
        for _ in range(12):
            sessions.enter_context(subprocess.Popen(sleeper, stderr=subprocess.DEVNULL))
        try:
            database.wait_for_text("connections are in use", "status")
        finally:
            database.move(acknowledger)
    assert server_id == database.sql(primary, "SELECT @@server_id")
    database.set_settings("back_log=99")


def test_enabled_events_run_on_the_primary_only(database):
    primary, acknowledger, spare = database.settle()
    database.set_settings("back_log=99", "event_scheduler=ON")
    event = "ON SCHEDULE EVERY 1 SECOND {} DO REPLACE INTO shop.runs VALUES ('{}', @@server_id)"
    database.sql(primary, "CREATE TABLE shop.runs (name CHAR(3), server BIGINT, PRIMARY KEY (name, server))")
    database.sql(primary, f"CREATE EVENT shop.on_ {event.format('', 'on')}")
    database.sql(primary, f"CREATE EVENT shop.off {event.format('DISABLE', 'off')}")
    enabled = "SELECT event_name FROM information_schema.events WHERE status = 'ENABLED'"
    database.wait_for_result(acknowledger, enabled, "on_")
    database.move(acknowledger)
    database.wait_for_result(spare, "SELECT name, COUNT(*) FROM shop.runs GROUP BY name", "on\t2")
    assert [] == database.kept(primary)
    database.sql(acknowledger, "DROP EVENT shop.on_")


def test_tables_that_are_not_transactional_cause_a_warning(database):
    primary, *_ = database.settle()
    database.sql(primary, f"{ANY_ENGINE}; CREATE TABLE shop.old (n INT) ENGINE = MyISAM")
    database.wait_for_text("such as shop.old", "status")
    database.sql(primary, "DROP TABLE shop.old")


def test_a_second_database_needs_its_own_folder_and_ports(database):
    primary, *_ = database.settle()
    create = "group", "create", "TWO", "--template", "mariadb-ha", f"address={NETWORK}.202/{PREFIX}"
    assert primary.cluster(*create, f"folder={FOLDER}", "port=3307").returncode
    assert primary.cluster(*create, f"folder={MOUNT_POINT}/two").returncode

    second = Database(database.lab, "TWO", f"{MOUNT_POINT}/two")
    second.create(f"address={NETWORK}.202/{PREFIX}", "port=3307")
    with database.writing():
        second.move(second.settle()[1])
