"""Short scripted scenarios for the cluster's guarantees, with real NodeCores on a virtual clock.

The seed determines the order of messages, the phase of every timer, and how long starts and stops take. One seed is
enough here, because the random scenarios cover what more seeds would find.
"""

from __future__ import annotations

import pytest

from clussvc.model.facts.nodes.down import HeartbeatTimeout
from clussvc.model.ids import GroupId, NetworkId, NodeId, ResourceId
from clussvc.model.settings import WAN
from clussvc.model.states import MoveCause, NodePhase, NodeState, ResourceState
from clussvc.state.nodes.connectivity import interface_states
from clussvc.state.updates import (
    ConfirmNodeDown,
    CreateResource,
    DeleteResource,
    EvictNode,
    MoveGroup,
    MoveResource,
    OfflineGroup,
    OnlineGroup,
    OnlineResource,
    PauseNode,
    ResumeNode,
    SetGroupProperties,
    SetNetworkProperties,
    SetPreferredOwners,
    SetResourceProperties,
    StopNode,
)
from tests.simulation.components.administrator import create_fence_device, require_fencing
from tests.simulation.world import FenceAgent, World, new_resource

pytestmark = pytest.mark.suite("unit")


@pytest.fixture
def world() -> World:
    """Three nodes that have just become members."""
    world = World(nodes=3, seed=1)
    world.start()
    world.settle()
    world.run_until(lambda: len(world.config.voters) == 3)
    return world


def sql(world: World, *, on: str = "n1") -> GroupId:
    """Create a group with a disk, an address and an application that depends on both, and bring it online on a node."""
    group = world.make_group("sql", {"disk": [], "ip": [], "app": ["disk", "ip"]}, on=on)
    world.run_until(lambda: world.online_on(group) is not None)
    if world.online_on(group) != on:
        move = MoveGroup(group=group, to=world.node(on).id, cause=MoveCause.ADMIN, because="test scenario")
        assert world.do(move) is None
        world.run_until(lambda: world.online_on(group) == on)
    return group


def test_a_cluster_forms_and_brings_a_group_online_in_order(world: World) -> None:
    """The application starts after the disk and the address, which start together."""
    group = sql(world)
    states = [world.config.resources[ResourceId(f"sql-{name}")].state for name in ("disk", "ip", "app")]

    assert states == [ResourceState.ONLINE] * 3
    assert world.running_on(group) == {"n1"}


def test_group_of_a_dead_node_fails_over(world: World) -> None:
    """The majority declares the node down after the lease and the release budget, and another node takes the group."""
    group = sql(world)
    world.crash("n1")
    world.run_until(lambda: world.online_on(group) in {"n2", "n3"}, limit_ms=5_000)

    assert world.config.nodes[NodeId(1)].state is NodeState.DOWN
    assert "n1" in world.config.groups[group].placed_because


def test_isolated_owner_releases_before_the_others_take_over(world: World) -> None:
    """The checker would detect an overlap between the isolated node and the new owner."""
    group = sql(world)
    world.partition({"n1"}, {"n2", "n3"})
    world.run_until(lambda: world.online_on(group) in {"n2", "n3"}, limit_ms=5_000)

    core = world.node("n1").core
    assert core is not None
    assert core.phase in (NodePhase.RELEASING, NodePhase.ASKING)
    world.heal()
    world.settle(limit_ms=10_000)
    assert world.running_on(group) <= {"n2", "n3"}


def test_nothing_runs_without_a_majority(world: World) -> None:
    """When all three nodes are isolated, each releases its groups and none takes any."""
    group = sql(world)
    world.partition({"n1"}, {"n2"}, {"n3"})
    world.run_for(5_000)
    assert world.running_on(group) == set()

    world.heal()
    world.run_until(lambda: world.online_on(group) is not None, limit_ms=20_000)


def test_a_short_interruption_moves_nothing(world: World) -> None:
    """The interruption is shorter than a lease."""
    group = sql(world)
    epoch = world.config.groups[group].epoch
    world.partition({"n1"}, {"n2", "n3"})
    world.run_for(150)
    world.heal()
    world.run_for(3_000)

    assert world.online_on(group) == "n1"
    assert world.config.groups[group].epoch == epoch


def test_an_interruption_longer_than_the_lease_ends_the_incarnation(world: World) -> None:
    """The node releases its group and is readmitted. The group comes online on some node with a higher epoch."""
    group = sql(world)
    before = world.config.groups[group].epoch
    world.partition({"n1"}, {"n2", "n3"})
    world.run_for(700)
    world.heal()
    world.run_until(lambda: world.online_on(group) is not None and world.members() == {"n1", "n2", "n3"})

    assert world.config.groups[group].epoch > before


