"""Waiting for operations: the service notifies a client when its operation has finished."""

from __future__ import annotations

from clussvc.admin.client import ClusterClient, CommandRefused, connect
from cluster_cli.lab.cluster import GROUP, WEB_RESOURCES, GroupState
from cluster_cli.lab.lab import eventually
from tests.lab.cluster import Cluster


def test_the_state_is_final_when_the_wait_returns(cluster: Cluster) -> None:
    """The queried node shows the final state immediately, without further polling."""
    first, second, third = cluster.lab.nodes
    with connect(socket_path=str(third.socket)) as client:
        for operation, change, about, state in (
            ("group move", ("Group", "move", GROUP, second.name), GROUP, GroupState(node=second.name, state="Online")),
            ("group offline", ("Group", "offline", GROUP), GROUP, GroupState(node=second.name, state="Offline")),
            ("group online", ("Group", "online", GROUP), GROUP, GroupState(node=second.name, state="Online")),
        ):
            client.change(*change)
            ended = client.wait_for(operation, about, limit_s=60)
            assert (ended["progress"], cluster.group(on=third)) == ("done", state), ended
        worker = WEB_RESOURCES[-1]
        client.change("Resource", "offline", worker)
        assert client.wait_for("resource offline", worker, limit_s=60)["progress"] == "done"
        assert cluster.resource_states(on=third)[worker] == "Offline"
        client.change("Resource", "online", worker)
        assert client.wait_for("resource online", worker, limit_s=60)["progress"] == "done"
        client.change("Node", "pause", first.name)
        assert client.wait_for("node pause", first.name, limit_s=60)["progress"] == "done"
        client.change("Node", "resume", first.name)
        eventually(lambda: renewed(client), "every node uses the newest voter set and the log is renewed")
        assert client.wait_for("quorum change", limit_s=60)["progress"] == "done"


def test_drain_and_resume_move_a_group_away_and_back(cluster: Cluster) -> None:
    """A drain moves each group like a move command, and resuming the node moves it back."""
    owner = cluster.owner(on=cluster.lab.nodes[0])
    other = next(node for node in cluster.lab.nodes if node is not owner)
    for _ in range(3):
        cluster.command("node", owner.name, "/pause", "/drain", "/wait:60", on=other)
        assert cluster.owner(on=other) is not owner
        cluster.command("node", owner.name, "/resume", on=other)
        cluster.wait_group(owner.name, on=other)


def renewed(client: ClusterClient) -> bool:
    """Try to renew the log. That is refused, with advice to retry, while a node lags or has not read the last
    change.
    """
    try:
        client.change("Cluster", "renew_log")
    except CommandRefused as refused:
        if not any(advice in refused.report.message for advice in ("try again", "wait until it is reachable")):
            raise
        return False
    return True


def test_node_stop_waits_for_the_service_to_exit(cluster: Cluster) -> None:
    """Works through another node, and through the stopping node, which cannot send the final response."""
    first, _, third = cluster.lab.nodes
    for asked in (first, third):
        completed = asked.cluster("node", third.name, "/stop", "/wait:60")
        assert (completed.returncode, "has stopped" in completed.stdout) == (0, True), (
            completed.stdout + completed.stderr
        )
        cluster.wait_nodes(
            {**dict.fromkeys((node.name for node in cluster.lab.nodes), "Up"), third.name: "Down"}, on=first
        )
        third.wait_service_exit()
        third.start_service()
        cluster.wait_all_up()
