"""Sequence numbers that pass 2^32 beside release 0.4.0, which compares only their low bits with its own."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from clussvc.model.ids import HostId
from clussvc.nlb.protocol.heartbeat import MembershipHeartbeat, encode, encode_compact
from cluster_cli.lab.lab import REPOSITORY, Lab, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.releases.ageing import WRAP, AgedServices, incarnations
from tests.releases.released import LONG_PROFILE, released

COMMIT = "45f84a33"
TWO_LEASES = 12
"""The number of heartbeats in two leases of ``LONG_PROFILE``."""

READ_BALANCING_HEARTBEAT = """
import sys
from clussvc.nlb.protocol.heartbeat import decode_any
print(decode_any(sys.stdin.buffer.read(), b"k" * 16, bytes(4)).seq)
"""


def test_only_the_node_of_0_4_0_loses_its_lease(directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The current node gets its leases from 0.4.0 alone. A restart of the other's service brings that one back."""
    aged = AgedServices(directory / "ages", monkeypatch)
    with Lab(directory=directory / "mixed") as lab:
        cluster, (young, current, old) = ConsistentCluster(lab), lab.nodes
        young.release = old.release = released(COMMIT)
        aged.start_at(current, WRAP - 50)
        aged.start_at(old, WRAP - 50)
        cluster.form(LONG_PROFILE)
        before = incarnations(cluster, current)

        aged.wait_sent(current, WRAP + TWO_LEASES)
        aged.wait_sent(old, WRAP + TWO_LEASES)
        assert [cluster.is_active_member(node) for node in lab.nodes] == [True, True, False]

        aged.start_at(old, 0)
        os.kill(old.service(), signal.SIGTERM)
        old.wait_service_exit()
        old.start_service()
        cluster.wait_all_up()
        assert incarnations(cluster, current)[current.name] == before[current.name]


def beside_the_release(directory: Path) -> Path:
    """Offer this checkout as a package does: the running release still finds its own version installed."""
    metadata = directory / "clussvc-0.4.0.dev0.dist-info/METADATA"
    metadata.parent.mkdir(parents=True)
    metadata.write_text("Metadata-Version: 2.1\nName: clussvc\nVersion: 0.4.0.dev0\n")
    for package in ("clussvc", "cluster_cli", "resource_scripts"):
        (directory / package).symlink_to(REPOSITORY / package)
    return directory


def test_a_node_beyond_the_limit_is_upgraded_in_place(directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """As the only voter, it has needed no acknowledgements so far."""
    aged = AgedServices(directory / "other-ages", monkeypatch)
    installed = directory / "installed"
    installed.symlink_to(released(COMMIT))
    with Lab(directory=directory / "in-place", nodes=2) as lab:
        cluster, (first, second) = ConsistentCluster(lab), lab.nodes
        first.release, second.release = installed, released(COMMIT)
        aged.start_at(first, WRAP + 5)
        cluster.create(LONG_PROFILE)
        before = incarnations(cluster, first)

        installed.unlink()
        installed.symlink_to(beside_the_release(directory / "new"))
        assert "kept running" in cluster.command("node", first.name, "/restart")
        cluster.join(second, *cluster.tokens())
        cluster.wait_all_up()
        eventually(lambda: len(cluster.query("/quorum", on=first)["voters"]) == 2, "both nodes have a vote")
        aged.wait_sent(first, aged.sent(first) + TWO_LEASES)

        assert aged.sent(first) > WRAP
        assert cluster.is_active_member(first)
        assert incarnations(cluster, first)[first.name] == before[first.name]


def test_0_4_0_reads_the_low_bits_of_a_load_balancing_heartbeat() -> None:
    heartbeat = MembershipHeartbeat(host=HostId(1), cluster=bytes(4), boot=1, seq=3 * WRAP + 7, reads_long_seq=True)
    for payload in (encode(heartbeat, b"k" * 16), encode_compact(heartbeat, b"k" * 16)):
        argv = [sys.executable, "-c", READ_BALANCING_HEARTBEAT]
        done = subprocess.run(argv, input=payload, cwd=released(COMMIT), capture_output=True, check=True)

        assert done.stdout == b"7\n"
