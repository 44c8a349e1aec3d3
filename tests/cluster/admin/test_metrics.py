"""Metrics and health endpoints of real nodes, queried from another machine."""

from __future__ import annotations

import subprocess
import sys
import urllib.parse
from collections.abc import Iterator

import pytest

from cluster_cli.lab.cluster import GROUP
from cluster_cli.lab.lab import Node, eventually
from tests.lab.cluster import Cluster

PORT = 9345
HTTP_GET = """
import sys, urllib.error, urllib.request
try:
    with urllib.request.urlopen(sys.argv[1], timeout=5) as answer:
        print(answer.status, answer.read().decode())
except urllib.error.HTTPError as error:
    print(error.code, error.read().decode())
except OSError as error:
    print("0", error)
"""
GROUP_PATH = f"/group/{urllib.parse.quote(GROUP)}"


@pytest.fixture
def watched(cluster: Cluster) -> Iterator[Cluster]:
    """The cluster with metrics enabled on every node."""
    cluster.command("/priv", f"MetricsPort={PORT}")
    eventually(lambda: statuses(cluster, "/health") == [200, 200, 200], "every node is healthy")
    yield cluster
    cluster.reset()
    cluster.command("/priv:MetricsPort", "/usedefault")


def http_get(cluster: Cluster, node: Node, path: str) -> tuple[int, str]:
    args = cluster.lab.enter_client(sys.executable, "-c", HTTP_GET, f"http://{node.address}:{PORT}{path}")
    status, _, text = subprocess.run(args, capture_output=True, text=True, timeout=30, check=True).stdout.partition(" ")
    return int(status), text


def statuses(cluster: Cluster, path: str) -> list[int]:
    return [http_get(cluster, node, path)[0] for node in cluster.lab.nodes]


def test_health_follows_a_failover(watched: Cluster) -> None:
    """An external load balancer can locate the group, and the failover is counted."""
    assert statuses(watched, GROUP_PATH) == [200, 503, 503]

    watched.lab[1].crash()
    eventually(lambda: sorted(statuses(watched, GROUP_PATH)) == [0, 200, 503], "another node has the group")
    text = http_get(watched, watched.lab[2], "/metrics")[1]
    (failovers,) = (each for each in text.splitlines() if each.startswith("clussvc_group_failovers") and GROUP in each)
    assert failovers.endswith(" 1.0")


def test_a_node_without_quorum_reports_unhealthy(watched: Cluster) -> None:
    """The node still responds, and reports no group as online."""
    watched.lab[2].crash()
    watched.lab[3].crash()
    eventually(lambda: http_get(watched, watched.lab[1], "/health")[0] == 503, "NODE1 cannot act")
    assert http_get(watched, watched.lab[1], GROUP_PATH)[0] == 503
    text = http_get(watched, watched.lab[1], "/metrics")[1]
    online = [each for each in text.splitlines() if each.startswith("clussvc_group_online")]
    assert online and all(each.endswith(" 0.0") for each in online)
