"""Planner scenarios for dependencies, capacity and anti-affinity. They extend the format of ``test_planner.py``.

*set* gives common properties of groups, nodes or the cluster. After each event, the planner and ideal owners take turns
until nothing is left to do. A list of events happens at once. *steps* has the stops and starts in their order, and
*then* where each group runs or why it does not. ``--rewrite`` regenerates these two parts.
"""

from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from clussvc.groups.planning import drain
from clussvc.groups.planning.rebalance import rebalance
from clussvc.groups.reporting.ideal_owners import owner_updates
from clussvc.groups.reporting.waits import wait_of
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.states import ResourceState, StartWait
from clussvc.state import updates
from clussvc.state.constraints.dependencies import is_wanted
from clussvc.state.result import with_groups
from tests.scenarios import test_planner as base

DIRECTORY = Path(__file__).parent / "constraints"
NAMES = sorted(path.stem for path in DIRECTORY.glob("*.yaml"))


class World(base.World):
    """Each group has one resource, which has the group's name in lower case."""

    def __init__(self, nodes, groups, properties=None, level=LEVEL_MAX, networks=None):
        self.steps, self.slow = [], set()
        given = {name: with_resource(name, words) for name, words in groups.items()}
        super().__init__(
            {
                "level": level,
                "given": {
                    "nodes": {f"NODE{n + 1}": "up" for n in range(nodes)},
                    "groups": given,
                    "networks": networks or {},
                },
            }
        )
        for name, values in (properties or {}).items():
            self.do(self.setting(name, values))

    def setting(self, name, values):
        common = {key: tuple(value) if isinstance(value, list) else value for key, value in values.items()}
        if name == "cluster":
            return updates.SetClusterProperties(common=common)
        if name in self.config.resources:
            return updates.SetResourceProperties(resource=name, common=common)
        if name in self.config.groups:
            return updates.SetGroupProperties(group=name, common=common)
        return updates.SetNodeProperties(node=self.node(name), common=common)

    def running(self):
        config = self.config
        online = (config.groups[each.group] for each in config.resources.values() if each.state is ResourceState.ONLINE)
        return {each.name: config.node_name(each.owned) for each in online}

    def do(self, update):
        before, groups = self.running(), self.config.groups
        super().do(update)
        after = self.running()
        for name in (each for each in before if each not in after):
            move = groups[name].move if name in groups else None
            self.steps.append(f"stop {name} on {before[name]}" + (f", because {move.because}" if move else ""))
        self.steps += [f"start {name} on {node}" for name, node in after.items() if name not in before]

    def owner_updates(self):
        """Return what the owners do next, as one update for each group. Slow groups do nothing."""
        found = []
        for update in owner_updates(self.config, all_groups=True):
            if isinstance(update, updates.GroupReleased):
                found.append((update.group, update))
            else:
                found += [
                    (self.config.resources[one.resource].group, replace(update, lines=(one,))) for one in update.lines
                ]
        return [update for group, update in found if group not in self.slow]

    def settle(self):
        for _ in range(100):
            if not (due := self.plan().updates or self.owner_updates()):
                return
            for update in due:
                self.do(update)
        raise AssertionError("the groups do not come to rest")

    def report(self, resource, *states, failure=False):
        node = self.config.nodes[self.config.groups[self.config.resources[resource].group].owned]
        lines = tuple(updates.ResourceStatus(resource=resource, state=each) for each in states)
        failures = (updates.ResourceFailure(resource=resource, detail="it exited", because=""),) if failure else ()
        self.do(updates.ReportStates(node=node.id, incarnation=node.incarnation, lines=lines, failures=failures))

    def happen(self, event):
        config = self.config
        match event.split():
            case [name, "is", "down"]:
                self.report(name, ResourceState.FAILED, failure=True)
            case [name, "fails", "over"]:
                self.report(name, ResourceState.FAILED, failure=True)
                base.happen(self, f"{name} fails")
            case [name, "recovers"]:
                self.report(name, ResourceState.ONLINE)
            case [name, "crashes", "and", "restarts"]:
                self.report(name, ResourceState.ONLINE_PENDING, ResourceState.ONLINE, failure=True)
            case [name, "is", "started"]:
                self.do(updates.OnlineGroup(group=name))
            case [name, "is", "restarted"]:
                self.do(updates.RestartResources(group=name))
            case [name, "hangs" | "continues" as what]:
                (self.slow.add if what == "hangs" else self.slow.remove)(name)
            case [name, "gets", key, value]:
                self.do(self.setting(name, {key: value}))
            case [name, "sets", key, "to", value]:
                self.do(updates.SetNodeAttributes(node=self.node(name), values={key: value}))
            case [name, "rejoins"]:
                node = config.nodes[self.node(name)]
                self.do(
                    updates.NodeUp(node=node.id, incarnation=node.incarnation, boot=node.boot, attempt=node.attempt + 1)
                )
            case [name, "is", "drained"]:
                self.do(drain.drain(config, config.nodes[self.node(name)]).update)
            case [name, "is", "resumed"]:
                self.do(drain.resume(config, config.nodes[self.node(name)], self.now_ms))
            case ["rebalance"]:
                self.do(updates.Batch(updates=tuple(rebalance(config, now_ms=self.now_ms))))
            case _:
                base.happen(self, event)

    def outcome(self, group):
        if wait := wait_of(self.config, group, self.now_ms):
            return f"{'blocked' if wait.blocked else 'waiting'}, because {wait.because}"
        return self.running().get(group.name, "down" if is_wanted(self.config, group) else "offline")


