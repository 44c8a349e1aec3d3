"""Fence devices with the same Order keep the meaning of the release from which the cluster is upgraded."""

from __future__ import annotations

from pathlib import Path

import pytest

from clussvc.admin.client import connect
from cluster_cli.lab.lab import Lab, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.releases.released import LONG_PROFILE, RELEASES, released
from tests.releases.test_rolling_upgrade import configurations_match, replace_release

COMMITS = {each.level: each.commit for each in RELEASES}
AGENT = """#!/bin/sh
echo '<resource-agent name="fence_none"><parameters><parameter name="action"/></parameters>
<actions><action name="off"/><action name="status"/></actions></resource-agent>'
"""


@pytest.mark.parametrize(("via_0_3_0", "orders"), [(False, [100, 101]), (True, [100, 100])])
def test_only_a_direct_upgrade_renumbers_devices(directory: Path, via_0_3_0: bool, orders: list[int]) -> None:
    agent = directory / "fence_none"
    agent.write_text(AGENT)
    agent.chmod(0o755)
    with Lab(directory=directory / f"order{via_0_3_0:d}") as lab:
        for node in lab.nodes:
            node.release = released(COMMITS[1])
        cluster = ConsistentCluster(lab)
        cluster.form(LONG_PROFILE)
        for name in ("FEED 1", "FEED 2"):
            cluster.command("fence", name, "/create", f"/node:{lab[1].name}", f"/agent:{agent}")
        cluster.command("node", lab[1].name, "/priv", "FenceTogether=FEED 1,FEED 2")
        if via_0_3_0:
            replace_release(cluster, lab[2], released(COMMITS[2]))
            eventually(lambda: "Health Check" in cluster.command("restype"), "0.3.0 has registered its types")
        for name in ("B", "A"):
            cluster.command("fence", name, "/create", f"/node:{lab[3].name}", f"/agent:{agent}", on=lab[2])

        replace_release(cluster, lab[2], None)

        eventually(lambda: "Health Check" in cluster.command("restype"), "the new types are registered")
        assert via_0_3_0 == ("have the same Order" in cluster.command("/update", on=lab[2]))
        eventually(lambda: configurations_match(cluster), "all nodes have one configuration")
        with connect(socket_path=str(lab[1].socket)) as client:
            devices = client.call("Fence", "status")
        expected = [("FEED 1", 100), ("FEED 2", 100), *zip("BA", orders, strict=True)]
        assert expected == [(each["name"], each["order"]) for each in devices]
