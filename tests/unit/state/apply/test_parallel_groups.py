"""Parallel groups: inheritance by instances, commands and refusals."""

from __future__ import annotations

from typing import Any

import pytest

from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.properties.common import PROPERTIES
from clussvc.model.properties.reading import common_values
from clussvc.model.settings import GROUPS_MAX
from clussvc.model.states import MoveCause, ResourceState
from clussvc.state.constraints.dependencies import REFERENCE_PROPERTIES
from clussvc.state.secret_values import shown_private
from clussvc.state.updates import (
    AddDependency,
    AddPossibleOwner,
    AssignGroup,
    CreateGroup,
    CreateResource,
    DeleteGroup,
    DeleteResource,
    FailResource,
    GroupReleased,
    MoveGroup,
    MoveResource,
    NodeDown,
    OfflineGroup,
    OfflineResource,
    OnlineGroup,
    OnlineResource,
    PauseNode,
    RemovePossibleOwner,
    Rename,
    SetGroupProperties,
    SetPreferredOwners,
    SetResourceProperties,
    Update,
)
from tests.unit.state.world import (
    APP,
    CORE,
    N1,
    N2,
    N3,
    SITE,
    SITE_1,
    SITE_2,
    SQL,
    WEB,
    WEB_1,
    WEB_2,
    WEB_3,
    World,
    join,
    parallel_nodes,
    resource,
    three_nodes,
)

MORE = ResourceId("more")


def instances(world: World, group: GroupId = WEB) -> dict[str, NodeId | None]:
    assert world.config is not None
    return {each.name: each.owned for each in world.config.instances_of(group)}


def refusal(world: World, update: Update) -> str:
    """Return the code of the refusal, and assert that nothing changed."""
    before = world.config
    report = world.send(update).refusal
    assert report is not None, update
    assert before is not None and world.config is not None
    assert (before.groups, before.resources) == (world.config.groups, world.config.resources)
    return report.code


def release(world: World, group: GroupId) -> World:
    owned = world.group(group)
    assert owned.owned is not None
    return world.do(GroupReleased(group=group, epoch=owned.epoch, node=owned.owned, because="a test"))


def run(world: World, *copies: ResourceId) -> World:
    for copy in copies:
        world.report(copy, ResourceState.ONLINE)
    return world


def down(world: World, node: NodeId) -> World:
    known = world.node(node)
    assert world.config is not None
    version = world.config.voters_version
    return world.do(NodeDown(node=node, incarnation=known.incarnation, voters_version=version, because="silent"))


def move(group: GroupId, to: NodeId | None) -> MoveGroup:
    return MoveGroup(group=group, to=to, cause=MoveCause.ADMIN, because="a test")


# --- Changing the GroupType -------------------------------------------------------------------------------------------


def test_instances_are_created_after_the_owner_releases_the_group() -> None:
    """An owned group becomes parallel in two steps, because its owner could still run it until then (rule R1)."""
    world = three_nodes().do(SetGroupProperties(group=WEB, common={"GroupType": "Parallel"}, instances=True))

    assert {} == instances(world)
    assert world.group(WEB).move is not None, "its owner is asked to let it go"

    release(world, WEB)
    assert {"WEB#1": None, "WEB#2": None, "WEB#3": None} == instances(world)
    assert (None, None) == (world.group(WEB).owned, world.group(WEB).move)


def test_instances_are_created_after_the_owner_goes_down() -> None:
    world = three_nodes().do(
        SetGroupProperties(group=WEB, common={"GroupType": "parallel", "MaxInstances": 2}, instances=True)
    )
    down(world, N1)
    assert {"WEB#1": None, "WEB#2": None} == instances(world)


