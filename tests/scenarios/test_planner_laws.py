"""Properties of the planner on small random clusters.

``python -m tests.scenarios.test_planner_laws 0 999`` runs a range of seeds.
"""

import random
import sys
from collections import defaultdict

import pytest

from clussvc.admin.checks.constraints import move_refusal
from clussvc.groups import progress
from clussvc.groups.impact.assessment import Comparison, assess
from clussvc.groups.impact.indirect_stops import indirect_stops
from clussvc.groups.planning.drain import drain
from clussvc.groups.planning.planner import plan
from clussvc.groups.reporting import what_if
from clussvc.model.levels import LEVEL_MAX, LEVEL_MIN
from clussvc.model.states import MoveCause, ResourceState
from clussvc.state import updates
from tests.scenarios import constraint_rules as rules
from tests.scenarios.test_constraints import World

HOUR_MS = 3_600_000


class RecordingWorld(World):
    """Records the updates and the starts since the last event."""

    def __init__(self, *args):
        self.log, self.trace = [], [args]
        super().__init__(*args)

    def do(self, update):
        self.log.append(update)
        super().do(update)

    def happen(self, event):
        self.trace += [*self.steps, f"== {event}"]
        self.log, self.steps = [], []
        super().happen(event)


def draw_world(rng):
    nodes = [f"NODE{n + 1}" for n in range(rng.randint(2, 3))]
    groups, properties = {}, {node: {"Limits": f"slots={rng.randint(1, 4)}"} for node in nodes}
    if rng.random() < 0.5:
        groups["CHECK"] = {"wanted": False, "parallel": 0}
    for name in "ABCDE"[: rng.randint(2, 5)]:
        properties[name] = rules.draw_constraints(rng, [other for other in groups if other != "CHECK"])
        if "CHECK" in groups and rng.random() < 0.4:
            kind = rng.choice(["FirmLocalDependencies", "SoftLocalDependencies"])
            properties[name][kind] = (*properties[name].get(kind, ()), "CHECK")
        if rng.random() < 0.25:
            properties[name]["NodeConditions"] = ("ping!=0",)
        preferred = rng.sample(nodes, rng.randint(0, 2))
        groups[name] = {"wanted": False, "preferred": preferred, "failback": rng.random() < 0.5}
        if rng.random() < 0.25:
            groups[name]["possible"] = rng.sample(nodes, len(nodes) - 1)
    world = RecordingWorld(len(nodes), groups, properties, rng.choice([LEVEL_MIN, LEVEL_MAX, LEVEL_MAX]))
    for name in groups:
        world.settle()
        world.happen(f"{name} is started")
    world.settle()
    return world


def draw_event(rng, world):
    """Return an event, and the hypothesis with which ``cluster simulate`` predicts it, if there is one."""
    config, events = world.config, [("rebalance", None)]
    for node in config.nodes.values():
        name = node.name
        if not node.up:
            events += [(f"{name} returns", what_if.NodeReturns(node=node.id))] * 3
        elif sum(other.up for other in config.nodes.values()) == 3:
            events.append((f"{name} dies", what_if.NodeDies(node=node.id)))
        resume = (f"{name} is resumed", what_if.NodeResumed(node=node.id))
        events += [resume] * 5 if node.paused else [(f"{name} is drained", None)] * 2
        events.append((f"{name} sets ping to {int(node.attributes.get('ping') == '0')}", None))
        events.append((f"{name} gets Limits slots={rng.randint(1, 4)}", None))
    for resource in config.resources.values():
        group = config.groups[resource.group]
        if resource.state is ResourceState.FAILED:
            events += [(f"{resource.name} recovers", None)] * 2
        elif resource.state is ResourceState.ONLINE:
            events.append((f"{resource.name} {'is down' if group.instance_of else 'fails over'}", None))
        if group.parallel or group.instance_of:
            continue
        if resource.persistent_state:
            events.append((f"{group.name} is wanted offline", None))
        elif not any(node.paused for node in config.nodes.values()):
            events += [(f"{group.name} is started", None)] * 2
        if group.name in world.running() and move_refusal(config, group, None) is None:
            events.append((f"{group.name} moves", what_if.GroupMoved(group=group.id)))
    return rng.choice(events)


def owners(config):
    return {group.name: (group.owned, group.waiting) for group in config.groups.values()}


