"""The first start fails after initdb, and another node creates the database again."""

# ruff: noqa: F811 -- fixtures are imported

import contextlib
import sys
from dataclasses import replace

import pytest

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import SyncSetRequested
from tests.adapters.resources.conftest import COMMAND, Driver, wait_until
from tests.adapters.resources.types.postgresql.test_replication import home  # noqa: F401
from tests.adapters.resources.types.postgresql.test_safety import FAILED, Node, as_postgres, node  # noqa: F401
from tests.adapters.resources.types.postgresql.test_shared_disk import (  # noqa: F401
    OWN_MEMORY,
    PROGRAMS,
    driver,
    free_port,
    needs_postgresql,
    new_data,
)

pytestmark = [pytest.mark.suite("adapters"), needs_postgresql]

MONITOR = """
import runpy
from clussvc.resources.types.postgresql.replication import upstream
conninfo_text = upstream.conninfo_text
upstream.conninfo_text = lambda parameters: conninfo_text(parameters | dict(port={port}))
upstream.Upstream.is_listening = lambda self: True
runpy.run_module({module!r}, run_name="__main__")
"""
"""A monitor whose primary has another port, because both servers run on this machine."""


@pytest.fixture
def first(node, tmp_path):
    """The node that created a database, but never became the primary."""
    program = MONITOR.format(port=node.home.port, module=COMMAND[-1])
    monitor = Driver(tmp_path / "first", command=(*OWN_MEMORY, sys.executable, "-c", program)).start()
    try:
        first = Node(monitor, replace(node.home, directory=node.home.directory.with_name("first"), port=free_port()))
        first.copy = replace(first.copy, node_name="NODE2")
        first.epoch = 1
        first.start(first.copy)
        first.start(first.leader)
        first.answer(monitor.wait(SyncSetRequested, lambda request: request.nodes is None))
        first.refusal = "the group has moved"
        first.answer_until(first.leader, FAILED)
        assert first.home.has_data
        yield first
    finally:
        monitor.finish()


def await_replication(primary, replica):
    primary.query("create table later as select 7")

    def has_table():
        with contextlib.suppress(ClusterError, OSError):
            return replica.query("select * from later") == "7"

    wait_until(has_table, "the replica has the primary's table")


@pytest.mark.parametrize("restarted", [False, True])
def test_a_database_that_was_never_written_to_is_replaced(node, first, restarted):
    if restarted:
        first.stop(first.copy)
        first.start_copy()
    node.up()

    await_replication(node, first)


def test_a_commit_without_a_checkpoint_keeps_the_database_until_it_is_discarded(node, first):
    first.stop(first.copy)
    (first.home.data / "standby.signal").unlink()
    control = (f"{PROGRAMS}/pg_ctl", "-D", first.home.data, "-l", first.home.directory / "log")
    options = f"-p {first.home.port} -k {first.home.directory} -c listen_addresses= -c synchronous_commit=local"
    control_file = first.home.data / "global/pg_control"
    unchanged = control_file.read_bytes()
    as_postgres(*control, "-o", options, "start")
    try:
        as_postgres(
            f"{PROGRAMS}/psql",
            "-h",
            first.home.directory,
            "-p",
            first.home.port,
            "-Xc",
            "create table mine as select 1",
        )
    finally:
        as_postgres(*control, "--mode=immediate", "stop")
    control_file.write_bytes(unchanged)  # The start wrote a checkpoint only because the server had been a standby.
    as_postgres("touch", first.home.data / "standby.signal")
    first.start_copy()
    assert first.query("select * from mine") == "1"
    node.up()

    detail = first.driver.wait_state(first.copy, FAILED).detail

    assert "are another database" in detail
    first.set(Discard=detail.rpartition("cluster resource set copy Discard=")[2][:8])
    first.start_copy()
    await_replication(node, first)
