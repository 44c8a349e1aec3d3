"""With SameSiteOnly, the replicas outside the primary's site are kept out of the synchronous set."""

from dataclasses import replace

import pytest

from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.resource_type import RegisteredType
from clussvc.plugin.replication.leadership import Leadership
from clussvc.state.replication.exclusions import exclusions


def excluded(owner, sites, **private):
    nodes = {
        number: Node(id=number, name=f"n{number}", addresses=("192.0.2.1",), port=3343, site=site)
        for number, site in enumerate(sites, 1)
    }
    primary = Resource(id="p", name="Primary", type="Leadership", group="g", private=private)
    config = Config(
        cluster="c", name="C", level=LEVEL_MAX, nodes=nodes, groups={"g": Group(id="g", name="G", owner=owner)}
    )
    types = {"leadership": RegisteredType(declaration=Leadership.info)}
    return set(exclusions(replace(config, types=types, resources={"p": primary}), primary))


@pytest.mark.parametrize(("owner", "expected"), [(1, {3, 4}), (3, {1, 2, 4}), (4, set()), (None, set())])
def test_the_excluded_nodes_follow_the_primary(owner, expected):
    assert excluded(owner, ["North", "north", "South", ""], SameSiteOnly=1) == expected


@pytest.mark.parametrize("private", [{}, {"SameSiteOnly": 1, "Asynchronous": 1}])
def test_other_modes_exclude_no_site(private):
    assert not excluded(1, ["North", "South"], **private)
