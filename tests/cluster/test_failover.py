"""Failover on three real nodes: forming, crashes, rejoining and planned moves."""

from __future__ import annotations

import sys
import time
from collections.abc import Iterator

import pytest

from cluster_cli.lab.cluster import GROUP, WEB_RESOURCES
from cluster_cli.lab.lab import Probe, eventually
from cluster_cli.lab.probe import longest_gap
from tests.lab.cluster import Cluster

pytestmark = pytest.mark.suite("services")

ALL_ONLINE = dict.fromkeys(WEB_RESOURCES, "Online")


@pytest.fixture
def probe(cluster: Cluster) -> Iterator[Probe]:
    """A running probe that has received responses from NODE1."""
    made = cluster.lab.probe()
    start_s = time.monotonic()
    made.wait_answered(since_s=start_s)
    yield made
    made.stop()


def test_tokens_form_a_cluster_of_three(cluster: Cluster) -> None:
    """Every node reports the whole cluster, and the group runs only where it was brought online."""
    for node in cluster.lab.nodes:
        status = cluster.query("cluster", on=node)
        assert (3, 3, 2) == (status["nodes"], status["votes_held"], status["votes_needed"])
        assert ALL_ONLINE == cluster.resource_states(on=node)
    assert cluster.group_footprint(cluster.lab[1])
    assert [] == cluster.group_footprint(cluster.lab[2]) + cluster.group_footprint(cluster.lab[3])


def test_a_token_works_once(cluster: Cluster) -> None:
    """A join with a used token is refused, and writes nothing."""
    other = cluster.lab[3].directory / "other"
    completed = cluster.lab[3].run(
        *(sys.executable, "-m", "clussvc.service.main", "join", cluster.used_tokens[0], "--node", "NODE9"),
        *("--address", cluster.lab[3].address, "--config", str(other / "node.toml"), "--data", str(other / "data")),
        *("--socket", str(other / "admin.sock")),
    )

    assert completed.returncode == 1
    assert "token" in completed.stderr
    assert not (other / "node.toml").exists()
    assert "NODE9" not in cluster.node_states(cluster.lab[1])


def test_a_second_cluster_is_refused_on_a_member(cluster: Cluster) -> None:
    """The error names the cluster that the machine belongs to."""
    node = cluster.lab[2]
    completed = node.run(
        *(sys.executable, "-m", "clussvc.service.main", "create", "--cluster", "OTHER", "--node", node.name),
        *("--address", node.address, "--config", str(node.config), "--data", str(node.data)),
        *("--socket", str(node.socket)),
    )

    assert completed.returncode == 1
    assert "DEMO" in completed.stderr


def test_the_owner_crashes_and_returns(cluster: Cluster, probe: Probe) -> None:
    """The next preferred owner takes over. The old owner rejoins, and the group fails back to it."""
    first, second, _ = cluster.lab.nodes
    fault_s = time.monotonic()
    first.crash()
    cluster.wait_group(second.name, on=second)
    probe.wait_answered(since_s=fault_s)
    gap = longest_gap(probe.attempts(), since_s=fault_s)

    assert gap is not None
    assert (first.name, second.name) == (gap.before.node, gap.after.node)
    assert cluster.node_states(second)[first.name] == "Down"
    assert ALL_ONLINE == cluster.resource_states(on=second)
    assert f"{GROUP} failed over to {second.name}" in cluster.command("events", on=second)

    return_s = time.monotonic()
    first.boot()
    first.start_service()
    cluster.wait_all_up()
    cluster.wait_group(first.name, on=second)
    probe.wait_answered(since_s=return_s)
    assert [] == cluster.group_footprint(second)


def test_the_coordinator_crashes(cluster: Cluster, probe: Probe) -> None:
    """Another node becomes the coordinator, and a group on another node is not affected."""
    watcher = cluster.lab[1]
    eventually(lambda: cluster.coordinator(on=watcher), "there is a coordinator")
    leader = cluster.lab.named(cluster.coordinator(on=watcher) or "")
    owner = next(node for node in cluster.lab.nodes if node is not leader)
    cluster.command("group", GROUP, f"/moveto:{owner.name}", "/wait:60")
    moved_s = time.monotonic()
    leader.crash()
    cluster.wait_nodes({node.name: "Down" if node is leader else "Up" for node in cluster.lab.nodes}, on=owner)

    assert cluster.coordinator(on=owner) not in (None, leader.name)
    cluster.command("group", "AFTER", "/create", on=owner)
    cluster.command("group", "AFTER", "/delete", on=owner)
    probe.wait_answered(since_s=moved_s)
    assert {owner.name} == {
        attempt.node for attempt in probe.attempts() if attempt.answer and attempt.begun_s > moved_s
    }


def test_a_planned_move(cluster: Cluster, probe: Probe) -> None:
    """The group ends up on the named node and leaves nothing on the old one."""
    first, _, third = cluster.lab.nodes
    shown = cluster.command("group", GROUP, f"/moveto:{third.name}", "/wait:60")

    assert third.name in shown and "Online" in shown
    assert [] == cluster.group_footprint(first)
    moved_s = time.monotonic()
    probe.wait_answered(since_s=moved_s)
    assert {third.name} == {each.node for each in probe.attempts() if each.answer and each.begun_s > moved_s}


def test_a_node_is_stopped_cleanly(cluster: Cluster, probe: Probe) -> None:
    """Its group is handed over before the service exits, without a heartbeat timeout."""
    first, second, _ = cluster.lab.nodes
    stop_s = time.monotonic()
    cluster.command("node", first.name, "/stop", "/wait:60", on=second)
    first.wait_service_exit()

    cluster.wait_group(second.name, on=second)
    assert cluster.node_states(second)[first.name] == "Down"
    assert [] == cluster.group_footprint(first)
    assert [] == first.monitors()
    probe.wait_answered(since_s=stop_s)
    assert "no heartbeat from" not in cluster.command("events", "/limit:6", on=second)

    first.start_service()
    cluster.wait_group(first.name, on=second)


def test_failover_skips_a_paused_node(cluster: Cluster) -> None:
    """A paused node takes no additional groups."""
    first, second, third = cluster.lab.nodes
    cluster.command("node", second.name, "/pause")
    try:
        first.crash()
        cluster.wait_group(third.name, on=third)
        assert cluster.node_states(third)[second.name] == "Paused"
    finally:
        cluster.command("node", second.name, "/resume", on=third)


@pytest.mark.parametrize(
    ("words", "named"),
    [
        (("group", "NONE", "/moveto:NODE2"), "NONE"),
        (("group", GROUP, "/moveto:NODE9"), "NODE9"),
        (("group", GROUP, "/prop", "FailoverThreshold=many"), "FailoverThreshold"),
        (("res", WEB_RESOURCES[0], f"/adddep:{WEB_RESOURCES[1]}"), WEB_RESOURCES[1]),
        (("res", "X", "/create", f"/group:{GROUP}", "/type:No Such Type"), "No Such Type"),
        (("group", GROUP, "/create"), GROUP),
    ],
)
def test_bad_input_changes_nothing(cluster: Cluster, words: tuple[str, ...], named: str) -> None:
    """The error names the bad value, and the configuration is unchanged."""
    before = cluster.query("group", GROUP, "/prop", on=cluster.lab[1])
    completed = cluster.lab[1].cluster(*words)

    assert completed.returncode != 0
    assert named in completed.stdout + completed.stderr
    assert before == cluster.query("group", GROUP, "/prop", on=cluster.lab[1])
    assert set(WEB_RESOURCES) == set(cluster.resource_states(on=cluster.lab[1]))
