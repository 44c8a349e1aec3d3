"""The availability guarantee under chosen lasting faults, and a mutation for each rule that it rests on."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

import pytest

from clussvc.core import coordination
from clussvc.core import links as links_module
from clussvc.core.health import HealthSupervisor
from clussvc.core.links import LinkSupervisor
from clussvc.core.resources import LocalResources
from clussvc.model.settings import auto_timing
from clussvc.model.states import NodePhase
from clussvc.quorum.disk.owner import DiskOwner
from clussvc.quorum.membership import regroup
from clussvc.quorum.membership.heartbeat import HeartbeatTable
from clussvc.quorum.membership.links.matrix import LinkMatrix
from clussvc.quorum.membership.links.working_set import FailingConnections, Probation
from clussvc.state.updates import RemovePossibleOwner
from tests.simulation.availability.cases import Case, both_ways, enumerated, patterns
from tests.simulation.availability.check import run_case
from tests.simulation.checker import Violation
from tests.simulation.components.administrator import Administrator, create_fence_device, require_fencing
from tests.simulation.components.network import Network
from tests.simulation.mutations.base import broken_by
from tests.simulation.world import World

NO_HUB = Case(nodes=5, cut=both_ways((1, 2), (3, 4), (4, 5)))
SHRINKING_VOTES = Case(nodes=4, quorum="dynamic", seed=169, cut=((1, 2), (1, 3), (2, 1), (2, 4), (4, 2)))


def endure(case):
    outcome = run_case(case)
    if outcome.rule:
        raise Violation(outcome.rule, outcome.what)
    assert outcome.outage_ms is not None


def links_fail_while_the_log_members_lag():
    """Slow retries keep a change of the log's members pending for long enough to meet the fault."""
    with broken_by((coordination, "QUICK_CHANGE_PAUSE_MS", 500))():
        endure(Case(nodes=4, quorum="dynamic", seed=199, cut=((1, 2), (1, 3), (2, 4), (4, 1), (4, 3))))


def serving_follower(world):
    world.form()
    group = world.make_group("web", {"app": []}, on="n2")
    world.run_until(lambda: world.online_on(group) == "n2")
    assert world.leader == 1
    return group


def deafen(world):
    world.cut_one_way("n1", "n2")
    world.cut_one_way("n3", "n2")


def deaf_owner_is_replaced_as_fast_as_a_dead_one_and_not_fenced():
    with World(nodes=3, seed=1, log="raft") as world:
        group, administrator = serving_follower(world), Administrator(world)
        administrator.run(create_fence_device("pdu", 2))
        administrator.run(require_fencing(1))
        world.run_until(lambda: not administrator.under_way)
        deafen(world)
        world.run_until(lambda: world.online_on(group) in ("n1", "n3"), limit_ms=2 * world.timing.down_after_ms())
        world.run_for(8_000)
        assert world.node("n2").alive
        assert "heartbeats from n1 and n3 to n2 are lost" in world.config.nodes[2].down_because


def flapping_node_stays_out():
    with World(nodes=3, seed=1, log="raft") as world:
        serving_follower(world)
        for _ in range(6):
            deafen(world)
            world.run_for(1_800)
            world.heal()
            world.run_for(2_000)
        assert world.config.nodes[2].incarnation <= 3
        world.settle(limit_ms=5_000)


def nothing_is_stopped_that_nobody_could_take_over():
    with World(nodes=3, seed=1, log="raft") as world:
        group = serving_follower(world)
        for machine in world.nodes.values():
            machine.disk.full = True
        world.run_for(2_000)
        world.partition({"n1"}, {"n2"})
        for _ in range(80):
            world.run_for(100)
            assert (world.running_on(group), world.node("n2").core.phase) == ({"n2"}, NodePhase.MEMBER)


def votes_shrink_under_a_running_member():
    """Safety must not rest on the link matrix, so the checks that would delay these changes are removed."""
    unchecked = (
        (LinkSupervisor, "allows_vote_change", lambda *_: True),
        (regroup, "all_use_current_voters", lambda *_, **__: True),
    )
    with broken_by(*unchecked)():
        outcome = run_case(replace(SHRINKING_VOTES, seed=170))
    assert outcome.rule not in ("R1", "R2", "R3", "one owner"), outcome.what


def sole_possible_owner_serves_until_another_of_its_groups_must_move(full_disk=False):
    with World(nodes=3, seed=1, log="raft") as world:
        pinned, movable = serving_follower(world), world.make_group("other", {"app": []}, on="n2")
        for node in (1, 3):
            assert world.do(RemovePossibleOwner(resource=world.resource("web app"), node=node)) is None
        world.run_until(lambda: world.online_on(movable) == "n2")
        world.node("n2").disk.full = full_disk
        world.close_port("n2", to=not full_disk, by=not full_disk)
        world.run_for(15_000)
        assert world.running_on(pinned) == {"n2"}
        world.fail_resource("other app")
        world.run_until(lambda: world.online_on(movable) in ("n1", "n3"), limit_ms=10_000)


