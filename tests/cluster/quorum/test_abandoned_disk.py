"""A node that returns after a quorum repair still has the former quorum disk in its configuration."""

import pytest

from cluster_cli.lab.lab import Lab, WaitTimeout, eventually
from tests.cluster.timing import LONG_LEASE
from tests.lab.cluster import Cluster


def test_heartbeats_alone_keep_a_node_from_taking_the_former_disk(directory):
    with Lab(directory=directory, nodes=2) as lab:
        cluster = Cluster(lab)
        cluster.form(LONG_LEASE, quorum=str(directory / "quorum.disk"))
        first, second = lab.nodes
        for node in (second, first):
            node.stop_service()
            node.wait_service_exit()
        first.start_service("/fixquorum")
        eventually(lambda: first.cluster("/status").returncode == 0, "the node responds")
        assert "NODE1 has the only vote" in first.cluster("/quorum:local", "/yes", timeout_s=300).stderr

        lab.drop((first, second), both=True, only="tcp")
        second.start_service()

        with pytest.raises(WaitTimeout):
            eventually(lambda: cluster.is_active_member(second), "NODE2 takes the former disk", timeout_s=20)
        second.heal()
        cluster.wait_all_up()
