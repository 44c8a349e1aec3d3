"""Isolated nodes: disconnected, frozen or in the minority. No resource may run twice (split brain)."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from clussvc.admin.client import connect
from cluster_cli.lab.cluster import GROUP, WORKER
from cluster_cli.lab.lab import VIP, Node, eventually
from tests.lab.cluster import Cluster

pytestmark = pytest.mark.suite("services")

PORT = 3343
needs_nft = pytest.mark.skipif(
    shutil.which("nft", path=f"{os.environ.get('PATH', '')}:/usr/sbin") is None,
    reason="nft is missing; see script/setup-system --tests",
)


def test_a_disconnected_owner_stops_its_resources(cluster: Cluster) -> None:
    """The owner suspends its resources by itself, the others take over, and it rejoins when the network is back."""
    first, second, _ = cluster.lab.nodes
    first.cut()
    cluster.wait_group(second.name, on=second)

    # No wait is needed: the others took over only after the owner must have stopped everything.
    assert [] == cluster.group_footprint(first)
    assert cluster.group_footprint(second)
    assert cluster.node_states(second)[first.name] == "Down"

    first.heal()
    cluster.wait_all_up()
    cluster.wait_group(first.name, on=second)
    assert [] == cluster.group_footprint(second)


def test_disconnecting_a_node_without_groups_moves_nothing(cluster: Cluster) -> None:
    """The owner stays in the majority."""
    first, _, third = cluster.lab.nodes
    before = cluster.process(first, WORKER)
    third.cut()
    cluster.wait_nodes({"NODE1": "Up", "NODE2": "Up", "NODE3": "Down"}, on=first)

    assert before is not None
    assert before == cluster.process(first, WORKER)
    third.heal()
    cluster.wait_all_up()


def test_a_node_without_quorum_refuses_commands(cluster: Cluster) -> None:
    """The command fails with the reason, and is not executed later."""
    third = cluster.lab[3]
    third.cut()
    cluster.wait_nodes({"NODE1": "Up", "NODE2": "Up", "NODE3": "Down"}, on=cluster.lab[1])
    for args in (("group", "LATER", "/create"), ("group", GROUP, f"/moveto:{third.name}")):
        completed = third.cluster(*args)
        assert completed.returncode != 0, f"{args} was accepted: {completed.stdout}"
        assert "quorum" in (completed.stdout + completed.stderr).lower()
    third.heal()
    cluster.wait_all_up()
    cluster.wait_group("NODE1", on=third)
    groups = {group["name"] for group in cluster.query("group", on=third)}
    assert "LATER" not in groups


def test_without_a_majority_everything_stops_until_two_nodes_reconnect(cluster: Cluster) -> None:
    """While all three nodes are isolated, none may run the group."""
    first, second, third = cluster.lab.nodes
    # The owner goes last, so that the other two never form a majority without it.
    for node in (third, second, first):
        node.mute()
    eventually(lambda: not cluster.group_footprint(first), "the owner stops its resources")
    for node in (first, second, third):
        assert [] == cluster.group_footprint(node)

    second.heal()
    third.heal()
    # Until the two have reconnected, each still reports the group on NODE1.
    eventually(lambda: cluster.owner(on=second) is not first, "the group runs on one of the reconnected nodes")
    assert cluster.group_footprint(cluster.owner(on=second))
    assert [] == cluster.group_footprint(first)


def test_a_frozen_service_is_replaced(cluster: Cluster) -> None:
    """The monitor suspends the resources without being told to. The thawed service detects this and rejoins."""
    first, second, _ = cluster.lab.nodes
    first.freeze_service()
    cluster.wait_group(second.name, on=second)

    assert [] == cluster.group_footprint(first)

    first.thaw()
    cluster.wait_all_up()
    cluster.wait_group(first.name, on=second)


def test_a_frozen_machine_loses_its_address_and_stops_its_resources_on_thaw(cluster: Cluster) -> None:
    """While all processes are paused, the kernel answers for the address only until its lifetime expires. The resources
    are terminated when the machine resumes.
    """
    first, second, _ = cluster.lab.nodes
    first.freeze()
    cluster.wait_group(second.name, on=second)
    assert VIP not in first.addresses()
    worker = cluster.process(first, WORKER)
    assert worker is not None, "a frozen machine cannot have stopped its resources yet"

    first.thaw()
    eventually(lambda: cluster.process(first, WORKER) != worker, "the thawed machine stops its resources")
    cluster.wait_all_up()
    cluster.wait_group(first.name, on=second)
    cluster.skip_worker_history()


def test_a_service_that_dies_with_its_monitor_does_not_keep_the_address(cluster: Cluster) -> None:
    """The address disappears although no process is left to remove it."""
    first, second, _ = cluster.lab.nodes
    first.kill_monitor()
    first.kill_service()
    cluster.wait_group(second.name, on=second)

    assert [] == cluster.group_footprint(first)


@contextmanager
def blocked(node: Node, protocol: str) -> Iterator[None]:
    """Drop incoming and outgoing traffic to the cluster port for one protocol, with a firewall on the node."""
    drop = f"{protocol} dport {PORT} drop"
    rules = (
        f"table inet wall {{ chain i {{ type filter hook input priority 0; {drop}; }};\n"
        f"chain o {{ type filter hook output priority 0; {drop}; }}; }}"
    )
    completed = node.run("sh", "-c", f"nft -f - <<'END'\n{rules}\nEND")
    assert completed.returncode == 0, completed.stderr
    try:
        yield
    finally:
        node.run("nft", "delete", "table", "inet", "wall")


def command_output(node: Node, *words: str) -> str:
    """Return the standard output and standard error of a command."""
    completed = node.cluster(*words)
    return completed.stdout + completed.stderr


@needs_nft
def test_a_group_leaves_a_node_that_the_raft_log_cannot_reach(cluster: Cluster) -> None:
    """The group is moved there before the fault is detected. It soon runs elsewhere, and an event names the
    TCP port.
    """
    first, second, third = cluster.lab.nodes
    with blocked(second, "tcp"):
        # The command would ask the target first, and the fault would be detected while it waits for the answer.
        with connect(socket_path=str(first.socket)) as client:
            client.change("Group", "move", GROUP, second.name, accept=["all"])  # An assessment would wait for the node.
        for _ in range(4):
            first.cluster("res", "WEB Server", "/fail")
        cluster.wait_nodes({first.name: "Up", second.name: "Down", third.name: "Up"}, on=first)
        assert cluster.owner(on=first) is not second
        assert [] == cluster.group_footprint(second)

        # The port is named once a new connection has timed out, which can be after the node went down.
        def has_event() -> bool:
            events = [event["message"] for event in cluster.query("events", on=first)["events"]]
            return any(second.name in text and f"TCP port {PORT}" in text for text in events)

        eventually(has_event, "an event names the port")
        eventually(lambda: f"TCP port {PORT}" in command_output(first, "node"), "the node list names the port")
        eventually(lambda: f"TCP port {PORT}" in command_output(second, "/status"), "the node's status names the port")
    cluster.wait_all_up()


@needs_nft
def test_dropped_heartbeats_are_reported_with_the_udp_port(cluster: Cluster) -> None:
    """Both sides report that the node is connected but that its heartbeats do not arrive."""
    first, second, _ = cluster.lab.nodes
    with blocked(second, "udp"):
        eventually(
            lambda: f"UDP port {PORT}" in command_output(first, "node"), "the other nodes report the blocked port"
        )
        eventually(
            lambda: f"UDP port {PORT}" in command_output(second, "/status"),
            "the node's status reports the blocked port",
        )
        eventually(lambda: f"UDP port {PORT}" in second.tail(), "the node's service log reports the blocked port")
    cluster.wait_all_up()
