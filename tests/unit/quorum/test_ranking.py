"""The cost of ranking nodes, which the coordinator does after every heartbeat."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.model.config import Config
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.states import ResourceState
from clussvc.quorum.ranking import vote_rank
from tests.unit.quorum.test_two_nodes import N1, N2, PLAIN

WEB = Group(id=GroupId("web"), name="web", owner=N1, released=False)
SERVER = Resource(id=ResourceId("server"), name="server", group=WEB.id, type="x", state=ResourceState.ONLINE)


def best(config: Config) -> NodeId:
    return max(config.nodes, key=lambda each: vote_rank(config, each))


def test_the_groups_are_scanned_once_for_each_configuration(monkeypatch: pytest.MonkeyPatch) -> None:
    scanned, resources_of = [], Config.resources_of
    monkeypatch.setattr(Config, "resources_of", lambda config, key: scanned.append(key) or resources_of(config, key))
    config = replace(PLAIN, groups={WEB.id: WEB}, resources={SERVER.id: SERVER})

    assert [N1, N1] == [best(config), best(config)]
    assert [WEB.id] == scanned
    assert N2 == best(replace(config, groups={WEB.id: replace(WEB, owner=N2)}))
