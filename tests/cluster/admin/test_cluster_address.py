"""A cluster that was created with an address serves all kinds of client there, whichever node has it."""

from __future__ import annotations

import subprocess
import sys

import pytest

from benchmarks.subscribers import trial
from cluster_cli.lab.cluster import NAME
from cluster_cli.lab.lab import NETWORK, VIP, Lab, environment, eventually
from tests.cluster.admin.test_plain_pyro import PROGRAM
from tests.cluster.timing import LONG_LEASE
from tests.lab.cluster import Cluster


class ClusterWithAddress(Cluster):
    def create(self, profile, quorum="majority"):
        first = self.lab[1]
        address = ("--cluster-address", f"{VIP}/255.255.255.0", "--cluster-interface", "Public", "--or-node-address")
        settings = ("--quorum", quorum, "--profile", profile, "--node", first.name)
        first.clussvc("create", "--cluster", NAME, *settings, *address, *first.paths)
        first.start_service()
        self.wait_nodes({first.name: "Up"}, on=first)


@pytest.fixture(scope="module")
def own(directory):
    with Lab(directory=directory) as lab:
        cluster = ClusterWithAddress(lab)
        cluster.form(LONG_LEASE)
        trial.grant_access(cluster)
        eventually(lambda: cluster.command("api", "/status").count("https://") == 3, "all nodes serve HTTP")
        yield cluster


def on_client(own, *words):
    variables = environment(CLUSSVC_CERTS=str(own.lab.directory / "ann"))
    argv = own.lab.enter_client(*words)
    completed = subprocess.run(argv, env=variables, capture_output=True, text=True, timeout=45, check=False)
    assert 0 == completed.returncode, completed.stdout + completed.stderr
    return completed.stdout


def command(own, *words):
    return on_client(own, sys.executable, "-m", "cluster_cli.main", *words)


def assert_served(own, address, node, name="demo"):
    files = own.lab.directory / "ann"
    assert node in command(own, address, "/version")
    assert "3\n" == on_client(own, sys.executable, "-c", PROGRAM, str(files), f"{address}:3344")
    curl = ("curl", "-sSf", "--noproxy", "*", "--cacert", f"{files}/ca.pem", "--connect-to", f"::{address}:")
    identity = ("--cert", f"{files}/certificate.pem", "--key", f"{files}/key.pem")
    for host in (address, name, f"{name}.example.com"):
        assert node in on_client(own, *curl, *identity, f"https://{host}:3345/api/v1/cluster/version")
        assert "<html" in on_client(own, *curl, f"https://{host}:3345/")


def test_clients_verify_every_node_also_with_new_keys(own):
    assert [[node.address] for node in own.lab.nodes] == [row["addresses"] for row in own.query("node", on=own.lab[1])]
    assert_served(own, VIP, "NODE1")
    assert command(own, VIP, "/console").startswith(f"https://{VIP}:3345/#ticket=")
    command(own, VIP, "group", "Cluster Group", "/moveto:NODE2", "/wait")
    assert_served(own, VIP, "NODE2")
    own.command("/rotatekeys")
    command(own, "group", "move", "Cluster Group", "NODE3", "--wait", "--cluster", VIP)
    assert_served(own, VIP, "NODE3")


@pytest.mark.parametrize("fault", trial.FAULTS)
def test_subscribers_follow_a_failover(own, fault):
    delays_s = trial.delays_s(own, fault)

    assert max(delays_s.values()) < 10, delays_s


def test_the_address_is_changed_and_removed_through_itself(own):
    other = f"{NETWORK}.201"
    command(own, "address", "set", f"{other}/24", "--name", "admin", "--cluster", VIP)
    assert_served(own, other, own.group("Cluster Group", on=own.lab[1]).node, "admin")
    command(own, other, "address", "/remove")

    def is_released():
        return not any(left in str(node.addresses()) for node in own.lab.nodes for left in (VIP, other))

    eventually(is_released, "no node has either address")


def test_the_cluster_is_stopped_through_its_address(own):
    own.command("address", f"{VIP}/24", "/set")

    assert "has stopped" in command(own, "stop", "--all", "--force", "--cluster", VIP)
    for node in own.lab.nodes:
        node.wait_service_exit()
