"""Tests of link diagnosis messages, and of which nodes the coordinator considers unhealthy."""

from __future__ import annotations

import pytest

from clussvc.model.facts.nodes.links import CertificateProblem, ClosedByPeer, ConnectRefused, PeerCertificateRefused
from clussvc.model.ids import NodeId
from clussvc.model.settings import LAN
from clussvc.model.states import HealthFault, NodePhase
from clussvc.quorum.membership.heartbeat import Heartbeat, HeartbeatTable, PeerReport, ReceivedHeartbeat
from clussvc.quorum.membership.link_diagnosis import (
    FORGET_AFTER_MS,
    LAG_MS,
    NO_HEARTBEAT_MS,
    REPORT_AFTER_MS,
    LinkDiagnosis,
    LogLag,
    NodeLabel,
    diagnose_peer,
    diagnose_self,
    unhealthy_nodes,
)
from clussvc.quorum.membership.node_health import NodeProbeResult
from tests.unit.groups.samples import cluster, node

N1, N2 = NodeId(1), NodeId(2)
NODE1, NODE2 = NodeLabel(name="NODE1", port=3343), NodeLabel(name="NODE2", port=3343)
CLOSED = NodeProbeResult(unreachable={N2: "TCP port 3343 of 10.0.0.2 does not respond"})
HEALTHY = NodeProbeResult()


def table(**says: object) -> HeartbeatTable:
    """Return node 1's table just after a heartbeat of node 2 with these fields."""
    made = HeartbeatTable(node=N1, timing=LAN)
    made.set_peers((N2,), 0)
    words = {"reports": (PeerReport(node=N1, boot=1, seq=9, silent_ms=50),), "index": 5, **says}
    heartbeat = Heartbeat(
        sender=N2, boot=1, seq=1, incarnation=1, phase=NodePhase.MEMBER, attempt=0, voters_version=1, **words
    )  # type: ignore[arg-type]
    made.record(ReceivedHeartbeat(heartbeat=heartbeat, received_ms=1_000, acknowledged_ms=None))
    return made


def diagnosis(known: HeartbeatTable, abilities: NodeProbeResult, now_ms: int) -> str:
    trouble = diagnose_peer(N2, NODE2, "NODE1", known, abilities, LAN, now_ms)
    return trouble.text if trouble is not None else ""


@pytest.mark.parametrize(
    ("says", "abilities", "passed_ms", "words"),
    [
        ({}, HEALTHY, 100, ()),
        # The node is off: no heartbeats and no connection.
        ({}, CLOSED, 60_000, ()),
        ({}, HEALTHY, NO_HEARTBEAT_MS - 100, ()),
        (
            {},
            HEALTHY,
            NO_HEARTBEAT_MS + 100,
            ("NODE2 is reachable on TCP port 3343", "UDP port 3343", "open that port"),
        ),
        ({"fault": HealthFault.UNWRITABLE}, HEALTHY, 100, ("NODE2 is unhealthy: its data directory is not writable",)),
        (
            {"fault": HealthFault.DEAF},
            CLOSED,
            100,
            ("it receives no messages of the replicated log", "TCP port 3343"),
        ),
        (
            {"fault": HealthFault.DEAF},
            CLOSED,
            60_000,
            ("it receives no messages of the replicated log", "has stopped all its resources"),
        ),
    ],
)
def test_a_diagnosis_names_the_node_and_the_blocked_port(
    says: dict[str, object], abilities: NodeProbeResult, passed_ms: int, words: tuple[str, ...]
) -> None:
    sentence = diagnosis(table(**says), abilities, 1_000 + passed_ms)

    assert bool(sentence) == bool(words)
    assert all(word in sentence for word in words), sentence


def test_this_nodes_own_fault_is_described_with_its_cause() -> None:
    full = NodeProbeResult(unwritable="/var/lib/clussvc/run cannot be written: No space left on device")

    assert diagnose_self(NODE1, HealthFault.NONE, full, None) is None
    for ailment, abilities, leader, word in (
        (HealthFault.UNWRITABLE, full, None, "No space left on device"),
        (HealthFault.DEAF, HEALTHY, None, "its TCP port 3343"),
        (HealthFault.MUTE, CLOSED, N2, "does not respond"),
    ):
        trouble = diagnose_self(NODE1, ailment, abilities, leader)
        assert trouble is not None
        assert word in trouble.text


