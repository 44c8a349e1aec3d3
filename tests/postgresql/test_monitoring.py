"""Lag in status, metrics and health checks, and the read address, with real servers on three machines."""

from __future__ import annotations

import re
import signal
import subprocess
from contextlib import contextmanager

import pytest

from cluster_cli.lab.lab import NETWORK, Lab, signal_all
from tests.docs.pages import text_at
from tests.lab.commit_client import PROGRAMS
from tests.lab.metrics import METRICS_PORT, metric
from tests.lab.replicated_database import Database
from tests.waiting import wait_until

READERS = f"{NETWORK}.202"


@pytest.fixture(scope="module")
def database(directory):
    with Lab(directory=directory) as lab:
        database = Database(lab)
        database.cluster.form("vm")
        database.create(f"read={READERS}/24")
        database.command("/priv", f"MetricsPort={METRICS_PORT}")
        database.query(lab[1], "create table counter as select 0 as n")
        database.settle()
        yield database


def on_client(database, *words):
    argv = database.lab.enter_client(*words)
    return subprocess.run(argv, capture_output=True, text=True, timeout=30, check=False).stdout.strip()


def answer(database, number, path, *options):
    url = f"http://{database.lab[number].address}:{METRICS_PORT}/postgresql/SQL/{path}"
    return int(on_client(database, "curl", "-so/dev/null", "--noproxy", "*", "-w%{http_code}", *options, url))


def read(database, query):
    return on_client(database, f"{PROGRAMS}/psql", "-XAtc", query, f"host={READERS} user=postgres connect_timeout=2")


def report(database):
    groups = database.health(database.lab[1])["groups"]
    return next(each for each in groups if each["name"] == "SQL")


def server(database, number):
    return report(database)["database"]["nodes"][number - 1]


def cluster(database, *words):
    done = database.lab[3].cluster(*words)
    assert not done.returncode, done.stdout + done.stderr
    return done.stdout


@contextmanager
def frozen(node, title):
    processes = [each for each in node.processes() if title in each.argv[0]]
    assert processes
    signal_all(processes, signal.SIGSTOP)
    try:
        yield
    finally:
        signal_all(processes, signal.SIGCONT)


def test_an_idle_database_has_no_lag(database):
    wait_until(lambda: answer(database, 2, "replica?lag=0&lag=0s") == 200, "NODE2 has no lag")
    for options in ((), ("-I",), ("-XOPTIONS",)):
        assert [answer(database, each, "primary", *options) for each in (1, 2)] == [200, 503]
        assert [answer(database, each, "replica", *options) for each in (1, 2)] == [503, 200]
    shown = cluster(database, "postgresql", "status", "SQL")
    version = database.query(database.lab[1], "show server_version").split()[0]
    assert (shown.count(" streaming "), shown.count(f" {version} ")) == (2, 3)


def test_paused_replay_is_shown_and_loses_the_readers(database):
    lab = database.lab
    database.command("group", "SQL Read", "/online:NODE2", "/wait:60")
    cluster(database, "resource", "set", "SQL Reader", "MaxReplayLag=2s", "MaxReceiveLagMB=64")
    database.query(lab[2], "select pg_wal_replay_pause()")
    wait_until(lambda: server(database, 2)["state"] == "replay paused", "the pause is shown")
    database.query(lab[1], "update counter set n = 1")
    assert read(database, "table counter") == "0"
    wait_until(lambda: read(database, "table counter") == "1", "the readers see the new row")

    paused = server(database, 2)
    assert paused["in_sync"] and paused["receive_lag_bytes"] == 0 < paused["replay_lag_bytes"]
    assert 2_000 < paused["replay_lag_ms"] < 30_000, "the changed limit applied, not the default"
    assert metric(lab, lab[3], "replica_replay_lag_seconds", node="NODE2") > 2
    assert [answer(database, 2, f"replica?lag={each}") for each in ("1s", "1h", "1", "1GB")] == [503, 200, 503, 200]
    assert "NODE2 in sync (replay paused, replay lag " in cluster(database, "status")
    assert "MaxReplayLag (2000 ms) because its replay is paused" in database.command("events")
    database.query(lab[2], "select pg_wal_replay_resume()")
    wait_until(lambda: answer(database, 2, "replica?lag=0") == 200, "NODE2 has caught up")


def test_the_documented_haproxy_configuration_routes_by_role_and_lag(database):
    def served(port):
        target = f"host=127.0.0.1 port={port} user=postgres"
        return {on_client(database, f"{PROGRAMS}/psql", "-XAtc", "select inet_server_addr()", target) for _ in range(3)}

    lab, page = database.lab, text_at("postgresql/clients.md#monitor-postgresql-and-route-clients-by-lag")
    (path := lab.directory / "haproxy.cfg").write_text(re.search("```haproxy\n(.*?)```", page, re.DOTALL)[1])
    with subprocess.Popen(lab.enter_client("haproxy", "-q", "-n", "50", "-f", str(path))) as haproxy:
        try:
            wait_until(lambda: served(5000) == {lab[1].address}, "only the primary serves writers")
            wait_until(lambda: served(5001) == {lab[2].address, lab[3].address}, "both replicas serve readers")
            with frozen(lab[2], "startup"):
                database.query(lab[1], "update counter set n = 2")
                wait_until(lambda: served(5001) == {lab[3].address}, "the stale replica is left out")
        finally:
            haproxy.kill()


def test_a_replica_that_hangs_fails_its_health_check(database):
    with frozen(database.lab[2], "walreceiver"):
        wait_until(lambda: server(database, 2)["state"] == "not streaming", "the status shows the stall")
        assert answer(database, 2, "replica") == 503
    wait_until(lambda: answer(database, 2, "replica") == 200, "the check passes again")


def test_a_delayed_replica_is_healthy_and_serves_no_readers(database):
    database.settle()
    database.command("group", "SQL Read", "/moveto:NODE3", "/wait:60")
    database.command("res", "SQL Replica", "/priv", "Delays=NODE3=3600")
    database.wait_in_sync(*database.lab.nodes[:2])
    wait_until(lambda: answer(database, 3, "replica") == 503, "the check fails")
    wait_until(lambda: read(database, "show primary_slot_name") not in ("", "clussvc_node3"), "the readers have left")
    assert report(database)["health"] == "ok"
    assert "delayed by 60 min" in cluster(database, "postgresql", "status", "SQL")


def test_the_progress_of_a_clone_is_shown_on_other_nodes(database):
    database.command("res", "SQL Replica", "/priv", "CloneRateMB=1")
    cluster(database, "postgresql", "reinit", "SQL", "NODE2", "--force", "--no-wait")
    wait_until(lambda: server(database, 2)["clone_percent"], "the clone has made progress")
    assert "NODE2 cloning " in cluster(database, "status")
    assert answer(database, 2, "replica") == 503


def test_a_primary_without_quorum_fails_its_health_check(database):
    assert answer(database, 1, "primary") == 200
    for node in database.lab.nodes[1:]:
        node.crash()
    wait_until(lambda: not database.cluster.is_active_member(database.lab[1]), "NODE1 has lost quorum")
    assert answer(database, 1, "primary") == 503
