"""Tests of node health: faults, whether the others can continue, withdrawal and return."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

import pytest

from clussvc.model.ids import NodeId
from clussvc.model.quorum import Quorum, slowest_silence_ms
from clussvc.model.settings import LAN, PROFILES
from clussvc.model.states import HealthFault, NodePhase
from clussvc.quorum.membership.heartbeat import Heartbeat, HeartbeatTable, PeerReport, ReceivedHeartbeat
from clussvc.quorum.membership.node_health import (
    BEHIND_MS,
    LogContact,
    NodeHealth,
    NodeProbeResult,
    SurvivorQuorum,
    report_after_ms,
    withdraw_after_ms,
)

N1, N2, N3 = NodeId(1), NodeId(2), NodeId(3)
ALL = frozenset({N1, N2, N3})
WITH_LEADER = LogContact(leader=N2, is_leader=False, index=10)
NO_LEADER = replace(WITH_LEADER, leader=None)
UNWRITABLE = NodeProbeResult(unwritable="no space left on device")


@dataclass
class HealthHarness:
    """Node 1, with two peers that send the same heartbeat every 100 ms."""

    health: NodeHealth = field(default_factory=lambda: NodeHealth(N1))
    table: HeartbeatTable = field(default_factory=lambda: HeartbeatTable(node=N1, timing=LAN))
    survivors: SurvivorQuorum = field(default_factory=lambda: SurvivorQuorum(voter_sets=(ALL,)))
    now_ms: int = 0
    peer_fields: dict[NodeId, dict[str, object]] = field(
        default_factory=lambda: {N2: {"healthy": True}, N3: {"healthy": True}}
    )

    def __post_init__(self) -> None:
        self.table.set_peers((N2, N3), 0)

    def run(self, for_ms: int, contact: LogContact) -> None:
        end_ms = self.now_ms + for_ms
        while self.now_ms < end_ms:
            self.now_ms += 100
            for sender, fields in self.peer_fields.items():
                self.table.record(
                    ReceivedHeartbeat(
                        heartbeat=self._heartbeat(sender, fields), received_ms=self.now_ms, acknowledged_ms=None
                    )
                )
            self.health.evaluate(contact, self.table, lambda: self.survivors, LAN, self.now_ms)

    def _heartbeat(self, sender: NodeId, words: dict[str, object]) -> Heartbeat:
        heard = tuple(PeerReport(node=each, boot=1, seq=self.now_ms, silent_ms=50) for each in ALL - {sender})
        said = {"index": 10, "reports": heard} | words
        return Heartbeat(
            sender=sender, boot=1, seq=self.now_ms, incarnation=1, phase=NodePhase.MEMBER, attempt=0, voters_version=1,
            **said,  # type: ignore[arg-type]
        )  # fmt: skip

    @property
    def fault(self) -> HealthFault:
        return self.health.fault(LAN, self.now_ms)

    @property
    def must_withdraw(self) -> bool:
        return self.health.must_withdraw(LAN, self.now_ms)


@pytest.mark.parametrize(
    ("abilities", "contact", "ailment"),
    [
        (NodeProbeResult(), WITH_LEADER, HealthFault.NONE),
        (NodeProbeResult(), NO_LEADER, HealthFault.DEAF),
        (NodeProbeResult(unreachable={N3: "no answer"}), WITH_LEADER, HealthFault.NONE),
        (NodeProbeResult(unreachable={N2: "no answer"}), WITH_LEADER, HealthFault.MUTE),
        (UNWRITABLE, WITH_LEADER, HealthFault.UNWRITABLE),
        (replace(UNWRITABLE, stuck=True), WITH_LEADER, HealthFault.STUCK),
    ],
)
def test_a_fault_is_reported_after_a_delay_and_leads_to_withdrawal(
    abilities: NodeProbeResult, contact: LogContact, ailment: HealthFault
) -> None:
    node = HealthHarness(health=NodeHealth(N1, abilities))
    node.run(report_after_ms(LAN) - 100, contact)
    assert node.fault is HealthFault.NONE
    node.run(300, contact)
    assert node.fault is ailment
    assert not node.must_withdraw
    node.run(withdraw_after_ms(LAN), contact)
    assert node.must_withdraw == (ailment is not HealthFault.NONE)


@pytest.mark.parametrize(
    "says",
    [
        # One healthy peer is not a majority.
        {N2: {"healthy": True}, N3: {"fault": HealthFault.UNWRITABLE}},
        # The peers do not reach each other.
        {N2: {"healthy": True, "reports": ()}, N3: {"healthy": True, "reports": ()}},
        # The log has no leader: an election, or a cluster without a majority.
        {N2: {}, N3: {}},
    ],
    ids=["one", "apart", "nobody"],
)
@pytest.mark.parametrize(
    ("abilities", "contact"), [(NodeProbeResult(), NO_LEADER), (UNWRITABLE, WITH_LEADER)], ids=["deaf", "full"]
)
def test_a_node_does_not_withdraw_unless_the_others_can_continue(
    says: dict[NodeId, dict[str, object]], abilities: NodeProbeResult, contact: LogContact
) -> None:
    node = HealthHarness(health=NodeHealth(N1, abilities), peer_fields=says)
    node.run(60_000, contact)

    assert not node.must_withdraw


@pytest.mark.parametrize("profile", PROFILES)
def test_a_stall_of_the_network_is_no_reason_to_withdraw(profile: str) -> None:
    """The last heartbeats before the stall say that the peers are healthy."""
    node, timing = HealthHarness(), PROFILES[profile]
    node.run(1_000, WITH_LEADER)
    node.health.probe = NodeProbeResult(unreachable={N2: "no answer", N3: "no answer"})

    for now_ms in range(node.now_ms, node.now_ms + timing.lease_ms + withdraw_after_ms(timing), 100):
        node.health.evaluate(WITH_LEADER, node.table, lambda: node.survivors, timing, now_ms)
        assert not node.health.must_withdraw(timing, now_ms)


def test_peers_without_the_flag_count_as_healthy_if_their_index_is_ahead() -> None:
    node = HealthHarness(peer_fields={N2: {"index": 10}, N3: {"index": 10}})
    node.run(20_000, NO_LEADER)
    assert not node.must_withdraw
    node.peer_fields = {N2: {"index": 11}, N3: {"index": 12}}
    node.run(withdraw_after_ms(LAN) + 200, NO_LEADER)
    assert node.must_withdraw


def test_half_is_enough_with_a_witness_and_the_owner_with_a_quorum_disk() -> None:
    two = frozenset({N1, N2})
    for company, fields, enough in [
        (SurvivorQuorum(voter_sets=(two,)), {"healthy": True}, False),
        (SurvivorQuorum(voter_sets=(two,), half_suffices=True), {"healthy": True}, True),
        (SurvivorQuorum(voter_sets=(two,), owner_suffices=True), {"healthy": True}, False),
        (SurvivorQuorum(voter_sets=(two,), owner_suffices=True), {"healthy": True, "grants": True}, True),
    ]:
        node = HealthHarness(survivors=company, peer_fields={N2: fields})
        node.run(withdraw_after_ms(LAN) + 200, NO_LEADER)
        assert node.must_withdraw == enough, company


def test_a_slow_node_is_not_faulty() -> None:
    """It may lag for any length of time as long as it makes progress."""
    node = HealthHarness(peer_fields={N2: {"healthy": True, "index": 10_000}, N3: {"healthy": True, "index": 10_000}})
    for index in range(10, 20):
        node.run(BEHIND_MS - 1_000, replace(WITH_LEADER, index=index))
    assert node.fault is HealthFault.NONE
    node.run(BEHIND_MS + 2_000, replace(WITH_LEADER, index=20))
    assert node.fault is HealthFault.BEHIND


def test_a_node_requests_admission_once_it_has_caught_up_with_the_leader() -> None:
    node = HealthHarness(peer_fields={N2: {"healthy": True, "index": 500}, N3: {"healthy": True, "index": 500}})
    node.run(100, replace(WITH_LEADER, index=10))
    assert not node.health.may_request_admission(replace(WITH_LEADER, index=499), LAN, node.now_ms)
    assert node.health.may_request_admission(replace(WITH_LEADER, index=500), LAN, node.now_ms)


def test_a_withdrawn_node_is_silent_in_turns_and_returns_after_staying_healthy() -> None:
    node = HealthHarness()
    node.run(withdraw_after_ms(LAN) + 200, NO_LEADER)
    node.health.mark_withdrawn(node.now_ms)
    assert not node.health.suppresses_heartbeats(Quorum(), LAN, node.now_ms), (
        "it has to say first that it holds nothing"
    )
    node.run(report_after_ms(LAN), NO_LEADER)
    turn_ms = slowest_silence_ms(Quorum())
    silent = []
    for _ in range(4):
        silent.append(node.health.suppresses_heartbeats(Quorum(), LAN, node.now_ms))
        node.run(turn_ms + 2_000, NO_LEADER)
    assert silent == [True, False, True, False]

    node.run(100, WITH_LEADER)
    assert not node.health.suppresses_heartbeats(Quorum(), LAN, node.now_ms)
    assert not node.health.may_request_admission(WITH_LEADER, LAN, node.now_ms)
    node.run(withdraw_after_ms(LAN), WITH_LEADER)
    assert node.health.may_request_admission(WITH_LEADER, LAN, node.now_ms)
    node.health.admitted()
    node.run(200, NO_LEADER)
    node.run(100, WITH_LEADER)
    assert node.health.may_request_admission(WITH_LEADER, LAN, node.now_ms)


def test_the_timeouts_outlast_every_election() -> None:
    for timing in PROFILES.values():
        assert withdraw_after_ms(timing) >= 2 * (2 * timing.raft_election_ms)
        assert report_after_ms(timing) > 2 * timing.raft_election_ms