def test_one_cut_link_of_three_moves_nothing(world: World) -> None:
    """Both ends of the link still reach the third node, so both keep their majority."""
    group = sql(world)
    leader = f"n{world.leader}"
    others = [name for name in ("n1", "n2", "n3") if name != leader]
    world.partition({others[0]}, {others[1]})
    world.run_for(10_000)

    assert world.online_on(group) == "n1"


def test_deadman_terminates_the_resources_of_a_frozen_service(world: World) -> None:
    """The monitor terminates them when the lease expires, before the other nodes take over."""
    group = sql(world)
    world.freeze("n1")
    world.run_until(lambda: world.online_on(group) in {"n2", "n3"}, limit_ms=5_000)
    world.thaw("n1")
    world.settle(limit_ms=10_000)

    assert len(world.running_on(group)) == 1


def test_service_crash_fails_over_without_overlap(world: World) -> None:
    """Only the service process dies, and it can rejoin afterwards."""
    group = sql(world)
    world.crash_service("n1")
    world.run_until(lambda: world.online_on(group) in {"n2", "n3"}, limit_ms=5_000)
    world.start("n1")
    world.settle(limit_ms=10_000)


def test_last_will_of_a_crashed_service_speeds_up_failover(world: World) -> None:
    """The other nodes do not wait for the silence timeout, and the node can rejoin."""
    name = next(machine.name for machine in world.nodes.values() if machine.id != world.leader)
    group = sql(world, on=name)
    begin_ms = world.now_ms
    world.crash_service(name, noticed=True)
    world.run_until(lambda: world.online_on(group) not in {name, None}, limit_ms=5_000)

    assert world.now_ms - begin_ms < world.timing.silence_ms()
    assert "monitors have terminated all resources" in world.config.nodes[world.node(name).id].down_because
    world.start(name)
    world.settle(limit_ms=10_000)


def test_last_will_of_the_leader_starts_an_election_at_once() -> None:
    """The other nodes do not wait for the election timeout."""
    with World(nodes=3, seed=1, log="raft") as world:
        world.form()
        leader = f"n{world.leader}"
        group = sql(world, on=leader)
        world.run_for(300)
        begin_ms = world.now_ms
        world.crash_service(leader, noticed=True)
        world.run_until(lambda: world.online_on(group) not in {leader, None}, limit_ms=5_000)

        assert world.now_ms - begin_ms < world.timing.raft_election_ms


def test_last_will_waits_for_the_last_monitor(world: World) -> None:
    """One of two monitors is frozen. Its resource is not released until it is thawed."""
    group = sql(world)
    separate = new_resource("sql", "alone", group, separate=True)
    assert world.do(separate) is None
    assert world.do(OnlineResource(resource=separate.resource)) is None
    world.run_until(lambda: world.online_on(group) == "n1")
    monitor = world.node("n1").monitors[str(separate.resource)]
    monitor.freeze()
    world.crash_service("n1", noticed=True)
    world.run_for(200)
    assert set(world.node("n1").running) == {separate.resource}
    assert "wills" not in world.checker.counts

    monitor.thaw()
    world.run_until(lambda: world.online_on(group) in {"n2", "n3"}, limit_ms=5_000)
    assert world.checker.counts["wills"] == 1


def test_lost_last_will_only_delays_failover(world: World) -> None:
    """The node is isolated when its service dies, so the others wait for the silence. Retransmission is bounded."""
    group = sql(world)
    world.partition({"n1"}, {"n2", "n3"})
    world.crash_service("n1", noticed=True)
    world.run_until(lambda: world.online_on(group) in {"n2", "n3"}, limit_ms=5_000)
    assert HeartbeatTimeout.occurs_in(world.config.nodes[NodeId(1)].down_because)
    world.heal()
    world.start("n1")
    world.settle(limit_ms=10_000)


def test_group_of_a_dead_coordinator_fails_over(world: World) -> None:
    """A new leader learns the silences directly from the heartbeats."""
    leader = f"n{world.leader}"
    group = sql(world, on=leader)
    world.crash(leader)
    world.run_until(lambda: world.online_on(group) is not None, limit_ms=6_000)

    assert world.online_on(group) != leader


def test_cluster_recovers_after_a_power_failure_of_all_nodes(world: World) -> None:
    """Groups that were online come online again, and groups that were taken offline stay offline."""
    group, idle = sql(world), world.make_group("idle", {"app": []})
    world.run_until(lambda: world.online_on(idle) is not None)
    assert world.do(OfflineGroup(group=idle)) is None
    world.crash("n1", "n2", "n3")
    world.run_for(2_000)
    world.start()
    world.run_until(lambda: world.online_on(group) is not None, limit_ms=20_000)
    world.settle()

    assert world.running_on(idle) == set()


