"""Commits that no replica acknowledges, on a real server without a cluster."""

import contextlib
import subprocess
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import replace

import pymysql
import pytest

from clussvc.plugin.replication import CommitRule
from clussvc.resources.types.mariadb.replication.source import ReplicationSource
from clussvc.resources.types.mariadb.replication.unacknowledged import HeldReplies, spare_connections
from clussvc.resources.types.mariadb.replication.watchdog import WAITING
from clussvc.resources.types.mariadb.server.accounts import acknowledger
from tests.mariadb.support import NEEDS_MARIADB
from tests.mariadb.test_integrity import BLOCK_COMMITS, empty, primary  # noqa: F401
from tests.waiting import wait_until

# ruff: noqa: F811
pytestmark = NEEDS_MARIADB
SILENCE_S = 0.5
"""How long a client must get no reply. The server has completed its commit by then."""
RUNNING = "SELECT COUNT(*) FROM information_schema.processlist WHERE info LIKE 'INSERT%' AND state RLIKE 'Commit|ACK'"


@contextlib.contextmanager
def clients(machine):
    with ThreadPoolExecutor(8) as pool:
        try:
            yield pool
        finally:
            machine.crash()


def restart_with(machine, *settings):
    machine.crash()
    machine.layout = replace(machine.layout, settings=(*machine.layout.settings, *settings))
    machine.start()
    machine.promote()


def connect(machine, **options):
    return pymysql.connect(host="127.0.0.1", port=machine.layout.port, user="shop", autocommit=True, **options)


def cancel_commits(machine, rows):
    def have_completed():
        for (query_id,) in machine.sql(WAITING):
            machine.server.probe.kill("QUERY ID", query_id)
        return machine.sql("SELECT COUNT(*) FROM shop.t") == ((rows,),)

    wait_until(have_completed, "the commits complete")


@pytest.mark.parametrize("variant", ["plain", "tls", "pool-of-threads"])
def test_cancelled_commits_get_no_reply_until_the_replica_has_them(primary, variant):
    options = {"ssl_disabled": True}
    if variant == "tls":
        pem = primary.layout.data / "server.pem"
        words = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        subprocess.run([*words, "-subj", "/CN=db", "-out", pem, "-keyout", pem], user="mysql", check=True)
        restart_with(primary, f"ssl_cert={pem}", f"ssl_key={pem}", "require_secure_transport=ON")
        options = {"ssl": {"check_hostname": False}}
    elif variant != "plain":
        restart_with(primary, f"thread_handling={variant}", "thread_pool_stall_limit=10")
    primary.sql("CREATE USER shop", "GRANT ALL ON shop.* TO shop")
    replies = HeldReplies(primary.server)
    replies.require_replica()
    primary.sql(BLOCK_COMMITS)

    def insert(number):
        with connect(primary, **options) as connection:
            return connection.query(f"INSERT INTO shop.t VALUES ({number})")

    with clients(primary) as pool:
        first = pool.submit(insert, 1)
        wait_until(lambda: primary.sql(WAITING), "the first commit waits")
        first_position = primary.server.logged(primary.server.probe).position
        group = [pool.submit(insert, number) for number in (2, 3, 4, 5)]
        wait_until(lambda: primary.sql(RUNNING) == ((5,),), "the others queue behind it")

        cancel_commits(primary, rows=5)
        replies.confirm(5, [])
        assert not wait([first, *group], SILENCE_S).done

        replies.confirm(5, [first_position])
        assert 1 == first.result(30)
        primary.sql("FLUSH LOCAL STATUS")
        assert not wait(group, SILENCE_S).done

        replies.confirm(0, [primary.server.logged(primary.server.probe).position])
        assert [1, 1, 1, 1] == [commit.result(30) for commit in group]


def test_a_held_reply_ends_with_its_connection_or_when_commits_need_no_replica(primary):
    source = ReplicationSource(primary, primary.server)
    source.set_rule(CommitRule(count=1))
    with clients(primary) as pool, primary.connect() as doomed:
        commits = [pool.submit(doomed.query, "INSERT INTO shop.t VALUES (1)")]
        commits.append(pool.submit(primary.sql, "INSERT INTO shop.t VALUES (2)"))
        cancel_commits(primary, rows=2)

        primary.sql(f"KILL {doomed.thread_id()}")
        assert isinstance(commits[0].exception(30), pymysql.OperationalError)
        session = f"SELECT id FROM information_schema.processlist WHERE id = {doomed.thread_id()}"
        wait_until(lambda: not primary.sql(session), "the session ends")
        assert not commits[1].done()

        source.set_rule(CommitRule())
        assert commits[1].exception(30) is None


@pytest.mark.parametrize("statement", ["INSERT INTO shop.t VALUES (7)", "CREATE USER anna", "DROP TABLE shop.t"])
def test_a_blocked_commit_keeps_out_neither_a_backup_nor_the_acknowledger(primary, statement):
    source = ReplicationSource(primary, primary.server)
    source.set_rule(CommitRule(count=1))
    source.start()
    with clients(primary) as pool, contextlib.closing(source):
        commit = pool.submit(primary.sql, statement)
        wait_until(lambda: primary.sql(WAITING), "the commit waits")

        source.set_rule(CommitRule(count=1, replicas=frozenset({"NODE2"})))
        for stage in ("START", "BLOCK_COMMIT", "END"):
            primary.server.control.query(f"SET STATEMENT lock_wait_timeout = 10 FOR BACKUP STAGE {stage}")

        assert (acknowledger("NODE2"),) in primary.sql("SELECT user FROM mysql.global_priv")
        assert not wait([commit], SILENCE_S).done
        source.set_rule(CommitRule())
        assert commit.exception(30) is None


def test_a_full_server_has_room_for_a_clone_but_not_for_more_clients(primary):
    primary.sql("CREATE USER shop", "SET GLOBAL max_connections = 10")
    with contextlib.ExitStack() as connections:
        for _ in range(7):
            connections.enter_context(connect(primary, ssl_disabled=True))

        with spare_connections(primary.server), contextlib.ExitStack() as backup:
            for _ in range(5):
                backup.enter_context(primary.connect())
            with pytest.raises(pymysql.MySQLError):
                connect(primary, ssl_disabled=True).query("DO 1")

    assert [10, ""] == list(primary.server.probe.row("SELECT @@max_connections, @@init_connect").values())