def test_parallel_group_cannot_be_assigned() -> None:
    """It also cannot be assigned after it stops being parallel, while instances remain."""
    world = parallel_nodes()
    assert "stale" == refusal(world, AssignGroup(group=WEB, epoch=world.group(WEB).epoch, to=N3, because="a test"))

    world.do(SetGroupProperties(group=WEB, common={"GroupType": "failover"}, instances=True))
    assert {"WEB#1": N1, "WEB#2": N2} == instances(world), "they have been asked to end"
    assert "stale" == refusal(world, AssignGroup(group=WEB, epoch=world.group(WEB).epoch, to=N3, because="a test"))
    assert "group-in-use" == refusal(
        world, SetGroupProperties(group=WEB, common={"GroupType": "parallel"}, instances=True)
    )

    release(release(world, WEB_1), WEB_2)
    assert {} == instances(world)
    world.assign(WEB, N3)
    assert N3 == world.group(WEB).owned


@pytest.mark.parametrize("wanted", ["running", "wished", "moving"])
def test_the_type_changes_only_while_offline(wanted: str) -> None:
    """The group must not be running, requested online or moving."""
    world = three_nodes()
    if wanted == "running":
        world.report(SITE, ResourceState.ONLINE_PENDING)
    elif wanted == "wished":
        world.do(OnlineGroup(group=WEB))
    else:
        world.do(move(WEB, N2))
    assert "group-in-use" == refusal(
        world, SetGroupProperties(group=WEB, common={"GroupType": "parallel"}, instances=True)
    )


def test_group_with_a_running_instance_stays_parallel() -> None:
    world = run(parallel_nodes(), SITE_2)
    assert "group-in-use" == refusal(
        world, SetGroupProperties(group=WEB, common={"GroupType": "failover"}, instances=True)
    )


def test_built_in_group_cannot_become_parallel() -> None:
    assert "core-group" == refusal(
        three_nodes(), SetGroupProperties(group=CORE, common={"GroupType": "parallel"}, instances=True)
    )


@pytest.mark.parametrize("value", ["both", 1, ("parallel", "failover")])
def test_invalid_group_type_is_refused(value: str) -> None:
    assert "bad-property" == refusal(
        three_nodes(), SetGroupProperties(group=WEB, common={"GroupType": value}, instances=True)
    )


@pytest.mark.parametrize("common", [{"GroupType": "parallel"}, {"maxinstances": 2}])
def test_entries_of_earlier_releases_are_refused_as_they_were(common: dict[str, str | int]) -> None:
    """Earlier releases did not know these properties and refused such entries, so this release must refuse them too."""
    assert "bad-property" == refusal(three_nodes(), SetGroupProperties(group=WEB, common=common))


@pytest.mark.parametrize(("value", "fits"), [(0, True), (1, True), (64, True), (65, False), (-1, False)])
def test_range_of_max_instances(value: int, *, fits: bool) -> None:
    report = three_nodes().send(SetGroupProperties(group=WEB, common={"MaxInstances": value}, instances=True)).refusal
    assert fits == (report is None)


# --- Number of instances and inheritance ------------------------------------------------------------------------------


def test_as_many_instances_as_possible_owners() -> None:
    """A new node adds an instance, removing a possible owner removes one, and MaxInstances is the limit."""
    world = release(
        three_nodes().do(SetGroupProperties(group=WEB, common={"GroupType": "parallel"}, instances=True)), WEB
    )
    world.assign(WEB_1, N1).assign(WEB_2, N2).assign(WEB_3, N3)
    join(world, "NODE4")
    assert ["WEB#1", "WEB#2", "WEB#3", "WEB#4"] == list(instances(world))

    world.do(RemovePossibleOwner(resource=SITE, node=N2))
    assert {"WEB#1": N1, "WEB#2": N2, "WEB#3": N3} == instances(world), "nobody had the fourth; it went first"
    world.do(SetGroupProperties(group=WEB, common={"MaxInstances": 2}, instances=True))
    assert [None, MoveCause.OWNERS_CHANGED, None] == [
        each.move.cause if (each := world.group(group)).move else None for group in (WEB_1, WEB_2, WEB_3)
    ], "the one that may not stay where it is goes"
    release(world, WEB_2)
    assert {"WEB#1": N1, "WEB#3": N3} == instances(world)

    world.do(SetGroupProperties(group=WEB, common={"MaxInstances": 0}, instances=True))
    assert {"WEB#1": N1, "WEB#2": None, "WEB#3": N3} == instances(world), "the free number is used again"


