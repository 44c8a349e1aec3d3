"""Clients that cancel their statements while no synchronous replica answers."""

# ruff: noqa: F811 -- fixtures are imported

from __future__ import annotations

import os
import shutil
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest

from clussvc.model.monitor_messages import WarningChanged
from clussvc.resources.types.postgresql.server import commit_guard
from clussvc.resources.types.postgresql.server.connection import literal
from clussvc.resources.types.postgresql.server.layout import DUMMY_STANDBY
from tests.adapters.resources.conftest import wait_until
from tests.adapters.resources.types.postgresql.test_replication import home  # noqa: F401
from tests.adapters.resources.types.postgresql.test_safety import ONLINE, Node, as_postgres, node  # noqa: F401
from tests.adapters.resources.types.postgresql.test_shared_disk import driver, needs_postgresql, new_data  # noqa: F401

pytestmark = [pytest.mark.suite("adapters"), pytest.mark.safety, needs_postgresql]

INSERT = "insert into t values (1)"
PREPARED = ("set synchronous_commit = local", "begin", INSERT, "prepare transaction 'p'", "reset synchronous_commit")
COMMITS = {
    "autocommit": ((), INSERT),
    "commit": (("begin", INSERT), "commit"),
    "commit and chain": (("begin", INSERT), "commit and chain"),
    "commit prepared": (PREPARED, "commit prepared 'p'"),
    "rollback prepared": (PREPARED, "rollback prepared 'p'"),
    "prepare": (("begin", INSERT), "prepare transaction 'left'"),
}
"""The statements that precede a wait for the replicas, and the one that waits."""


class Server:
    """A server that was promoted by hand, so that every commit waits for a replica that does not exist."""

    def __init__(self, node: Node, threads: ThreadPoolExecutor) -> None:
        self.node, self.query, self.threads = node, node.query, threads

    def connect(self) -> psycopg.Connection:
        place = {"host": str(self.node.home.directory), "port": self.node.home.port}
        return psycopg.connect(**place, user="postgres", autocommit=True, options="-c client_min_messages=error")

    def waits(self, pid: int) -> bool:
        return "1" == self.query(f"select count(*) from pg_stat_activity where pid = {pid} and wait_event = 'SyncRep'")

    def holds_cancel(self, pid: int) -> bool:
        pending = Path(f"/proc/{pid}/status").read_text().partition("ShdPnd:")[2].split()[0]
        return bool(int(pending, 16) >> (signal.SIGINT - 1) & 1) and self.waits(pid)

    def require(self, standbys: str) -> None:
        self.query(f"alter system set synchronous_standby_names = {literal(standbys)}")
        self.query("select pg_reload_conf()")
        wait_until(lambda: standbys == self.query("select current_setting('synchronous_standby_names')"), "reloaded")
        for _ in range(2):  # The checkpointer tells the sessions, and reads the setting before its next checkpoint.
            self.query("checkpoint")


@pytest.fixture
def server(node: Node):
    node.set(
        Settings=("max_prepared_transactions=2", "log_min_duration_statement=0", "shared_preload_libraries=plpgsql")
    )
    assert ONLINE is node.start_copy().state
    node.query("select pg_promote()")
    node.query("create table t (n int)")
    with ThreadPoolExecutor() as threads:
        made = Server(node, threads)
        yield made
        made.require("")


def test_a_cancelled_commit_succeeds_only_after_its_wait(server: Server) -> None:
    for name, (before, waiting) in COMMITS.items():
        server.require(DUMMY_STANDBY)
        rows = server.query("select count(*) from t")
        with server.connect() as client:
            pid = client.info.backend_pid
            for statement in before:
                client.execute(statement)
            outcome = server.threads.submit(client.execute, waiting)
            wait_until(lambda pid=pid: server.waits(pid), f"{name} waits")

            client.cancel()
            server.query(f"select pg_cancel_backend({pid})")

            wait_until(lambda pid=pid, done=outcome.done: done() or server.holds_cancel(pid), "the cancel arrives")
            assert not outcome.done(), name
            assert rows == server.query("select count(*) from t"), name
            server.require("")
            outcome.result(30)
            assert (1,) == client.execute("select 1").fetchone(), "the cancel does not hit the next statement"


def test_a_procedure_that_times_out_in_a_commit_is_cancelled_after_the_wait(server: Server) -> None:
    with server.connect() as client:
        pid = client.info.backend_pid
        client.execute("set statement_timeout = '1s'")
        outcome = server.threads.submit(client.execute, f"do $$ begin loop {INSERT}; commit; end loop; end $$")

        wait_until(lambda: server.holds_cancel(pid), "the timeout arrives")
        assert "0" == server.query("select count(*) from t")
        server.require("")

        with pytest.raises(psycopg.errors.QueryCanceled, match="statement timeout"):
            outcome.result(30)
        assert "1" == server.query("select count(*) from t")
        with pytest.raises(psycopg.errors.QueryCanceled):
            client.execute("insert into t select 1 from pg_sleep(60)")


def test_no_cancel_slips_in_before_the_wait_and_a_terminated_session_gets_no_success(server: Server) -> None:
    def insert_until_acknowledged(client: psycopg.Connection) -> None:
        while True:
            try:
                client.execute(INSERT)
            except psycopg.errors.QueryCanceled:
                continue
            return

    for _ in range(30):
        with server.connect() as client:
            pid = client.info.backend_pid
            outcome = server.threads.submit(insert_until_acknowledged, client)
            while not outcome.done() and not server.holds_cancel(pid):
                for _ in range(200):
                    os.kill(pid, signal.SIGINT)
            server.query(f"select pg_terminate_backend({pid})")
            with pytest.raises(psycopg.OperationalError):
                outcome.result(30)


def test_programs_of_the_server_do_not_inherit_the_guard(server: Server) -> None:
    output = server.node.home.directory / "environment"
    server.query(f"copy (select) to program 'env > {output}'")

    assert "LD_PRELOAD" not in output.read_text()
    warnings = [each.key for each in server.node.driver.reports if isinstance(each, WarningChanged) and each.text]
    assert commit_guard.WARNING not in warnings


def test_a_server_without_the_guard_starts_with_a_warning(node: Node) -> None:
    shutil.chown(node.home.directory, "postgres")
    as_postgres("mkdir", "-p", node.home.directory / commit_guard.LIBRARY / "obstacle")

    assert ONLINE is node.start_copy().state

    (warning,) = (each for each in node.driver.reports if getattr(each, "key", "") == commit_guard.WARNING)
    assert "cannot be installed" in warning.text
