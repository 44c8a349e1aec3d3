"""Tests of fencing decisions: when a node is fenced, by which device, and how the result is verified."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.model.config import Config
from clussvc.model.facts.nodes.combining import all_of
from clussvc.model.facts.nodes.down import HeartbeatTimeout
from clussvc.model.facts.nodes.fencing import DeviceDisabled, DeviceFailed, StillSendsHeartbeats
from clussvc.model.ids import ClusterId, FenceDeviceId, NodeId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.objects.nodes import Node
from clussvc.model.settings import LAN
from clussvc.model.states import NodePhase
from clussvc.quorum.membership.failure_quorum import FailureQuorum
from clussvc.quorum.membership.fencing import (
    IN_FLIGHT_MS,
    RELEASE_GRACE_MS,
    RETRY_MS,
    FenceCoordinator,
    FenceOrder,
    agent_parameters,
)
from clussvc.quorum.membership.regroup import RESTART_GRACE_MS, declare_down
from clussvc.state.nodes.fence_levels import device_defect
from clussvc.state.updates import FencingFailed, NodeFenced
from tests.unit.groups.samples import BUILT_IN_TYPES
from tests.unit.quorum.membership.heartbeat_peer import HeartbeatPeer

N1, N2, N3 = NodeId(1), NodeId(2), NodeId(3)
STEP_MS = 20
LEASE_MS = LAN.lease_ms + 2


def device(name: str, *, order: int = 100, node: NodeId = N3) -> FenceDevice:
    return FenceDevice(id=FenceDeviceId(name), name=name, node=node, agent=f"fence_{name}", order=order)


def configured(*devices: FenceDevice, required: bool = False) -> Config:
    """Return three voting nodes that are up. N3 is the one to be fenced."""
    one = Node(id=N1, name="N", addresses=(), port=1, up=True, voter=True, incarnation=4, boot=1)
    nodes = {node: replace(one, id=node, name=f"N{node}") for node in (N1, N2, N3)}
    return Config(
        cluster=ClusterId("c"),
        name="C",
        level=LEVEL_MAX,
        types=BUILT_IN_TYPES,
        timing=LAN,
        voters_version=3,
        nodes=nodes,
        fence_devices={each.id: each for each in devices},
        fencing_required=required,
        fencing_delay_s=0,
    )


class FencingHarness:
    """N1 is the coordinator, N2 is a healthy voter, and N3 sends heartbeats only when the test says so."""

    def __init__(self, config: Config) -> None:
        self.config = config
        self.peers = {node: HeartbeatPeer(node, (N1, N2, N3)) for node in (N1, N2, N3)}
        self.fencing = FenceCoordinator()
        self.acting = N1
        self.now_ms = 0
        self.orders: list[FenceOrder] = []

    @property
    def coordinator(self) -> HeartbeatPeer:
        return self.peers[N1]

    def run(self, for_ms: int, *, phase: NodePhase | None = None) -> list[FenceOrder]:
        """Advance the time and return the new orders. N3 sends heartbeats with ``phase``, or none if that is None."""
        found = []
        until_ms = self.now_ms + for_ms
        while self.now_ms < until_ms:
            self.now_ms += STEP_MS
            for sender in (N1, N2) if phase is None else (N1, N2, N3):
                sent_phase = NodePhase.MEMBER if sender != N3 or phase is None else phase
                beat = self.peers[sender].send(self.now_ms, phase=sent_phase)
                for other in (N1, N2, N3):
                    if other != sender:
                        self.peers[other].receive(beat, self.now_ms)
            found += self.fencing.step(
                self.config,
                self.peers[self.acting],
                node=self.acting,
                coordinator=N1,
                failure_quorum=FailureQuorum(voters=self.config.voters),
                now_ms=self.now_ms,
            )
        self.orders += found
        return found

    def end(self, *, off: bool, detail: str = "it said no") -> None:
        """Finish the newest order."""
        self.fencing.record_result(self.orders[-1].ticket, off=off, detail=detail, now_ms=self.now_ms)

    def updates(self) -> list[NodeFenced | FencingFailed]:
        return self.fencing.updates(self.config, self.coordinator, self.now_ms)

    def commit_updates(self) -> None:
        """Commit the proposed updates."""
        for update in self.updates():
            node = self.config.nodes[update.node]
            after = replace(node, up=False)
            if isinstance(update, FencingFailed):
                after = replace(node, fence_failure=update.because)
            self.config = replace(self.config, nodes={**self.config.nodes, node.id: after})


def running_cluster(*devices: FenceDevice, required: bool = False) -> FencingHarness:
    harness = FencingHarness(configured(*devices, required=required))
    assert harness.run(2_000, phase=NodePhase.MEMBER) == []
    return harness


@pytest.mark.parametrize(("delay_s", "wait_ms"), [(0, LAN.lease_ms), (5, 5_000)])
def test_a_silent_node_is_fenced_after_its_lease_and_the_fencing_delay(delay_s: int, wait_ms: int) -> None:
    harness = running_cluster(device("ipmi"))
    harness.config = replace(harness.config, fencing_delay_s=delay_s)
    assert harness.run(wait_ms - STEP_MS) == []
    (order,) = harness.run(4 * STEP_MS)
    assert order.devices[0].name == "ipmi"
    assert HeartbeatTimeout.occurs_in(order.reason)


def test_the_silence_in_a_late_result_lasts_until_its_proposal() -> None:
    harness = running_cluster(device("ipmi"))
    harness.run(2 * LEASE_MS)
    harness.end(off=True)
    harness.run(2 * LEASE_MS)
    (prompt,) = harness.updates()
    harness.now_ms += 3_000
    (late,) = harness.updates()

    assert HeartbeatTimeout.within(prompt.because).silent_ms + 3_000 == HeartbeatTimeout.within(late.because).silent_ms


def test_a_node_without_a_device_is_not_fenced() -> None:
    harness = running_cluster(device("ipmi", node=N2))
    assert harness.run(5_000) == []
    assert harness.updates() == []


def test_a_coordinator_does_not_fence_itself() -> None:
    """It could not report the result."""
    harness = running_cluster(device("ipmi", node=N1))
    assert harness.run(5_000) == []


@pytest.mark.parametrize(("acting", "fences"), [(N2, True), (N3, False)])
def test_a_coordinator_that_cannot_release_is_fenced_by_the_first_other_member(acting: NodeId, fences: bool) -> None:
    harness = running_cluster(device("ipmi", node=N1))
    harness.acting = acting
    limit_ms = LAN.release_budget_ms + RELEASE_GRACE_MS
    until_ms = harness.now_ms + limit_ms + 3 * STEP_MS
    found = []
    while harness.now_ms < until_ms:
        harness.now_ms += STEP_MS
        beat = harness.peers[N1].send(harness.now_ms, phase=NodePhase.RELEASING)
        harness.peers[acting].receive(beat, harness.now_ms)
        found += harness.fencing.step(
            harness.config,
            harness.peers[acting],
            node=acting,
            coordinator=N1,
            failure_quorum=FailureQuorum(voters=harness.config.voters),
            now_ms=harness.now_ms,
        )
    assert [order.devices[0].name for order in found] == (["ipmi"] if fences else [])


def test_a_silent_coordinator_is_left_to_the_next_coordinator() -> None:
    harness = running_cluster(device("ipmi", node=N1))
    harness.acting = N2
    assert harness.run(0) == []
    for _ in range(100):
        harness.now_ms += STEP_MS
        beat = harness.peers[N3].send(harness.now_ms)
        harness.peers[N2].receive(beat, harness.now_ms)
        assert (
            harness.fencing.step(
                harness.config,
                harness.peers[N2],
                node=N2,
                coordinator=N1,
                failure_quorum=FailureQuorum(voters=harness.config.voters),
                now_ms=harness.now_ms,
            )
            == []
        )


def test_a_fenced_node_is_down_at_once() -> None:
    harness = running_cluster(device("ipmi"))
    harness.run(LEASE_MS + STEP_MS)
    assert harness.updates() == []
    harness.end(off=True)
    (fenced,) = harness.updates()
    assert isinstance(fenced, NodeFenced)
    assert (fenced.node, fenced.incarnation) == (N3, 4)
    assert "fence device ipmi powered it off" in fenced.because
    harness.commit_updates()
    assert harness.run(1_000) == []
    assert harness.updates() == []


def test_devices_are_tried_in_their_order() -> None:
    harness = running_cluster(device("pdu", order=200), device("ipmi", order=100), device("other", order=300))
    harness.run(LEASE_MS + STEP_MS)
    tried = [harness.orders[-1].devices[0].name]
    for _ in range(2):
        harness.end(off=False)
        harness.run(STEP_MS)
        tried.append(harness.orders[-1].devices[0].name)
    assert tried == ["ipmi", "pdu", "other"]


def test_the_failure_of_all_devices_is_reported_once_and_retried() -> None:
    harness = running_cluster(device("ipmi"), device("pdu", order=200))
    harness.run(LEASE_MS + STEP_MS)
    harness.end(off=False, detail="no answer")
    harness.run(STEP_MS)
    harness.end(off=False, detail="wrong password")
    harness.run(STEP_MS)
    (failed,) = harness.updates()
    assert isinstance(failed, FencingFailed)
    assert failed.because == "ipmi: no answer; pdu: wrong password"
    harness.commit_updates()
    assert harness.updates() == []
    assert harness.run(RETRY_MS - 2 * STEP_MS) == []
    assert [order.devices[0].name for order in harness.run(4 * STEP_MS)] == ["ipmi"]


def test_fencing_is_not_retried_after_the_node_has_recovered() -> None:
    harness = running_cluster(device("ipmi"))
    harness.run(LEASE_MS + STEP_MS)
    harness.end(off=False)
    assert harness.run(2 * RETRY_MS, phase=NodePhase.MEMBER) == []


def test_a_false_success_of_a_device_is_detected() -> None:
    """Heartbeats of the same boot arrive after the reported power-off, so the next device is tried."""
    harness = running_cluster(device("liar"), device("pdu", order=200))
    harness.run(LAN.release_budget_ms + RELEASE_GRACE_MS + 3 * STEP_MS, phase=NodePhase.RELEASING)
    harness.end(off=True)
    assert harness.run(IN_FLIGHT_MS + 3 * STEP_MS, phase=NodePhase.RELEASING)[0].devices[0].name == "pdu"
    assert harness.updates() == []
    harness.end(off=False)
    harness.run(STEP_MS)
    (failed,) = harness.updates()
    assert StillSendsHeartbeats.within(failed.because).fields == {"device": "liar", "node": "N3"}


def test_a_heartbeat_in_flight_does_not_contradict_the_device() -> None:
    """A datagram can arrive after its sender is powered off."""
    harness = running_cluster(device("ipmi"))
    harness.run(LEASE_MS + STEP_MS)
    harness.end(off=True)
    harness.run(2 * STEP_MS, phase=NodePhase.MEMBER)
    assert harness.updates() == []
    harness.run(LAN.lease_ms - STEP_MS)
    assert harness.updates() == []
    harness.run(STEP_MS)
    assert [type(update) for update in harness.updates()] == [NodeFenced]


def test_a_reachable_node_that_cannot_release_is_fenced() -> None:
    """Its heartbeats show RELEASING for longer than allowed."""
    harness = running_cluster(device("ipmi"))
    assert harness.run(LAN.release_budget_ms + RELEASE_GRACE_MS - STEP_MS, phase=NodePhase.RELEASING) == []
    (order,) = harness.run(3 * STEP_MS, phase=NodePhase.RELEASING)
    assert "had not terminated its resources" in order.reason


def test_a_node_that_releases_repeatedly_is_not_fenced() -> None:
    harness = running_cluster(device("ipmi"))
    for _ in range(5):
        assert harness.run(LAN.release_budget_ms + RELEASE_GRACE_MS // 2, phase=NodePhase.RELEASING) == []
        assert harness.run(STEP_MS, phase=NodePhase.ASKING) == []


def test_a_new_service_that_has_cleaned_up_but_cannot_join_is_not_fenced() -> None:
    harness = running_cluster(device("ipmi"))
    harness.peers[N3] = HeartbeatPeer(N3, (N1, N2), boot=2)
    assert harness.run(RESTART_GRACE_MS + 1_000, phase=NodePhase.ASKING) == []


def test_a_new_service_that_cannot_clean_up_is_fenced() -> None:
    harness = running_cluster(device("ipmi"))
    harness.peers[N3] = HeartbeatPeer(N3, (N1, N2), boot=2)
    assert harness.run(RESTART_GRACE_MS - STEP_MS, phase=NodePhase.STARTING) == []
    (order,) = harness.run(300 + 3 * STEP_MS, phase=NodePhase.STARTING)  # A new boot is heard three intervals late.
    assert "had not cleaned up" in order.reason


@pytest.mark.parametrize("required", [False, True])
def test_silence_alone_counts_unless_fencing_is_required(required: bool) -> None:
    harness = running_cluster(device("ipmi"), required=required)
    harness.run(2 * LAN.silence_ms())
    down = declare_down(
        harness.config,
        harness.coordinator,
        node=N1,
        failure_quorum=FailureQuorum(voters=harness.config.voters),
        now_ms=harness.now_ms,
    )
    assert [each.node for each in down] == ([] if required else [N3])


def test_a_level_with_a_disabled_power_feed_is_skipped() -> None:
    harness = running_cluster(device("a"), replace(device("b"), enabled=False), device("ipmi", order=200))
    harness.run(2 * LAN.lease_ms)
    harness.end(off=False)
    harness.run(STEP_MS)
    assert [["ipmi"]] == [[each.name for each in order.devices] for order in harness.orders]
    assert [all_of(DeviceFailed(device="ipmi", error="it said no"), DeviceDisabled(device="b"))] == [
        each.because for each in harness.updates()
    ]


@pytest.mark.parametrize("required", [False, True])
def test_disabling_a_device_does_not_lift_required_fencing(required: bool) -> None:
    harness = running_cluster(replace(device("ipmi"), enabled=False), required=required)
    assert [] == harness.run(2 * LAN.silence_ms())
    voters = FailureQuorum(voters=harness.config.voters)
    down = declare_down(harness.config, harness.coordinator, node=N1, failure_quorum=voters, now_ms=harness.now_ms)
    assert ([] if required else [N3]) == [each.node for each in down]
    assert ([DeviceDisabled(device="ipmi")] if required else []) == [each.because for each in harness.updates()]

    harness.config = configured(device("ipmi"), required=required)
    assert 1 == len(harness.run(RETRY_MS))


def test_required_fencing_needs_a_device() -> None:
    """Otherwise the cluster would wait forever for a node that cannot be fenced."""
    harness = running_cluster(device("ipmi", node=N2), required=True)
    harness.run(2 * LAN.silence_ms())
    assert [
        each.node
        for each in declare_down(
            harness.config,
            harness.coordinator,
            node=N1,
            failure_quorum=FailureQuorum(voters=harness.config.voters),
            now_ms=harness.now_ms,
        )
    ] == [N3]


def test_results_from_an_earlier_term_as_coordinator_are_ignored() -> None:
    harness = running_cluster(device("ipmi"))
    harness.run(LEASE_MS + STEP_MS)
    harness.fencing.reset()
    harness.end(off=True)
    assert harness.updates() == []
    assert [order.devices[0].name for order in harness.run(STEP_MS)] == ["ipmi"]


def test_agent_parameters() -> None:
    """The action comes last, so that no parameter can override it."""
    made = replace(device("ipmi"), private={"ip": "192.0.2.9", "lanplus": 1})
    assert agent_parameters(made, "off", "N3") == {"nodename": "N3", "ip": "192.0.2.9", "lanplus": "1", "action": "off"}


def test_a_node_is_not_admitted_while_a_device_is_working_on_it() -> None:
    """A slow device would power off the returned node, which would then be fenced for its silence, endlessly."""
    harness = running_cluster(device("slow"))
    assert len(harness.run(LEASE_MS + 2 * STEP_MS)) == 1
    assert harness.fencing.blocked_nodes(harness.config, harness.coordinator, harness.now_ms) == {}, (
        "it is up in the log, and judged as before"
    )
    down = replace(harness.config.nodes[N3], up=False)
    harness.config = replace(harness.config, nodes={**harness.config.nodes, N3: down})
    harness.run(3_000, phase=NodePhase.ASKING)
    assert "slow" in harness.fencing.blocked_nodes(harness.config, harness.coordinator, harness.now_ms)[N3]
    harness.end(off=True)
    assert N3 in harness.fencing.blocked_nodes(harness.config, harness.coordinator, harness.now_ms + LAN.lease_ms), (
        "it may have asked right before"
    )
    assert harness.fencing.blocked_nodes(harness.config, harness.coordinator, harness.now_ms + LAN.lease_ms + 1) == {}


def test_a_device_that_never_finishes_blocks_admission_only_until_its_timeout() -> None:
    harness = running_cluster(device("slow"))
    (order,) = harness.run(LEASE_MS + 2 * STEP_MS)
    down = replace(harness.config.nodes[N3], up=False)
    harness.config = replace(harness.config, nodes={**harness.config.nodes, N3: down})

    assert harness.fencing.blocked_nodes(
        harness.config, harness.coordinator, harness.now_ms + 3 * order.devices[0].timeout_ms
    )
    assert (
        harness.fencing.blocked_nodes(
            harness.config, harness.coordinator, harness.now_ms + 4 * order.devices[0].timeout_ms
        )
        == {}
    )


def test_devices_with_the_same_order_form_one_level() -> None:
    harness = running_cluster(device("b", order=200), device("ipmi"), device("a", order=200), required=True)
    harness.run(2 * LAN.lease_ms)
    harness.end(off=False)
    harness.run(STEP_MS)
    assert [["ipmi"], ["b", "a"]] == [[each.name for each in order.devices] for order in harness.orders]
    harness.end(off=True)
    (fenced,) = harness.updates()
    assert "fence device b + a powered it off" in fenced.because


@pytest.mark.parametrize(
    ("agent", "private", "reserves", "works"),
    [
        ("scsi", {"plug": "db1", "devices": "/dev/x"}, False, False),
        ("scsi", {"key": 3}, False, False),
        ("scsi", {"key": 3, "devices": "/dev/x"}, False, True),
        ("scsi", {"key": 3, "devices": "/dev/x"}, True, False),
        ("mpath", {"plug": "NODE3", "devices": "/dev/x"}, False, False),
        ("mpath", {"plug": "a3", "devices": "/dev/x"}, True, True),
    ],
)
def test_what_reservation_agents_need(agent: str, private: dict, reserves: bool, works: bool) -> None:
    config = configured()
    config = replace(config, quorum=replace(config.quorum, reservations=reserves))
    assert works == (not device_defect(config, replace(device(agent), private=private)))
