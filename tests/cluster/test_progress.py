"""Whoever waits for an operation is told by the service when it is over."""

from __future__ import annotations

from clussvc.admin.client import ClusterClient, CommandRefused, connect
from laboratory.formation import GROUP, WEB_RESOURCES, Cluster, GroupState
from laboratory.lab import eventually


def test_the_answer_is_true_when_it_comes(cluster: Cluster) -> None:
    """No second look is needed on the node that was asked."""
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
        eventually(lambda: renewed(client), "every node acts by the newest voters, and the log is renewed")
        assert client.wait_for("quorum change", limit_s=60)["progress"] == "done"


def test_a_node_is_emptied_and_filled_again(cluster: Cluster) -> None:
    """Each group moves as by a command, and comes back to where it was."""
    owner = cluster.owner(on=cluster.lab.nodes[0])
    other = next(node for node in cluster.lab.nodes if node is not owner)
    for _ in range(3):
        cluster.command("node", owner.name, "/pause", "/drain", "/wait:60", on=other)
        assert cluster.owner(on=other) is not owner
        cluster.command("node", owner.name, "/resume", on=other)
        cluster.wait_group(owner.name, on=other)


def renewed(client: ClusterClient) -> bool:
    """The change is refused, with the advice to try again, while a node is late or has not read the last one."""
    try:
        client.change("Cluster", "renew_log")
    except CommandRefused as refused:
        if not any(advice in refused.report.message for advice in ("try again", "wait until it is heard")):
            raise
        return False
    return True


def test_a_service_that_stops_is_waited_for(cluster: Cluster) -> None:
    """Through another node, and through the one that stops, which cannot answer to the end."""
    first, _, third = cluster.lab.nodes
    for asked in (first, third):
        done = asked.cluster("node", third.name, "/stop", "/wait:60")
        assert (done.returncode, "has stopped" in done.stdout) == (0, True), done.stdout + done.stderr
        cluster.wait_nodes(
            {**dict.fromkeys((node.name for node in cluster.lab.nodes), "Up"), third.name: "Down"}, on=first
        )
        third.wait_service_ended()
        third.start_service()
        cluster.wait_all_up()
