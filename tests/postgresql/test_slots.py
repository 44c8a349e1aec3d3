"""Replication slots follow the primary: real consumers miss nothing across switchovers and crashes."""

# ruff: noqa: F811 -- fixtures are imported

from __future__ import annotations

import shutil
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

import pytest

from clussvc.resources.types.postgresql.server.timelines import parse_history
from cluster_cli.lab.lab import NETWORK, PREFIX
from tests.lab.commit_client import PROGRAMS, RULE, TABLE
from tests.lab.replicated_database import ADDRESS
from tests.postgresql.test_durability import created, database, frozen, refusal, run, wait_for_result  # noqa: F401
from tests.waiting import wait_until

HAS_FAILOVER_SLOTS = int(PROGRAMS.parent.name) >= 17
CONNINFO = f"host={ADDRESS} user=postgres connect_timeout=2"
AS_POSTGRES = "setpriv", "--reuid", "postgres", "--regid", "postgres", "--init-groups", "--"


def on_client(database, *words):
    done = subprocess.run(database.lab.enter_client(*words), capture_output=True, text=True, timeout=60, cwd="/")
    assert not done.returncode, done.stderr
    return done.stdout.strip()


def wait_ready(database):
    wait_until(lambda: [len(each["ready_on"]) for each in run(database, "slot-list")] == [2], "the slot is ready")


def warnings(database):
    return str(database.cluster.query("res", "SQL Replica", on=database.primary))


@contextmanager
def subscriber(database):
    """Run a server on the client machine, and yield a function that queries it."""
    with tempfile.TemporaryDirectory() as path:
        shutil.chown(path, "postgres")
        on_client(database, *AS_POSTGRES, f"{PROGRAMS}/initdb", "--no-sync", "--locale=C", path)
        control = *AS_POSTGRES, f"{PROGRAMS}/pg_ctl", "-D", path
        options = f"-h '' -k {path} -c wal_retrieve_retry_interval=200ms -c wal_receiver_timeout=3s"
        on_client(database, *control, "-l", f"{path}/server.log", "-o", options, "start")
        try:
            yield lambda query: on_client(database, f"{PROGRAMS}/psql", "-XAtq", "-h", path, "-Upostgres", "-c", query)
        finally:
            print(Path(path, "server.log").read_text()[-2_000:])
            on_client(database, *control, "-m", "immediate", "stop")


def test_pg_receivewal_has_no_gap(database, tmp_path):
    database.command("res", "SQL Replica", "/priv", f"Access={RULE},host replication all {NETWORK}.0/{PREFIX} trust")
    for name in ("x'; select 1", "clussvc_node1"):
        assert "PhysicalSlots has" in refusal(database, "postgresql", "slot-create", "SQL", name)
    run(database, "slot-create", "archive")
    position = "select restart_lsn from pg_replication_slots where slot_name = 'archive'"

    def receive():
        primary = database.primary
        end = database.query(primary, "select pg_logical_emit_message(true, '', '')")
        database.query(primary, "select pg_switch_wal(); select pg_logical_emit_message(true, '', '')")
        on_client(database, f"{PROGRAMS}/pg_receivewal", "-d", CONNINFO, "-D", tmp_path, "-nSarchive", "-E", end)
        for node in database.lab.nodes:
            wait_for_result(database, node, f"select ({position}) >= '{database.query(primary, position)}'", "t")
        return end

    begin = receive()
    for fault in ("move", "crash"):
        wait_ready(database)
        database.run_fault(fault)
        end = receive()

    for path in tmp_path.glob("*.partial"):
        path.rename(path.with_suffix(""))
    history, inserts = max(tmp_path.glob("*.history")), 0
    ends = {number: f"0/{at:X}" for number, at in parse_history(history.read_text()).items() if number > 1}
    for timeline, until in (ends | {int(history.stem, 16): end}).items():
        dump = on_client(database, f"{PROGRAMS}/pg_waldump", "-p", tmp_path, f"-t{timeline}", "-s", begin, "-e", until)
        begin, inserts = until, inserts + dump.count("desc: COMMIT")
    assert inserts >= int(database.query(database.primary, "select count(*) from commits")) > 0
    assert "--force" in refusal(database, "postgresql", "slot-drop", "SQL", "archive")
    run(database, "slot-drop", "archive", "--force")
    for node in database.lab.nodes:
        wait_for_result(database, node, f"select exists ({position})", "f")


@pytest.mark.skipif(HAS_FAILOVER_SLOTS, reason="needs a version before 17")
def test_logical_slots_are_refused_before_version_17(database):
    assert "only from version 17" in refusal(database, "postgresql", "slot-sync", "SQL", "on")
    database.command("res", "SQL Replica", "/priv", "LogicalSlots=1")
    wait_until(lambda: "before PostgreSQL 17" in warnings(database))
    assert 0 == database.run_fault("move").lost


@pytest.mark.skipif(not HAS_FAILOVER_SLOTS, reason="needs PostgreSQL 17")
def test_a_subscriber_misses_no_row(database):
    run(database, "slot-sync", "on")
    for node in set(database.lab.nodes) - {database.primary}:
        wait_for_result(database, node, "show wal_level", "logical")
    database.settle()
    database.move(database.primary)
    database.settle()
    database.query(database.primary, "create publication numbers for table commits")
    rows = "select count(*), sum(number) from commits"
    with subscriber(database) as query:
        query(TABLE)
        query(f"create subscription numbers connection '{CONNINFO}' publication numbers with (failover = true)")
        for fault in ("move", "crash", "silence"):
            wait_ready(database)
            assert 0 == database.run_fault(fault).lost
            wait_until(lambda: query(rows) == database.query(database.primary, rows), f"all rows arrive after {fault}")
        wait_ready(database)
        primary = database.primary
        others = [f"clussvc_{each.name.lower()}" for each in database.lab.nodes if each is not primary]
        assert ",".join(others) == database.query(primary, "show synchronized_standby_slots").replace(" ", "")

        standby = next(each for each in database.lab.nodes if each is not primary)
        worker = database.query(standby, "select pid from pg_stat_activity where backend_type = 'slotsync worker'")
        with frozen(standby, worker):
            database.query(primary, "select pg_create_logical_replication_slot('second', 'pgoutput', failover => true)")
            wait_until(lambda: "would lose them: second" in warnings(database))
