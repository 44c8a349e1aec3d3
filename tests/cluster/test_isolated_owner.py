"""An owner that loses both of its networks for a moment keeps a group that waits for it."""

from __future__ import annotations

import time
from pathlib import Path

from cluster_cli.lab.cluster import GROUP, WEB_SERVER
from cluster_cli.lab.lab import Lab, eventually
from tests.cluster.consistent import ConsistentCluster


def test_links_that_fail_and_return_one_by_one_restart_nothing(directory: Path) -> None:
    with Lab(directory=directory, networks=2) as lab:
        cluster = ConsistentCluster(lab)
        cluster.form("lan")
        cluster.create_web_group(failback=False)
        cluster.command("group", GROUP, "/prop", "FailoverDelay=30")
        owner = lab[1]
        server = cluster.process(owner, WEB_SERVER)

        owner.cut()
        eventually(lambda: cluster.node_states(lab[2])[owner.name] == "Down", "the owner is declared down")
        owner.heal(network=1)
        eventually(lambda: cluster.is_active_member(owner), "it rejoins without the client network")
        owner.heal(network=0)

        lab.probe().wait_answered(since_s=time.monotonic(), answers=30)
        assert cluster.process(owner, WEB_SERVER) == server
