"""Crash recovery, bookkeeping and periodic checks, on real servers without a cluster."""

import contextlib
import signal
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pymysql
import pytest

from clussvc.resources.types.mariadb.integrity import inspector, tables
from clussvc.resources.types.mariadb.integrity.crash_check import IN_STATEMENT, IN_XA
from clussvc.resources.types.mariadb.replication import pruning
from clussvc.resources.types.mariadb.replication.drain import measure_backlog
from clussvc.resources.types.mariadb.replication.watchdog import WAITING
from clussvc.resources.types.mariadb.server.process import create_database
from tests.mariadb.servers import Machine
from tests.mariadb.support import ANY_ENGINE, NEEDS_MARIADB
from tests.waiting import wait_until

pytestmark = NEEDS_MARIADB
XID = "X'ff27','branch',7"
BEGIN_XA = f"XA START {XID}", "INSERT INTO shop.t VALUES (1)", f"XA END {XID}"
BLOCK_COMMITS = "SET GLOBAL rpl_semi_sync_master_enabled = 1"


@pytest.fixture(scope="module")
def empty():
    with tempfile.TemporaryDirectory() as directory:
        Path(directory).chmod(0o755)
        machine = Machine(Path(directory, "empty"))
        create_database(machine, machine.layout)
        yield machine.layout


@contextlib.contextmanager
def started(empty, name):
    machine = Machine(empty.folder.with_name(name))
    try:
        subprocess.run(["cp", "-a", empty.data, machine.layout.data], check=True)
        machine.start()
        yield machine
    finally:
        machine.remove()


@pytest.fixture
def primary(empty):
    with started(empty, "primary") as machine:
        machine.promote()
        machine.sql("CREATE DATABASE shop", "CREATE TABLE shop.t (n INT PRIMARY KEY AUTO_INCREMENT)")
        machine.store_baseline()
        yield machine


@pytest.fixture
def replica(empty):
    with started(empty, "replica") as machine:
        yield machine


@pytest.fixture
def inspected(primary, monkeypatch):
    monkeypatch.setattr(inspector, "ROUND_S", 0.05)
    running = inspector.Inspector(primary, primary.server, primary.check)
    running.set_role(is_primary=True)
    running.start()
    yield running
    running.stop()


def crash_in_last(machine, *statements):
    """Crash while the last statement is logged and waits for a replica, and start again."""
    with ThreadPoolExecutor() as pool:
        pool.submit(machine.sql, *statements[:-1], BLOCK_COMMITS, statements[-1])
        try:
            wait_until(lambda: machine.sql(WAITING), "the statement waits")
            machine.store_baseline()
        finally:
            machine.crash()
    machine.start()


def test_ordinary_transactions_and_finished_xa_steps_leave_no_doubt(primary, replica):
    replica.follow(primary)
    primary.sql("XA START 'old'", "INSERT INTO shop.t VALUES (7)", "XA END 'old'", "XA PREPARE 'old'")
    replica.catch_up(primary)
    primary.store_baseline()
    replica.store_baseline()
    primary.sql("INSERT INTO shop.t VALUES (8)")
    primary.sql(*BEGIN_XA, f"XA PREPARE {XID}", f"XA ROLLBACK {XID}", *BEGIN_XA, f"XA PREPARE {XID}")
    replica.catch_up(primary)
    replica.crash()
    replica.start()
    crash_in_last(primary, "INSERT INTO shop.t VALUES (9)")

    assert ("", "") == (primary.check.doubt, replica.check.doubt)
    replica.promote()
    assert ((1,), (7,), (8,)) == replica.sql("XA COMMIT 'old'", f"XA COMMIT {XID}", "SELECT n FROM shop.t")


@pytest.mark.parametrize(("step", "rows"), [("PREPARE", ()), ("COMMIT", ((1,),)), ("ROLLBACK", ())])
def test_a_crash_in_an_xa_step_is_a_doubt_that_a_promotion_settles(primary, replica, step, rows):
    primary.sql(f"SET GLOBAL log_bin_compress = {step == 'COMMIT'}, log_bin_compress_min_len = 10")
    prepare = [] if step == "PREPARE" else [f"XA PREPARE {XID}"]
    crash_in_last(primary, *BEGIN_XA, *prepare, f"XA {step} {XID}")
    assert IN_XA == primary.check.doubt
    primary.crash()
    primary.start()
    assert IN_XA == primary.check.doubt

    primary.promote()
    replica.follow(primary)
    for machine in (primary, replica):
        assert rows == machine.sql("SELECT n FROM shop.t")
        assert () == machine.sql("XA RECOVER FORMAT = 'SQL'")


@pytest.mark.parametrize("statement", ["TRUNCATE shop.t", "CREATE USER late", "CREATE PROCEDURE shop.p() DO 1"])
def test_a_statement_that_took_effect_without_being_logged_is_a_doubt(primary, statement):
    primary.sql("SET sql_log_bin = 0", statement)
    primary.crash()
    primary.start()

    assert IN_STATEMENT == primary.check.doubt


