"""Real nodes whose heartbeat sequence numbers pass 2^32."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster_cli.lab.lab import Lab
from tests.cluster.ageing import WRAP, AgedServices, incarnations
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE

TWO_LEASES = 40
"""The number of heartbeats in two leases of ``LONG_LEASE``."""


def test_nodes_keep_their_leases_and_groups_at_the_limit(directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    aged = AgedServices(directory / "ages", monkeypatch)
    with Lab(directory=directory, nodes=2) as lab:
        cluster = ConsistentCluster(lab)
        aged.start_at(lab[1], WRAP - 100)
        aged.start_at(lab[2], WRAP - 70)
        cluster.form(LONG_LEASE)
        cluster.create_web_group(failback=False)
        before = incarnations(cluster, lab[1])

        for node in lab.nodes:
            aged.wait_sent(node, max(aged.sent(node), WRAP) + TWO_LEASES)

        assert all(map(cluster.is_active_member, lab.nodes))
        assert incarnations(cluster, lab[1]) == before
        assert cluster.owner(on=lab[2]) is lab[1]