def test_epochs_are_never_reused() -> None:
    """A recreated instance continues its epochs. A monitor would reject a lower epoch as outdated."""
    world = parallel_nodes().do(move(WEB_2, N3))
    release(world, WEB_2).assign(WEB_2, N3)
    before = world.group(WEB_2).epoch

    release(world.do(SetGroupProperties(group=WEB, common={"MaxInstances": 1}, instances=True)), WEB_2)
    world.do(SetGroupProperties(group=WEB, common={"MaxInstances": 2}, instances=True)).assign(WEB_2, N2)
    assert before + 1 == world.group(WEB_2).epoch


def test_instance_inherits_from_its_parent() -> None:
    """Instances inherit properties, preferred owners, resources and dependencies. New ones also get the
    desired state.
    """
    world = parallel_nodes().do(OnlineGroup(group=WEB))
    run(world, SITE_1)
    world.do(
        SetGroupProperties(group=WEB, common={"FailoverThreshold": 3}, private={"Colour": "red"}),
        SetPreferredOwners(group=WEB, nodes=(N3, N1)),
        SetResourceProperties(resource=SITE, common={"RestartThreshold": 7}, private={"CommandLine": "sleep 9"}),
        resource(MORE, WEB),
        Rename(kind="group", id=WEB, name="SITES"),
        Rename(kind="resource", id=SITE, name="PAGE"),
    )
    instance, copy = world.group(WEB_1), world.resource(SITE_1)
    assert ("SITES#1", 3, (N3, N1)) == (instance.name, instance.failover_threshold, instance.preferred_owners)
    assert {"Colour": "red"} == instance.private
    assert ("PAGE#1", 7, "sleep 9") == (copy.name, copy.restart_threshold, copy.private["CommandLine"])
    assert ResourceState.ONLINE is copy.state
    assert copy.persistent_state

    new = world.resource(ResourceId("more#1"))
    assert (WEB_1, MORE, False) == (new.group, new.instance_of, new.persistent_state)
    assert "resource-online" == refusal(world, AddDependency(resource=SITE, provider=MORE)), "an instance runs"
    world.do(OfflineGroup(group=WEB)).report(SITE_1, ResourceState.OFFLINE)
    world.do(AddDependency(resource=SITE, provider=MORE))
    assert (ResourceId("more#2"),) == world.resource(SITE_2).depends_on


def test_without_resources_there_are_no_instances() -> None:
    """Deleting the last resource removes the instances, after which the group can be deleted."""
    world = parallel_nodes().do(DeleteResource(resource=SITE))
    assert {"WEB#1": N1, "WEB#2": N2} == instances(world)
    assert "group-in-use" == refusal(world, DeleteGroup(group=WEB))
    release(release(world, WEB_1), WEB_2)
    assert {} == instances(world)
    world.do(DeleteGroup(group=WEB))


def test_instances_count_towards_the_group_limit() -> None:
    world = three_nodes()
    assert world.config is not None
    for number in range(GROUPS_MAX - len(world.config.groups) - 2):
        world.send(CreateGroup(group=GroupId(f"f{number}"), name=f"F {number}"))
    release(world.do(SetGroupProperties(group=WEB, common={"GroupType": "parallel"}, instances=True)), WEB)
    assert 2 == len(instances(world))
    assert GROUPS_MAX == len(world.config.groups)


# --- Placement --------------------------------------------------------------------------------------------------------


def test_node_runs_at_most_one_instance() -> None:
    """An assignment, a move and an online command all refuse a second instance on a node."""
    world = parallel_nodes()
    assert "instance-exists" == refusal(world, move(WEB_1, N2))
    assert "instance-exists" == refusal(world, OnlineGroup(group=WEB_1, to=N2))
    world.do(move(WEB_1, N3))
    assert "instance-exists" == refusal(world, move(WEB_2, N3)), "one is on its way there"
    release(world, WEB_1)
    assert "instance-exists" == refusal(world, AssignGroup(group=WEB_1, epoch=2, to=N2, because="a test"))
    world.assign(WEB_1, N3)


