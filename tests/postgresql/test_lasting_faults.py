"""Commits continue while a fault between the primary and its replicas lasts. With ``-s``, the outages are printed."""

from __future__ import annotations

import time

import pytest

from cluster_cli.lab.lab import Lab, eventually
from tests.lab.replicated_database import MOUNT_POINT, Database
from tests.postgresql.support import roles, shell
from tests.waiting import wait_until

FAULTS = {
    "WAL": "INPUT -p tcp --sport 5432 -j DROP",
    "acknowledgements": "OUTPUT -p tcp --dport 5432 -j DROP",
    "large packets": "INPUT -p tcp --sport 5432 -m length --length 1000: -j DROP",
    "all traffic": "INPUT -s {primary},{address} -j DROP",
}
"""The firewall rule on the replica that drops them."""


@pytest.fixture(scope="module")
def created(directory):
    with Lab(directory=directory, slow_disks=True) as lab:
        database = Database(lab)
        database.cluster.form("auto")
        database.create()
        database.command("res", "SQL Primary", "/priv", "Strict=0")  # Some faults leave no replica.
        yield database


@pytest.fixture
def database(created):
    yield created
    for node in created.lab.nodes:
        shell(node, "iptables -F")
        node.heal()
    created.settle()


def last_change_of_set(node):
    return [line for line in node.cluster("events").stdout.splitlines() if "eligible for promotion" in line][-1]


@pytest.mark.parametrize(("fault", "count"), [*((fault, 1) for fault in (*FAULTS, "slow disk")), ("WAL", 2)])
def test_commits_continue_and_the_set_stays_stable(database, fault, count):
    database.settle()
    primary, *replicas = roles(database)
    faulty, client = replicas[-count:], database.client()
    try:
        client.wait_for(10, since_s=0)
        since_s = time.monotonic()
        for node in faulty:
            if fault in FAULTS:
                shell(node, "iptables -A " + FAULTS[fault].format(primary=primary.address, address=database.address))
            else:
                node.slow_disk(1_500)
        database.query(primary, "select pg_logical_emit_message(true, 'large', repeat('x', 5000))")
        client.wait_for(30, since_s=time.monotonic())
        database.wait_in_sync(*(node for node in database.lab.nodes if node not in faulty))
        link = f"connection from {faulty[0].name} to {primary.name} (TCP port 5432"
        wait_until(lambda: link in " ".join(primary.cluster("status").stdout.split()), "the status names the link")
        change = last_change_of_set(primary)

        client.wait_for(800, since_s=time.monotonic())  # The replica times out and reconnects meanwhile.
        assert change == last_change_of_set(primary)
        print(f"{fault}, {count}: commits paused for {client.outage_s(since_s=since_s):.2f} s")

        if count == 1:
            since_s = time.monotonic()
            primary.cluster("group", "SQL", "/moveto", "/wait:60")
            client.wait_for(100, since_s=time.monotonic())
            assert database.primary is replicas[0]
            print(f"a switchover paused them for {client.outage_s(since_s=since_s):.2f} s")
    finally:
        client.stop()
    assert not client.lost(database.primary, MOUNT_POINT)


def test_commits_continue_while_the_primary_is_cut_from_the_coordinator(database):
    database.settle()
    coordinator = database.lab.named(database.cluster.coordinator(database.primary))
    if database.primary is coordinator:
        database.move(coordinator)
        database.settle()
    primary, client = database.primary, database.client()
    try:
        client.wait_for(10, since_s=0)
        since_s = time.monotonic()
        database.lab.drop((primary, coordinator), both=True)
        client.wait_for(500, since_s=time.monotonic())
        print(f"coordinator: commits paused for {client.outage_s(since_s=since_s):.2f} s")
    finally:
        client.stop()
    assert not client.lost(database.primary, MOUNT_POINT)


def test_a_replica_that_loses_large_packets_keeps_its_data(database):
    database.settle()
    primary, successor, faulty = roles(database)
    clones = faulty.log.read_text().count("taking a base backup")
    shell(faulty, "iptables -A " + FAULTS["large packets"])
    database.query(primary, "select pg_logical_emit_message(true, 'large', repeat('x', 5000))")
    database.wait_in_sync(primary, successor)

    database.command("group", "SQL", f"/moveto:{successor.name}", "/wait:60")

    eventually(lambda: "large replies" in successor.cluster("status").stdout, "the status says why", timeout_s=90)
    shell(faulty, "iptables -F")
    database.settle()
    assert clones == faulty.log.read_text().count("taking a base backup")