def primary_whose_commits_wait_withdraws_early():
    with World(nodes=3, seed=1, log="raft") as world:
        group = serving_follower(world)
        world.close_port("n2", to=True, by=True)
        with broken_by((LocalResources, "awaits_sync_set", True))():
            world.run_until(lambda: world.online_on(group) in ("n1", "n3"), limit_ms=3_000)


def withdrawal_counts_although_its_fault_has_ended():
    with World(nodes=3, seed=1, log="raft", timing=auto_timing(2_000)) as world:
        group = serving_follower(world)
        world.close_port("n2", to=True, by=True)
        too_brief_to_exclude = (links_module.CutOffNodes, "overdue", lambda *_: set())
        lost_proposal = (HealthSupervisor, "propose_withdrawal", lambda *_: None)
        with broken_by(too_brief_to_exclude, lost_proposal)():
            with broken_by((regroup, "has_released", lambda *_: False))():  # The first heartbeats are lost too.
                world.run_until(lambda: world.node("n2").core.phase is NodePhase.ASKING)
                world.open_ports()
                world.run_for(1_500)
                assert world.config.nodes[2].up
            world.run_until(lambda: world.online_on(group), limit_ms=1_000)


def suspend_owner_whose_connections_deliver_nothing(world):
    """Under packet loss a connection can work too briefly to deliver anything, yet too often to count as failed."""
    network, send = world.network, world.network.send
    network.send = lambda sender, receiver, frame: None if receiver == 2 else send(sender, receiver, frame)
    network.cut_datagrams = {(1, 2), (3, 2)}
    world.run_until(lambda: world.node("n2").core.phase is not NodePhase.MEMBER)
    network.cut_datagrams = set()
    world.run_until(lambda: world.config.nodes[2].incarnation == 2)


def lose_heartbeats_of_the_owner(world, loss):
    datagram = world.network.datagram

    def lossy(sender, receiver, *rest):
        if 2 not in (sender, receiver) or world.random.random() >= loss:
            datagram(sender, receiver, *rest)

    world.network.datagram = lossy


def owner_that_cannot_read_its_admission_is_replaced(seed=1, loss=0.0):
    with World(nodes=3, seed=seed, log="raft") as world:
        group = serving_follower(world)
        suspend_owner_whose_connections_deliver_nothing(world)
        assert world.config.groups[group].owner == 2
        lose_heartbeats_of_the_owner(world, loss)
        world.run_until(lambda: world.online_on(group) in ("n1", "n3"), limit_ms=8_000)


def slow_reader_keeps_a_group_that_nobody_else_can_take():
    with World(nodes=3, seed=1, log="raft") as world:
        serving_follower(world)
        for node in (1, 3):
            assert world.do(RemovePossibleOwner(resource=world.resource("web app"), node=node)) is None
        suspend_owner_whose_connections_deliver_nothing(world)
        world.run_for(8_000)
        assert world.config.nodes[2].up


_coordinate = LinkSupervisor.coordinate
_hand_over = LinkSupervisor._hand_over


def _deny_regardless(links, config, **arguments):
    _coordinate(links, config, **arguments)
    links._denied = links.excluded.keys()
    links.notes = links._write_notes(config)


def _trust_the_disk_lease(_owner):
    yield from ()
    return True