def with_resource(name, words):
    words = {"owner": words} if isinstance(words, str) else dict(words)
    resource = {"possible": words.pop("possible")} if "possible" in words else {}
    if not words.get("wanted", True):
        resource |= {"wanted": False, "state": "Offline"}
    return {"resources": {name.lower(): resource}, **words}


def observe(scenario):
    world = World(scenario["nodes"], scenario["groups"], scenario.get("set"))
    steps = []
    for events in (each if isinstance(each, list) else [each] for each in scenario["event"]):
        world.steps = []
        for event in events:
            world.happen(event)
        world.settle()
        steps.append({", ".join(events): world.steps})
    groups = (each for each in world.config.groups.values() if not each.parallel)
    return {"steps": steps, "then": {each.name: world.outcome(each) for each in groups}}


@pytest.mark.parametrize("name", NAMES)
def test_scenario(name, rewrite):
    path = DIRECTORY / f"{name}.yaml"
    text = path.read_text()
    scenario = yaml.safe_load(text)
    observed = observe(scenario)
    if rewrite:
        path.write_text(
            text.split("\nsteps:")[0].rstrip() + "\n" + yaml.safe_dump(observed, width=1000, sort_keys=False)
        )
        return
    assert {key: scenario[key] for key in observed} == observed


def test_a_provider_moves_for_a_dependent_that_has_lost_its_network():
    groups = {
        "DB": {"owner": "NODE1", "preferred": ["NODE1"], "failback": True},
        "VIP": {"owner": "NODE1", "resources": {"ip": {"network": "PUBLIC"}}},
    }
    world = World(2, groups, {"VIP": {"FirmLocalDependencies": "DB"}}, networks={"PUBLIC": {}, "HEART": {"role": 1}})
    for event, node in (("NODE1 loses PUBLIC", "NODE2"), ("1 hours pass", "NODE2"), ("NODE1 regains PUBLIC", "NODE1")):
        world.happen(event)
        world.settle()
        assert world.running() == {"DB": node, "VIP": node}


def test_a_released_dependent_does_not_keep_the_room_that_its_provider_needs():
    groups = {"BASE": {"parallel": 0, "at": ["NODE1", "NODE2"]}, "APP": {"owner": "NODE1", "possible": ["NODE1"]}}
    uses = {"Uses": "slots=1"}
    world = World(
        2, groups, {"NODE1": {"Limits": "slots=1"}, "BASE": uses, "APP": uses | {"FirmLocalDependencies": "BASE"}}
    )
    instance = replace(world.config.group_named("BASE#1"), wait=StartWait.ANY_NODE)
    world.config = with_groups(world.config, [instance, replace(world.config.groups["APP"], released=True)])

    assert world.plan().updates == (updates.AllowStart(group=instance.id, epoch=instance.epoch),)


def test_there_are_scenarios():
    assert len(NAMES) >= 30
