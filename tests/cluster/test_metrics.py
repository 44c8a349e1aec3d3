"""Metrics and health of real nodes, asked for from another machine."""

from __future__ import annotations

import subprocess
import sys
import urllib.parse
from collections.abc import Iterator

import pytest

from laboratory.formation import GROUP, Cluster
from laboratory.lab import Node, eventually

PORT = 9345
ASK = """
import sys, urllib.error, urllib.request
try:
    with urllib.request.urlopen(sys.argv[1], timeout=5) as answer:
        print(answer.status, answer.read().decode())
except urllib.error.HTTPError as error:
    print(error.code, error.read().decode())
except OSError as error:
    print("0", error)
"""
HERE = f"/group/{urllib.parse.quote(GROUP)}"


@pytest.fixture
def watched(cluster: Cluster) -> Iterator[Cluster]:
    """Every node serves metrics."""
    cluster.command("/priv", f"MetricsPort={PORT}")
    eventually(lambda: statuses(cluster, "/health") == [200, 200, 200], "every node is healthy")
    yield cluster
    cluster.put_in_order()
    cluster.command("/priv", "MetricsPort=0")


def ask(cluster: Cluster, node: Node, path: str) -> tuple[int, str]:
    words = cluster.lab.enter_client(sys.executable, "-c", ASK, f"http://{node.address}:{PORT}{path}")
    status, _, text = subprocess.run(words, capture_output=True, text=True, timeout=30, check=True).stdout.partition(
        " "
    )
    return int(status), text


def statuses(cluster: Cluster, path: str) -> list[int]:
    return [ask(cluster, node, path)[0] for node in cluster.lab.nodes]


def test_health_follows_a_failover(watched: Cluster) -> None:
    """A load balancer finds the group where it is, and the failover is counted."""
    assert statuses(watched, HERE) == [200, 503, 503]

    watched.lab[1].crash()
    eventually(lambda: sorted(statuses(watched, HERE)) == [0, 200, 503], "another node has the group")
    text = ask(watched, watched.lab[2], "/metrics")[1]
    (failovers,) = (each for each in text.splitlines() if each.startswith("clussvc_group_failovers") and GROUP in each)
    assert failovers.endswith(" 1.0")


def test_a_node_without_quorum_says_so(watched: Cluster) -> None:
    """It still answers, and claims nothing."""
    watched.lab[2].crash()
    watched.lab[3].crash()
    eventually(lambda: ask(watched, watched.lab[1], "/health")[0] == 503, "NODE1 cannot act")
    assert ask(watched, watched.lab[1], HERE)[0] == 503
    text = ask(watched, watched.lab[1], "/metrics")[1]
    online = [each for each in text.splitlines() if each.startswith("clussvc_group_online")]
    assert online and all(each.endswith(" 0.0") for each in online)
