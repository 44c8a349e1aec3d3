"""A lasting link fault on a node whose release knows nothing of exclusion."""

from __future__ import annotations

import time
from pathlib import Path

from cluster_cli.lab.lab import Lab, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.releases.released import LONG_PROFILE, RELEASES, released
from tests.releases.test_rolling_upgrade import replace_release


def test_the_group_of_a_0_3_0_node_that_receives_nothing_is_served(directory: Path) -> None:
    with Lab(directory=directory) as lab:
        cluster, (old, *current) = ConsistentCluster(lab), lab.nodes
        for node in lab.nodes:
            node.release = released(next(each.commit for each in RELEASES if each.version == "0.3.0"))
        cluster.form(LONG_PROFILE)
        for node in current:
            replace_release(cluster, node, None)
        cluster.create_web_group(failback=False)
        assert cluster.owner(on=lab[2]) is old
        probe = lab.probe()

        lab.drop(("any", old))

        cluster.wait_group("NODE2", on=lab[2])
        probe.wait_answered(since_s=time.monotonic())
        assert not cluster.group_footprint(old)
        cluster.command("group", "NEW", "/create", on=lab[3])
        eventually(lambda: "NODE1 is running, but is excluded" in lab[3].cluster("status").stdout, "the status says so")

        old.heal()
        cluster.wait_all_up()
        cluster.check_worker()