def test_a_myisam_table_is_a_doubt_only_after_a_crash(primary):
    primary.sql(ANY_ENGINE, "CREATE TABLE shop.old (n INT) ENGINE = MyISAM")
    primary.server.shut_down()
    primary.server.process.wait(60_000)
    primary.start()
    assert "" == primary.check.doubt
    primary.store_baseline()
    primary.crash()
    primary.start()
    assert "shop.old" in primary.check.doubt


def test_a_replica_prunes_its_positions_and_stays_read_only(primary, replica, monkeypatch):
    def rows():
        return replica.sql("SELECT COUNT(*) FROM mysql.gtid_slave_pos")[0][0]

    def write():
        primary.sql(*["INSERT INTO shop.t VALUES ()"] * 300)
        replica.catch_up(primary)

    def is_pruned_by_the_server():
        with ThreadPoolExecutor() as pool:
            pool.submit(primary.sql, *["INSERT INTO shop.t VALUES ()", "DO SLEEP(0.01)"] * 10)
            pruner.step()
        return rows() < 100

    monkeypatch.setattr(pruning, "LISTED_MAX", 300)
    pruner = pruning.ListPruner(replica.server.control)
    replica.follow(primary)
    write()
    pruning.delete_old_positions(replica.server.control)
    assert 1 == rows()
    write()
    assert rows() > 300
    wait_until(is_pruned_by_the_server, "the server prunes")
    with pytest.raises(pymysql.MySQLError, match="READ ONLY"):
        replica.sql("INSERT INTO shop.t VALUES ()")


def test_binary_logs_expire_on_a_replica(replica):
    replica.sql("SET GLOBAL binlog_expire_logs_seconds = 1")
    rotate = "FLUSH LOCAL BINARY LOGS", "SHOW BINARY LOGS"
    wait_until(lambda: replica.sql(*rotate)[0][0] != "binlog.000001", "the first log expires")


def test_a_replica_does_not_wait_for_a_silent_primary(primary, replica):
    upstream = replica.follow(primary, acknowledge=True)
    primary.server.process.send_signal(signal.SIGSTOP)
    wait_until(lambda: primary.server.is_frozen, "the primary is frozen")
    started_s = time.monotonic()

    assert upstream.hold()
    elapsed_s = time.monotonic() - started_s
    print(f"hold: {elapsed_s:.3f} s")
    assert elapsed_s < 0.9


def test_an_ordinary_account_creates_triggers(primary):
    primary.sql("CREATE USER shop", "GRANT ALL ON shop.* TO shop")
    with pymysql.connect(host="127.0.0.1", port=primary.layout.port, user="shop", database="shop") as client:
        client.query("CREATE TRIGGER tr BEFORE INSERT ON t FOR EACH ROW SET @a = 1")


def test_tables_at_risk_are_named(primary):
    large = "SELECT seq AS n, REPEAT('x', 200) AS text FROM seq_1_to_8000"
    primary.sql(
        ANY_ENGINE,
        "USE shop",
        *(f"CREATE TABLE `a-{name}` (n INT NOT NULL) ENGINE = {name}" for name in ("MEMORY", "Aria", "CSV")),
        "CREATE TABLE parts (n INT) ENGINE = MyISAM PARTITION BY HASH (n) PARTITIONS 2",
        "CREATE VIEW a_view AS SELECT 1",
        "CREATE SEQUENCE numbers",
        "CREATE TABLE small (n INT)",
        f"CREATE TABLE keyed (n INT PRIMARY KEY) {large}",
        f"CREATE TABLE as_good (n INT NOT NULL, KEY (text(5)), UNIQUE (n)) {large}",
        f"CREATE TABLE indexed (n INT NOT NULL, KEY (n)) {large}",
        f"CREATE TABLE nullable (n INT UNIQUE) {large}",
        f"CREATE TABLE plain (n INT) PARTITION BY HASH (n) PARTITIONS 2 {large}",
    )

    unprotected, keyless = tables.adoption_warnings(primary.layout.data)

    assert "as shop.a-Aria (Aria), shop.a-CSV (CSV), shop.a-MEMORY (MEMORY), shop.parts (MyISAM). " in unprotected
    assert ": shop.indexed, shop.nullable, shop.plain. " in keyless


def test_only_a_primary_is_made_writable_again(primary, inspected):
    primary.sql("SET GLOBAL read_only = 1, tx_read_only = 1")
    wait_until(lambda: primary.sql("SELECT @@read_only, @@tx_read_only") == ((0, 0),), "it is writable")
    wait_until(lambda: "read_only=1" in "".join(primary.events), "the repair is reported")

    inspected.set_role(is_primary=False)
    primary.sql("SET GLOBAL read_only = 1, max_connections = 77")
    wait_until(lambda: "setting-changed" in primary.warnings, "the checks have run again")
    assert ((1,),) == primary.sql("SELECT @@read_only")


