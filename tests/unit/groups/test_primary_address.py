"""The node address at which PostgreSQL replicas without a floating address find their primary."""

from dataclasses import replace

import pytest

from clussvc.groups import promotion
from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.groups import Group
from clussvc.model.objects.networks import Interface
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.resource_type import RegisteredType
from clussvc.model.states import ResourceState
from clussvc.resources.catalogue import built_in_type

REPLICA = Resource(id="replica", name="replica", type="PostgreSQL Copy", group="replicas")


def address_for(monkeypatch, *, state=ResourceState.ONLINE, released=False, interfaces=(), replica=REPLICA):
    primary = Resource(id="primary", name="primary", type="PostgreSQL Leader", group="sql", state=state)
    monkeypatch.setattr(promotion, "primary_resource_of", lambda *_: primary)
    nodes = {key: Node(id=key, name=f"n{key}", addresses=(f"10.0.{key}.1", f"10.1.{key}.1"), port=1) for key in (1, 2)}
    nodes[2] = replace(nodes[2], interfaces=interfaces)
    group = Group(id="sql", name="SQL", owner=1, released=released)
    types = {primary.type.casefold(): RegisteredType(declaration=built_in_type(primary.type).info)}
    config = Config(cluster="c", name="c", level=LEVEL_MAX, nodes=nodes, groups={"sql": group}, types=types)
    return promotion.primary_address(config, replica, 2)


@pytest.mark.parametrize("state", [ResourceState.ONLINE_PENDING, ResourceState.ONLINE, ResourceState.OFFLINE_PENDING])
def test_replicas_follow_the_owner_from_promotion_to_shutdown(monkeypatch, state):
    assert address_for(monkeypatch, state=state) == "10.0.1.1"


@pytest.mark.parametrize("end", [{"released": True}, {"state": ResourceState.FAILED}, {"state": ResourceState.OFFLINE}])
def test_replicas_leave_a_former_primary(monkeypatch, end):
    assert address_for(monkeypatch, **end) == ""


def test_replicas_avoid_a_broken_network(monkeypatch):
    broken = Interface(position=0, address="10.0.2.1", silent=(1,))

    assert address_for(monkeypatch, interfaces=(broken,)) == "10.1.1.1"


def test_floating_address_takes_precedence(monkeypatch):
    assert address_for(monkeypatch, replica=replace(REPLICA, private={"LeaderAddress": "10.0.0.9"})) == ""
