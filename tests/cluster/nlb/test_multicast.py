"""Multicast heartbeats: nodes switch between multicast and unicast automatically."""

from __future__ import annotations

from clussvc.admin.client import connect
from cluster_cli.lab.lab import Node, eventually
from tests.lab.cluster import Cluster

MANY = 30


def heartbeats_sent(node: Node) -> tuple[int, int]:
    """Return the numbers of unicast and multicast heartbeats that the node has sent."""
    with connect(socket_path=str(node.socket)) as client:
        counts = client.call("Cluster", "statistics")
    return counts["heartbeats_sent"], counts["heartbeats_sent.multicast"]


def heartbeat_increase(node: Node) -> tuple[int, int]:
    """Wait for MANY more multicast heartbeats, and return the increase of the unicast and multicast counters."""
    before = heartbeats_sent(node)
    eventually(lambda: heartbeats_sent(node)[1] >= before[1] + MANY, "more heartbeats are sent")
    after = heartbeats_sent(node)
    return after[0] - before[0], after[1] - before[1]


def test_multicast_replaces_unicast_only_while_it_is_delivered(cluster: Cluster) -> None:
    """When the switch stops forwarding multicast, nodes return to unicast before any of them is declared down."""
    cluster.wait_all_up()
    first = cluster.lab[1]
    eventually(lambda: heartbeat_increase(first)[0] <= MANY // 3, "unicast is hardly used")
    deaths = cluster.command("events", "/limit:200").count("went down")
    for node in cluster.lab.nodes:
        cluster.lab.on_switch("bridge", "link", "set", "dev", node.port, "mcast_flood", "off")
    try:
        eventually(lambda: heartbeat_increase(first)[0] >= MANY, "unicast is used again")
        cluster.wait_all_up()
    finally:
        for node in cluster.lab.nodes:
            cluster.lab.on_switch("bridge", "link", "set", "dev", node.port, "mcast_flood", "on")
    eventually(lambda: heartbeat_increase(first)[0] <= MANY // 3, "unicast is hardly used again")

    assert deaths == cluster.command("events", "/limit:200").count("went down")
