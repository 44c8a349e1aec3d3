"""Contract over all properties of a farm: a change made by the advised steps keeps it serving."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.nlb.config.properties import AGREED_PROPERTIES, RESTART_PROPERTIES
from clussvc.resources.types.nlb.network_load_balancing import NetworkLoadBalancing
from cluster_cli.lab.lab import NETWORK, Lab, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE
from tests.lab.nlb_farm import FARM, Farm, open_farm

HOSTS = ("NODE1", "NODE2", "NODE3")
CHANGES = {
    "ClusterIPAddress": [f"ClusterIPAddress={NETWORK}.211"],
    "ClusterNetworkMask": ["ClusterNetworkMask=16"],
    "VirtualIPAddresses": [f"VirtualIPAddresses={NETWORK}.212/24"],
    "ClusterName": ["ClusterName=www.example.com"],
    "OperationMode": ["OperationMode=igmp"],
    "ClusterNetworkAddress": [
        "ClusterNetworkAddress=03-bf-01-02-03-04 OperationMode=multicast",
        "ClusterNetworkAddress=",
    ],
    "MaskSourceMAC": ["MaskSourceMAC=1"],  # The only value that is accepted.
    "IGMPVersion": ["IGMPVersion=3"],
    "BucketCount": ["BucketCount=960"],
    "PortRules": ["'PortRules=All 0-65535 TCP Multiple Single'"],
    "HostParameters": ["'HostParameters=NODE1 priority=2,NODE2 priority=1,NODE3 priority=7'"],
    "AliveMsgPeriod": ["AliveMsgPeriod=200"],
    "AliveMsgTolerance": ["AliveMsgTolerance=6"],
    "FilterICMP": ["FilterICMP=1"],
    "TCPConnectionTimeout": ["TCPConnectionTimeout=1"],
    "IPSecConnectionTimeout": ["IPSecConnectionTimeout=60"],
    "TeamID": ["TeamID=a Master=1", "TeamID=b", "TeamID= Master=0"],
    "Master": ["TeamID=a Master=1", "TeamID= Master=0"],
    "ReverseHash": ["TeamID=a Master=1", "ReverseHash=1", "TeamID= Master=0 ReverseHash=0"],
    "Interface": ["OperationMode=igmp", "Interface=second"],
    "HostInterfaces": ["'HostInterfaces=NODE2 eth0'"],
    "FilterMode": ["FilterMode=generic"],  # The lab's interfaces have no native mode.
    "DrainSeconds": ["DrainSeconds=5"],
    "HostStates": ["'HostStates=NODE1 start'"],
}
"""Successive arguments of ``/priv`` for each property."""


@pytest.fixture(scope="module")
def farm(directory: Path) -> Iterator[Farm]:
    with Lab(directory=directory, nodes=3) as lab:
        yield open_farm(ConsistentCluster(lab), LONG_LEASE, HOSTS, "Single")


def wait_served(farm: Farm, address: str, hosts: int) -> None:
    def served() -> bool:
        answers = farm.answers(60, address=address)
        return None not in answers and len(answers) == hosts

    eventually(served, f"{hosts} hosts serve all clients")


def pending(farm: Farm) -> int:
    (row,) = farm.cluster.query("res", FARM, on=farm.lab[1])
    return sum(bool(instance.get("restart_pending")) for instance in row["instances"])


def test_a_host_that_reboots_after_a_change_draws_no_clients(farm: Farm) -> None:
    """The other hosts still obey commands, and the joint restart does not wait for a drain."""
    lab, address = farm.lab, farm.health(farm.lab[1])["cluster_ip"]
    farm.cluster.command("res", FARM, "/priv", "OperationMode=multicast", "DrainSeconds=600")
    eventually(lambda: pending(farm) == 3, "a restart is pending")
    lab[3].crash()
    farm.restart(lab[3])
    eventually(lambda: "nlb-settings-differ" in str(farm.health(lab[1])), "the host is reported", timeout_s=90)
    for _ in range(5):
        assert {"NODE1", "NODE2"} == set(farm.answers(60))
        lab.client_ip("neighbour flush all")
    farm.nlb("stop", "FARM:NODE2")
    wait_served(farm, address, 1)
    farm.nlb("start", "FARM:NODE2")
    wait_served(farm, address, 2)
    with farm.idle_connections(20):
        farm.cluster.command("res", FARM, "/restart", "/wait:60")
        wait_served(farm, address, 3)
    farm.cluster.command("res", FARM, "/priv", "DrainSeconds=0")


@pytest.mark.parametrize("name", [each.name for each in NetworkLoadBalancing.info.private])
def test_the_advised_steps_keep_the_farm_serving(farm: Farm, name: str) -> None:
    node, hosts = farm.lab[1], 3
    for each in farm.lab.nodes if name == "Interface" else ():
        farm.lab.node_ip(each, "link add second link eth0 type macvlan mode bridge", "link set second up")
    for change in CHANGES[name]:
        address = farm.health(node)["cluster_ip"]
        changed = node.cluster("res", FARM, "/priv", *shlex.split(change))
        assert changed.returncode == 0, changed.stderr
        assert (name in RESTART_PROPERTIES) == ("cluster resource restart FARM" in changed.stderr)
        if name in RESTART_PROPERTIES:
            wait_served(farm, address, hosts)
            together = change.partition("=")[0] in AGREED_PROPERTIES
            assert together == ("restart together" in changed.stderr)
            assert together == ("restart together" in farm.cluster.command("res", FARM, "/restart", "/wait:60"))
        farm.wait_applied(*HOSTS)
        # A reversed hash takes the one virtual address for the client.
        hosts = 1 if change == "ReverseHash=1" else 3
        wait_served(farm, farm.health(node)["cluster_ip"], hosts)
        eventually(lambda: farm.health(node)["health"] == "ok" and not pending(farm), "the farm is healthy")


def test_a_filter_that_cannot_attach_ends_the_restart_with_its_cause(farm: Farm) -> None:
    node = farm.lab[1]
    farm.cluster.command("res", FARM, "/priv", "FilterMode=native")

    restarted = node.cluster("res", FARM, "/restart", "/wait:60")

    assert restarted.returncode and "Use FilterMode=generic" in restarted.stdout + restarted.stderr
    wait_served(farm, farm.health(node)["cluster_ip"], 2)
    farm.cluster.command("res", FARM, "/priv", "FilterMode=generic")
    eventually(lambda: node.cluster("res", FARM, "/online", "/wait:60").returncode == 0, "the failed host starts")
    wait_served(farm, farm.health(node)["cluster_ip"], 3)
