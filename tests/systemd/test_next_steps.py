"""The commands that status suggests on a node without quorum, with real systemd. The tests run in order."""

from __future__ import annotations

import re

import pytest

from tests.suggested import copied
from tests.systemd.packages.network import Host
from tests.systemd.test_hosts import nodes as nodes
from tests.systemd.test_hosts import wait, wait_up

pytestmark = pytest.mark.suite("cluster")

QUORUM_HELD = r"Quorum: (?!NOT HELD|EXPIRING)"


def follow(host: Host, start: str) -> None:
    """Run the suggested command that begins so, and wait for quorum."""

    def status() -> str:
        return host.sh("cluster status || true")

    wait(lambda: start in status(), "the command is suggested")
    shown = status()
    assert not re.search(QUORUM_HELD, shown)
    host.sh(copied(next(line for line in shown.splitlines() if start in line), start))
    wait(lambda: re.search(QUORUM_HELD, status()), "the node has quorum")


def test_a_read_only_node_starts_normally(nodes: list[Host]) -> None:
    host = nodes[2]
    host.sh("systemctl stop clussvc; cluster node start node3 --fix-quorum")
    follow(host, "cluster node start")
    wait_up(host)


def test_a_read_only_node_replaces_the_quorum(nodes: list[Host]) -> None:
    for host in reversed(nodes):
        host.sh("systemctl stop clussvc")
    nodes[0].sh("cluster node start node1 --fix-quorum")
    follow(nodes[0], "cluster quorum set majority")


def test_one_of_two_nodes_continues_alone(nodes: list[Host]) -> None:
    first, second, _ = nodes
    first.sh("cluster node evict node3 --force")
    second.sh("systemctl start clussvc")
    wait(lambda: "2 of 2 votes, 2 needed" in first.sh("cluster status || true"), "both nodes vote")
    # A frozen service keeps its connections, and status suggests no forced start beside a node that may be alive.
    second.sh("systemctl kill --signal=KILL clussvc; systemctl stop clussvc")

    follow(first, "cluster node start")
