"""A database whose groups are created again over the data of an earlier one, and the default of strict mode."""

from __future__ import annotations

import json

import pytest

from cluster_cli.lab.lab import PREFIX, Lab
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE
from tests.lab.commit_client import PROGRAMS
from tests.lab.replicated_database import ADDRESS, LOG, MOUNT_POINT, Database
from tests.suggested import copied, shell_words
from tests.waiting import wait_until

pytestmark = pytest.mark.safety


@pytest.fixture(scope="module")
def created(directory):
    with Lab(directory=directory) as lab:
        database = Database(lab, cluster=ConsistentCluster(lab))
        database.cluster.form(LONG_LEASE)
        database.create()
        yield database


@pytest.fixture
def database(created):
    created.settle()
    return created


def run(database, *words):
    done = next(node for node in database.lab.nodes if node.up).cluster(*words, timeout_s=120)
    assert not done.returncode, done.stdout + done.stderr
    return done.stdout


def problems(node):
    return {problem["code"]: problem for problem in json.loads(node.cluster("status", "-o", "json").stdout)["problems"]}


def create_again(database, on):
    """Delete both groups, create them from the template, and return the output of a start that must not succeed."""
    for group in ("SQL", "SQL Replicas"):
        run(database, "group", "stop", group, "--force", "--wait")
        run(database, "group", "delete", group, "--force", "--wait")
    values = f"address={ADDRESS}/{PREFIX}", f"folder={MOUNT_POINT}"
    run(database, "group", "create", "SQL", "--template", "postgresql-ha", *values, LOG)
    started = on.cluster("group", "start", "SQL", "--on", on.name, "--timeout", "60", timeout_s=90)
    assert started.returncode
    return started.stdout + started.stderr


def stop_replicas(database, *nodes):
    for node in nodes:
        run(database, "group", "stop", "SQL Replicas", "--node", node.name, "--force")
    database.wait_in_sync(*(node for node in database.lab.nodes if node not in nodes))


def crash(database, node, witness):
    node.crash()
    wait_until(lambda: database.cluster.node_states(witness)[node.name] == "Down", "the node is down", limit_s=60)


def test_commits_block_without_a_replica_until_strict_mode_is_given_up(database):
    primary = database.primary
    assert "strict" in run(database, "postgresql", "status", "SQL")
    stop_replicas(database, *(node for node in database.lab.nodes if node is not primary))
    wait_until(lambda: "commits-blocked" in problems(primary), "status reports blocked commits")
    psql = f"{PROGRAMS}/psql", "-XAtq", "-h", MOUNT_POINT, "-U", "postgres", "-c"
    assert primary.run("timeout", "-s", "KILL", "2", *psql, "create table blocked ()").returncode

    run(database, *shell_words(copied(problems(primary)["commits-blocked"]["next_step"], "cluster "))[1:])

    assert not primary.run("timeout", "-s", "KILL", "30", *psql, "create table released ()").returncode
    run(database, "group", "start", "SQL Replicas")


def test_new_groups_wait_for_the_only_node_with_all_commits(database):
    newest = database.primary
    stale, other = (node for node in database.lab.nodes if node is not newest)
    run(database, "postgresql", "durability", "SQL", "--no-strict", "--force")
    stop_replicas(database, stale, other)
    database.query(newest, "create table late as select generate_series(1, 100)")
    crash(database, newest, stale)
    assert stale.cluster("node", "evict", newest.name).returncode, "the eviction needs consent"

    assert f"{newest.name} is down" in create_again(database, stale)

    assert newest.name in stale.cluster("explain", "SQL").stdout
    assert stale.cluster("resource", "promote", "SQL Primary", stale.name).returncode
    assert stale.cluster("node", "evict", newest.name).returncode
    database.boot(newest)
    database.settle()
    for node in database.lab.nodes:
        wait_until(lambda node=node: database.query(node, "select count(*) from late") == "100", "no commit is lost")


def test_a_replica_that_started_without_a_primary_resource_takes_part(database):
    run(database, "group", "stop", "SQL", "--force", "--wait")
    run(database, "group", "delete", "SQL", "--force", "--wait")
    run(database, "group", "stop", "SQL Replicas", "--node", database.lab[2].name, "--force", "--wait")
    run(database, "group", "start", "SQL Replicas", "--wait")
    run(database, "group", "create", "SQL")
    address = f"Address={ADDRESS}", f"SubnetMask={PREFIX}"
    run(database, "resource", "create", "SQL IP", "--group", "SQL", "--type", "IP Address", *address)
    run(
        database, "resource", "create", "SQL Primary", "--group", "SQL", "--type", "PostgreSQL Leader", "Of=SQL Replica"
    )

    run(database, "group", "start", "SQL", "--timeout", "60")

    database.settle()


@pytest.mark.covers("data-comparison")
def test_the_suggested_command_gives_up_a_missing_node(database):
    missing, first, _ = database.lab.nodes[::-1]
    crash(database, missing, first)
    create_again(database, first)
    wait_until(lambda: " NODE " not in problems(first)["data-comparison"]["next_step"], "the others are compared")

    run(database, *shell_words(copied(problems(first)["data-comparison"]["next_step"], "cluster "))[1:])

    database.wait_in_sync(*database.lab.nodes[:2])
    assert "data-comparison" not in problems(first)
    database.boot(missing)
    database.settle()
