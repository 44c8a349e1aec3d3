"""A node that starts from a snapshot gets the earlier outages from the other nodes."""

from typing import Any

from clussvc.admin.client import connect
from cluster_cli.lab.cluster import GROUP
from cluster_cli.lab.lab import Node, eventually
from tests.cluster.quorum.test_corrupt_files import make_snapshot, stopped
from tests.lab.cluster import Cluster


def outages(node: Node, group: str = GROUP) -> list[Any]:
    with connect(socket_path=str(node.socket)) as client:
        return [gap for row in client.call("Insight", "outages") if row["name"] == group for gap in row["gaps"]]


def test_a_node_copies_the_outages_before_its_snapshot(cluster: Cluster) -> None:
    first, second, _ = cluster.lab.nodes
    cluster.command("group", GROUP, f"/moveto:{second.name}", "/wait:60")
    cluster.wait_caught_up()
    node = stopped(cluster)
    make_snapshot(node)
    for path in node.data.glob("cluster.db*"):
        path.unlink()
    node.start_service()
    cluster.wait_all_up(on=node)

    with connect(socket_path=str(node.socket)) as client:
        assert "history.gap" == client.call("EventStream", "newest", 1_000)["events"][0]["name"]
    assert outages(first)
    eventually(lambda: outages(first) == outages(node), f"{node.name} has the same outages")
