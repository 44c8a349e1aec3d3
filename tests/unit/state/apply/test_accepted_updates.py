"""The effect of each accepted update."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.model.ids import GroupId, RequestId, ResourceId
from clussvc.model.settings import FAILOVER_HISTORY_MAX, RECENT_REQUESTS_MAX
from clussvc.model.states import MoveCause, NodeState, ResourceState
from clussvc.quorum.membership.regroup import next_eviction
from clussvc.state.apply.entry import apply
from clussvc.state.updates import (
    AddDependency,
    AddPossibleOwner,
    AssignGroup,
    Batch,
    ConfirmNodeDown,
    CreateGroup,
    DeleteGroup,
    DeleteResource,
    DenyFailover,
    EvictNode,
    FailResource,
    GroupReleased,
    MoveGroup,
    MoveResource,
    NodeDown,
    NodeUp,
    OfflineGroup,
    OfflineResource,
    OnlineGroup,
    OnlineResource,
    PauseNode,
    Proposal,
    RemoveDependency,
    RemoveNode,
    RemovePossibleOwner,
    Rename,
    ReportStates,
    RequestFailover,
    ResourceFailure,
    ResourceStatus,
    ResumeNode,
    SetClusterProperties,
    SetGroupProperties,
    SetNodeProperties,
    SetPreferredOwners,
    SetResourceProperties,
    SetVoter,
    StopNode,
)
from tests.unit.state.world import (
    APP,
    CORE,
    CREATE_CLUSTER,
    DISK,
    N1,
    N2,
    N3,
    SITE,
    SQL,
    WEB,
    World,
    three_nodes,
)

ON, OFF, FAILED = ResourceState.ONLINE, ResourceState.OFFLINE, ResourceState.FAILED


@pytest.fixture
def world() -> World:
    return three_nodes()


def by_hand(to: int | None) -> MoveGroup:
    return MoveGroup(
        group=SQL, to=None if to is None else {1: N1, 2: N2, 3: N3}[to], cause=MoveCause.ADMIN, because="x"
    )


def events(world: World) -> list[tuple[str, int]]:
    return [(record.name, record.event_id) for record in world.records]


def test_create_cluster() -> None:
    """A new cluster has one voter that is not up, an unowned built-in group, and the request id as its id."""
    world = World()
    world.send(CREATE_CLUSTER, request="unique")
    assert world.config is not None
    assert ("unique", 1, frozenset({N1})) == (world.config.cluster, world.config.voters_version, world.config.voters)
    assert NodeState.JOINING is world.node(N1).state
    assert (True, None, 0) == (world.group(CORE).released, world.group(CORE).owner, world.group(CORE).epoch)
    assert [("cluster.formed", 1061)] == events(world)


def test_a_request_takes_effect_once(world: World) -> None:
    """A repeated request id gets the same result, changes nothing and adds no event, whether accepted or refused."""
    create = CreateGroup(group=GroupId("new"), name="new")
    world.send(create, request="once")
    once = world.config
    again = world.send(create, request="once")
    assert (None, ()) == (again.refusal, again.records)
    assert again.config is once
    refused = world.send(create, request="other").refusal
    assert refused == world.send(PauseNode(node=N1), request="other").refusal
    assert not world.node(N1).paused


def test_recent_requests_are_bounded() -> None:
    """The oldest request is dropped first."""
    world = World().do(CREATE_CLUSTER)
    for number in range(RECENT_REQUESTS_MAX + 5):
        world.send(ResumeNode(node=N1), request=f"r{number}")
    assert world.config is not None
    assert RECENT_REQUESTS_MAX == len(world.config.recent)
    assert "r4" not in world.config.recent
    assert f"r{RECENT_REQUESTS_MAX + 4}" in world.config.recent


def test_batch_keeps_what_is_accepted(world: World) -> None:
    """Each update is applied individually. The result is the first refusal, and events are in order."""
    applied = world.send(
        Batch(updates=(PauseNode(node=N1), ResumeNode(node=N2), DeleteGroup(group=SQL), PauseNode(node=N3)))
    )
    assert applied.refusal is not None
    assert "node-not-paused" == applied.refusal.code
    assert world.node(N1).paused
    assert world.node(N3).paused
    assert ["NODE1", "NODE3"] == [record.object for record in applied.records]


def test_records_are_bounded(world: World) -> None:
    """An entry has at most 1,000 records. The last one gives the number omitted."""
    pair = (PauseNode(node=N1), ResumeNode(node=N1))
    applied = world.send(Batch(updates=pair * 600))
    assert 1_000 == len(applied.records)
    assert "201" in applied.records[-1].message


def test_online_and_offline_of_a_group(world: World) -> None:
    """Online sets the desired state of all resources and retries each. Offline clears the desired state."""
    world.do(OnlineGroup(group=SQL))
    assert world.group(SQL).persistent_state
    assert [(True, 1), (True, 1)] == [
        (world.resource(r).persistent_state, world.resource(r).online_ticket) for r in (DISK, APP)
    ]
    assert not world.resource(SITE).persistent_state
    world.do(OfflineGroup(group=SQL))
    assert not world.group(SQL).persistent_state
    assert not world.resource(APP).persistent_state


def test_online_on_another_node_is_a_manual_move(world: World) -> None:
    """For another node, the owner must release the group first. For the current owner, nothing moves."""
    world.do(OnlineGroup(group=SQL, to=N1))
    assert world.group(SQL).move is None
    world.do(OnlineGroup(group=SQL, to=N2))
    move = world.group(SQL).move
    assert move is not None
    assert (N2, MoveCause.ADMIN, True) == (move.to, move.cause, move.bring_online)
    assert world.group(SQL).moved_by_hand


def test_one_resource_brings_its_providers(world: World) -> None:
    """Online includes the providers, and offline includes the dependents."""
    world.do(OnlineResource(resource=APP))
    assert (True, True) == (world.resource(DISK).persistent_state, world.group(SQL).persistent_state)
    world.do(OfflineResource(resource=DISK))
    assert not world.resource(APP).persistent_state
    assert world.group(SQL).persistent_state


def test_a_move_goes_through_a_release(world: World) -> None:
    """After move, release and assign, the epoch is incremented, states are reset, and the event names both nodes."""
    world.report(APP, ON).do(by_hand(2))
    assert world.group(SQL).owned == N1
    world.do(GroupReleased(group=SQL, epoch=1, node=N1, because="stopped"))
    group = world.group(SQL)
    assert (None, N1, MoveCause.ADMIN) == (group.owned, group.owner, group.released_cause)
    assert group.move is not None
    assert OFF is world.resource(APP).state
    world.assign(SQL, N2)
    group = world.group(SQL)
    assert (N2, 2, None, True) == (group.owned, group.epoch, group.move, group.moved_by_hand)
    assert [("group.moved", 1641)] == events(world)
    assert "NODE1 to NODE2" in world.records[0].message


def test_move_to_the_current_owner_does_nothing(world: World) -> None:
    world.do(by_hand(1))
    assert () == world.records
    assert world.group(SQL).move is None


def test_unowned_group_keeps_the_move_target(world: World) -> None:
    """The planner uses the target at the next assignment."""
    world.do(MoveGroup(group=CORE, to=N3, cause=MoveCause.ADMIN, because="x"))
    move = world.group(CORE).move
    assert move is not None
    assert N3 == move.to
    world.do(CreateGroup(group=GroupId("new"), name="new", on=N2))
    first = world.group(GroupId("new")).move
    assert first is not None
    assert (N2, MoveCause.FIRST_PLACEMENT) == (first.to, first.cause)


def test_failover_is_requested_granted_and_counted(world: World) -> None:
    """The move answers the request and is counted with its time. The failover history is bounded."""
    world.do(RequestFailover(group=SQL, epoch=1, resource=APP, because="dead", at_ms=7))
    wish = world.group(SQL).failover
    assert wish is not None
    assert 7 == wish.at_ms
    world.do(MoveGroup(group=SQL, to=N2, cause=MoveCause.RESOURCE_FAILURE, because="x", epoch=1, at_ms=9))
    assert (None, (9,), False) == (
        world.group(SQL).failover,
        world.group(SQL).failovers,
        world.group(SQL).moved_by_hand,
    )
    world.do(GroupReleased(group=SQL, epoch=1, node=N1, because="x"))
    full = tuple(range(FAILOVER_HISTORY_MAX))
    assert world.config is not None
    world.config = replace(world.config, groups={**world.config.groups, SQL: replace(world.group(SQL), failovers=full)})
    world.do(AssignGroup(group=SQL, epoch=1, to=N2, because="x", at_ms=999, counts_as_failover=True))
    assert (*full[1:], 999) == world.group(SQL).failovers


def test_halted_group_resumes_when_brought_online(world: World) -> None:
    """A denied failover can halt the group until it or one of its resources is brought online."""
    for ending in (OnlineGroup(group=SQL), OnlineResource(resource=DISK)):
        world.do(RequestFailover(group=SQL, epoch=1, resource=APP, because="dead", at_ms=7))
        world.do(DenyFailover(group=SQL, epoch=1, because="too often", halt=True))
        assert (None, True) == (world.group(SQL).failover, world.group(SQL).halted)
        assert [("group.failover_denied", 1254)] == events(world)
        world.do(ending)
        assert not world.group(SQL).halted


def test_node_down_releases_its_groups(world: World) -> None:
    """The groups are released, their resources are offline, and only a move to another node stays pending."""
    world.report(APP, ON).do(by_hand(2))
    world.do(NodeDown(node=N1, incarnation=1, voters_version=3, because="silence"))
    assert (NodeState.DOWN, "silence") == (world.node(N1).state, world.node(N1).down_because)
    assert [None, None] == [world.group(group).owned for group in (SQL, WEB)]
    assert MoveCause.NODE_DOWN is world.group(SQL).released_cause
    move = world.group(SQL).move
    assert move is not None
    assert N2 == move.to
    assert OFF is world.resource(APP).state
    assert [("node.down", 1135)] == events(world)


def test_readmission_releases_the_nodes_groups(world: World) -> None:
    """The new incarnation owns nothing. It may get its groups back, even if it is paused."""
    world.do(PauseNode(node=N1)).up(N1)
    assert (2, NodeState.PAUSED) == (world.node(N1).incarnation, world.node(N1).state)
    assert (None, N1) == (world.group(SQL).owned, world.group(SQL).owner)
    world.assign(SQL, N1)
    assert (N1, 2) == (world.group(SQL).owned, world.group(SQL).epoch)
    assert [("group.placed", 0)] == events(world)


def test_clean_stop_hands_over_the_groups(world: World) -> None:
    """The groups start to move, reporting the stop needs no majority, and desired states are kept."""
    world.do(OnlineGroup(group=SQL), StopNode(node=N1))
    move = world.group(SQL).move
    assert move is not None
    assert (None, MoveCause.NODE_STOPPING) == (move.to, move.cause)
    world.do(StopNode(node=N1))
    assert () == world.records
    world.do(NodeDown(node=N1, incarnation=1, voters_version=0, because="stopped", stopped=True))
    assert MoveCause.NODE_STOPPING is world.group(SQL).released_cause
    assert [("node.stopped", 1063)] == events(world)
    assert world.resource(APP).persistent_state
    world.up(N1)
    assert not world.node(N1).stopping


def test_eviction_removes_all_references_to_the_node(world: World) -> None:
    """The node disappears from owner lists, move targets and last owners, and its number is not reused."""
    world.do(
        SetPreferredOwners(group=SQL, nodes=(N2, N1)),
        RemovePossibleOwner(resource=SITE, node=N3),
        by_hand(2),
        ConfirmNodeDown(node=N2),
        ConfirmNodeDown(node=N2),
        SetVoter(node=N2, voter=False, voters_version=3),
        RemoveNode(node=N2),
    )
    assert world.config is not None
    assert (N2,) == world.config.evicted
    assert N2 not in world.config.nodes
    assert (N1,) == world.group(SQL).preferred_owners == world.resource(SITE).possible_owners
    move = world.group(SQL).move
    assert move is not None
    assert move.to is None
    assert 4 == world.config.next_node_id
    assert [("node.evicted", 1011)] == events(world)


def test_readmission_cancels_a_pending_eviction(world: World) -> None:
    world.do(ConfirmNodeDown(node=N2), EvictNode(node=N2))
    assert world.config is not None
    node = world.config.nodes[N2]
    assert node.evicting
    world.do(NodeUp(node=N2, incarnation=node.incarnation, boot=node.boot + 1, attempt=1))

    assert not world.config.nodes[N2].evicting


def test_vote_needed_for_quorum_is_not_removed(world: World) -> None:
    """N2 is down, and N3 is declared down but may still grant leases. N1 and N2 alone would have no majority."""
    world.do(ConfirmNodeDown(node=N3), EvictNode(node=N3), ConfirmNodeDown(node=N2))
    assert world.config is not None
    refused = world.send(SetVoter(node=N3, voter=False, voters_version=world.config.voters_version)).refusal
    assert refused is not None
    assert ("vote-needed", True) == (refused.code, "Start NODE2 first" in refused.message)
    assert next_eviction(world.config) is None
    evict = world.send(EvictNode(node=N2)).refusal
    assert evict is not None
    assert "vote-needed" == evict.code
    world.up(N2)

    assert SetVoter(node=N3, voter=False, voters_version=world.config.voters_version) == next_eviction(world.config)


def test_state_reports_produce_events(world: World) -> None:
    """Resources and groups get events. Late reports about groups of other owners are ignored."""
    world.do(
        ReportStates(
            node=N1,
            incarnation=1,
            lines=(ResourceStatus(resource=DISK, state=ON), ResourceStatus(resource=APP, state=ON)),
        )
    )
    assert [("resource.online", 0), ("resource.online", 0), ("group.online", 1201)] == events(world)
    world.report(APP, FAILED, "no answer")
    assert [("resource.failed", 1069), ("group.failed", 1202)] == events(world)
    assert "no answer" == world.resource(APP).detail == world.records[0].because
    world.report(APP, OFF).report(DISK, OFF)
    assert [("resource.offline", 0), ("group.offline", 1204)] == events(world)
    world.do(ReportStates(node=N2, incarnation=1, lines=(ResourceStatus(resource=APP, state=ON),)))
    assert OFF is world.resource(APP).state
    assert () == world.records


@pytest.mark.parametrize(
    ("later_ms", "ending"), [(0, "."), (60_000, ", now including APP; its other resources were already online.")]
)
def test_a_resource_that_starts_much_later_is_not_reported_as_a_start_of_its_group(
    world: World, later_ms: int, ending: str
) -> None:
    world.report(DISK, ON)
    update = ReportStates(node=N1, incarnation=1, lines=(ResourceStatus(resource=APP, state=ON),))
    at_ms = world.resource(DISK).since_ms + later_ms

    applied = apply(world.config, Proposal(request=RequestId("later"), proposer=N2, at_ms=at_ms, update=update))

    assert f"Group SQL is online on NODE1{ending}" == applied.records[-1].message


def test_failure_event_without_a_state_change(world: World) -> None:
    """A quick restart leaves the state unchanged. The group may even have moved, or the resource been deleted."""
    world.report(APP, ON)
    failure = ResourceFailure(resource=APP, detail="no answer", because="1 of 3 restarts used", count=2, ago_ms=4_100)
    lost = ResourceFailure(resource=ResourceId("gone"), detail="x")
    world.do(ReportStates(node=N2, incarnation=1, lines=(), failures=(failure, lost)))

    assert [("resource.failed", 1069)] == events(world)
    assert "Resource APP failed 2 times on NODE2, most recently: no answer." == world.records[0].message
    assert "no answer; 1 of 3 restarts used; reported 4.1 s later" == world.records[0].because
    assert ON is world.resource(APP).state


def test_setting_the_same_value_adds_no_event(world: World) -> None:
    update = SetResourceProperties(
        resource=APP, private={"CommandLine": "x"}, because="the resource itself set it on NODE1"
    )
    world.do(update)
    assert [("resource.properties", update.because)] == [(each.name, each.because) for each in world.records]
    world.do(update)

    assert () == world.records


def test_possible_owners(world: World) -> None:
    """Owners can be removed and added back. Removing the node of a resource in use moves its group."""
    world.do(RemovePossibleOwner(resource=APP, node=N1))
    assert ((N2, N3), None) == (world.resource(APP).possible_owners, world.group(SQL).move)
    world.do(AddPossibleOwner(resource=APP, node=N1))
    assert (N1, N2, N3) == world.resource(APP).possible_owners
    world.report(APP, ON).do(RemovePossibleOwner(resource=APP, node=N1))
    move = world.group(SQL).move
    assert move is not None
    assert MoveCause.OWNERS_CHANGED is move.cause


def test_resource_moves_with_its_dependencies_and_keeps_its_state(world: World) -> None:
    world.report(APP, ON).do(MoveResource(resource=DISK, group=WEB))
    assert [WEB, WEB] == [world.resource(each).group for each in (DISK, APP)]
    assert ON is world.resource(APP).state
    world.do(DeleteGroup(group=SQL))


def test_dependencies_can_be_removed_and_added(world: World) -> None:
    world.do(RemoveDependency(resource=APP, provider=DISK), DeleteResource(resource=DISK))
    assert world.config is not None
    assert DISK not in world.config.resources
    world.do(MoveResource(resource=SITE, group=SQL), AddDependency(resource=SITE, provider=APP))
    assert (APP,) == world.resource(SITE).depends_on


def test_fail_increments_the_fail_ticket(world: World) -> None:
    world.report(APP, ON).do(FailResource(resource=APP))
    assert 1 == world.resource(APP).fail_ticket


def test_properties_are_stored(world: World) -> None:
    """Common and private properties are stored and reset for each kind of object."""
    world.do(
        SetGroupProperties(group=SQL, common={"failoverperiod": "0x5", "AutoFailbackType": 1}, private={"Note": "x"}),
        SetResourceProperties(resource=APP, common={"RestartThreshold": 7}, private={"commandline": "true"}),
        SetNodeProperties(node=N1, common={"Description": "first"}),
        SetClusterProperties(common={"UtcOffsetMinutes": 60}),
    )
    assert (5, True, {"Note": "x"}) == (
        world.group(SQL).failover_period_h,
        world.group(SQL).auto_failback,
        world.group(SQL).private,
    )
    assert (7, {"CommandLine": "true"}) == (world.resource(APP).restart_threshold, world.resource(APP).private)
    assert "first" == world.node(N1).description
    assert world.config is not None
    assert 60 == world.config.utc_offset_min
    world.do(SetGroupProperties(group=SQL, common={"FailoverPeriod": None}, private={"note": None}))
    assert (6, {}) == (world.group(SQL).failover_period_h, world.group(SQL).private)


def test_slower_timing_refuses_node_down_based_on_the_old_one(world: World) -> None:
    """No node may be declared down by the faster profile while a longer lease is running."""
    world.do(SetClusterProperties(common={"TimingProfile": "wan"}))
    refusal = world.send(NodeDown(node=N1, incarnation=1, voters_version=3, because="silence")).refusal
    assert refusal is not None
    assert "voters-changed" == refusal.code


def test_faster_timing_sets_the_timing_version(world: World) -> None:
    """A slower timing leaves it unchanged. A faster one in an entry from an earlier release is refused."""

    def change(profile: str, *, quicker: bool = True) -> tuple[str, int, int]:
        world.send(SetClusterProperties(common={"TimingProfile": profile}, quicker=quicker))
        assert world.config is not None
        return world.config.timing.profile, world.config.voters_version, world.config.timing_version

    assert world.config is not None
    version = world.config.voters_version
    assert world.config.timing.profile == "lan"
    assert change("fast", quicker=False) == ("lan", version, 0)
    assert change("fast") == ("fast", version + 1, version + 1)
    assert change("wan", quicker=False) == ("wan", version + 2, version + 1)
    assert change("loopback") == ("loopback", version + 3, version + 3)
    assert change("loopback") == ("loopback", version + 3, version + 3)


def test_names_may_change_their_case(world: World) -> None:
    """Every kind of object can be renamed, and an object does not conflict with its own name."""
    world.do(
        Rename(kind="cluster", id="", name="OTHER"),
        Rename(kind="node", id="1", name="node1"),
        Rename(kind="group", id=SQL, name="Database"),
        Rename(kind="resource", id=APP, name="App"),
    )
    assert world.config is not None
    assert ("OTHER", "node1", "Database", "App") == (
        world.config.name,
        world.node(N1).name,
        world.group(SQL).name,
        world.resource(APP).name,
    )


def test_arguments_are_never_changed(world: World) -> None:
    """Applying a proposal twice to one configuration gives equal results and leaves that configuration unchanged."""
    before = world.config
    assert before is not None
    twin = replace(before)
    proposal = Proposal(
        request=RequestId("new"), proposer=N1, at_ms=5, update=NodeUp(node=N1, incarnation=1, boot=5, attempt=1)
    )
    assert apply(before, proposal) == apply(before, proposal)
    assert twin == before
    assert ResourceId("app") in before.resources
