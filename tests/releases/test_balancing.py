"""Load-balancing hosts of the previous release converge with current hosts during a rolling upgrade."""

from __future__ import annotations

from pathlib import Path

from cluster_cli.lab.lab import Lab, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.lab.nlb_farm import open_farm
from tests.releases.released import LONG_PROFILE, PREVIOUS, released

HOSTS = ("NODE1", "NODE2", "NODE3")


def test_hosts_of_both_releases_share_the_clients(directory: Path) -> None:
    """The new host also takes over from old hosts that are stopped."""
    with Lab(directory=directory, nodes=3) as lab:
        for node in lab.nodes:
            node.release = released(PREVIOUS.commit)
        farm = open_farm(ConsistentCluster(lab), LONG_PROFILE, HOSTS)
        farm.wait_converged(*HOSTS)
        lab[1].crash()
        lab[1].release = None
        farm.restart(lab[1])
        farm.wait_converged(*HOSTS)
        eventually(lambda: set(farm.answers()) == set(HOSTS), "all hosts serve")
        assert "refuses load-balancing frames" not in farm.nlb("display", on=lab[2])

        lab[3].crash()
        farm.wait_converged("NODE1", "NODE2")
        farm.nlb("stop", "FARM:NODE2")
        farm.wait_converged("NODE1")
        farm.nlb("stop", "FARM:NODE1")
        farm.nlb("start", "FARM:NODE1")
        eventually(lambda: set(farm.answers(60)) == {"NODE1"}, "the new host serves alone")
