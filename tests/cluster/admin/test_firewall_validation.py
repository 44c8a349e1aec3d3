"""Validation of one group on real nodes whose firewall blocks its port."""

from cluster_cli.lab.cluster import GROUP
from tests.adapters.resources.types.conftest import needs

pytestmark = needs(nft="nftables")
RULES = (
    "add table inet t; add chain inet t c { type filter hook input priority 0; }; add rule inet t c tcp dport 81 drop"
)


def test_a_blocked_port_is_reported_only_for_its_group(cluster):
    values = ("CommandLine=/bin/true", "ReadinessCheck=tcp://127.0.0.1:81")
    cluster.command("res", "APP", "/create", f"/group:{GROUP}", "/type:Generic Application", "/priv", *values)
    blocking = cluster.lab.nodes[1:]
    for node in blocking:
        node.run("nft", RULES).check_returncode()
    try:
        report = cluster.command("validate", GROUP)
        assert "NODE2, NODE3: nftables blocks TCP port 81" in report
        assert ("NODE1 passed" in report, "NODE2 passed" in report, "NODE3 passed" in report) == (True, False, False)
        assert "port 81" not in cluster.command("validate", "Cluster Group")
    finally:
        for node in blocking:
            node.run("nft", "delete table inet t")
        cluster.command("res", "APP", "/delete")