def test_instance_of_a_down_node_is_released() -> None:
    """The instance is released like any group and can move to the spare node."""
    world = down(run(parallel_nodes().do(OnlineGroup(group=WEB)), SITE_1, SITE_2), N1)
    assert {"WEB#1": None, "WEB#2": N2} == instances(world)
    assert ResourceState.OFFLINE is world.resource(SITE_1).state
    world.assign(WEB_1, N3)
    assert ResourceState.ONLINE is world.resource(SITE_2).state


# --- Desired state ----------------------------------------------------------------------------------------------------


def wanted(world: World) -> list[bool]:
    return [world.resource(each).persistent_state for each in (SITE, SITE_1, SITE_2)]


def test_desired_state_of_all_instances_and_of_one() -> None:
    """A command on the parent applies to all instances, and one on an instance only to itself. Resources
    behave alike.
    """
    world = parallel_nodes().do(OnlineGroup(group=WEB))
    assert [True, True, True] == wanted(world)
    world.do(OfflineGroup(group=WEB_1))
    assert [True, False, True] == wanted(world)
    world.do(OnlineResource(resource=SITE))
    assert [True, True, True] == wanted(world)
    world.do(OfflineResource(resource=SITE_2))
    assert [True, True, False] == wanted(world)
    world.do(OfflineGroup(group=WEB))
    assert [False, False, False] == wanted(world)
    world.do(SetResourceProperties(resource=SITE, common={"PersistentState": 1}))
    assert [True, True, True] == wanted(world)
    world.do(OfflineResource(resource=SITE))
    assert [False, False, False] == wanted(world)
    world.do(SetGroupProperties(group=WEB, common={"PersistentState": 1}))
    assert world.group(WEB_2).persistent_state


def test_instance_on_a_paused_node_does_not_block_the_others() -> None:
    """The instance is not started. If no instance can start, the command is refused."""
    world = parallel_nodes().do(PauseNode(node=N1), OnlineGroup(group=WEB))
    assert [True, False, True] == wanted(world)
    world.do(OfflineGroup(group=WEB), PauseNode(node=N2))
    assert "node-paused" == refusal(world, OnlineGroup(group=WEB))
    assert "node-paused" == refusal(world, OnlineResource(resource=SITE))


def test_value_set_by_an_instance_applies_to_all() -> None:
    """An instance has no properties of its own, so the value is set on the parent resource."""
    update = SetResourceProperties(
        resource=SITE_1, private={"CurrentDirectory": "/x"}, because="the resource itself set it"
    )
    world = parallel_nodes().do(update)
    assert ["/x"] * 3 == [world.resource(each).private["CurrentDirectory"] for each in (SITE, SITE_1, SITE_2)]


# --- Refusals ---------------------------------------------------------------------------------------------------------

COPY = CreateResource(resource=MORE, name="MORE", type="Generic Application", group=WEB_1)


@pytest.mark.parametrize(
    ("update", "code"),
    [
        (move(WEB, N3), "instance-wanted"),
        (OnlineGroup(group=WEB, to=N3), "instance-wanted"),
        (FailResource(resource=SITE), "instance-wanted"),
        (SetGroupProperties(group=WEB_1, common={"FailoverThreshold": 1}), "instance-fixed"),
        (SetPreferredOwners(group=WEB_1, nodes=(N1,)), "instance-fixed"),
        (DeleteGroup(group=WEB_1), "instance-fixed"),
        (Rename(kind="group", id=WEB_1, name="Other"), "instance-fixed"),
        (Rename(kind="resource", id=SITE_1, name="Other"), "instance-fixed"),
        (SetResourceProperties(resource=SITE_1, private={"CommandLine": "true"}), "instance-fixed"),
        (DeleteResource(resource=SITE_1), "instance-fixed"),
        (AddPossibleOwner(resource=SITE_1, node=N1), "instance-fixed"),
        (RemovePossibleOwner(resource=SITE_1, node=N1), "instance-fixed"),
        (COPY, "instance-fixed"),
        (MoveResource(resource=SITE, group=SQL), "parallel-group"),
        (MoveResource(resource=SITE_1, group=SQL), "parallel-group"),
        (MoveResource(resource=APP, group=WEB), "parallel-group"),
        (MoveResource(resource=APP, group=WEB_1), "parallel-group"),
        (CreateGroup(group=GroupId("x"), name="web#7"), "object-exists"),
        (CreateGroup(group=GroupId("web#7"), name="x"), "object-exists"),
        (resource(ResourceId("site#7"), SQL), "object-exists"),
        (Rename(kind="group", id=SQL, name="WEB#64"), "object-exists"),
        (Rename(kind="group", id=WEB, name="x" * 254), "bad-name"),
    ],
)
def test_changes_to_single_instances_are_refused(update: Update, code: str) -> None:
    """An update is refused if an instance would differ from its parent or an instance's name would be duplicated."""
    assert code == refusal(parallel_nodes(), update)