def check_predictions(world, before, ran, hypothesis):
    """The simulation, the dry run and the command's own report equal the outcome."""
    command, now_ms, runs = world.log[0], world.now_ms, world.running()
    if hypothesis is not None:
        assert owners(world.config) == owners(what_if.project(before, hypothesis, now_ms=now_ms).config), "simulation"
    if isinstance(command, updates.ReportStates | updates.NodeDown | updates.NodeUp):
        return
    projection = what_if.project(before, what_if.Changed(updates=(command,)), now_ms=now_ms)
    assert owners(world.config) == owners(projection.config), "dry run"
    impact = assess(Comparison.of(before, projection))
    stopped = ran.keys() - runs.keys()
    assert stopped == {stop.group for stop in impact.stops} - {start.group for start in impact.starts}, "stops"
    unasked = {name for name in stopped if world.config.group_named(name).persistent_state}
    assert unasked == indirect_stops(before, command, now_ms).keys(), "report"
    assert impact.risky or not unasked, "risk"


def check_drain(world, before, ran, name):
    """A drain ends, and a group that it leaves behind is not stopped, unless something is displaced."""
    node = before.node_named(name)
    found = progress.of_node(world.config, name, world.config.nodes[node.id], progress.Operation.NODE_DRAIN)
    assert progress.Stage.DONE is found.stage
    if not is_overbooked(before) and not any("displaced" in step for step in world.steps):
        staying = {before.groups[group].name for group, _ in drain(before, node).stay}
        assert staying & ran.keys() <= world.running().keys(), "a group that stays was stopped"


def is_overbooked(config):
    online = [group for group in config.groups.values() if rules.is_online(config, group)]
    return not all(
        rules.fits(config, group, group.owned, [other for other in online if other.owned == group.owned])
        for group in online
    )


def check_nothing_is_undone(world, before):
    """After an optional move, the group does not go back to the node that it has just left."""
    place, left = {group.id: group.owner for group in before.groups.values()}, defaultdict(set)
    ran = {group.id for group in before.groups.values() if rules.is_online(before, group)}
    for update in (part for entry in world.log for part in getattr(entry, "updates", (entry,))):
        if isinstance(update, updates.MoveGroup) and update.to is not None and update.group in ran:
            if update.cause in (MoveCause.FAILBACK, MoveCause.DEPENDENCY):
                left[update.group].add(place[update.group])
        elif isinstance(update, updates.AssignGroup):
            assert update.to not in left[update.group], f"the move of {update.group} is undone"
            place[update.group] = update.to


def wait_out(world):
    """Plan only at the times that the planner asks for. It must have nothing to decide before or after them."""
    for _ in range(30):
        next_ms = world.plan().next_ms
        times_ms = [world.now_ms + 61_000, world.now_ms + 7 * HOUR_MS] if next_ms is None else [next_ms - 1]
        assert not any(plan(world.config, now_ms=at_ms).updates for at_ms in times_ms), "a wake time is missing"
        if next_ms is None:
            return
        assert next_ms > world.now_ms
        world.now_ms = next_ms
        world.settle()
    raise AssertionError("the planner keeps waking")


def check_everything_runs(world):
    config = world.config
    for blocked in world.plan().blocked:
        group = config.groups[blocked.group]
        if "a manual move caused this" in blocked.because:
            assert any(other.moved_by_hand for other in config.groups.values())
        elif group.persistent_state:
            assert not rules.moves_that_would_help(config, group), f"{group.name} could run"
    assert not world.plan().waiting


def run(seed):
    rng = random.Random(seed)
    world = draw_world(rng)
    try:
        for _ in range(10):
            before, ran = world.config, world.running()
            event, hypothesis = draw_event(rng, world)
            world.happen(event)
            world.settle()
            check_predictions(world, before, ran, hypothesis)
            # A group that is told to move, but has nowhere to go, gives its room up and then takes it back.
            if not event.endswith("moves") or ran[event.split()[0]] != world.running().get(event.split()[0]):
                check_nothing_is_undone(world, before)
            if event.endswith("is drained"):
                check_drain(world, before, ran, event.split()[0])
            for group in (world.config.groups[blocked.group] for blocked in world.plan().blocked):
                assert not (group.persistent_state and rules.nodes_that_could_run(world.config, group)), "it waits"
            if rng.random() < 0.6 or any(group.failover for group in world.config.groups.values()):
                wait_out(world)
                check_everything_runs(world)
    except AssertionError as failure:
        failure.add_note("\n".join(map(str, (f"seed {seed}", *world.trace, *world.steps[:30]))))
        raise


@pytest.mark.parametrize("seed", [*range(25), 153, 292, 406, 439, 824, 933, 1040])
def test_the_laws_hold(seed):
    run(seed)


if __name__ == "__main__":
    for number in range(int(sys.argv[1]), int(sys.argv[2]) + 1):
        run(number)
