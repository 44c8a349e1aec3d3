"""Tests of regroup: restarted services, last wills, admission and timing changes."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.model.config import Config
from clussvc.model.ids import ClusterId, NodeId, RequestId
from clussvc.model.levels import LEVEL_MAX, LEVEL_MIN
from clussvc.model.objects.nodes import Node
from clussvc.model.quorum import Quorum, slowest_silence_ms
from clussvc.model.settings import LAN, SELF_FENCE_MS
from clussvc.model.states import NodePhase
from clussvc.quorum.membership.failure_quorum import FailureQuorum
from clussvc.quorum.membership.regroup import RESTART_GRACE_MS, admit, declare_down, level_blocker, outdated_nodes
from clussvc.state.apply.entry import apply
from clussvc.state.updates import NodeDown, NodeUp, Proposal
from tests.unit.groups.samples import BUILT_IN_TYPES
from tests.unit.quorum.membership.heartbeat_peer import HeartbeatPeer

N1, N2, N3 = NodeId(1), NodeId(2), NodeId(3)
LIMIT_MS = RESTART_GRACE_MS + LAN.silence_ms()
STEP_MS = LAN.heartbeat_interval_ms


def three_nodes() -> Config:
    """Return three nodes that are up, each in incarnation 4 of boot 1."""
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
    )


class RegroupHarness:
    """N1 is the coordinator and receives every heartbeat of N3."""

    def __init__(self) -> None:
        self.config = three_nodes()
        self.coordinator = HeartbeatPeer(N1, (N2, N3))
        self.now_ms = 0

    def receive(self, speaker: HeartbeatPeer, phase: NodePhase, *, attempt: int = 0, for_ms: int) -> list[NodeDown]:
        """Deliver N3's heartbeats for a while, and return the NodeDown updates from that time."""
        found: list[NodeDown] = []
        until_ms = self.now_ms + for_ms
        while self.now_ms < until_ms:
            self.now_ms += STEP_MS
            beat = speaker.send(self.now_ms, phase=phase, attempt=attempt, voters_version=3)
            self.coordinator.receive(beat, self.now_ms)
            found += declare_down(
                self.config,
                self.coordinator,
                node=N1,
                failure_quorum=FailureQuorum(voters=self.config.voters),
                now_ms=self.now_ms,
            )
        return found


@pytest.fixture
def hearing() -> RegroupHarness:
    made = RegroupHarness()
    assert made.receive(speaker(1), NodePhase.MEMBER, for_ms=1_000) == []
    return made


def acquainted_speaker(boot: int, level: int) -> HeartbeatPeer:
    """Return N3 after it has heard all its peers."""
    made = HeartbeatPeer(N3, (N1, N2), boot=boot, level=level)
    for peer in (N1, N2):
        made.receive(HeartbeatPeer(peer, (N3,)).send(0), 0)
    return made


def speaker(boot: int) -> HeartbeatPeer:
    return HeartbeatPeer(N3, (N1,), boot=boot)


@pytest.mark.parametrize("phase", [NodePhase.STARTING, NodePhase.ASKING])
def test_a_new_boot_that_does_not_request_admission_ends_the_old_incarnation(
    hearing: RegroupHarness, phase: NodePhase
) -> None:
    """This happens exactly after the time to clean up or self-fence, plus lease and release budget."""
    new = speaker(2)
    assert hearing.receive(new, phase, for_ms=LIMIT_MS - STEP_MS) == []
    found = hearing.receive(new, phase, for_ms=3 * STEP_MS)

    assert {(down.node, down.incarnation, down.stopped) for down in found} == {(N3, 4, False)}


def test_each_new_boot_gets_the_whole_grace_period(hearing: RegroupHarness) -> None:
    assert hearing.receive(speaker(2), NodePhase.STARTING, for_ms=LIMIT_MS - STEP_MS) == []

    assert hearing.receive(speaker(3), NodePhase.STARTING, for_ms=LIMIT_MS - STEP_MS) == []


def test_the_admitted_boot_is_not_judged_by_its_phase(hearing: RegroupHarness) -> None:
    """A node that releases and requests admission in the same boot ends its incarnation itself."""
    same = speaker(1)
    hearing.receive(same, NodePhase.MEMBER, for_ms=STEP_MS)
    speaking = speaker(1)
    for _ in range(100):
        speaking.send(0)

    assert hearing.receive(speaking, NodePhase.ASKING, for_ms=2 * LIMIT_MS) == []


def test_a_restarted_node_that_requests_admission_is_admitted(hearing: RegroupHarness) -> None:
    """Its groups then restart in place."""
    new = speaker(2)
    assert hearing.receive(new, NodePhase.ASKING, attempt=1, for_ms=2 * LIMIT_MS) == []

    ups = admit(hearing.config, hearing.coordinator, node=N1, own=None, now_ms=hearing.now_ms, wall_ms=0)
    assert [(up.node, up.boot, up.attempt) for up in ups] == [(N3, 2, 1)]