@pytest.mark.parametrize("lock", [["FLUSH TABLES WITH READ LOCK"], ["BACKUP STAGE START", "BACKUP STAGE BLOCK_COMMIT"]])
def test_the_session_that_blocks_commits_is_named(primary, inspected, lock):
    state = "SELECT @@gtid_binlog_pos, COUNT(*) FROM mysql.gtid_slave_pos"
    before = primary.sql(state)
    with primary.connect() as holder:
        for statement in lock:
            holder.query(statement)
        wait_until(lambda: primary.warnings, "the lock is reported", limit_s=20)
        assert f"session {holder.thread_id()} (root@localhost)" in primary.warnings["cannot-commit"]
    wait_until(lambda: not primary.warnings, "the warning ends")
    assert before == primary.sql(state)


def test_a_setting_changed_by_hand_is_reported_until_it_is_in_settings(primary, inspected):
    by_hand = "event_scheduler=ON", "innodb_lock_wait_timeout=7", "long_query_time=3", "max_connections=77"
    primary.sql(f"SET GLOBAL {', '.join(by_hand)}, max_binlog_size = DEFAULT")

    def names_all():
        return all(setting in primary.warnings.get("setting-changed", "") for setting in (*by_hand, "max_binlog_size"))

    wait_until(names_all, "all are reported")
    primary.sql("SET GLOBAL max_binlog_size = 128 << 20")
    settings = (*primary.layout.settings, *by_hand, "expire_logs_days=3", "innodb_buffer_pool_size=24M")
    primary.server.reconfigure(replace(primary.layout, settings=settings))
    assert [] == primary.server.variables.changed_by_hand(primary.server.probe)
    wait_until(lambda: not primary.warnings, "the warning ends")


def test_a_relay_log_that_will_be_discarded_is_not_replayed_first(primary, replica):
    upstream = replica.follow(primary)
    replica.sql("STOP SLAVE SQL_THREAD")
    primary.sql("INSERT INTO shop.t VALUES (7)")
    wait_until(lambda: measure_backlog(upstream, replica.server), "the transaction is received")
    wait_until(lambda: time.monotonic() > upstream._retry_at_s, "a replay would be tried")

    def starts():
        return int(replica.sql("SHOW GLOBAL STATUS LIKE 'Com_start_slave'")[0][1])

    before = starts()
    assert upstream.follow(replace(upstream.source, term=2), lambda: False)

    assert before + 1 == starts()
    replica.catch_up(primary)


def test_a_transaction_is_not_rolled_back_at_every_reconnect(primary, replica):
    upstream = replica.follow(primary)
    source = upstream.source
    reconnected = []
    with replica.connect() as reader:
        reader.query("DO GET_LOCK('slow', 0)")
        pause = "SLEEP(IF(IS_FREE_LOCK('slow'), 0, 0.1))"
        inserts = [f"INSERT INTO shop.t VALUES ({n} + {pause})" for n in range(100, 700)]
        primary.sql("SET binlog_format = STATEMENT", "BEGIN", *inserts, "COMMIT")
        for term in (2, 3, 4):
            wait_until(lambda: measure_backlog(upstream, replica.server), "the transaction is received")
            reconnected.append(upstream.follow(replace(source, term=term), lambda: False))

    assert [True, True, False] == reconnected
    replica.catch_up(primary)
    assert upstream.follow(replace(source, term=4), lambda: False)


def test_an_expiring_certificate_is_reported_until_the_server_has_loaded_its_successor(primary, request):
    certificate = primary.layout.data / "server.pem"

    def issue(days, key):
        words = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        words += ["-subj", f"/CN=days-{days}", "-days", str(days), "-out", certificate, "-keyout", key]
        subprocess.run(words, user=primary.layout.user, cwd=primary.layout.data, check=True, capture_output=True)

    issue(10, "server.key")
    primary.crash()
    settings = (*primary.layout.settings, "ssl_cert=server.pem", "ssl_key=server.key")
    primary.layout = replace(primary.layout, settings=settings)
    primary.start()
    position = primary.sql("SELECT @@gtid_binlog_pos")
    request.getfixturevalue("inspected").set_role(is_primary=False)
    wait_until(lambda: f"{certificate} expires on" in primary.warnings.get("tls", ""), "the expiry is reported")

    issue(90, "other.key")
    wait_until(lambda: "cannot load" in primary.warnings["tls"], "the wrong key is reported")
    certificate.with_name("other.key").replace(certificate.with_name("server.key"))
    wait_until(lambda: "tls" not in primary.warnings, "the warning ends")

    client = ["openssl", "s_client", "-starttls", "mysql", "-connect", f"127.0.0.1:{primary.layout.port}"]
    assert "days-90" in subprocess.run(client, input="", capture_output=True, text=True, check=False).stdout
    assert position == primary.sql("SELECT @@gtid_binlog_pos")


def test_the_start_of_another_server_keeps_the_temporary_tables(primary, empty):
    """A server crashes if the files of a temporary table vanish just after their creation."""
    ((directory,),) = primary.sql("SELECT @@tmpdir")
    with primary.connect() as connection:
        connection.query(ANY_ENGINE)
        connection.query("CREATE TEMPORARY TABLE shop.scratch (n INT) ENGINE=Aria")
        files = set(Path(directory).glob("#sql*"))
        assert files

        with started(empty, "second"):
            assert files == set(Path(directory).glob("#sql*"))
