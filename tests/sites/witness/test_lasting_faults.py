"""Two nodes and the witness daemon, with a fault that stays in place."""

import sys
from contextlib import closing

import pytest

from cluster_cli.lab.lab import Lab, eventually
from tests.cluster.quorum.test_witness import wait_open
from tests.lab import witness_daemon
from tests.lab.cluster import Cluster
from tests.sites.witness.test_daemon import owner_and_standby

SLOW_DAEMON = """
import os, sys, time
from clussvc.service.main import main
sync = os.fsync
os.fsync = lambda file: (time.sleep(1.5), sync(file))
main(["witness", *sys.argv[1:]])
"""


@pytest.fixture(scope="module")
def site(directory):
    with Lab(directory=directory, nodes=2) as lab, closing(witness_daemon.WitnessDaemon(lab)) as daemon:
        cluster = Cluster(lab)
        cluster.form("loopback")
        cluster.command("/quorum", *daemon.options("lab"))
        cluster.create_web_group(failback=False)
        yield cluster, daemon


@pytest.fixture
def pair(site):
    cluster, _ = site
    cluster.repair()
    cluster.wait_all_up()
    wait_open(cluster)
    return cluster


def wait_alone(cluster, winner):
    eventually(lambda: cluster.query("/quorum", on=winner)["voters"] == [winner.name], f"{winner.name} wins")
    cluster.wait_group(winner.name, on=winner)


@pytest.mark.parametrize("role", ["standby", "owner"])
def test_a_node_that_receives_nothing_loses(pair, role):
    owner, standby = owner_and_standby(pair)
    deaf, healthy = (owner, standby) if role == "owner" else (standby, owner)

    pair.lab.drop(("any", deaf))

    wait_alone(pair, healthy)
    pair.wait_nodes({healthy.name: "Up", deaf.name: "Down"}, on=healthy)


def test_the_loser_reports_the_decision(pair):
    pair.lab.drop((pair.lab[1], pair.lab[2]), both=True)

    eventually(
        lambda: any(f"has decided against {node.name}" in node.cluster("/quorum").stdout for node in pair.lab.nodes),
        "one node has lost",
    )


def test_the_decision_of_a_witness_with_a_slow_disk_is_collected(site, pair, monkeypatch):
    _, daemon = site
    owner, standby = owner_and_standby(pair)
    daemon.close()
    monkeypatch.setattr(witness_daemon, "COMMAND", (sys.executable, "-c", SLOW_DAEMON))
    daemon.start()

    standby.crash()

    wait_alone(pair, owner)