@pytest.mark.parametrize(
    ("cluster_level", "supported", "has_heard_all", "is_outdated"),
    [
        (LEVEL_MAX, LEVEL_MAX, True, False),
        (LEVEL_MAX, LEVEL_MAX, False, False),
        (LEVEL_MAX, LEVEL_MIN, True, True),
        (LEVEL_MIN, LEVEL_MIN, True, False),
        (LEVEL_MIN, LEVEL_MIN - 1, False, False),
        (LEVEL_MAX, LEVEL_MIN - 1, False, True),
        (LEVEL_MIN, LEVEL_MIN - 1, True, True),
        (LEVEL_MIN, LEVEL_MIN - 2, False, True),
    ],
)
def test_a_node_below_the_level_of_the_cluster_is_outdated(
    hearing, cluster_level, supported, has_heard_all, is_outdated
):
    """A node of release 0.5.0 announces level 3 while one of its peers is down, and must be admitted all the same."""
    hearing.config = replace(hearing.config, level=cluster_level)
    new = acquainted_speaker(2, supported) if has_heard_all else HeartbeatPeer(N3, (N1, N2), boot=2, level=supported)
    hearing.receive(new, NodePhase.STARTING, for_ms=STEP_MS)
    assert not outdated_nodes(hearing.config, hearing.coordinator, hearing.now_ms)

    hearing.receive(new, NodePhase.ASKING, attempt=1, for_ms=STEP_MS)

    assert is_outdated == (N3 in outdated_nodes(hearing.config, hearing.coordinator, hearing.now_ms))


@pytest.mark.parametrize(("until_s", "admitted"), [(7_000, False), (73 * 365 * 86_400, True)])
def test_a_quarantine_set_by_a_wrong_clock_is_cleared(hearing: RegroupHarness, until_s: int, admitted: bool) -> None:
    """The coordinator's clock was decades ahead. A regular quarantine stays in force."""
    wall_ms = 1_800_000_000_000
    kept_out = replace(hearing.config.nodes[N3], up=False, quarantined_until_ms=wall_ms + until_s * 1_000)
    hearing.config = replace(hearing.config, nodes={**hearing.config.nodes, N3: kept_out})
    hearing.receive(speaker(2), NodePhase.ASKING, attempt=1, for_ms=STEP_MS)
    updates = admit(hearing.config, hearing.coordinator, node=N1, own=None, now_ms=hearing.now_ms, wall_ms=wall_ms)
    config = hearing.config
    for update in updates:
        request = RequestId(type(update).__name__)
        config = apply(config, Proposal(request=request, proposer=N1, at_ms=wall_ms, update=update)).config

    assert config.nodes[N3].up == admitted


def test_node_down_and_admission_of_the_same_boot_are_safe_in_either_order(hearing: RegroupHarness) -> None:
    """Whichever is applied first, the other is either correct or refused."""
    new = speaker(2)
    down = hearing.receive(new, NodePhase.STARTING, for_ms=LIMIT_MS + STEP_MS)[0]
    hearing.receive(new, NodePhase.ASKING, attempt=1, for_ms=STEP_MS)
    (up,) = admit(hearing.config, hearing.coordinator, node=N1, own=None, now_ms=hearing.now_ms, wall_ms=0)

    assert outcome(hearing.config, down, up) == ([None, None], True)
    assert outcome(hearing.config, up, down) == ([None, "stale"], True)


def outcome(config: Config, *updates: NodeDown | NodeUp) -> tuple[list[str | None], bool]:
    """Return each update's refusal code, and whether N3 is up at the end."""
    codes: list[str | None] = []
    config = replace(config)
    for number, update in enumerate(updates):
        proposal = Proposal(request=RequestId(f"r{number}"), proposer=N1, at_ms=0, update=update)
        applied = apply(config, proposal)
        config = applied.config
        codes.append(applied.refusal.code if applied.refusal else None)
    return codes, config.nodes[N3].up


def will(boot: int, incarnation: int) -> bytes:
    """Return the last will that N3's last monitor sends when the service of that boot has died."""
    return speaker(boot).native.compose_will(incarnation)


def test_a_last_will_ends_the_incarnation_at_once(hearing: RegroupHarness) -> None:
    """No silence is needed, even where fencing is required, because nothing is left to power off."""
    hearing.coordinator.receive(will(1, 4), hearing.now_ms)
    required = replace(hearing.config, fencing_required=True)
    for config in (hearing.config, required):
        (down,) = declare_down(
            config,
            hearing.coordinator,
            node=N1,
            failure_quorum=FailureQuorum(voters=config.voters),
            now_ms=hearing.now_ms,
        )
        assert (down.node, down.incarnation, down.stopped) == (N3, 4, False)
        assert "monitors have terminated all resources" in down.because


