"""Who may lead copies, by the log: the leader's word counts within its term, and no other node gets the group."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.codec import decode_config, encode_config
from clussvc.global_update.copy_talk import CopyTalk
from clussvc.global_update.update import (
    AssignGroup,
    CreateGroup,
    CreateResource,
    ForceLeader,
    GroupReleased,
    MoveGroup,
    OnlineGroup,
    Rename,
    ReportStandings,
    SetCopies,
    SetGroupProperties,
)
from clussvc.groups.placement import Hosting, choose_target
from clussvc.model.copies import Standing
from clussvc.model.ids import RequestId
from clussvc.model.monitoring import CopiesAnswered, CopiesTold, StandingsTold
from clussvc.model.states import MoveCause
from tests.unit.global_update.test_types import newest, refused
from tests.unit.global_update.world import (
    APP,
    DISK,
    FOUND,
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
    """Three nodes; the first one leads in its first term, in step with itself and the second."""
    world = World().do(replace(FOUND, level=1))
    join(world, "NODE2")
    join(world, "NODE3")
    world.up(N1).up(N2).up(N3).do(
        CreateGroup(group=SQL, name="SQL"),
        CreateResource(resource=APP, name="lead", type="Generic Application", group=SQL),
        AssignGroup(group=SQL, epoch=0, to=N1, because="a test"),
        told(nodes=None),
        told(term=1, nodes=(N2, N1)),
    )
    return world


def told(node=N1, epoch=1, **more):
    return SetCopies(resource=APP, node=node, epoch=epoch, **more)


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


def test_what_the_leader_says_is_kept(world):
    resource = world.resource(APP)
    assert (resource.in_step, resource.term) == ((N1, N2), 1)
    assert decode_config(encode_config(world.config)) == world.config
    world.do(told(nodes=None))
    assert (world.resource(APP).in_step, world.resource(APP).term) == ((N1, N2), 2), "a term changes nobody's right"


@pytest.mark.parametrize(
    "late",
    [told(term=0, nodes=(N1, N3)), told(N2, term=1, nodes=(N2,)), told(epoch=0, term=1, nodes=(N1,))],
    ids=["an earlier term", "another node", "an earlier epoch"],
)
def test_what_comes_late_is_refused(world, late):
    assert code(world, late) == "stale"


def test_a_leader_is_in_step_with_itself(world):
    assert code(world, told(term=1, nodes=(N2,))) == "bad-argument"


def test_only_who_has_every_commit_gets_the_group(world):
    assert code(world, MoveGroup(group=SQL, to=N3, cause=MoveCause.ADMIN, because="a test")) == "not-in-step"
    released(world)
    assert code(world, AssignGroup(group=SQL, epoch=1, to=N3, because="a test")) == "not-in-step"
    config = world.config
    resources = list(config.resources_of(SQL))
    choice = choose_target(
        config, config.groups[SQL], MoveCause.NODE_DOWN, resources=resources, hosting=Hosting(), exclude={N1}
    )
    assert choice.node == N2
    assert "may lack commits of lead; in step is NODE1, NODE2" in dict(choice.rejected)[N3]


def test_an_administrator_can_take_another_copy_while_nobody_leads(world):
    assert code(world, ForceLeader(resource=APP, node=N3)) == "bad-argument"
    released(world).do(ForceLeader(resource=APP, node=N3), AssignGroup(group=SQL, epoch=1, to=N3, because="a test"))
    assert world.resource(APP).in_step == (N3,)


def test_a_leader_gets_its_answer_however_often_it_was_proposed(world):
    talk = CopyTalk(N1)
    talk.take("default", CopiesTold(resource=APP, epoch=1, ticket=7, term=1, nodes=("NODE1", "NODE3", "NODE9")))
    ((resource, update, request),) = talk.wishes(world.config)
    assert (update, request) == (told(term=1, nodes=(N1, N3)), None)
    talk.proposed(resource, RequestId("r"))
    assert talk.wishes(world.config) == [(APP, update, RequestId("r"))], "repeated under its id until it is answered"

    world.do(update)
    (answer,) = talk.settled(RequestId("r"), None, world.config)
    assert answer.command == CopiesAnswered(resource=APP, ticket=7, nodes=("NODE1", "NODE3"), term=1)
    assert talk.wishes(world.config) == [] == talk.settled(RequestId("r"), None, world.config)


def test_a_leader_learns_who_of_them_does_not_run(world):
    """Nobody waits for these; an evicted one is none that runs."""
    talk = CopyTalk(N1)
    talk.take("default", CopiesTold(resource=APP, epoch=1, ticket=7, term=0, nodes=None))
    talk.proposed(APP, RequestId("r"))
    nodes = {**world.config.nodes, N2: replace(world.config.nodes[N2], up=False)}
    assert ("NODE2",) == _down(talk, replace(world.config, nodes=nodes))
    talk.take("default", CopiesTold(resource=APP, epoch=1, ticket=8, term=0, nodes=None))
    talk.proposed(APP, RequestId("r"))
    assert 1 == len(_down(talk, replace(world.config, nodes={N1: nodes[N1]})))


def _down(talk, config):
    (answer,) = talk.settled(RequestId("r"), None, config)
    return answer.command.down


@pytest.fixture
def led():
    """Two copies, on NODE1 and NODE2, and what is there to lead them."""
    return newest().do(
        CreateGroup(group=WEB, name="WEB"),
        SetGroupProperties(group=WEB, common={"GroupType": "parallel"}, instances=True),
        CreateResource(resource=SITE, name="site", type="Generic Script", group=WEB),
        CreateResource(resource=APP, name="lead", type="Leadership", group=SQL, private={"Of": "SITE"}),
        AssignGroup(group=WEB_1, epoch=0, to=N1, because="a test"),
        AssignGroup(group=WEB_2, epoch=0, to=N2, because="a test"),
    )


def fit(node, fitness):
    said = (Standing(node=f"NODE{node}", fitness=fitness),)
    return ReportStandings(resource=SITE_1 if node == N1 else SITE_2, node=node, standings=said)


def test_the_fittest_copy_is_chosen(led):
    for node, fitness in ((N2, 5), (N1, 6), (N2, 1 << 40)):
        config = led.do(fit(node, fitness)).config
        where = {"resources": config.resources_of(SQL), "hosting": Hosting.of(config)}
        assert choose_target(config, config.groups[SQL], MoveCause.FIRST_PLACEMENT, **where).node == node
    assert decode_config(encode_config(config)) == config
    refused(led, replace(fit(N1, 9), node=N2), "cannot speak")


def test_a_fitness_that_the_log_has_is_not_proposed(led):
    talk, update = CopyTalk(N1), fit(N1, 3)
    for expected in ([update], []):
        talk.take_standings(StandingsTold(resource=SITE_1, standings=update.standings))
        assert talk.news(led.config) == expected
        led.do(update)


def test_one_resource_leads_copies_whatever_they_are_called(led):
    led.do(Rename(kind="resource", id=SITE, name="shop"), OnlineGroup(group=SQL))
    assert led.resource(APP).private == {"Of": "shop"}
    led.do(CreateResource(resource=DISK, name="rival", type="Leadership", group=SQL, private={"Of": "shop"}))
    refused(led, OnlineGroup(group=SQL), "'rival' leads 'shop' as well")
