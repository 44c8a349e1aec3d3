"""A quorum disk that was replaced under fixquorum returns before the other node starts."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster_cli.lab.lab import Lab, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import change_quorum

pytestmark = pytest.mark.safety


def test_a_node_follows_the_new_quorum_although_the_old_disk_is_free(directory: Path) -> None:
    """The lease is short and the disk was released cleanly, which gives the shortest wait for it."""
    disk = directory / "old.disk"
    with Lab(directory=directory, nodes=2) as lab:
        first, second = lab.nodes
        cluster = ConsistentCluster(lab)
        cluster.form("lan")
        change_quorum(first, f"/quorum:{disk}").check_returncode()
        cluster.create_web_group(failback=False)
        for node in (second, first):
            node.stop_service()
            node.wait_service_exit()
        lost = disk.rename(directory / "lost.disk")
        first.start_service("/fixquorum")
        eventually(lambda: first.cluster("/status").returncode == 0, "the node responds")
        first.cluster("/quorum:majority", "/yes", timeout_s=300).check_returncode()
        cluster.wait_group(first.name, on=first)
        lost.rename(disk)
        logged = len(second.log.read_text())

        second.start_service()

        cluster.wait_all_up()
        assert "quorum.owned" not in second.log.read_text()[logged:]
        assert "Majority Node Set" == cluster.query("/quorum", on=second)["type"]
