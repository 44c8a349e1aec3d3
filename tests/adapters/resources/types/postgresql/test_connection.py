"""Client sessions with a real PostgreSQL server: results, error codes and timeouts."""

# ruff: noqa: F811 -- fixtures are imported

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
import time

import pytest

from clussvc.model.errors import ClusterError
from clussvc.resources.types.postgresql.server.connection import SERVER_FULL, SqlSession
from clussvc.system.process import load
from tests.adapters.resources.types.postgresql.test_shared_disk import PROGRAMS, needs_postgresql, new_data  # noqa: F401

pytestmark = needs_postgresql

PORT = 5432
"""Only a part of the socket's name: the server does not listen on TCP."""


@pytest.fixture(scope="module")
def server(new_data):
    """Provide the directory of a running server's socket."""

    def pg_ctl(*argv):
        argv = [PROGRAMS / "pg_ctl", "-D", new_data, "-l", new_data / "log", *argv]
        subprocess.run(argv, user="postgres", cwd="/", check=True, capture_output=True)

    pg_ctl("-o", f"-h '' -k {new_data} -p {PORT} -c max_connections=10", "start")
    yield new_data
    pg_ctl("-m", "immediate", "stop")


def test_rows_of_all_statements_are_returned_as_text(server):
    with SqlSession(server, PORT, "postgres") as session:
        assert session.query("select 1, null, 'é'; select true") == [("1", "", "é"), ("t",)]
        assert session.query(f"select length('{'x' * 3_000_000}')", limit_s=60) == [("3000000",)]


def test_the_environment_does_not_change_a_session(server, monkeypatch):
    monkeypatch.setenv("PGHOSTADDR", "127.0.0.1")
    monkeypatch.setenv("PGOPTIONS", "-c synchronous_commit=on")
    monkeypatch.setenv("PGTARGETSESSIONATTRS", "standby")
    with SqlSession(server, PORT, "postgres") as session:
        rows = session.query("show synchronous_commit; show default_transaction_isolation")
    assert rows == [("local",), ("read committed",)]


def test_a_failed_query_leaves_the_session_usable(server):
    with SqlSession(server, PORT, "postgres") as session:
        with pytest.raises(ClusterError) as raised:
            session.query("select 1/0")
        assert (raised.value.code, raised.value.message) == ("query-failed", "division by zero")
        assert session.query("select 1") == [("1",)]


def test_refused_connections_have_distinct_codes(server):
    def refusal(directory, user):
        with contextlib.ExitStack() as sessions, pytest.raises(ClusterError) as raised:
            [sessions.enter_context(SqlSession(directory, PORT, user)) for _ in range(11)]
        return raised.value.code, raised.value.message

    assert refusal(server / "none", "postgres")[0] == "no-answer"
    assert refusal(server, "stranger") == ("locked-out", 'role "stranger" does not exist')
    assert refusal(server, "postgres") == (SERVER_FULL, "sorry, too many clients already")


@contextlib.contextmanager
def stopped(pid):
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


@pytest.mark.parametrize("padding", [0, 10_000_000], ids=["receiving", "sending"])
def test_a_query_to_a_stopped_backend_times_out_and_closes_the_session(server, padding):
    with SqlSession(server, PORT, "postgres") as session:
        ((pid,),) = session.query("select pg_backend_pid()")
        with stopped(int(pid)), pytest.raises(ClusterError, match="does not answer: timed out"):
            session.query("select 1" + " " * padding, limit_s=0.2)
        with pytest.raises(ClusterError, match="does not answer"):
            session.query("select 1")


def test_a_query_that_overload_slows_down_does_not_time_out(server, monkeypatch):
    monkeypatch.setattr(load, "_starvation", load.Starvation(lambda: 10_000))
    with SqlSession(server, PORT, "postgres") as session, load.patience():
        assert session.query("select pg_sleep(0.6)", limit_s=0.4) == [("",)]


def test_a_connection_to_a_stopped_server_times_out(server):
    postmaster = int((server / "postmaster.pid").read_text().split()[0])
    began_s = time.monotonic()
    with stopped(postmaster), pytest.raises(ClusterError, match="does not answer: timed out"):
        SqlSession(server, PORT, "postgres", limit_s=0.2)
    assert time.monotonic() - began_s >= 0.2


def test_psycopg_is_loaded_on_first_use_and_its_absence_is_reported():
    code = (
        "import sys; from clussvc.resources.catalogue import built_in_declarations; built_in_declarations();"
        "assert 'psycopg' not in sys.modules; sys.modules['psycopg'] = None;"
        f"from {SqlSession.__module__} import driver_problems; print(driver_problems())"
    )
    assert "install the package libpq5" in subprocess.check_output([sys.executable, "-c", code], text=True)
