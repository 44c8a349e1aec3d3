"""Random constraints and events, with the planner and the owners acting in a random order."""

import random

import pytest

from clussvc.model.states import ResourceState
from clussvc.state.constraints.dependencies import is_wanted
from tests.scenarios import constraint_rules as rules
from tests.scenarios.test_constraints import World

pytestmark = pytest.mark.suite("exhaustive")


class CheckedWorld(World):
    def do(self, update):
        before = self.running()
        super().do(update)
        config = self.config
        for group in (config.groups[each] for each in self.running() if each not in before):
            there = [each for each in config.groups_owned_by(group.owned) if rules.is_online(config, each)]
            assert rules.fits(config, group, group.owned, there), group.name
            if group.move is None and not any(each.may_resume for each in config.groups.values()):
                assert not rules.missing_providers(config, group, group.owned), group.name


def draw_world(rng):
    nodes = [f"NODE{n + 1}" for n in range(rng.randint(2, 4))]
    groups, properties = {}, {node: {"Limits": f"slots={rng.randint(1, 4)}"} for node in nodes}
    for name in "ABCDEF"[: rng.randint(2, 6)]:
        properties[name] = rules.draw_constraints(rng, list(groups))
        groups[name] = {
            "wanted": False,
            "preferred": rng.sample(nodes, rng.randint(0, 2)),
            "failback": rng.random() < 0.4,
        }
        if rng.random() < 0.25:
            groups[name]["parallel"] = rng.choice([0, 0, 2])
        if rng.random() < 0.25:
            groups[name]["possible"] = rng.sample(nodes, 2)
    world = CheckedWorld(len(nodes), groups, properties)
    world.settle()
    for name in rng.sample(list(groups), len(groups)):
        world.happen(f"{name} is started")
    return world


def draw_event(rng, config):
    events = ["rebalance", "20 seconds pass"]
    for node in config.nodes.values():
        events += [f"{node.name} {what}" for what in (("dies", "rejoins") if node.up else ("returns",) * 3)]
    for resource in config.resources.values():
        group = config.groups[resource.group]
        if group.instance_of is None:
            events.append(f"{group.name} is {'wanted offline' if resource.persistent_state else 'started'}")
        if resource.state is ResourceState.ONLINE and group.move is None:
            events += [f"{resource.name} is down", f"{resource.name} crashes and restarts", f"{group.name} moves"]
        if resource.state is ResourceState.FAILED and group.move is None:
            events += [f"{resource.name} recovers", f"{resource.name} fails"]
    return rng.choice(events)


def check_rest(world):
    """Everything that can run does, nothing runs without its providers, and nothing moves as time passes."""
    for _ in range(3):
        world.happen("11 minutes pass")
        world.settle()
    world.happen("11 minutes pass")
    assert world.plan().updates == ()
    config = world.config
    for group in config.groups.values():
        if rules.is_online(config, group):
            assert not rules.missing_providers(config, group, group.owned), group.name
        elif not group.parallel and is_wanted(config, group) and (group.released or group.waiting):
            assert not rules.nodes_that_could_run(config, group), (group.name, world.outcome(group))


def run(seed):
    rng = random.Random(seed)
    world = draw_world(rng)
    for _ in range(12):
        for _ in range(rng.choice([0, 1, 3, 8])):
            due = world.owner_updates()
            for update in [rng.choice(due)] if due and rng.random() < 0.5 else world.plan().updates:
                world.do(update)
        if rng.random() < 0.4:
            check_rest(world)
        world.happen(draw_event(rng, world.config))
    check_rest(world)


@pytest.mark.parametrize("seed", [*range(40), 469, 654, 693, 1575])
def test_order_and_limits_hold_and_the_groups_come_to_rest(seed):
    run(seed)