def test_a_failing_resource_is_restarted_three_times_then_the_group_fails_over(world: World) -> None:
    """This is the default restart policy of MSCS. The failover records its reason."""
    group = sql(world)
    for _ in range(3):
        epoch = world.config.groups[group].epoch
        world.fail_resource("sql app")
        world.run_until(lambda: world.config.resources[ResourceId("sql-app")].state is not ResourceState.ONLINE)
        world.run_until(lambda: world.online_on(group) == "n1")
        assert world.config.groups[group].epoch == epoch
    world.fail_resource("sql app")
    world.run_until(lambda: world.online_on(group) in {"n2", "n3"})

    assert len(world.config.groups[group].failovers) == 1
    assert "sql app" in world.config.groups[group].placed_because


def test_resumed_node_takes_a_failed_group(world: World) -> None:
    """A failed group that had no node to fail over to moves without a command as soon as there is one."""
    group = world.make_group("bad", {"app": []}, on="n1")
    world.run_until(lambda: world.online_on(group) == "n1")
    for node in (2, 3):
        assert world.do(PauseNode(node=NodeId(node))) is None
    world.behaviour.fails[ResourceId("bad-app")] = {NodeId(1)}
    world.fail_resource("bad app")
    world.run_until(lambda: world.config.resources[ResourceId("bad-app")].state is ResourceState.FAILED)
    world.run_for(2_000)
    assert world.config.groups[group].owned == NodeId(1)
    assert world.do(ResumeNode(node=NodeId(3))) is None

    world.run_until(lambda: world.online_on(group) == "n3", limit_ms=1_000)


@pytest.mark.parametrize("jump_ms", [-3_600_000, 3_600_000])
def test_failover_backoff_ignores_wall_clock_jumps(world: World, jump_ms: int) -> None:
    """All wall clocks are set while the second failover waits for its backoff."""
    group = world.make_group("bad", {"app": []}, on="n1")
    world.run_until(lambda: world.online_on(group) == "n1")
    world.behaviour.fails[ResourceId("bad-app")] = {NodeId(1), NodeId(2)}
    world.fail_resource("bad app")
    world.run_until(lambda: world.config.groups[group].failover is not None and world.config.groups[group].epoch == 2)
    # Wait until no other event will wake the coordinator.
    world.run_for(200)
    for machine in world.nodes.values():
        machine.clock.wall_offset_ms += jump_ms

    world.run_until(lambda: world.online_on(group) == "n3", limit_ms=2_000)


def test_failover_threshold_stops_a_group_that_starts_nowhere(world: World) -> None:
    """The group stays on its node, is retried there occasionally, and moves again only after a long time."""
    group = world.make_group("bad", {"app": []})
    assert world.do(SetGroupProperties(group=group, common={"FailoverThreshold": 2})) is None
    world.behaviour.fails[ResourceId("bad-app")] = set(world.nodes)
    assert world.do(SetResourceProperties(resource=ResourceId("bad-app"), common={"RestartThreshold": 1})) is None
    world.fail_resource("bad app")
    world.run_until(lambda: len(world.config.groups[group].failovers) == 2, limit_ms=10_000)
    world.run_until(lambda: world.config.groups[group].move is None, limit_ms=1_000)
    epoch, starts = world.config.groups[group].epoch, world.checker.counts["starts"]
    world.run_for(120_000)

    assert world.config.groups[group].epoch == epoch
    assert 3 <= world.checker.counts["starts"] - starts <= 12
    assert not world.config.groups[group].halted


def test_a_planned_move_stops_before_it_starts(world: World) -> None:
    """The checker verifies that the old and the new owner do not overlap."""
    group = sql(world)
    move = MoveGroup(group=group, to=NodeId(3), cause=MoveCause.ADMIN, because="maintenance")
    assert world.do(move) is None
    world.run_until(lambda: world.online_on(group) == "n3")

    assert world.config.groups[group].moved_by_hand


def test_a_paused_node_keeps_its_groups_and_gets_none(world: World) -> None:
    """No group may move to a paused node, either manually or by failover."""
    mine, other = sql(world), world.make_group("web", {"app": []}, on="n2")
    world.run_until(lambda: world.online_on(other) is not None)
    assert world.do(PauseNode(node=NodeId(1))) is None
    refusal = world.do(MoveGroup(group=other, to=NodeId(1), cause=MoveCause.ADMIN, because="try"))

    assert refusal is not None
    assert refusal.code == "node-paused"
    owner = world.online_on(other)
    assert owner is not None
    if owner != "n1":
        world.crash(owner)
        world.run_until(lambda: world.online_on(other) not in (None, owner), limit_ms=10_000)
        assert world.online_on(other) != "n1"
    assert world.online_on(mine) == "n1"


