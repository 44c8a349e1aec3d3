"""A pause that the timing profile tolerates fails no command and drops no replica, on real nodes."""

from __future__ import annotations

import json
import threading
import time

import pytest

from clussvc.model.settings import find_profile
from cluster_cli.lab.lab import Lab
from tests.lab.replicated_database import MOUNT_POINT, Database
from tests.waiting import wait_until

PROFILE = "20s"
PAUSE_S = 14.0
"""Longer than a commit, a default wait of a command or PostgreSQL's own timeouts take with a short lease."""


@pytest.fixture(scope="module")
def database(directory):
    assert find_profile(PROFILE).waits.pause_ms > 1000 * PAUSE_S
    with Lab(directory=directory) as lab:
        database = Database(lab)
        database.cluster.form(PROFILE)
        database.create()
        database.wait_in_sync(*lab.nodes)
        yield database


def pause(*nodes):
    """Pause the machines now, and return the thread that lets them continue."""
    for node in nodes:
        node.freeze()
    thawing = threading.Timer(PAUSE_S, lambda: [node.thaw() for node in nodes])
    thawing.start()
    return thawing


def wal_senders(database, primary):
    return database.query(primary, "select string_agg(pid::text, ' ' order by pid) from pg_stat_replication")


def test_paused_replicas_only_delay_commands_and_commits(database):
    primary = database.primary
    replicas = [node for node in database.lab.nodes if node is not primary]
    senders = wal_senders(database, primary)
    database.command("group", "IDLE", "/create")

    thawing = pause(*replicas)
    began_s = time.monotonic()
    commit = threading.Thread(target=database.query, args=(primary, "create table paused as select 1 as n"))
    commit.start()
    changed = primary.cluster("group", "IDLE", "/prop", "Description=paused")
    commit.join()
    thawing.join()

    assert changed.returncode == 0, changed.stderr
    assert time.monotonic() - began_s > PAUSE_S - 1
    assert wal_senders(database, primary) == senders


def test_commits_wait_for_one_paused_replica(database):
    primary = database.primary
    replica = next(node for node in database.lab.nodes if node is not primary)

    thawing = pause(replica)
    began_s = time.monotonic()
    database.query(primary, "create table one_paused as select 1 as n")
    waited_s = time.monotonic() - began_s
    thawing.join()

    # Without the replica in the synchronous set, the commit would have returned at once.
    assert waited_s > PAUSE_S - 1


def test_a_replica_that_is_paused_during_a_promotion_stays_in_sync(database):
    primary = database.primary
    coordinator = database.cluster.coordinator(primary)
    # Neither an election nor a promotion of the paused replica could finish during the pause.
    paused = next(node for node in database.lab.nodes if node is not primary and node.name != coordinator)
    running = [node for node in database.lab.nodes if node is not paused]
    database.command("group", "SQL", "/setowners:" + ",".join(node.name for node in running))
    timeline = "select timeline_id from pg_control_checkpoint()"
    before = database.query(primary, timeline)

    thawing = pause(paused)
    began_s = time.monotonic()
    primary.run("sh", "-c", f"kill -KILL $(head -n 1 {MOUNT_POINT}/data/postmaster.pid)")
    promoted = f"{timeline} where timeline_id > {before} and not pg_is_in_recovery()"
    wait_until(lambda: any(database.query(node, promoted) for node in running), "a server is promoted")
    assert thawing.is_alive(), "the pause was over before the promotion"
    successor = next(node for node in running if database.query(node, promoted))
    database.query(successor, "create table promoted as select 1 as n")
    waited_s = time.monotonic() - began_s
    thawing.join()

    assert waited_s > PAUSE_S - 1
    database.wait_in_sync(*database.lab.nodes)


def test_a_node_that_is_down_ends_the_wait_whatever_the_timeout(database):
    primary = database.primary
    crashed, other = (node for node in database.lab.nodes if node is not primary)
    shown = primary.cluster("postgresql", "durability", "SQL", "--replica-timeout", "10min", "--output", "json")
    assert json.loads(shown.stdout)["replica_timeout_ms"] == 600_000, shown.stderr
    senders = wal_senders(database, primary)

    crashed.crash()

    database.wait_in_sync(primary, other)
    # The primary has not noticed the loss of the connection, so only the state of the node can be the reason.
    assert wal_senders(database, primary) == senders
