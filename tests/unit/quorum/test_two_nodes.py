"""Two nodes: what opens and closes the fencing tie-breaker in the log, the warnings, and the advice for a survivor."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.admin.checks.quorum.tie_fencing import survivor_refusal
from clussvc.admin.views import dto
from clussvc.diagnostics.rules.two_nodes import tie_cause, tie_warnings
from clussvc.groups.reporting.what_if import quorum_outlook
from clussvc.model.config import Config
from clussvc.model.facts.nodes.fencing import TieUnbroken
from clussvc.model.ids import ClusterId, FenceDeviceId, NodeId, RequestId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.objects.nodes import Node
from clussvc.model.quorum import QuorumKind
from clussvc.model.states import NodePhase
from clussvc.model.view import LiveView, PeerView
from clussvc.model.voting.witness import Witness
from clussvc.state.apply.entry import apply
from clussvc.state.updates import NodeUp, OpenWitness, Proposal, SetClusterProperties, SetQuorum, Update
from tests.unit.groups.samples import BUILT_IN_TYPES

N1, N2, N3 = NodeId(1), NodeId(2), NodeId(3)


def node(number: NodeId) -> Node:
    return Node(id=number, name=f"NODE{number}", addresses=(), port=1, up=True, voter=True, incarnation=1, boot=1)


def devices(*nodes: NodeId) -> dict[FenceDeviceId, FenceDevice]:
    found = (FenceDevice(id=FenceDeviceId(f"d{each}"), name=f"D{each}", node=each, agent="x") for each in nodes)
    return {each.id: each for each in found}


PLAIN = Config(
    cluster=ClusterId("c"),
    name="C",
    types=BUILT_IN_TYPES,
    level=LEVEL_MAX,
    voters_version=2,
    nodes={N1: node(N1), N2: node(N2)},
)
OPEN = replace(PLAIN, fencing_tie_breaker=True, fence_devices=devices(N1, N2), witness=Witness(opened=2))
THREE = replace(OPEN, nodes={**OPEN.nodes, N3: replace(node(N3), voter=False)}, witness=Witness())
ALONE = LiveView(
    node=N1,
    phase=NodePhase.ASKING,
    incarnation=1,
    holds_quorum=False,
    quorum_lease_ms=0,
    votes_held=1,
    votes_needed=2,
    coordinator=None,
    index=1,
    peers={N2: PeerView(silent_ms=5_000, lease_ms=0)},
)


def after(config: Config, *updates: Update) -> Config:
    for update in updates:
        request = RequestId(f"r{len(config.recent)}")
        config = apply(config, Proposal(request=request, proposer=N1, at_ms=1, update=update)).config
    return config


@pytest.mark.parametrize(("boot", "stays_open"), [(1, True), (2, False)])
def test_only_the_admission_of_a_new_process_closes_it(boot: int, stays_open: bool) -> None:
    admitted = after(OPEN, NodeUp(node=N2, incarnation=1, boot=boot, attempt=1, because="x"))

    assert (admitted.nodes[N2].incarnation, admitted.witness_open) == (2, stays_open)


def test_turning_it_off_and_on_needs_a_new_opening() -> None:
    again = after(OPEN, *(SetClusterProperties(common={"FencingTieBreaker": value}) for value in (0, 1)))

    assert again.fencing_tie_breaker
    assert not again.witness_open
    assert after(again, OpenWitness(voters_version=again.voters_version)).witness_open


def test_it_is_not_opened_for_two_voters_among_three_nodes() -> None:
    assert not after(THREE, OpenWitness(voters_version=2)).witness_open


def test_the_quorum_cannot_change_while_it_is_on() -> None:
    (refusal,) = after(OPEN, SetQuorum(kind=QuorumKind.DISK)).recent.values()

    assert refusal is not None
    assert "FencingTieBreaker=0" in refusal.message


@pytest.mark.parametrize(
    ("config", "expected"),
    [
        (PLAIN, ["two votes and no tie-breaker"]),
        (replace(PLAIN, witness=Witness(path="/w")), []),
        (OPEN, []),
        (replace(OPEN, fence_devices=devices(N1)), ["NODE2 has no enabled fence device"]),
        (replace(OPEN, witness=Witness(path="/w")), ["the witness breaks ties"]),
        (THREE, ["exactly two nodes", "two votes and no tie-breaker"]),
    ],
)
def test_warnings(config: Config, expected: list[str]) -> None:
    assert all(part in warning for part, warning in zip(expected, tie_warnings(config), strict=True))


@pytest.mark.parametrize("can_be_fenced", [True, False])
def test_a_simulated_crash_is_survived_only_with_a_device(can_be_fenced: bool) -> None:
    crashed = replace(OPEN, nodes={N1: node(N1), N2: replace(node(N2), up=False)})

    assert quorum_outlook(crashed if can_be_fenced else replace(crashed, fence_devices=devices(N1)))[0] == can_be_fenced


@pytest.mark.parametrize("confirming", [True, False])
@pytest.mark.parametrize("config", [PLAIN, OPEN])
def test_a_survivor_that_cannot_break_the_tie_is_told_to_force_quorum(config: Config, confirming: bool) -> None:
    refusal = survivor_refusal(config, ALONE, node(N2), confirming=confirming)

    assert refusal is not None
    assert (refusal.code, refusal.status) == ("no-quorum", 5050)
    assert refusal.message.endswith("cluster node start NODE1 --force-quorum NODE1 --force")


def test_in_a_tie_confirmdown_is_allowed_and_fence_names_it() -> None:
    view = replace(ALONE, tie="NODE2 is unreachable and will be fenced in 3 s")
    refusal = survivor_refusal(OPEN, view, node(N2), confirming=False)

    assert survivor_refusal(OPEN, view, node(N2), confirming=True) is None
    assert refusal is not None
    assert refusal.message.endswith("cluster node confirm-down NODE2 --force")


def test_fencing_is_offered_as_the_tie_breaker_only_if_both_nodes_have_a_device() -> None:
    assert "FencingTieBreaker=1" in tie_warnings(replace(PLAIN, fence_devices=devices(N1, N2)))[0]
    assert "FencingTieBreaker=1" not in tie_warnings(replace(PLAIN, fence_devices=devices(N1)))[0]


@pytest.mark.parametrize(
    ("config", "state"),
    [
        (OPEN, "breaks a tie"),
        (replace(OPEN, fence_devices=devices(N1)), "lacks a usable fence device for NODE2"),
        (replace(OPEN, witness=Witness()), "waits until both nodes are up and have a vote"),
        (THREE, "not in use"),
    ],
)
def test_the_state_of_fencing(config: Config, state: str) -> None:
    assert state == dto.quorum_of(config, ALONE, {})["fencing_tie_breaker"]


def test_the_cause_of_a_tie_leaves_out_the_remedy() -> None:
    view = replace(ALONE, tie=TieUnbroken(peer="NODE2", cause="NODE2 could not be fenced: D2 failed"))

    assert "NODE2 could not be fenced: D2 failed" == tie_cause(view)


def test_the_range_of_the_delay_has_its_unit() -> None:
    (refusal,) = after(OPEN, SetClusterProperties(common={"FencingTieDelay": 10_000})).recent.values()

    assert refusal is not None
    assert "0..600 seconds" in refusal.message