def test_names_of_instances_must_be_free() -> None:
    """A group cannot become parallel if the names of its instances are already in use."""
    world = three_nodes().do(CreateGroup(group=GroupId("x"), name="Web#2"))
    assert "object-exists" == refusal(
        world, SetGroupProperties(group=WEB, common={"GroupType": "parallel"}, instances=True)
    )

    world = three_nodes().do(resource(ResourceId("site#64"), SQL))
    assert "object-exists" == refusal(
        world, SetGroupProperties(group=WEB, common={"GroupType": "parallel"}, instances=True)
    )


def test_numbers_beyond_the_last_instance_are_free() -> None:
    """Only names that an instance could have are reserved."""
    parallel_nodes().do(
        CreateGroup(group=GroupId("x"), name="WEB#0"),
        CreateGroup(group=GroupId("y"), name="WEB#065"),
        CreateGroup(group=GroupId("z"), name="SQL#1"),
    )


@pytest.mark.parametrize(
    ("kind", "own"), [("group", {"GroupType", "MaxInstances", "QuorumRequired"}), ("resource", set())]
)
def test_instances_inherit_every_other_common_property(kind: str, own: set[str]) -> None:
    """A new property is inherited without being listed anywhere but in the property table."""
    world = parallel_nodes()
    not_inherited = {"PersistentState", "SecretProperties", *own}
    inherited = [each for each in PROPERTIES[kind] if not each.read_only and each.name not in not_inherited]
    common: dict[str, Any] = {}
    for each in inherited:
        common[each.name] = "x" if each.kind != "D" else each.maximum if each.default == each.minimum else each.minimum
    common |= {each.name: 5 for each in inherited if each.minimum == -1 or each.form == "delay"}

    if kind == "group":
        common |= dict.fromkeys(REFERENCE_PROPERTIES, "SQL") | {"FailoverOrder": "best", "Uses": "slots=1"}
        common["SiteFailover"] = "manual"
        world.do(SetGroupProperties(group=WEB, common=common))
    else:
        common |= {"RequiredMounts": "/srv", "LocalDirectories": "/srv", "FencingRequired": "0"}
        world.do(SetResourceProperties(resource=SITE, common=common))

    values = dict(common_values(world.group(WEB_1) if kind == "group" else world.resource(SITE_1)))
    expected = dict(common_values(world.group(WEB) if kind == "group" else world.resource(SITE)))
    for each in inherited:
        assert values[each] == expected[each] != each.default, each.name


def test_the_stored_reason_keeps_its_wording() -> None:
    world = three_nodes()

    world.do(SetGroupProperties(group=WEB, common={"GroupType": "parallel"}, instances=True))

    move = world.group(WEB).move
    assert move is not None
    assert move.because == "WEB is becoming a parallel group"


def test_property_marked_secret_on_the_parent_is_hidden_on_its_instances() -> None:
    world = parallel_nodes().do(
        SetGroupProperties(group=WEB, common={"SecretProperties": "Licence"}, private={"Licence": "hunter22"}),
    )

    assert world.config is not None
    assert shown_private(world.config, world.group(WEB_1)) == {"Licence": "***"}
