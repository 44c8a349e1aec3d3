"""File share witness and dynamic votes: which nodes continue, which stop, and when."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from clussvc.model.ids import GroupId, NodeId
from clussvc.model.quorum import QuorumKind
from clussvc.model.settings import CLOUD
from clussvc.quorum.witness import AUDIT_MS
from clussvc.state.nodes.majority import votes_needed
from clussvc.state.updates import CreateGroup, SetClusterProperties, SetWitness
from tests.simulation.world import World


@pytest.fixture
def two() -> Iterator[World]:
    """Two nodes and a witness that may break a tie."""
    with World(nodes=2, seed=1, log="raft") as world:
        world.form()
        world.choose_witness()
        yield world


@pytest.fixture
def four() -> Iterator[World]:
    with World(nodes=4, seed=1, log="raft") as world:
        world.form()
        world.choose_witness()
        yield world


def leader_and_others(world: World) -> tuple[str, list[str]]:
    world.run_until(lambda: world.leader is not None)
    leader = world.leader
    assert leader is not None
    return f"n{leader}", [machine.name for machine in world.nodes.values() if machine.id != leader]


def group_on(world: World, name: str, node: str) -> GroupId:
    group = world.make_group(name, {"a": [], "b": ["a"]}, on=node)
    world.run_until(lambda: world.online_on(group) == node)
    return group


def create(world: World, name: str, *, on: str) -> None:
    """Create a group, as a change that is acknowledged."""
    assert world.do(CreateGroup(group=GroupId(f"g-{name}"), name=name), on=on) is None


def recover(world: World) -> None:
    world.heal()
    world.witness.clear_faults()
    world.start()
    world.settle()
    world.run_until(lambda: world.config.voters == frozenset(world.nodes) and world.config.witness_open)


@pytest.mark.parametrize("victim_leads", [True, False])
def test_either_of_two_nodes_may_fail(two: World, victim_leads: bool) -> None:
    """The survivor keeps its groups running and takes over the rest. Redundancy returns with the other node."""
    leader, others = leader_and_others(two)
    victim, left = (leader, others[0]) if victim_leads else (others[0], leader)
    lost, kept = group_on(two, "lost", victim), group_on(two, "kept", left)
    epoch = two.config.groups[kept].epoch
    two.crash(victim)
    two.run_until(lambda: two.online_on(lost) == left, limit_ms=4_000)

    assert two.config.groups[kept].epoch == epoch
    assert two.online_on(kept) == left
    create(two, "alone", on=left)
    recover(two)
    create(two, "again", on=victim)


def test_witness_picks_one_side_of_a_two_node_partition(two: World) -> None:
    """Both nodes reach the share. Exactly one continues, and the checker verifies that the other released first."""
    group = group_on(two, "sql", "n1")
    two.partition({"n1"}, {"n2"})
    two.run_until(lambda: len(two.members()) == 1 and len(two.config.voters) == 1, limit_ms=5_000)
    left = next(iter(two.members()))
    two.run_until(lambda: two.online_on(group) == left, limit_ms=5_000)
    two.run_for(5_000)

    assert two.members() == {left}
    recover(two)


def test_node_with_a_dropped_vote_cannot_continue_alone(two: World) -> None:
    """The node may be missing acknowledged changes, so only the other node can restart the cluster."""
    leader, (other,) = leader_and_others(two)
    two.crash(other)
    two.run_until(lambda: len(two.config.voters) == 1)
    create(two, "meanwhile", on=leader)
    two.crash(leader)
    two.start(other)
    two.run_for(15_000)
    assert two.members() == set()

    two.start(leader)
    two.settle()
    assert two.config.group_named("meanwhile") is not None


def test_witness_loss_is_harmless_while_both_nodes_are_up(two: World) -> None:
    """If a node then fails too, no decision is possible and nothing runs until the share is back."""
    group = group_on(two, "sql", "n1")
    epoch = two.config.groups[group].epoch
    two.witness.cut_off |= set(two.nodes)
    two.run_for(5_000)
    assert (two.online_on(group), two.config.groups[group].epoch) == ("n1", epoch)

    two.crash("n2")
    two.run_until(lambda: not two.members(), limit_ms=3_000)
    two.run_for(5_000)
    assert two.running_on(group) == set()
    two.witness.clear_faults()
    two.run_until(lambda: two.online_on(group) == "n1", limit_ms=10_000)


def test_side_that_reaches_the_witness_wins(two: World) -> None:
    """The leader cannot reach the share, so the other node continues."""
    leader, (other,) = leader_and_others(two)
    two.witness.cut_off.add(two.node(leader).id)
    two.partition({leader}, {other})
    two.run_until(lambda: two.members() == {other} and len(two.config.voters) == 1, limit_ms=10_000)
    recover(two)


def test_late_witness_answer_is_safe(two: World) -> None:
    """The share stalls for longer than a lease. Everything stops, and resumes when it answers."""
    group = group_on(two, "sql", "n1")
    for node in two.nodes:
        two.witness.stalled_until_us[node] = two.scheduler.now_us + 4_000_000
    two.partition({"n1"}, {"n2"})
    two.run_until(lambda: not two.members(), limit_ms=3_000)
    two.run_until(lambda: len(two.members()) == 1, limit_ms=10_000)
    recover(two)
    two.run_until(lambda: two.online_on(group) is not None)


def test_node_that_starts_alone_waits_for_its_peer_before_using_the_witness(two: World) -> None:
    """Both nodes were off. The one that starts queries the witness only after the other had time to appear."""
    for number in range(4):
        # A machine that loses power may forget its newest entries until it has a leader again.
        create(two, f"before-{number}", on="n1")
    two.crash("n1", "n2")
    asked = two.witness.asked
    two.start("n1")
    two.run_for(2_500)
    assert two.witness.asked == asked
    two.run_until(lambda: two.members() == {"n1"}, limit_ms=10_000)
    create(two, "alone", on="n1")
    recover(two)


def test_witness_is_only_audited_while_all_nodes_are_up(two: World) -> None:
    asked = two.witness.asked
    for number in range(20):
        create(two, f"busy-{number}", on="n1")
    two.run_for(2 * AUDIT_MS)

    assert two.witness.asked <= asked + 3
    assert not two.witness.decisions


def test_witness_decides_an_even_partition_of_four_nodes(four: World) -> None:
    """One half continues with two of the three remaining votes. It stops when a third node fails."""
    leader, others = leader_and_others(four)
    half = {leader, others[0]}
    group = group_on(four, "sql", others[1])
    four.partition(half, set(others[1:]))
    four.run_until(lambda: len(four.config.voters) == 3 and len(four.members()) == 2, limit_ms=5_000)
    left = four.members()
    assert left in (half, set(others[1:]))
    four.run_until(lambda: four.online_on(group) in left, limit_ms=5_000)
    create(four, "by-half", on=min(left))
    four.crash(max(left))
    four.run_until(lambda: not four.members(), limit_ms=5_000)
    recover(four)
    assert four.config.group_named("by-half") is not None


def test_a_witness_is_removed_and_another_one_chosen(four: World) -> None:
    assert four.do(SetWitness(path="", token="")) is None
    four.run_for(3_000)
    assert not four.config.witness.configured
    assert four.do(SetWitness(path="/other", token="1" * 16)) is None
    four.run_until(lambda: four.config.witness_open)
    four.partition({"n1", "n2"}, {"n3", "n4"})
    four.run_until(lambda: len(four.config.voters) == 3 and len(four.members()) == 2, limit_ms=5_000)
    recover(four)


@pytest.mark.parametrize("nodes", [1, 2, 4, 5])
def test_a_majority_node_set_survives_the_loss_of_any_minority_and_no_more(nodes: int) -> None:
    """Without a tie-breaker, half of the nodes is not enough."""
    with World(nodes=nodes, seed=nodes, log="raft") as world:
        world.form()
        assert world.config.quorum.kind is QuorumKind.MAJORITY
        create(world, "first", on="n1")
        order = [f"n{number}" for number in range(nodes, 0, -1)]
        spared = nodes - votes_needed(nodes)
        if spared:
            world.crash(*order[:spared])
            world.run_until(lambda: world.members() == set(order[spared:]), limit_ms=20_000)
            create(world, "by-the-rest", on="n1")
        if nodes > 1:
            world.crash(order[spared])
            world.run_until(lambda: not world.members(), limit_ms=20_000)
        world.start()
        world.settle()
        create(world, "last", on="n1")


@pytest.mark.parametrize("nodes", [2, 6])
def test_an_even_number_with_a_witness_survives_the_loss_of_half(nodes: int) -> None:
    with World(nodes=nodes, seed=nodes, log="raft") as world:
        world.form()
        world.choose_witness()
        world.crash(*(f"n{number}" for number in range(nodes, nodes // 2, -1)))
        world.run_until(lambda: len(world.config.voters) == nodes - 1, limit_ms=10_000)
        create(world, "by-half", on="n1")
        recover(world)


# --- dynamic votes -----------------------------------------------------------------------------------------------


@pytest.fixture
def five() -> Iterator[World]:
    """Five nodes with dynamic votes."""
    with World(nodes=5, seed=1, log="raft") as world:
        world.form()
        assert world.do(SetClusterProperties(common={"DynamicVotes": 1})) is None
        yield world


def voting(world: World) -> set[str]:
    return {f"n{node}" for node in world.config.voters}


@pytest.mark.parametrize("how", ["stop", "crash"])
def test_dynamic_votes_let_five_nodes_shrink_to_one(five: World, how: str) -> None:
    """The nodes stop or crash one at a time, each after the votes have been adjusted for the previous one."""
    group = five.make_group("sql", {"a": [], "b": ["a"]})
    create(five, "kept", on="n1")
    up = {machine.name for machine in five.nodes.values()}
    while len(up) > 1:
        # Of the last two nodes, the voter survives the other's failure. If it stops cleanly, it passes its vote on.
        leaves = min(up) if how == "stop" else max(up - voting(five) or up)
        if how == "stop":
            five.stop_service(leaves)
            five.run_until(lambda leaves=leaves: not five.node(leaves).alive)  # type: ignore[misc]
        else:
            five.crash(leaves)
        up.discard(leaves)
        wanted = len(up) if len(up) % 2 else len(up) - 1
        five.run_until(
            lambda up=up, wanted=wanted: voting(five) <= up and len(voting(five)) == wanted,  # type: ignore[misc]
            what=f"{wanted} votes",
        )
        five.run_for(1_500)
        create(five, f"with-{len(up)}", on=min(up))
    (last,) = up
    five.run_until(lambda: five.online_on(group) == last)
    assert five.members() == {last}

    five.start()
    five.settle()
    five.run_until(lambda: voting(five) == {f"n{number}" for number in range(1, 6)})
    assert {f"with-{count}" for count in range(1, 5)} <= {each.name for each in five.config.groups.values()}


def test_last_non_voter_stops_when_the_last_voter_fails(five: World) -> None:
    """Dynamic votes cannot prevent this without a witness."""
    for leaves in ("n5", "n4", "n3"):
        five.crash(leaves)
        five.run_for(4_000)
    assert voting(five) == {"n1"}
    five.crash("n1")
    five.run_for(5_000)
    assert five.members() == set()
    five.start("n1")
    five.run_until(lambda: five.members() == {"n1", "n2"})


def test_with_a_witness_the_last_two_may_lose_either(five: World) -> None:
    assert five.do(SetWitness(path="/witness", token="0" * 16)) is None
    for leaves in ("n5", "n4", "n3"):
        five.crash(leaves)
        five.run_for(4_000)
    five.run_until(lambda: voting(five) == {"n1", "n2"} and five.config.witness_open)
    five.crash("n1")
    five.run_until(lambda: voting(five) == {"n2"} and five.members() == {"n2"}, limit_ms=5_000)
    create(five, "alone", on="n2")
    five.start()
    five.settle()
    five.run_until(lambda: len(voting(five)) == 5)
    assert five.config.nodes[NodeId(1)].voter


@pytest.mark.parametrize("pause_ms", [4_000, 40_000])
@pytest.mark.parametrize("victim", ["n1", "n2"])
def test_witness_reopens_after_a_pause_in_the_middle_of_a_change_of_votes(victim: str, pause_ms: int) -> None:
    """A stall far shorter than the lease costs a vote. The second fault comes when the vote has just been returned."""
    with World(nodes=2, seed=1, log="raft", timing=CLOUD) as world:
        world.form()
        world.choose_witness()
        world.freeze("n2")
        world.run_until(lambda: len(world.config.voters) == 1)
        world.thaw("n2")
        world.run_until(lambda: len(world.config.voters) == 2)
        assert not world.config.witness_open

        world.suspend(victim)
        world.run_for(pause_ms)
        world.resume(victim)

        world.run_until(lambda: world.config.witness_open and len(world.members()) == 2)
