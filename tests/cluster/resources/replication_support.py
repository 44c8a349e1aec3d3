"""A replicated PostgreSQL database on three machines, and helpers for the tests that share it."""

from __future__ import annotations

import os
import subprocess
from contextlib import contextmanager

import pytest

from cluster_cli.lab.cluster import run_cli
from cluster_cli.lab.lab import NETWORK, Lab
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE
from tests.lab.commit_client import PROGRAMS, as_postgres
from tests.lab.replicated_database import MOUNT_POINT, Database
from tests.waiting import wait_until

NEEDS_POSTGRESQL = pytest.mark.skipif(
    not (PROGRAMS / "postgres").exists() or not os.path.exists("/dev/loop-control"),
    reason="needs the package postgresql, and loop devices",
)

DATA = f"{MOUNT_POINT}/data"
KEEP_MB = 128
READERS = f"{NETWORK}.202"


def create_manually(node, table):
    node.run("chown", "postgres", MOUNT_POINT)
    as_postgres(node, f"{PROGRAMS}/initdb", "--no-sync", "--locale=C.UTF-8", DATA)
    as_postgres(node, "sh", "-c", f"echo 'create table {table} as select 7' | {PROGRAMS}/postgres --single -D {DATA}")


@contextmanager
def grown_database(directory):
    """A database that was created manually on one machine, after which two more machines joined."""
    with Lab(directory=directory) as lab:
        database = Database(lab, cluster=ConsistentCluster(lab), small_disks=True)
        create_manually(lab[1], "old")
        create_manually(lab[3], "strange")
        database.cluster.create(LONG_LEASE)
        database.create("new=0", f"read={READERS}/24")
        database.command("res", "SQL Replica", "/priv", f"KeepMB={KEEP_MB}")
        for node, token in zip(lab.nodes[1:], database.cluster.tokens(), strict=True):
            database.cluster.join(node, token)
            wait_until(lambda node=node: database.cluster.is_active_member(node), f"{node.name} is an active member")
        wait_for_log(lab[3], "are another database")
        assert not lab[3].run("mv", DATA, f"{MOUNT_POINT}/kept").returncode, "foreign data must be kept"
        yield database


def settled(grown):
    """Return the database with all nodes in sync, even if an earlier test failed while a machine was down."""
    for node in grown.lab.nodes:
        if not node.up:
            grown.boot(node)
    grown.settle()
    return grown


def wait_for_log(node, words):
    wait_until(lambda: words in node.log.read_text(), f"{node.name} logs {words!r}")


def wait_for_status(database, words):
    wait_until(
        lambda: words in run_cli(database.lab[1].socket, ("res", "SQL Primary")).stderr, f"the status shows {words!r}"
    )


def wait_for_result(database, nodes, query, expected):
    for node in nodes:
        wait_until(lambda node=node: database.query(node, query) == expected, f"{node.name}: {query}")


def answer(database, node, query):
    """Return the first answer of a replica, which may be restarting to apply a setting or to be rewound."""
    answers = []
    wait_until(lambda: answers.append(database.query(node, query)) or answers[-1], f"{node.name} answers {query}")
    return answers[-1]


def client(database, address, query):
    place = f"host={address} user=postgres connect_timeout=2"
    args = database.lab.enter_client(f"{PROGRAMS}/psql", "-XAtq", place, "-c", query)
    return subprocess.run(args, capture_output=True, text=True, timeout=60).stdout.strip()


def roles(database):
    primary = database.primary
    return primary, *(node for node in database.lab.nodes if node is not primary)


def insert(database, first, last):
    database.query(
        database.primary,
        f"create table if not exists rows (n int); insert into rows select generate_series({first}, {last})",
    )


def groups(database, word, *names):
    for name in names:
        database.command("group", name, word, "/wait:60")


def replica_group(database, node):
    instances = database.cluster.query("group", "SQL Replicas", on=node)[0]["instances"]
    return next(each["name"] for each in instances if each["node"] == node.name)
