"""Forced starts, in which an administrator overrides the safety guarantees: forcequorum and resetquorumlog."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster_cli.lab.cluster import WORKER
from cluster_cli.lab.lab import Lab, Node, eventually
from tests.cluster.conftest import three_nodes
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE, change_quorum
from tests.lab.cluster import Cluster


@pytest.fixture(scope="module")
def formed(directory: Path) -> Iterator[Cluster]:
    """A separate cluster, because these tests destroy its log."""
    with three_nodes(directory) as made:
        yield made


def group_names(cluster: Cluster, on: Node) -> set[str]:
    return {group["name"] for group in cluster.query("group", on=on) or ()}


def assert_one_forced_quorum(cluster: Cluster, on: Node) -> None:
    def recorded() -> list[str]:
        events = cluster.query("events", "/level:warning", "/limit:1000", on=on)["events"]
        return [event["name"] for event in events if event["name"] == "audit.force_quorum"]

    eventually(recorded, "the forced quorum is in the history")
    assert len(recorded()) == 1


def test_a_node_that_lost_its_journal_waits_for_a_renewed_log(cluster: Cluster) -> None:
    """Until the log is renewed, the node neither votes nor is a member. Afterwards it is up to date and its vote
    counts.
    """
    first, second, third = cluster.lab.nodes
    third.crash()
    # The restarts below can take less time than the failure detector needs.
    cluster.wait_nodes({"NODE1": "Up", "NODE2": "Up", "NODE3": "Down"}, on=first)
    cluster.command("group", "MEANWHILE", "/create", on=first)
    (third.data / "log" / "raft.journal").unlink()
    third.boot()
    third.start_service()
    third.wait_service_exit()
    assert "journal-missing" in third.log.read_text()
    third.start_service("/resetquorumlog")
    eventually(lambda: "renew-log" in third.cluster("node").stderr, "the node suggests a new log")
    assert cluster.node_states(first)["NODE3"] == "Down"
    worker = cluster.process(first, WORKER)
    change_quorum(second, "/quorum", "/renewlog").check_returncode()
    cluster.wait_all_up()
    assert "MEANWHILE" in group_names(cluster, third)
    assert cluster.process(first, WORKER) == worker, "the application was restarted"
    # Its vote counts again.
    second.crash()
    cluster.command("group", "AGAIN", "/create", on=third)


def test_forced_quorum_uses_the_newest_log_of_the_listed_nodes(cluster: Cluster) -> None:
    """NODE1 is gone, and only NODE3 has the last change. The change survives even though NODE2 starts first. NODE1
    adopts the new log when it returns.
    """
    first, second, third = cluster.lab.nodes
    second.crash()
    cluster.wait_nodes({"NODE1": "Up", "NODE2": "Down", "NODE3": "Up"}, on=first)
    cluster.command("group", "LATE", "/create", on=first)
    eventually(lambda: "LATE" in group_names(cluster, third), "NODE3 has the newest group")
    third.crash()
    first.crash()

    for node in (second, third):
        node.boot()
    third.start_service("/forcequorum:NODE1,NODE2")
    third.wait_service_exit()
    assert "NODE3 is not on the list" in third.log.read_text()
    second.start_service("/fo:NODE2,NODE3")
    eventually(lambda: "NODE3 is unreachable" in second.log.read_text(), "NODE2 reports that it waits for NODE3")
    third.start_service("/forcequorum:node3,node2")
    for node in (second, third):
        eventually(lambda node=node: cluster.is_active_member(node), f"{node.name} is an active member\n{node.tail()}")  # type: ignore[misc]
    quorum = cluster.query("/quorum", on=second)
    assert (quorum["type"], quorum["voters"]) == ("Majority Node Set", ["NODE2", "NODE3"])
    # NODE1 might be using a slower timing profile, so its group is not started elsewhere until that has elapsed.
    eventually(lambda: cluster.owner(on=third) is not first, "the group runs on another node", timeout_s=60)
    assert "LATE" in group_names(cluster, second)
    cluster.command("group", "GOES ON", "/create", on=second)
    assert_one_forced_quorum(cluster, second)

    first.boot()
    first.start_service()
    cluster.wait_all_up()
    assert "GOES ON" in group_names(cluster, first)
    eventually(
        lambda: cluster.query("/quorum", on=first)["voters"] == ["NODE1", "NODE2", "NODE3"],
        "NODE1 has its vote again",
    )


def test_forced_quorum_on_one_node_after_losing_the_quorum_disk(directory: Path) -> None:
    """The node continues from its stored configuration as a majority node set. The other node rejoins later."""
    with Lab(directory=directory / "disk", nodes=2) as lab:
        cluster = ConsistentCluster(lab)
        disk = lab.directory / "quorum.disk"
        cluster.form(LONG_LEASE, quorum=str(disk))
        cluster.create_web_group(failback=False)
        first, second = lab.nodes
        cluster.command("group", "KNOWN", "/create", on=first)
        eventually(lambda: "KNOWN" in group_names(cluster, second), "NODE2 has read the new group")
        # A node stores what it has read within 0.2 s, and immediately on a clean stop. NODE2 then also knows that NODE1
        # has stopped, and need not wait for it to time out.
        for node in (first, second):
            node.stop_service()
            node.wait_service_exit()
        disk.unlink()

        second.start_service("/forcequorum:NODE2")
        cluster.wait_group("NODE2", on=second)
        assert "KNOWN" in group_names(cluster, second)
        assert cluster.query("/quorum", on=second)["type"] == "Majority Node Set"
        # The switch may stay in place: once applied, it has no further effect.
        second.stop_service()
        second.wait_service_exit()
        second.start_service("/forcequorum:NODE2")
        cluster.wait_group("NODE2", on=second)
        assert "these nodes are already the voters" in second.log.read_text()
        assert_one_forced_quorum(cluster, second)

        first.start_service()
        cluster.wait_all_up()
        cluster.check_worker()


def test_resetquorumlog_rebuilds_the_damaged_log_of_a_single_node(directory: Path) -> None:
    """The log is rebuilt from the stored configuration. Without the switch, the node reports the damage and exits."""
    with Lab(directory=directory / "one", nodes=1) as lab:
        cluster = ConsistentCluster(lab)
        (node,) = lab.nodes
        cluster.create(LONG_LEASE, quorum="local")
        for number in range(5):
            cluster.command("group", f"G{number}", "/create", on=node)
        node.stop_service()
        node.wait_service_exit()
        journal = node.data / "log" / "raft.journal"
        content = bytearray(journal.read_bytes())
        content[len(content) // 2] ^= 0xFF
        journal.write_bytes(content)

        node.start_service()
        node.wait_service_exit()
        assert "journal-damaged" in node.log.read_text()
        for _ in range(2):
            # The second time, the log is intact and is not reset.
            node.start_service("/resetquorumlog")
            eventually(lambda: cluster.is_active_member(node), f"the node is an active member\n{node.tail()}")
            assert {f"G{number}" for number in range(5)} <= group_names(cluster, node)
            cluster.command("group", "Cluster Group", "/prop", "Description=still works", on=node)
            node.stop_service()
            node.wait_service_exit()
        assert node.log.read_text().count("log.reset") == 1


def test_dead_nodes_are_not_up_after_a_forced_quorum_and_can_be_replaced_at_once(directory: Path) -> None:
    with Lab(directory=directory / "replace", nodes=2) as lab:
        cluster = ConsistentCluster(lab)
        cluster.form(LONG_LEASE)
        first, second = lab.nodes
        first.crash()
        second.crash()
        second.boot()
        second.start_service("/forcequorum:NODE2")
        eventually(lambda: cluster.is_active_member(second), "NODE2 is an active member")

        assert cluster.node_states(second)["NODE1"] in ("Unknown", "Down")
        assert "clj1-" in cluster.command("node", "NODE1", "/replace", "/yes", on=second)
        assert_one_forced_quorum(cluster, second)
