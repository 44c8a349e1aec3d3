"""The synchronous set: only the current primary can change it, and only its members may own the group."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.admin.checks.constraints import move_refusal
from clussvc.groups.planning.hosting import Hosting
from clussvc.groups.planning.placement import choose_target
from clussvc.groups.resources.sync_set_proposals import SyncSetProposals
from clussvc.model.ids import RequestId
from clussvc.model.monitor_messages import ReplicaStatusReported, SyncSetAnswered, SyncSetRequested
from clussvc.model.resources.replicas import ReplicaStatus, WalHistory
from clussvc.model.states import MoveCause, ResourceState
from clussvc.state.updates import (
    AssignGroup,
    CreateGroup,
    CreateResource,
    ForcePrimary,
    GroupReleased,
    MoveGroup,
    OnlineGroup,
    Rename,
    ReportReplicaStatus,
    SetGroupProperties,
    SetSyncSet,
)
from clussvc.system.codec import decode_config, encode_config
from tests.unit.state.apply.test_resource_types import newest, refused
from tests.unit.state.world import (
    APP,
    CREATE_CLUSTER,
    DISK,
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
    World,
    join,
)


@pytest.fixture
def world():
    """Three nodes. NODE1 is the primary in term 1, and NODE1 and NODE2 are in sync."""
    world = World().do(CREATE_CLUSTER)
    join(world, "NODE2")
    join(world, "NODE3")
    world.up(N1).up(N2).up(N3).do(
        CreateGroup(group=SQL, name="SQL"),
        CreateResource(resource=APP, name="lead", type="PostgreSQL Leader", group=SQL),
        AssignGroup(group=SQL, epoch=0, to=N1, because="a test"),
        sync_set_update(nodes=None),
        sync_set_update(term=1, nodes=(N2, N1)),
    )
    return world


def sync_set_update(node=N1, epoch=1, **more):
    return SetSyncSet(resource=APP, node=node, epoch=epoch, **more)


def released(world):
    return world.do(
        MoveGroup(group=SQL, to=N2, cause=MoveCause.ADMIN, because="a test"),
        GroupReleased(group=SQL, epoch=1, node=N1, because="a test"),
    )


def code(world, update):
    before = world.config
    refusal = world.send(update).refusal
    assert refusal is not None and replace(world.config, recent={}) == replace(before, recent={})
    return refusal.code


def test_sync_set_is_stored(world):
    resource = world.resource(APP)
    assert (resource.in_step, resource.term) == ((N1, N2), 1)
    assert decode_config(encode_config(world.config)) == world.config
    world.do(sync_set_update(nodes=None))
    assert (world.resource(APP).in_step, world.resource(APP).term) == ((N1, N2), 2), "a term changes nobody's right"


@pytest.mark.parametrize(
    "late",
    [
        sync_set_update(term=0, nodes=(N1, N3)),
        sync_set_update(N2, term=1, nodes=(N2,)),
        sync_set_update(epoch=0, term=1, nodes=(N1,)),
    ],
    ids=["an earlier term", "another node", "an earlier epoch"],
)
def test_late_update_is_refused(world, late):
    assert code(world, late) == "stale"


def test_sync_set_must_contain_the_primary(world):
    assert code(world, sync_set_update(term=1, nodes=(N2,))) == "bad-argument"


def test_a_running_primary_is_not_moved_without_another_replica_in_sync(world):
    def refusal():
        online = replace(world.resource(APP), state=ResourceState.ONLINE)
        config = replace(world.config, resources={**world.config.resources, APP: online})
        return move_refusal(config, config.groups[SQL], None)

    assert refusal() is None
    world.do(sync_set_update(term=1, nodes=(N1,)))
    assert "no other replica is in sync" in refusal().message


@pytest.mark.parametrize(
    ("type_name", "reason"),
    [
        ("PostgreSQL Leader", "the replica on NODE3 is out of sync and may lack commits"),
        ("Generic Application", "NODE3 lacks the last copy of lead"),
    ],
)
def test_only_an_in_sync_node_gets_the_group(world, type_name, reason):
    world.config = replace(world.config, resources={APP: replace(world.resource(APP), type=type_name)})
    assert code(world, MoveGroup(group=SQL, to=N3, cause=MoveCause.ADMIN, because="a test")) == "not-in-step"
    released(world)
    assert code(world, AssignGroup(group=SQL, epoch=1, to=N3, because="a test")) == "not-in-step"
    config = world.config
    resources = list(config.resources_of(SQL))
    choice = choose_target(
        config, config.groups[SQL], MoveCause.NODE_DOWN, resources=resources, hosting=Hosting.of(config), exclude={N1}
    )
    assert choice.node == N2
    assert reason == dict(choice.rejected)[N3]


def test_another_replica_can_be_forced_while_there_is_no_primary(world):
    world.report(APP, ResourceState.ONLINE)
    assert code(world, ForcePrimary(resource=APP, node=N3)) == "bad-argument"
    released(world).do(ForcePrimary(resource=APP, node=N3), AssignGroup(group=SQL, epoch=1, to=N3, because="a test"))
    assert world.resource(APP).in_step == (N3,)


def test_primary_gets_one_answer_however_often_it_was_proposed(world):
    talk = SyncSetProposals(N1)
    talk.add_request(
        "default", SyncSetRequested(resource=APP, epoch=1, ticket=7, term=1, nodes=("NODE1", "NODE3", "NODE9"))
    )
    ((resource, update, request),) = talk.pending_updates(world.config)
    assert (update, request) == (sync_set_update(term=1, nodes=(N1, N3)), None)
    talk.proposed(resource, RequestId("r"))
    assert talk.pending_updates(world.config) == [(APP, update, RequestId("r"))], (
        "repeated under its id until it is answered"
    )

    world.do(update)
    (answer,) = talk.settled(RequestId("r"), None, world.config)
    assert answer.command == SyncSetAnswered(
        resource=APP, ticket=7, nodes=("NODE1", "NODE3"), term=1, history=WalHistory()
    )
    assert talk.pending_updates(world.config) == [] == talk.settled(RequestId("r"), None, world.config)


def test_answer_lists_the_in_sync_nodes_that_are_down(world):
    """The primary does not wait for these nodes. An evicted node counts as down."""
    talk = SyncSetProposals(N1)
    talk.add_request("default", SyncSetRequested(resource=APP, epoch=1, ticket=7, term=0, nodes=None))
    talk.proposed(APP, RequestId("r"))
    nodes = {**world.config.nodes, N2: replace(world.config.nodes[N2], up=False)}
    assert ("NODE2",) == _down(talk, replace(world.config, nodes=nodes))
    talk.add_request("default", SyncSetRequested(resource=APP, epoch=1, ticket=8, term=0, nodes=None))
    talk.proposed(APP, RequestId("r"))
    assert 1 == len(_down(talk, replace(world.config, nodes={N1: nodes[N1]})))


def _down(talk, config):
    (answer,) = talk.settled(RequestId("r"), None, config)
    return answer.command.down


@pytest.fixture
def replicated():
    """Two replicas, on NODE1 and NODE2, and their primary resource."""
    return newest().do(
        CreateGroup(group=WEB, name="WEB"),
        SetGroupProperties(group=WEB, common={"GroupType": "parallel"}, instances=True),
        CreateResource(resource=SITE, name="site", type="Generic Script", group=WEB),
        CreateResource(resource=APP, name="lead", type="Leadership", group=SQL, private={"Of": "SITE"}),
        AssignGroup(group=WEB_1, epoch=0, to=N1, because="a test"),
        AssignGroup(group=WEB_2, epoch=0, to=N2, because="a test"),
    )


def score_report(node, fitness):
    said = (ReplicaStatus(node=f"NODE{node}", fitness=fitness),)
    return ReportReplicaStatus(resource=SITE_1 if node == N1 else SITE_2, node=node, standings=said)


def test_replica_with_the_highest_score_is_chosen(replicated):
    for node, fitness in ((N2, 5), (N1, 6), (N2, 1 << 40)):
        config = replicated.do(score_report(node, fitness)).config
        where = {"resources": config.resources_of(SQL), "hosting": Hosting.of(config)}
        assert choose_target(config, config.groups[SQL], MoveCause.FIRST_PLACEMENT, **where).node == node
    assert decode_config(encode_config(config)) == config
    refused(replicated, replace(score_report(N1, 9), node=N2), "cannot report the status")


def test_unchanged_status_is_not_proposed(replicated):
    talk, update = SyncSetProposals(N1), score_report(N1, 3)
    for expected in ([update], []):
        talk.add_status(ReplicaStatusReported(resource=SITE_1, standings=update.standings))
        assert talk.status_updates(replicated.config) == expected
        replicated.do(update)


def test_replicas_have_one_primary_resource_even_after_a_rename(replicated):
    replicated.do(Rename(kind="resource", id=SITE, name="shop"), OnlineGroup(group=SQL))
    assert replicated.resource(APP).private == {"Of": "shop"}
    replicated.do(CreateResource(resource=DISK, name="rival", type="Leadership", group=SQL, private={"Of": "shop"}))
    refused(replicated, OnlineGroup(group=SQL), "'rival' also manages the replicas of 'shop'")
