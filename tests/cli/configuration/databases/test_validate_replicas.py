"""Validating the group of a primary also checks the replicas that it manages."""

from tests.cli.configuration.test_restore import cluster

__all__ = ["cluster"]


def test_a_node_that_cannot_run_a_replica_does_not_pass(cluster, monkeypatch):
    cluster("group SQL /create /template:postgresql-ha address=10.0.0.60/24")
    replicas = [each for each in cluster.access.config().groups.values() if each.parallel]
    inquire = cluster.access.inquire

    def without_postgresql(question, nodes=()):
        replies = inquire(question, nodes)
        if question["topic"] == "ready" and replicas[0].id in question["groups"]:
            replies["NODE2"]["problems"] = {"SQL Replica": ["PostgreSQL is not installed on this node"]}
        return replies

    monkeypatch.setattr(cluster.access, "inquire", without_postgresql)
    assert "SQL Replica cannot run on NODE2: PostgreSQL is not installed" in cluster("validate SQL", status=13)
