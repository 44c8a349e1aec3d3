"""``cluster explain`` and the availability report during and after the failure of a network."""

from __future__ import annotations

from tests.cli.configuration.test_restore import cluster

__all__ = ["cluster"]

NODES = ("NODE1", "NODE2", "NODE3")


def test_a_failed_client_network_is_explained_as_a_fact_and_counts_as_an_outage(cluster):
    cluster.access.add_network()
    for node in NODES:
        cluster.access.report_interfaces(node, "")
    subnet = cluster.access.config().node_named("NODE1").addresses[0].rpartition(".")[0]
    cluster(
        f"group SHOP /create /template:application user=web program=serve address={subnet}.50/24", "group SHOP /online"
    )

    for node in NODES:
        cluster.access.report_interfaces(node, "", tuple({*NODES} - {node}))
    output = cluster("explain 'Cluster Network 1'")
    assert "has failed" in output and "Clients cannot reach SHOP" in output and "would" not in output
    assert "Down now: SHOP" in cluster("events /availability")

    cluster("network 'Cluster Network 1' /rename:Public")
    for node in NODES:
        cluster.access.report_interfaces(node, "")
    assert "SHOP was down for" in cluster("explain SHOP /last")
    assert "Down now" not in cluster("events /availability")


def test_a_network_that_one_node_depends_on_is_not_called_dispensable(cluster):
    cluster.access.add_network()
    cluster.access.report_interfaces("NODE2", "the link eth0 is down")
    assert "Cluster Network 1 does not work on NODE2: the link eth0 is down." in cluster("explain 'Cluster Network 1'")
    output = cluster("explain 'Cluster Network 2'")
    assert "the cluster would lose NODE2" in output and "tolerates" not in output


def test_a_bad_period_is_refused_with_its_own_problem(cluster):
    assert "begins in the future" in cluster("events /availability /since:2999-01-01", status=87)
    assert "not before its end" in cluster("events /availability /since:2020-01-02 /until:2020-01-01", status=87)
