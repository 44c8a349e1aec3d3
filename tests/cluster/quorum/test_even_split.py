"""Even split of four nodes with a quorum disk: the preferred half keeps the disk, and the other half stops."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster_cli.lab.lab import Lab
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE
from tests.lab.cluster import Cluster

pytestmark = pytest.mark.suite("services")


@pytest.fixture(scope="module")
def formed(directory: Path) -> Iterator[Cluster]:
    """Four nodes with the web group. The disk is a file that all nodes can always reach."""
    with Lab(directory=directory, nodes=4) as lab:
        cluster = ConsistentCluster(lab)
        cluster.form(LONG_LEASE, quorum=str(directory / "quorum.disk"))
        cluster.create_web_group(failback=False)
        yield cluster


def test_the_preferred_half_with_the_disk_owner_continues(cluster: Cluster) -> None:
    """Without a preferred site, the owner would yield the disk to the half that runs the group."""
    nodes = cluster.lab.nodes
    owner = cluster.lab.named(str(cluster.coordinator(nodes[0])))
    peer, *isolated = [node for node in nodes if node is not owner]
    cluster.command("node", owner.name, "/prop", "Site=North", on=owner)
    cluster.command("/prop", "PreferredSite=North", on=owner)
    cluster.command("group", "WEB", f"/moveto:{isolated[0].name}", "/wait:60", on=owner)
    cluster.lab.split(*isolated)
    here = {node.name: "Up" for node in (owner, peer)} | {node.name: "Down" for node in isolated}
    for node in (owner, peer):
        cluster.wait_nodes(here, on=node)
    successor = cluster.owner(on=peer)
    assert successor in (owner, peer)
    for node in isolated:
        assert [] == cluster.group_footprint(node)
        assert not cluster.is_active_member(node)
    cluster.command("group", "SIGNED", "/create", on=peer)

    cluster.lab.unsplit(*isolated)
    cluster.wait_all_up()
    assert "SIGNED" in {group["name"] for group in cluster.query("group", on=isolated[1])}
    cluster.wait_group(successor.name, on=isolated[0])
