"""Servers whose data are in doubt, and a primary that cannot commit, in a cluster."""

import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pymysql

from clussvc.resources.types.mariadb.replication.watchdog import WAITING
from clussvc.resources.types.mariadb.server.layout import Layout
from tests.mariadb.support import ANY_ENGINE, FOLDER, NEEDS_MARIADB
from tests.mariadb.test_operation import replica_group
from tests.waiting import wait_until

pytestmark = NEEDS_MARIADB


def client(node, statements):
    words = node.enter("mariadb", "--no-defaults", "-S", f"{FOLDER}/run/mariadb.sock", "-e", statements)
    return subprocess.Popen(words, stderr=subprocess.DEVNULL)


def connect(node):
    socket = f"/proc/{node.holder.pid}/root{FOLDER}/run/mariadb.sock"
    return pymysql.connect(unix_socket=socket, user="root", autocommit=True, ssl_disabled=True)


def wait_for_clone(database, node):
    wait_until(lambda: database.kept(node), f"{node.name} is cloned", limit_s=60)
    database.remove_kept(node)


def test_a_primary_that_crashes_in_xa_commit_gets_that_commit(database):
    primary, *_ = database.settle()
    for n in (1, 2):
        database.sql(primary, f"XA START '{n}'; INSERT INTO shop.numbers VALUES ({n}); XA END '{n}'; XA PREPARE '{n}'")
    # Without the peer port, the cluster cannot end the wait for a replica that has the commit. It soon gives the
    # replica up instead, so the sessions are opened first.
    ports = f"3306, {Layout.of({}).peer_port}"
    rules = "table inet acks { chain input { type filter hook input priority 0; tcp dport { PORTS } drop; }; }"
    with connect(primary) as committer, connect(primary) as observer, ThreadPoolExecutor() as pool:
        assert not primary.run("nft", rules.replace("PORTS", ports)).returncode
        try:
            pool.submit(committer.query, "XA COMMIT '1'")
            wait_until(lambda: observer.query(WAITING), "the commit waits")
            database.signal_server(primary, signal.SIGKILL)
        finally:
            primary.run("nft", "delete table inet acks")

    wait_for_clone(database, primary)
    nodes = database.settle()
    database.run_sql(nodes[0], "XA COMMIT '1'")  # As a transaction manager does, in case it has not arrived.
    database.move(primary)
    database.sql(primary, "XA COMMIT '2'")
    for node in nodes:
        database.wait_for_result(node, "SELECT n FROM shop.numbers; XA RECOVER", "1\n2")


def test_a_primary_that_cannot_commit_is_repaired_or_reported(database):
    primary, acknowledger, _ = database.settle()
    database.wait_for_text(": ok", "status")
    database.sql(primary, "SET GLOBAL read_only = 1, event_scheduler = ON")
    database.wait_for_result(primary, "SELECT @@read_only", "0")
    database.wait_for_text("event_scheduler=ON", "status")
    database.sql(primary, "SET GLOBAL event_scheduler = OFF")
    with client(primary, "FLUSH TABLES WITH READ LOCK; DO SLEEP(600)") as holder:
        try:
            database.wait_for_text("DB cannot commit", "status")
            database.wait_for_text("root@localhost", "validate")
            acknowledger.cluster("resource", "restart", "DB Replica", "--node", acknowledger.name, "--timeout", "15")
            assert "cannot reach port" not in primary.cluster("status").stdout
        finally:
            session = database.sql(primary, "SELECT id FROM information_schema.processlist WHERE info LIKE 'DO SL%'")
            database.run_sql(primary, f"KILL {session}")
            holder.kill()
    database.wait_for_text(": ok", "status")


def test_all_replicas_are_cloned_after_a_crash_although_strict_mode_blocks_commits(database):
    primary, *replicas = database.settle()
    database.command("replica", "durability", "DB", "--strict", "--force")
    database.sql(primary, f"{ANY_ENGINE}; CREATE TABLE shop.old (n INT) ENGINE = MyISAM")
    for node in replicas:
        database.wait_for_result(node, "SELECT COUNT(*) FROM shop.old", "0")
    with database.writing():
        for node in replicas:
            database.signal_server(node, signal.SIGKILL)
        for node in replicas:
            wait_for_clone(database, node)
    assert "cannot take over until it has been cloned" in database.command("events", "--limit", "100")
    database.sql(primary, "DROP TABLE shop.old")
    database.command("replica", "durability", "DB", "--no-strict", "--force")