def test_a_group_fails_back_when_its_preferred_node_returns(world: World) -> None:
    """With AutoFailbackType and no time window, the group fails back as soon as the node has proved stable."""
    group = sql(world)
    assert world.do(SetPreferredOwners(group=group, nodes=(NodeId(1), NodeId(2)))) is None
    assert world.do(SetGroupProperties(group=group, common={"AutoFailbackType": 1})) is None
    world.crash("n1")
    world.run_until(lambda: world.online_on(group) == "n2", limit_ms=5_000)
    world.start("n1")
    world.run_until(lambda: world.online_on(group) == "n1", limit_ms=20_000)


def test_no_failback_to_a_node_that_has_just_lost_power(world: World) -> None:
    """The failback delay ends after the node has fallen silent, but before it is declared down."""
    group = sql(world)
    assert world.do(SetPreferredOwners(group=group, nodes=(NodeId(1), NodeId(2)))) is None
    assert world.do(SetGroupProperties(group=group, common={"AutoFailbackType": 1})) is None
    world.crash("n1")
    world.run_until(lambda: world.online_on(group) == "n2", limit_ms=5_000)
    world.start("n1")
    world.run_until(lambda: world.config.nodes[NodeId(1)].up, limit_ms=5_000)
    epoch = world.config.groups[group].epoch
    world.run_for(10_000 - world.config.timing.lease_ms)

    world.crash("n1")
    world.run_for(5_000)

    assert ("n2", epoch) == (world.online_on(group), world.config.groups[group].epoch)


def test_flapping_node_does_not_get_a_failback_each_time() -> None:
    """The node is killed each time after the delay that the first failback took."""
    failbacks = 0
    with World(nodes=3) as world:
        world.start()
        world.settle()
        group = sql(world)
        assert world.do(SetPreferredOwners(group=group, nodes=(NodeId(1), NodeId(2)))) is None
        assert world.do(SetGroupProperties(group=group, common={"AutoFailbackType": 1})) is None
        for _ in range(6):
            world.crash("n1")
            world.run_until(lambda: world.online_on(group) == "n2", limit_ms=5_000)
            world.start("n1")
            world.run_until(lambda: "n1" in world.members(), limit_ms=5_000)
            world.run_for(11_000)
            failbacks += world.online_on(group) == "n1"

    assert failbacks == 1


def test_clean_stop_hands_over_groups_at_once(world: World) -> None:
    """The other nodes do not wait for a silence when a node announces that it stops."""
    group = sql(world)
    assert world.do(StopNode(node=NodeId(1))) is None
    world.run_until(lambda: world.online_on(group) in {"n2", "n3"}, limit_ms=2_000)
    world.run_until(lambda: world.node("n1").core is None, limit_ms=10_000)

    assert world.config.nodes[NodeId(1)].state is NodeState.DOWN


def test_an_evicted_node_loses_its_vote_and_disappears(world: World) -> None:
    """The vote is removed only when all up nodes agree on the voters. The cluster then tolerates no further loss."""
    world.crash("n3")
    world.run_until(lambda: world.config.nodes[NodeId(3)].state is NodeState.DOWN)
    assert world.do(EvictNode(node=NodeId(3))) is None
    world.run_until(lambda: NodeId(3) not in world.config.nodes, limit_ms=5_000)
    world.run_for(3_000)

    assert world.config.voters == {NodeId(1), NodeId(2)}
    assert world.members() == {"n1", "n2"}


def test_a_command_without_quorum_changes_nothing(world: World) -> None:
    """The isolated node refuses the command with the code ``no-quorum``."""
    group = sql(world)
    world.partition({"n1"}, {"n2", "n3"})
    world.run_for(2_000)
    entries = len([e for e in world.entries if isinstance(e[0].update, OfflineGroup)])
    refusal = world.do(OfflineGroup(group=group), on="n1")

    assert refusal is not None
    assert refusal.code == "no-quorum"
    assert len([e for e in world.entries if isinstance(e[0].update, OfflineGroup)]) == entries


def test_deleted_resource_is_stopped_in_its_separate_monitor(world: World) -> None:
    """Nothing of the resource keeps running, and its group can still move."""
    group = sql(world)
    alone = ResourceId("alone")
    create = CreateResource(
        resource=alone,
        name="alone",
        type="Generic Application",
        group=group,
        separate_monitor=True,
        private={"CommandLine": "true"},
    )
    assert world.do(create) is None
    assert world.do(OnlineResource(resource=alone)) is None
    world.run_until(lambda: world.online_on(group) == "n1")
    assert world.do(DeleteResource(resource=alone)) is None
    world.run_until(lambda: alone not in world.node("n1").running, limit_ms=5_000)
    move = MoveGroup(group=group, to=NodeId(2), cause=MoveCause.ADMIN, because="test scenario")
    assert world.do(move) is None
    world.run_until(lambda: world.online_on(group) == "n2", limit_ms=5_000)