@pytest.mark.parametrize(("boot", "incarnation"), [(1, 3), (1, 5), (2, 4)])
def test_a_last_will_of_another_incarnation_is_ignored(hearing: RegroupHarness, boot: int, incarnation: int) -> None:
    """One from an earlier incarnation can arrive late, and one from a later boot before the log records that boot."""
    hearing.coordinator.receive(will(boot, incarnation), hearing.now_ms)
    assert (
        declare_down(
            hearing.config,
            hearing.coordinator,
            node=N1,
            failure_quorum=FailureQuorum(voters=hearing.config.voters),
            now_ms=hearing.now_ms,
        )
        == ()
    )


def test_a_new_boot_voids_the_last_will_of_the_old_one(hearing: RegroupHarness) -> None:
    """The returned node's current heartbeats count, even if the coordinator has not yet acted on the last will."""
    hearing.coordinator.receive(will(1, 4), hearing.now_ms)
    assert hearing.receive(speaker(2), NodePhase.ASKING, attempt=1, for_ms=STEP_MS) == []


def test_a_last_will_neither_ends_a_silence_nor_gives_a_lease(hearing: RegroupHarness) -> None:
    silent_ms = hearing.coordinator.silent_ms(N3, hearing.now_ms + 70)
    lease_until_ms = hearing.coordinator.lease_until_ms(N3)
    hearing.coordinator.receive(will(1, 4), hearing.now_ms + 50)
    assert hearing.coordinator.silent_ms(N3, hearing.now_ms + 70) == silent_ms == 70
    assert hearing.coordinator.lease_until_ms(N3) == lease_until_ms


@pytest.mark.parametrize(
    ("version_heard", "boot_admitted", "limit_ms"),
    [
        (3, 1, slowest_silence_ms(Quorum())),
        (4, 1, LAN.silence_ms()),
        # Another process of that node, seen only by others, may have started with the previous profile.
        (4, 2, slowest_silence_ms(Quorum())),
        (4, 0, slowest_silence_ms(Quorum())),
    ],
)
def test_a_node_that_may_use_a_slower_profile_gets_a_longer_timeout(
    hearing: RegroupHarness, version_heard: int, boot_admitted: int, limit_ms: int
) -> None:
    """The slowest profile applies unless the node's last heartbeat announced the current version."""
    beat = speaker(1)
    for _ in range(20):
        hearing.now_ms += STEP_MS
        data = beat.send(hearing.now_ms, voters_version=version_heard)
        hearing.coordinator.receive(data, hearing.now_ms)
    nodes = {node: replace(known, voter=node == N1) for node, known in hearing.config.nodes.items()}
    nodes[N3] = replace(nodes[N3], boot=boot_admitted)
    hearing.config = replace(hearing.config, nodes=nodes, voters_version=4, timing_version=4)
    heard_ms = hearing.now_ms

    def down(after_ms: int) -> bool:
        return bool(
            declare_down(
                hearing.config,
                hearing.coordinator,
                node=N1,
                failure_quorum=FailureQuorum(voters=hearing.config.voters),
                now_ms=heard_ms + after_ms,
            )
        )

    assert not down(limit_ms), "a node that has not let go by then only begins to fence itself"
    assert not down(limit_ms + SELF_FENCE_MS - 1)
    assert down(limit_ms + SELF_FENCE_MS)


def test_the_level_rises_only_when_every_node_supports_it(hearing: RegroupHarness) -> None:
    """A node that could not read the new level's entries would be lost."""

    def why() -> str:
        return level_blocker(hearing.config, hearing.coordinator, LEVEL_MAX, node=N1, now_ms=hearing.now_ms)

    hearing.config = replace(hearing.config, level=LEVEL_MIN)
    assert why() == "N2 is not up, so its release is unknown; start it or evict it first"
    hearing.config = replace(hearing.config, nodes={n: hearing.config.nodes[n] for n in (N1, N3)})
    hearing.receive(acquainted_speaker(2, LEVEL_MIN), NodePhase.MEMBER, for_ms=200)
    assert why() == f"N3 runs a release that supports only level {LEVEL_MIN}; upgrade it first"

    newer = acquainted_speaker(3, LEVEL_MAX)
    hearing.receive(newer, NodePhase.MEMBER, for_ms=200)
    assert why() == ""
    hearing.config = replace(hearing.config, level=LEVEL_MAX)
    assert why() == f"it is already {LEVEL_MAX}"
