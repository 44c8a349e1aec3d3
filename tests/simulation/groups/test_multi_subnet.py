"""Multi-subnet groups on three nodes in three subnets, and deliberate bugs that these scenarios must catch."""

import pytest

from clussvc.groups.owner import sequencer
from clussvc.groups.reporting import status
from clussvc.model.states import GroupState, MoveCause
from clussvc.state.resources import alternatives
from clussvc.state.updates import (
    MoveGroup,
    OfflineGroup,
    OnlineGroup,
    RemovePossibleOwner,
    SetAlternatives,
)
from tests.simulation.world import World

NODES = ("n1", "n2", "n3")


def make_group(world, *, by_owners):
    """Create a server that needs one of three addresses, each of which can run on one node."""
    world.form()
    group = world.make_group("web", {**{node: [] for node in NODES}, "server": list(NODES)}, on="n1")
    addresses = {node: world.resource(f"web {node}") for node in NODES}
    sets = tuple((each,) for each in addresses.values())
    assert world.do(OfflineGroup(group=group)) is None
    world.run_until(lambda: not world.running_on(group))
    assert world.do(SetAlternatives(resource=world.resource("web server"), sets=sets)) is None
    for node, address in addresses.items():
        others = {world.node(each).id for each in NODES if each != node}
        world.behaviour.lacks_subnet[address] = set() if by_owners else others
        for other in sorted(others) if by_owners else ():
            assert world.do(RemovePossibleOwner(resource=address, node=other)) is None
    assert world.do(OnlineGroup(group=group)) is None
    return group


def settle_on(world, group, nodes):
    """Wait until the group is Online on one of the nodes, check that it stays there, and return that node."""

    def owner():
        summary = status.group_summary(world.config, world.config.groups[group])
        return summary.state is GroupState.ONLINE and summary.node in nodes and summary.node

    world.run_until(lambda: bool(owner()), limit_ms=10_000)
    before = owner(), world.config.groups[group].epoch, world.checker.counts["starts"]
    world.run_for(20_000)
    assert (owner(), world.config.groups[group].epoch, world.checker.counts["starts"]) == before
    return before[0]


def run_scenario(*, by_owners, seed=1):
    with World(nodes=3, seed=seed) as world:
        group = make_group(world, by_owners=by_owners)
        settle_on(world, group, {"n1"})
        assert world.do(MoveGroup(group=group, to=world.node("n2").id, cause=MoveCause.ADMIN, because="test")) is None
        settle_on(world, group, {"n2"})

        world.behaviour.dead.add(world.resource("web n2"))
        world.fail_resource("web n2")
        owner = settle_on(world, group, {"n1", "n3"})

        world.behaviour.dead.clear()
        world.crash(owner)
        settle_on(world, group, set(NODES) - {owner})


@pytest.mark.parametrize("by_owners", [False, True])
def test_group_is_online_with_the_address_of_its_owner(by_owners):
    run_scenario(by_owners=by_owners)


@pytest.mark.parametrize(
    ("target", "name", "bug", "by_owners"),
    [
        (sequencer.SubnetMissing, "occurs_in", lambda _: False, False),
        (sequencer, "dispensable", lambda missing, _: set(missing), False),
        (status, "without_spares", lambda resources: resources, False),
        (alternatives, "dispensable", lambda *_: set(), True),
    ],
    ids=["foreign address fails", "last alternative is spare", "idle address counts", "owners of all must agree"],
)
def test_mutation_is_caught(monkeypatch, target, name, bug, by_owners):
    monkeypatch.setattr(target, name, bug)
    with pytest.raises(AssertionError):
        run_scenario(by_owners=by_owners)