def test_resource_deleted_while_its_monitor_dies_does_not_block_its_group(world: World) -> None:
    """The monitor dies before it has reported on a resource that is no longer in the configuration."""
    group = sql(world)
    world.behaviour.stop_ms = (400, 500)
    assert world.do(DeleteResource(resource=ResourceId("sql-app"))) is None
    world.run_for(50)
    world.kill_monitor("n1")
    world.run_until(lambda: world.online_on(group) == "n1", limit_ms=5_000)
    world.run_for(1_000)
    move = MoveGroup(group=group, to=NodeId(2), cause=MoveCause.ADMIN, because="test scenario")
    assert world.do(move) is None
    world.run_until(lambda: world.online_on(group) == "n2", limit_ms=5_000)


def test_a_resource_moved_to_a_group_with_a_lower_epoch_can_be_stopped(world: World) -> None:
    """The monitor knows the old group's higher epoch, but must accept the commands of the new group."""
    group = sql(world)
    for to in (2, 1):
        move = MoveGroup(group=group, to=NodeId(to), cause=MoveCause.ADMIN, because="test scenario")
        assert world.do(move) is None
        world.run_until(lambda to=to: world.online_on(group) == f"n{to}")  # type: ignore[misc]
    web = world.make_group("web", {"page": []}, on="n1")
    world.run_until(lambda: world.online_on(web) == "n1")
    assert world.config.groups[web].epoch < world.config.groups[group].epoch
    assert world.do(MoveResource(resource=ResourceId("sql-app"), group=web)) is None
    assert world.do(OfflineGroup(group=web)) is None
    world.run_until(lambda: not world.running_on(web), limit_ms=5_000)


@pytest.mark.parametrize("after_ms", [1, 50, 200])
def test_stop_during_monitor_startup_does_not_self_fence(after_ms: int) -> None:
    """No resource has started yet, so there is no reason to fence the machine."""
    world = World(nodes=3)
    world.monitor_start_ms = 900
    world.start()
    world.run_for(after_ms)
    world.stop_service("n1")
    world.run_until(lambda: world.node("n1").core is None, limit_ms=10_000)

    assert world.fenced == []


def test_stop_request_does_not_extend_the_release_budget(world: World) -> None:
    """The monitor hangs when quorum is lost. A stop request in the meantime must not delay self-fencing."""
    sql(world)
    node = world.node("n1")
    node.monitors[""].hangs = True
    world.partition({"n1"}, {"n2", "n3"})
    core = node.core
    assert core is not None
    world.run_until(lambda: core.phase is NodePhase.RELEASING)
    lost_ms = world.now_ms
    world.run_for(200)
    world.stop_service("n1")
    world.run_for(150)

    assert [name for name, _ in world.fenced] == [NodeId(1)]
    assert world.now_ms - lost_ms < 400


def test_a_node_that_cannot_release_does_not_spin() -> None:
    """After a stop request, a loss of quorum and a hung monitor, ticks are no more frequent than heartbeats."""
    world = World(nodes=3)
    world.start()
    world.settle()
    sql(world)
    node = world.node("n1")
    world.behaviour.stop_ms = (100_000, 100_001)
    world.stop_service("n1")
    world.run_for(1_000)
    node.monitors[""].hangs = True
    world.partition({"n1"}, {"n2", "n3"})
    core = node.core
    assert core is not None
    for _ in range(70):
        world.run_for(1_000)
        assert core.deadline_ms + 1_000 > world.clock_of(node)


def test_single_node_restarts_after_log_compaction() -> None:
    """In its first tick the node becomes leader, and commits and applies the entries after the snapshot."""
    with World(nodes=1, log="raft", compaction_entries=20) as world:
        world.form()
        group = sql(world)
        for number in range(60):
            change = SetGroupProperties(group=group, common={"Description": f"change {number}"})
            assert world.do(change) is None
        world.crash("n1")
        world.start("n1")
        world.run_until(lambda: world.online_on(group) == "n1")

        assert world.config.groups[group].description == "change 59"


def test_a_resource_that_survives_its_termination_is_terminated_again(world: World) -> None:
    """The group stays on its node until the resource is gone, and then completes its move."""
    group = sql(world)
    app = ResourceId("sql-app")
    world.behaviour.unkillable.add(app)
    move = MoveGroup(group=group, to=NodeId(2), cause=MoveCause.ADMIN, because="test scenario")
    assert world.do(move) is None
    world.run_for(3_000)
    assert world.running_on(group) == {"n1"}
    world.behaviour.unkillable.discard(app)

    world.run_until(lambda: world.online_on(group) == "n2", limit_ms=10_000)