def test_the_replicas_are_cloned_if_a_primary_in_doubt_continues(database):
    primary, *replicas = database.settle()
    groups = [replica_group(database, node) for node in replicas]
    database.sql(primary, f"{ANY_ENGINE}; CREATE TABLE shop.ahead (n INT) ENGINE = MyISAM")
    for group in groups:
        database.command("group", "stop", group, "--timeout", "60")
    wait_until(lambda: database.state()["in_step"] == [primary.name], "the primary is alone")
    database.sql(primary, "SET sql_log_bin = 0; INSERT INTO shop.ahead VALUES (1); FLUSH TABLES")
    database.signal_server(primary, signal.SIGKILL)
    database.wait_for_text("will be cloned", "events")
    for group in groups:
        database.command("group", "start", group, "--timeout", "60")
    for node in replicas:
        wait_for_clone(database, node)
        database.wait_for_result(node, "SELECT n FROM shop.ahead", "1")
    database.sql(primary, "DROP TABLE shop.ahead")

    database.move(database.settle()[1])
    database.wait_for_text(": ok", "status")
    assert not any(database.kept(node) for node in database.settle())


def test_a_replica_is_reported_if_it_lost_the_rows_of_a_converted_memory_table(database):
    primary, _, spare = database.settle()
    database.wait_for_text(": ok", "status")
    database.sql(primary, f"{ANY_ENGINE}; CREATE TABLE shop.cache ENGINE = MEMORY SELECT 1 AS n")
    database.wait_for_text("shop.cache", "status")
    database.command("resource", "restart", "DB Replica", "--node", spare.name, "--timeout", "60")
    database.sql(primary, "ALTER TABLE shop.cache ENGINE = InnoDB")
    database.wait_for_text("may lack rows", "status")
    database.command("replica", "rebuild", "DB", spare.name, "--force")
    database.wait_for_result(spare, "SELECT n FROM shop.cache", "1")


def test_both_replicas_are_cloned_under_load_while_commits_block(database):
    primary, *replicas = database.settle()
    database.command("replica", "durability", "DB", "--strict", "--force")
    groups = [replica_group(database, node) for node in replicas]
    with database.writing() as writer:
        for node, group in zip(replicas, groups, strict=True):
            database.command("group", "stop", group, "--timeout", "60", "--force")
            assert not node.run("rm", "-r", f"{FOLDER}/data").returncode
        wait_until(lambda: database.state()["in_step"] == [primary.name], "the primary is alone")
        acknowledged = writer.acknowledged()
        with client(primary, "CREATE USER waiting; CREATE TABLE shop.waiting (n INT); DROP USER waiting") as session:
            database.wait_for_text("strict mode", "status")
            assert (None, acknowledged) == (session.poll(), writer.acknowledged())
            for group in groups:
                database.command("group", "start", group, "--timeout", "90")
            assert 0 == session.wait(60)
    database.sql(primary, "DROP TABLE shop.waiting")


def test_a_commit_that_is_cancelled_on_an_isolated_primary_does_not_succeed(database):
    primary, acknowledger, _ = database.settle()
    with connect(primary) as committer, connect(primary) as canceller, ThreadPoolExecutor() as pool:
        primary.mute()
        try:
            commit = pool.submit(committer.query, "INSERT INTO shop.numbers VALUES (41)")
            wait_until(lambda: canceller.query(WAITING), "the commit waits")
            canceller.query(f"KILL QUERY {committer.thread_id()}")
            wait_until(lambda: canceller.query("SELECT n FROM shop.numbers WHERE n = 41"), "the commit completes")
            database.wait_for_result(acknowledger, "SELECT @@read_only", "0")
        finally:
            primary.heal()
        assert isinstance(commit.exception(60), pymysql.OperationalError)

    wait_until(lambda: database.kept(primary), "the former primary is cloned", limit_s=60)
    assert "" == database.sql(database.settle()[0], "SELECT n FROM shop.numbers WHERE n = 41")
    assert "@1=41" in primary.run("sh", "-c", f"mariadb-binlog -v {FOLDER}/data.kept-transactions-*/*").stdout
    database.remove_kept(primary)


def test_a_cancelled_commit_succeeds_once_a_replica_has_it(database):
    primary, *replicas = database.settle()
    database.command("replica", "durability", "DB", "--strict", "--force")
    with connect(primary) as committer, connect(primary) as canceller, ThreadPoolExecutor() as pool:
        for node in replicas:
            database.signal_server(node, signal.SIGSTOP)
        try:
            commit = pool.submit(committer.query, "INSERT INTO shop.numbers VALUES (42)")
            wait_until(lambda: canceller.query(WAITING), "the commit waits")
            canceller.query(f"KILL QUERY {committer.thread_id()}")
            database.wait_for_text("strict mode needs", "status")
            assert not commit.done()
        finally:
            for node in replicas:
                database.signal_server(node, signal.SIGCONT)
        assert 1 == commit.result(60)