def test_a_problem_is_reported_once() -> None:
    """It is reported after it has lasted, and again only after a long absence."""
    watch, known = LinkDiagnosis(), table()

    def news(fault: HealthFault, now_ms: int) -> list[NodeId]:
        known.record(
            ReceivedHeartbeat(
                heartbeat=Heartbeat(
                    sender=N2, boot=1, seq=now_ms, incarnation=1, phase=NodePhase.MEMBER, attempt=0, index=5,
                    voters_version=1, reports=(), fault=fault,
                ),
                received_ms=now_ms,
                acknowledged_ms=None,
            )
        )  # fmt: skip
        assert watch.due(now_ms)
        watch.evaluate({N1: NODE1, N2: NODE2}, N1, None, known, HEALTHY, LAN, now_ms)
        return list(watch.take_unreported(now_ms))

    assert news(HealthFault.STUCK, 2_000) == []
    assert news(HealthFault.STUCK, 2_000 + REPORT_AFTER_MS) == [N2]
    assert news(HealthFault.STUCK, 20_000) == []
    assert news(HealthFault.NONE, 21_000) == []
    assert news(HealthFault.STUCK, 22_000) == news(HealthFault.STUCK, 22_000 + REPORT_AFTER_MS) == []
    assert news(HealthFault.NONE, 30_000) == news(HealthFault.NONE, 30_000 + FORGET_AFTER_MS) == []
    assert news(HealthFault.STUCK, 100_000) == []
    assert news(HealthFault.STUCK, 100_000 + REPORT_AFTER_MS) == [N2]


@pytest.mark.parametrize(
    ("says", "abilities", "index", "word"),
    [
        ({}, HEALTHY, 5, None),
        ({}, CLOSED, 5, "is unreachable"),
        # The node itself reports that the log works in both directions.
        ({"healthy": True}, CLOSED, 5, None),
        ({"healthy": True}, HEALTHY, 6, "lags behind"),
        ({"fault": HealthFault.UNWRITABLE}, HEALTHY, 5, "its data directory is not writable"),
    ],
)
def test_unhealthy_nodes(says: dict[str, object], abilities: NodeProbeResult, index: int, word: str | None) -> None:
    lag = LogLag()
    for turn in range(1, 4):
        lag.record(index, LAN, turn * LAG_MS)
    found = unhealthy_nodes(cluster(node(1), node(2)), N1, table(**says), abilities, lag, HealthFault.NONE, 3 * LAG_MS)

    assert found.keys() == ({N2} if word else set())
    assert word is None or word in found[N2]


def test_missing_only_the_newest_entries_is_not_lag() -> None:
    lag = LogLag()
    lag.record(5, LAN, LAG_MS)
    lag.record(5, LAN, 2 * LAG_MS)
    lag.record(900, LAN, 3 * LAG_MS)

    assert not lag.behind(5)
    assert lag.behind(4)


@pytest.mark.parametrize(
    "why",
    [
        PeerCertificateRefused(address="10.0.0.2", port=3343, error="self-signed certificate"),
        ClosedByPeer(address="10.0.0.2"),
    ],
    ids=["seen by the others", "seen by the restored node"],
)
def test_a_node_with_keys_from_before_a_rotation_is_named_with_the_remedy(why: str) -> None:
    """Its heartbeats fail authentication, so only the refused connection is visible."""
    never_heard = HeartbeatTable(node=N1, timing=LAN)
    never_heard.set_peers((N2,), 0)

    text = diagnosis(never_heard, NodeProbeResult(unreachable={N2: why}), 3_000)

    assert "have different keys" in text
    assert "rotate-keys" in text
    # A crashed node also closes its connections, and must not be evicted for that.
    assert ("evict it" in text) == isinstance(why, CertificateProblem)


def test_a_host_name_does_not_make_a_failed_connection_a_problem_of_keys() -> None:
    never_heard = HeartbeatTable(node=N1, timing=LAN)
    never_heard.set_peers((N2,), 0)
    refused = ConnectRefused(address="certificates.example.org", port=3343)

    assert diagnosis(never_heard, NodeProbeResult(unreachable={N2: refused}), 3_000) == ""


def test_a_connected_peer_without_heartbeats_may_be_waiting_for_a_new_log() -> None:
    """Only that node knows whether it sends heartbeats, so the firewall is not the first suspect."""
    text = diagnosis(table(), HEALTHY, 2_000 + NO_HEARTBEAT_MS)

    assert text.index("'cluster status' on NODE2") < text.index("new Raft log") < text.index("firewalls")


def test_a_lost_log_does_not_hide_a_disk_fault() -> None:
    problem = diagnose_self(NODE1, HealthFault.UNWRITABLE, NodeProbeResult(unwritable="full"), None, lost_log=True)

    assert problem is not None
    assert "is not writable (full)" in problem.text