def test_nodes_that_joined_elect_a_leader_though_the_log_was_compacted() -> None:
    """The nodes' own admissions are only in the snapshot, and the founding node stays down."""
    with World(nodes=3, seed=1, log="raft", compaction_entries=20) as world:
        world.form()
        group = next(iter(world.config.groups))
        for number in range(40):
            assert world.do(SetGroupProperties(group=group, common={"Description": str(number)}), on="n1") is None
        world.run_for(2_000)
        world.crash("n1")

        world.run_until(lambda: world.leader in (NodeId(2), NodeId(3)), limit_ms=10_000)


# --- fencing ----------------------------------------------------------------------------------------------------------


def add_fence_devices(world: World, *agents: tuple[str, FenceAgent], required: bool = False) -> None:
    """Add these fence devices for n1. They are tried in the given order."""
    for order, (name, agent) in enumerate(agents, 1):
        world.agents[name] = agent
        for update in create_fence_device(name, NodeId(1), order):
            assert world.do(update) is None
    for update in require_fencing(int(required)):
        assert world.do(update) is None


def test_fencing_speeds_up_failover() -> None:
    """With the ``wan`` profile, the silence takes ten seconds, and the device confirms after a little over six."""
    world = World(nodes=3, timing=WAN)
    world.start()
    world.settle(limit_ms=60_000)
    world.run_until(lambda: len(world.config.voters) == 3, limit_ms=60_000)
    add_fence_devices(world, ("pdu", FenceAgent()))
    group = sql(world)
    began_ms = world.now_ms
    world.partition({"n1"}, {"n2", "n3"})
    world.run_until(lambda: world.online_on(group) in {"n2", "n3"}, limit_ms=60_000)

    assert world.now_ms - began_ms < WAN.silence_ms()
    assert "fence device pdu powered it off" in world.config.nodes[NodeId(1)].down_because


def test_fencing_prevents_overlap_with_a_frozen_node(world: World) -> None:
    """The service and its monitors are frozen while the application keeps running. Only a fence device stops it."""
    group = sql(world)
    add_fence_devices(world, ("broken", FenceAgent(works=False)), ("pdu", FenceAgent(takes_ms=2_000)), required=True)
    world.stop_processes("n1")
    world.run_until(lambda: world.online_on(group) in {"n2", "n3"}, limit_ms=20_000)

    assert world.running_on(group) <= {"n2", "n3"}
    assert world.node("n1").power == 1


def test_one_power_feed_of_two_does_not_fence(world: World) -> None:
    """The application keeps running on the second feed, whose device is broken, so the group must wait for it."""
    group = sql(world)
    add_fence_devices(world, ("left", FenceAgent()), required=True)
    world.agents["right"] = FenceAgent(works=False)
    assert world.do(next(create_fence_device("right", NodeId(1), 1))) is None
    world.stop_processes("n1")
    world.run_for(8_000)
    assert world.running_on(group) == {"n1"}

    world.agents["right"] = FenceAgent()
    world.run_until(lambda: world.online_on(group) in {"n2", "n3"}, limit_ms=20_000)
    assert world.node("n1").power == 1


def test_failed_required_fencing_waits_for_an_administrator(world: World) -> None:
    """No device works. The groups stay, the reason is reported, and an administrator confirms that the node is down."""
    group = sql(world)
    add_fence_devices(world, ("broken", FenceAgent(works=False)), required=True)
    world.crash("n1")
    world.run_for(30_000)
    assert world.config.groups[group].owner == 1
    assert world.config.nodes[NodeId(1)].up
    assert "broken: the device does not answer" in world.config.nodes[NodeId(1)].fence_failure

    assert world.do(ConfirmNodeDown(node=NodeId(1)), on="n2") is None
    world.run_until(lambda: world.online_on(group) in {"n2", "n3"}, limit_ms=5_000)


def test_required_fencing_ends_when_the_node_comes_back(world: World) -> None:
    """The admission request of the new service proves that the previous one has exited."""
    group = sql(world)
    add_fence_devices(world, ("broken", FenceAgent(works=False)), required=True)
    world.crash("n1")
    world.run_for(5_000)
    world.start("n1")
    world.run_until(lambda: world.online_on(group) is not None, limit_ms=20_000)


def test_node_that_reboots_faster_than_its_fence_device_is_fenced_once(world: World) -> None:
    """If the node were admitted at once, the pending fence would power it off and start an endless fencing loop."""
    group = sql(world)
    add_fence_devices(world, ("slow", FenceAgent(takes_ms=3_000)), required=True)
    world.restarts = True
    n1 = world.nodes[NodeId(1)]
    world.crash("n1")
    world.run_until(lambda: world.checker.counts["fence orders"] == 1, limit_ms=6_000)
    world.start("n1")
    boots = n1.boots
    world.run_until(lambda: world.online_on(group) not in (None, "n1"), limit_ms=1_500)
    assert "fence device slow is still powering it off" in world.config.nodes[n1.id].down_because

    world.run_for(20_000)
    assert n1.boots == boots + 1
    assert "n1" in world.members()