MUTATIONS = {
    "a resumed owner of the quorum disk trusts its clock": (
        (DiskOwner, "_still_owns", _trust_the_disk_lease),
        partial(endure, Case(nodes=5, quorum="disk-leases", profile="vm", seed=387, no_udp=((5, 3),), paused=(1,))),
    ),
    "no handover": (
        (LinkSupervisor, "_hand_over", lambda *_: False),
        partial(endure, Case(nodes=3, cut=both_ways((1, 2)))),
    ),
    "coordinator without a lease stays": (
        (LinkSupervisor, "_hand_over", lambda links, config, quorum: quorum and _hand_over(links, config, quorum)),
        partial(endure, Case(nodes=3, no_udp=((2, 1), (3, 1)))),
    ),
    "only the coordinator withholds": (
        (LinkSupervisor, "_denied_by_coordinator", lambda links, config: links._denied),
        partial(endure, NO_HUB),
    ),
    "excluded counts as released": ((regroup, "has_released", lambda *_: True), partial(endure, NO_HUB)),
    "own report ignored": (
        (regroup, "has_released", lambda *_: False),
        deaf_owner_is_replaced_as_fast_as_a_dead_one_and_not_fenced,
    ),
    "indispensable node excluded": (
        (links_module, "is_indispensable", lambda *_: False),
        sole_possible_owner_serves_until_another_of_its_groups_must_move,
    ),
    "waiting commits are not urgent": (
        (LinkSupervisor, "is_outside_every_quorum", False),
        primary_whose_commits_wait_withdraws_early,
    ),
    "a withdrawal is announced only while its fault lasts": (
        (HealthSupervisor, "announced_fault", HealthSupervisor.fault),
        withdrawal_counts_although_its_fault_has_ended,
    ),
    "an unread admission holds groups": (
        (links_module, "holds_movable_group", lambda *_: False),
        owner_that_cannot_read_its_admission_is_replaced,
    ),
    "a slow reader is excluded for nothing": (
        (links_module, "holds_movable_group", lambda *_: True),
        slow_reader_keeps_a_group_that_nobody_else_can_take,
    ),
    "no probation": ((Probation, "waiting", lambda *_: set()), flapping_node_stays_out),
    "excluded without a successor": (
        (LinkSupervisor, "coordinate", _deny_regardless),
        nothing_is_stopped_that_nobody_could_take_over,
    ),
    "ended incarnation keeps its lease": (
        (LinkSupervisor, "read_notes", lambda *_: None),
        partial(endure, Case(nodes=3, profile="vm", paused=(2,))),
    ),
    "deaf owner keeps the quorum disk": (
        (LinkMatrix, "is_one_way", lambda *_: False),
        partial(endure, Case(nodes=3, quorum="disk-leases", cut=((2, 1), (3, 1)))),
    ),
    "connections cause no tie": (
        (LinkSupervisor, "_find_stranded", lambda *_: frozenset()),
        partial(endure, Case(nodes=2, quorum="witness", no_tcp=both_ways((1, 2)))),
    ),
    "silence counts across changes of votes": (
        (HeartbeatTable, "record_vote_change", lambda *_: None),
        votes_shrink_under_a_running_member,
    ),
    "a vote is dropped that a member needs": (
        (LinkSupervisor, "allows_vote_change", lambda *_: True),
        partial(endure, replace(SHRINKING_VOTES, staying=(4,))),
    ),
    "the log comes to depend on a failed link": (
        (LinkSupervisor, "allows_log_members", lambda *_: True),
        links_fail_while_the_log_members_lag,
    ),
    "large packets are not tried again": (
        (Network, "send_padding", lambda *_: None),
        partial(endure, Case(nodes=3, no_large=((2, 1), (2, 3)))),
    ),
    "a new connection counts as recovery": (
        (FailingConnections, "update", lambda connections, errors, *_: errors),
        partial(endure, Case(nodes=3, no_large=((2, 1), (2, 3)))),
    ),
}


@pytest.mark.parametrize("name", MUTATIONS)
def test_the_scenario_passes_only_without_its_mutation(name):
    change, scenario = MUTATIONS[name]
    scenario()
    with broken_by(change)(), pytest.raises(AssertionError):
        scenario()


@pytest.mark.parametrize("case", [case for case in enumerated(3) if case.quorum == "majority"], ids=str)
def test_every_link_pattern_of_three_nodes(case):
    outcome = run_case(case)

    assert not outcome.rule, outcome.what
    assert (outcome.outage_ms is not None) == (len({frozenset(direction) for direction in case.cut}) < 3)


def test_an_owner_of_the_quorum_disk_that_can_neither_write_nor_connect_is_replaced():
    endure(Case(nodes=3, quorum="disk-leases", no_tcp=both_ways((1, 2), (1, 3)), full_disks=(1,)))


@pytest.mark.parametrize("slow_disks", [(3,), (2, 3), (1, 2, 3)])
@pytest.mark.parametrize("no_udp", [both_ways((1, 2)), ((2, 1), (3, 1))])
def test_the_role_of_coordinator_does_not_circle_among_slow_disks(no_udp, slow_disks):
    endure(Case(nodes=3, no_udp=no_udp, slow_disks=slow_disks))


@pytest.mark.parametrize(
    "cut", [((1, 2), (1, 3), (1, 4), (2, 3), (3, 2), (4, 2)), ((1, 2), (2, 1), (3, 1), (3, 2), (4, 1), (4, 2))]
)
def test_the_quorum_disk_does_not_circle_among_nodes_that_cannot_serve(cut):
    endure(Case(nodes=4, quorum="disk-leases", cut=cut))


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_lost_heartbeats_do_not_prolong_the_wait_for_an_owner_that_cannot_rejoin(seed):
    owner_that_cannot_read_its_admission_is_replaced(seed, loss=0.3)


def test_a_full_disk_stops_no_group_that_could_run_nowhere_else():
    sole_possible_owner_serves_until_another_of_its_groups_must_move(full_disk=True)


def test_the_patterns_are_all_graphs_with_one_distinguished_node():
    """These are the known numbers of rooted directed and undirected graphs, without the one that has no cut."""
    assert [len(patterns(nodes, two_way=nodes == 5)) + 1 for nodes in (2, 3, 4, 5)] == [4, 36, 752, 90]
