"""A three-node cluster for real OCF agents. Each machine has its own /srv, which survives a crash."""

from __future__ import annotations

from contextlib import contextmanager
from pathlib import Path

import pytest

from cluster_cli.lab.lab import Lab
from tests.cluster.conftest import short_directory
from tests.lab.cluster import Cluster


def needs_agent(name, provider="heartbeat"):
    installed = Path("/usr/lib/ocf/resource.d", provider, name).exists()
    return pytest.mark.skipif(not installed, reason=f"needs the agent ocf:{provider}:{name}")


@contextmanager
def agent_cluster():
    with short_directory() as directory, Lab(directory=Path(directory), own_files=True) as lab:
        cluster = Cluster(lab)
        cluster.form("loopback")
        try:
            yield cluster
        finally:
            for node in [each for each in lab.nodes if each.up][-1:]:
                print(node.cluster("events").stdout, node.cluster("node", "/attributes").stdout)
            print(*(node.tail() for node in lab.nodes), sep="\n")


def shell(node, script):
    completed = node.run("sh", "-ec", script, timeout_s=120)
    assert not completed.returncode, completed.stdout + completed.stderr


def restart(cluster, *nodes):
    for node in nodes:
        node.boot()
        node.start_service()
    cluster.wait_nodes({node.name: "Up" if node.up else "Down" for node in cluster.lab.nodes}, on=nodes[0])


def attribute(cluster, node, name):
    rows = cluster.query("node", node.name, "/attributes", on=node) or []
    return next((row["value"] for row in rows if row["name"] == name), None)