def test_failed_optional_fencing_does_not_delay_failover(world: World) -> None:
    """The silence is evaluated while fencing is in progress."""
    group = sql(world)
    add_fence_devices(world, ("broken", FenceAgent(works=False, takes_ms=60_000)))
    world.crash("n1")
    world.run_until(lambda: world.online_on(group) in {"n2", "n3"}, limit_ms=3_000)


def test_false_success_of_a_fence_device_is_detected(world: World) -> None:
    """The node cannot release. The first device reports success, but heartbeats continue, so the second is used."""
    group = sql(world)
    add_fence_devices(world, ("liar", FenceAgent(false_success=True)), ("pdu", FenceAgent()))
    world.behaviour.stop_ms = (100_000, 100_001)
    world.node("n1").monitors[""].hangs = True
    world.partition({"n1"}, {"n2", "n3"})
    world.run_for(world.timing.lease_ms + 100)
    world.heal()
    world.run_until(lambda: world.online_on(group) in {"n2", "n3"}, limit_ms=20_000)

    assert world.node("n1").power == 1
    assert world.running_on(group) <= {"n2", "n3"}


# --- two networks -----------------------------------------------------------------------------------------------------


@pytest.fixture
def two_networks() -> World:
    """Three members on two networks, which have all reported their interfaces."""
    world = World(nodes=3, seed=1, networks=2)
    world.start()
    world.settle()
    world.run_until(lambda: len(world.config.voters) == 3)
    world.run_until(lambda: all(node.interfaces for node in world.config.nodes.values()))
    return world


def web(world: World, *, on: str) -> GroupId:
    """Create a group with an address on the first network, and bring it online on a node."""
    group = world.make_group("web", {}, on=on)
    address = CreateResource(
        resource=ResourceId("web-ip"),
        name="web ip",
        type="IP Address",
        group=group,
        private={"Address": "10.0.0.99", "SubnetMask": "255.255.255.0"},
    )
    assert world.do(address) is None
    assert world.do(OnlineResource(resource=ResourceId("web-ip"))) is None
    world.run_until(lambda: world.online_on(group) is not None)
    if world.online_on(group) != on:
        move = MoveGroup(group=group, to=world.node(on).id, cause=MoveCause.ADMIN, because="test scenario")
        assert world.do(move) is None
        world.run_until(lambda: world.online_on(group) == on)
    return group


def network_states(world: World, place: int) -> tuple[str, ...]:
    network = world.config.all_networks[place]
    return tuple(state.value for state in interface_states(world.config, network).values())


def test_losing_one_of_two_networks_moves_nothing(two_networks: World) -> None:
    """Leases continue over the other network, whether one node's link or the whole network fails."""
    world = two_networks
    group = sql(world)
    epoch, incarnations = world.config.groups[group].epoch, [n.incarnation for n in world.config.nodes.values()]
    world.cut_network(1)
    world.run_until(lambda: set(network_states(world, 1)) == {"Unreachable"}, limit_ms=10_000)
    world.run_for(5_000)
    assert network_states(world, 0) == ("Up", "Up", "Up")
    world.heal()
    world.run_until(lambda: set(network_states(world, 1)) == {"Up"}, limit_ms=10_000)
    world.cut_network(0, "n2")
    world.run_until(lambda: network_states(world, 0) == ("Up", "Failed", "Up"), limit_ms=10_000)
    world.heal()
    world.run_until(lambda: set(network_states(world, 0)) == {"Up"}, limit_ms=10_000)

    assert world.online_on(group) == "n1"
    assert world.config.groups[group].epoch == epoch
    assert [n.incarnation for n in world.config.nodes.values()] == incarnations


@pytest.mark.parametrize("seen", [True, False], ids=["cable", "silence"])
def test_group_leaves_a_node_that_lost_its_client_network(two_networks: World, seen: bool) -> None:
    """The node either sees its link go down or only becomes unreachable there. Other groups stay on the node."""
    world = two_networks
    group, other = web(world, on="n1"), sql(world)
    if seen:
        world.pull_cable(0, "n1")
    else:
        world.cut_network(0, "n1")
    world.run_until(lambda: world.online_on(group) in {"n2", "n3"}, limit_ms=10_000)

    assert "n1 has lost Cluster Network 1" in world.config.groups[group].placed_because
    assert len(world.config.groups[group].network_failovers) == 1
    assert world.online_on(other) == "n1", "it has no clients there"
    assert all(node.up for node in world.config.nodes.values())
    world.heal()
    world.run_until(lambda: set(network_states(world, 0)) == {"Up"}, limit_ms=10_000)


