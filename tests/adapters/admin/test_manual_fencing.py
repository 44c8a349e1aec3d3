"""``cluster node /fence`` with a machine that is back before it has been silent for a lease."""

from clussvc.state.updates import NodeUp
from tests.cli.configuration.test_restore import cluster

__all__ = ["cluster"]


def test_a_node_that_reboots_within_its_lease_is_fenced_once_and_stays_up(cluster, monkeypatch):
    access, levels = cluster.access, []

    def reboot(devices, why):
        levels.append(devices[0].name)
        node = access.config().nodes[2]
        access.execute(NodeUp(node=node.id, incarnation=node.incarnation, boot=node.boot + 1, attempt=1))

    monkeypatch.setattr(access, "fence_level", reboot)
    for name, order in (("IPMI", 100), ("PDU", 200)):
        cluster(f"fence {name} /create /node:NODE2 /agent:fence_ipmilan /priv ip=192.0.2.9")
        cluster(f"fence {name} /prop Order={order}")

    cluster("node NODE2 /fence")

    assert levels == ["IPMI"]
    assert access.config().nodes[2].up
