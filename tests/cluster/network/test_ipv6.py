"""IPv6 networks: joining, heartbeats, the Raft log, link state, ping targets and remote administration work
as on IPv4.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.admin.client import connect
from cluster_cli.lab.lab import OTHER_NETWORK_6, PREFIX_6, Lab, Node, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.nlb.test_multicast import MANY, heartbeat_increase
from tests.cluster.timing import LONG_LEASE
from tests.lab.cluster import Cluster

HEART, PUBLIC = "Heart", "Public"
SIX, FOUR = 1, 0
"""Indexes of the lab's networks. The IPv6 network is the cluster's first."""


@pytest.fixture(scope="module")
def formed(directory: Path) -> Iterator[Cluster]:
    """Three nodes that joined through their IPv6 addresses, which are listed first."""
    with Lab(directory=directory, networks=2, ipv6=True) as lab:
        cluster = ConsistentCluster(lab)
        for node in lab.nodes[1:]:
            # Block IPv4, so that the join must use IPv6.
            node.mute(FOUR)
        cluster.form(LONG_LEASE)
        for node in lab.nodes[1:]:
            node.heal(FOUR)
        cluster.command("net", "Cluster Network 1", f"/ren:{HEART}")
        cluster.command("net", "Cluster Network 2", f"/ren:{PUBLIC}")
        yield cluster


@pytest.fixture
def cluster(formed: Cluster) -> Cluster:
    """The cluster with both networks in both roles and up on every node."""
    for name in (HEART, PUBLIC):
        formed.command("net", name, "/prop", "Role=3")
    everything_works(formed)
    return formed


def wait_states(cluster: Cluster, network: str, *expected: str, on: Node) -> None:
    """Wait for the state of a network, followed by the state of its interface on each node."""

    def states() -> tuple[str, ...]:
        shown = cluster.query("net", network, on=on) or [{"state": "no answer"}]
        lines = cluster.query("netint", f"/network:{network}", on=on) or ()
        return (shown[0]["state"], *(line["state"] for line in lines))

    eventually(lambda: states() == expected, f"{network} is {expected}, and not {states()}")


def everything_works(cluster: Cluster) -> None:
    for node in cluster.lab.nodes:
        for name in (HEART, PUBLIC):
            wait_states(cluster, name, "Up", "Up", "Up", "Up", on=node)


def heartbeats(node: Node) -> int:
    """Return the number of heartbeats that the node has accepted."""
    with connect(socket_path=str(node.socket)) as client:
        counts = client.call("Cluster", "statistics")
    return int(counts["heartbeats_received"])


def test_the_ipv6_network_is_discovered(cluster: Cluster) -> None:
    """The cluster knows the subnet and each node's interface on it."""
    first = cluster.lab[1]
    values = {line["name"]: line["value"] for line in cluster.query("net", HEART, "/prop", on=first)}
    assert (values["Address"], values["AddressMask"]) == (f"{OTHER_NETWORK_6}:", "64")
    lines = cluster.query("netint", f"/network:{HEART}", on=first)
    assert [(line["address"], line["adapter"]) for line in lines] == [
        (f"{OTHER_NETWORK_6}:{10 + number}", "eth1") for number in (1, 2, 3)
    ]


def test_heartbeats_and_the_raft_log_work_over_ipv6_only(cluster: Cluster) -> None:
    """The IPv4 network is made client-only and then blocked. No node is declared down."""
    first, second, third = cluster.lab.nodes
    cluster.command("net", PUBLIC, "/prop", "Role=2")
    deaths = cluster.command("events", "/limit:200").count("went down")
    for node in cluster.lab.nodes:
        node.mute(FOUR)
    before = heartbeats(second)
    for number in range(3):
        cluster.command("group", f"G{number}", "/create", on=third)
        cluster.wait_caught_up(first, third)
        cluster.command("group", f"G{number}", "/delete", on=first)
    eventually(lambda: heartbeats(second) >= before + 30, "heartbeats arrive")
    eventually(lambda: heartbeat_increase(second)[0] <= MANY // 3, "multicast replaces unicast")
    assert cluster.node_states(second) == {"NODE1": "Up", "NODE2": "Up", "NODE3": "Up"}
    assert deaths == cluster.command("events", "/limit:200").count("went down")
    for node in cluster.lab.nodes:
        node.heal(FOUR)


def test_loss_of_the_ipv6_network_is_detected(cluster: Cluster) -> None:
    """Missing heartbeats reveal the loss, and the node stays up through the other network."""
    first, second, _ = cluster.lab.nodes
    first.mute(SIX)
    wait_states(cluster, HEART, "Up", "Failed", "Up", "Up", on=second)
    why = "NODE1 reaches no other node on Heart"
    eventually(lambda: why in cluster.command("events", "/limit:50", on=second), f"the event history contains: {why}")
    assert cluster.node_states(second) == {"NODE1": "Up", "NODE2": "Up", "NODE3": "Up"}
    first.heal(SIX)
    everything_works(cluster)


def test_ping_targets(cluster: Cluster) -> None:
    """A further address of the third node stands in for the router, and its kernel answers the pings."""
    first, second, third = cluster.lab.nodes
    target = f"{third.network_addresses[SIX].rpartition(':')[0]}:fe"
    cluster.lab.node_ip(third, f"address add {target}/{PREFIX_6} dev eth{SIX} nodad preferred_lft 0")
    cluster.command("net", HEART, "/prop", "Role=2")
    cluster.command("net", HEART, "/priv", f"PingTargets={target}")
    first.mute(SIX)
    wait_states(cluster, HEART, "Up", "Failed", "Up", "Up", on=second)
    why = f"no ping target replies ({target})"
    eventually(lambda: why in cluster.command("events", "/limit:50", on=second), f"the event history contains: {why}")
    first.heal(SIX)
    everything_works(cluster)
    refused = first.cluster("net", HEART, "/priv", "PingTargets=10.77.0.1")
    assert "no node has such an address on this network" in refused.stderr
    cluster.command("net", HEART, "/priv:PingTargets", "/usedefault")
    cluster.lab.node_ip(third, f"address del {target}/{PREFIX_6} dev eth{SIX}")


def test_remote_administration(cluster: Cluster) -> None:
    """An IPv6 address is written in brackets."""
    first, second, _ = cluster.lab.nodes
    directory = cluster.lab.directory / "olga"
    cluster.command("admincert", "olga", f"/folder:{directory}", "/role:read-only")
    args = (sys.executable, "-m", "cluster_cli.main", f"[{first.network_addresses[SIX]}]:3344", "node")
    completed = second.run("env", f"CLUSSVC_CERTS={directory}", *args)
    assert completed.returncode == 0, completed.stderr
    assert "NODE3" in completed.stdout