def test_client_only_network_carries_no_heartbeats(two_networks: World) -> None:
    """A node that loses the other network is then fully isolated, and the majority takes over."""
    world = two_networks
    group = sql(world)
    role = SetNetworkProperties(network=NetworkId("network-1"), common={"Role": 2})
    assert world.do(role) is None
    world.run_for(3_000)
    assert network_states(world, 0) == ("Up", "Up", "Up"), "a network without heartbeats has no missed heartbeats"
    assert world.online_on(group) == "n1"
    world.cut_network(1, "n1")
    world.run_until(lambda: world.online_on(group) in {"n2", "n3"}, limit_ms=10_000)


# --- parallel groups ------------------------------------------------------------------------------------------------


def parallel_group(world: World) -> GroupId:
    """Create a parallel group with two online instances on the three nodes."""
    group = world.make_group("web", {"disk": [], "site": ["disk"]}, on="n1")
    world.run_until(lambda: world.online_on(group) is not None)
    for update in (
        OfflineGroup(group=group),
        SetPreferredOwners(group=group, nodes=(NodeId(1), NodeId(2))),
    ):
        assert world.do(update) is None
    world.run_until(lambda: is_offline(world, group))
    parallel = SetGroupProperties(group=group, common={"GroupType": "parallel", "MaxInstances": 2}, instances=True)
    assert world.do(parallel) is None
    assert world.do(OnlineGroup(group=group)) is None
    world.run_until(lambda: set(instance_nodes(world, group)) == {"n1", "n2"})
    return group


def is_offline(world: World, group: GroupId) -> bool:
    """Return whether all resources of a group and its instances are offline, and none of the groups is moving."""
    groups = [world.config.groups[group], *world.config.instances_of(group)]
    states = {resource.state for each in groups for resource in world.config.resources_of(each.id)}
    return states == {ResourceState.OFFLINE} and all(each.move is None for each in groups)


def instance_nodes(world: World, group: GroupId) -> list[str]:
    """Return the nodes on which the instances are online."""
    found = [world.online_on(each.id) for each in world.config.instances_of(group)]
    return [place for place in found if place is not None]


def test_the_spare_node_takes_the_instance_of_a_dead_node(world: World) -> None:
    """Neither the node's failure nor its return affects the other instance."""
    group = parallel_group(world)
    other = GroupId(f"{group}#2")
    epoch = world.config.groups[other].epoch
    world.crash("n1")
    world.run_until(lambda: set(instance_nodes(world, group)) == {"n3", "n2"}, limit_ms=5_000)
    world.start("n1")
    world.settle()
    world.run_for(3_000)

    assert ["n3", "n2"] == instance_nodes(world, group)
    assert world.config.groups[other].epoch == epoch


def test_isolated_node_releases_its_instance(world: World) -> None:
    """The majority runs both instances. The isolated node runs nothing, and becomes the spare."""
    group = parallel_group(world)
    world.partition({"n2"}, {"n1", "n3"})
    world.run_until(lambda: set(instance_nodes(world, group)) == {"n1", "n3"}, limit_ms=5_000)
    assert not world.node("n2").running
    world.heal()
    world.settle()
    assert world.do(MoveGroup(group=group, to=None, cause=MoveCause.ADMIN, because="test scenario")) is not None
    move = MoveGroup(group=GroupId(f"{group}#1"), to=NodeId(2), cause=MoveCause.ADMIN, because="test scenario")
    assert world.do(move) is None
    world.run_until(lambda: instance_nodes(world, group) == ["n2", "n3"])


def test_instance_count_follows_max_instances_and_group_type(world: World) -> None:
    """A limit of 1 stops one instance, no limit gives each node one, and a failover group runs on one node again."""
    group = parallel_group(world)
    assert world.do(SetGroupProperties(group=group, common={"MaxInstances": 1}, instances=True)) is None
    world.run_until(lambda: len(world.config.instances_of(group)) == 1)
    assert len([machine for machine in world.nodes.values() if machine.running]) == 1
    assert world.do(SetGroupProperties(group=group, common={"MaxInstances": 0}, instances=True)) is None
    world.run_until(lambda: set(instance_nodes(world, group)) == {"n1", "n2", "n3"})
    assert world.do(OfflineGroup(group=group)) is None
    for wanted in ("failover", "parallel", "failover"):
        world.run_until(lambda: is_offline(world, group))
        if wanted == "parallel":
            world.run_until(lambda: not world.config.instances_of(group))
        assert world.do(SetGroupProperties(group=group, common={"GroupType": wanted}, instances=True)) is None
    assert world.do(OnlineGroup(group=group)) is None
    world.run_until(lambda: world.online_on(group) is not None)
    assert not world.config.instances_of(group)
