"""Tests of the reconnector, and of address resolution between two network namespaces."""

from __future__ import annotations

import os
import queue
import sys
from pathlib import Path

import pytest

from clussvc.consensus.transport.reconnect import SEARCH_MS, SEARCHED_MAX, Reconnector
from clussvc.model.ids import NodeId
from clussvc.model.settings import LAN
from cluster_cli.lab.lab import Lab, eventually

pytestmark = pytest.mark.suite("services")

TIMEOUT_S = 30.0
PEERS = {NodeId(number): (f"192.0.2.{number}",) for number in range(1, 5)}


def test_only_a_heartbeat_after_a_silence_revives_the_peer() -> None:
    revived: list[int] = []
    resolved: queue.Queue[str] = queue.Queue()
    reconnector = Reconnector(revive=revived.append, resolve=resolved.put)
    reconnector.set_peers(PEERS)

    for at_ms in (5_000, 5_100, 5_400):
        reconnector.heard(NodeId(1), LAN, at_ms)
    assert revived == []
    reconnector.heard(NodeId(1), LAN, 5_800)

    assert revived == [1]
    assert resolved.get(timeout=TIMEOUT_S) == "192.0.2.1"


def test_silent_peers_are_searched_for_in_turn_and_not_for_ever() -> None:
    resolved: queue.Queue[str] = queue.Queue()
    reconnector = Reconnector(revive=lambda _: None, resolve=resolved.put)
    reconnector.set_peers(PEERS)
    reconnector.heard(NodeId(1), LAN, 0)
    for node in (2, 3, 4):
        reconnector.heard(NodeId(node), LAN, SEARCH_MS)

    for at_ms in (1_000, 1_001, 1_100):
        reconnector.search(LAN, SEARCH_MS + at_ms)

    assert SEARCHED_MAX == 2
    assert [resolved.get(timeout=TIMEOUT_S) for _ in range(3)] == ["192.0.2.2", "192.0.2.3", "192.0.2.4"]


@pytest.mark.namespaces
@pytest.mark.skipif(os.geteuid() != 0, reason="network namespaces need root")
def test_a_solicitation_completes_the_kernels_entry(tmp_path: Path) -> None:
    """The entries have failed, and nothing else sends to the neighbour. The IPv4 one is a gateway."""
    with Lab(directory=tmp_path, nodes=2, networks=2, ipv6=True) as lab:
        gateway, neighbour = lab[2].network_addresses
        lab.node_ip(
            lab[1],
            f"route add 192.0.2.0/24 via {gateway}",
            f"neighbour replace {gateway} dev eth0 nud incomplete",
            f"neighbour replace {neighbour} dev eth1 nud incomplete",
        )
        program = f"from clussvc.system.net.solicit import solicit; solicit('192.0.2.1'); solicit('{neighbour}')"

        def resolved() -> bool:
            completed = lab[1].run(sys.executable, "-c", program)
            assert completed.returncode == 0, completed.stderr
            return all("lladdr" in lab[1].run("ip", "neighbour", "show", each).stdout for each in (gateway, neighbour))

        eventually(resolved, "both entries have a MAC address")
