"""Planner scenarios. Each file in ``planner/`` specifies one behaviour, with the reasons that administrators see.

A file gives its purpose (*why*), the initial state (*given*) and optionally some events. *plan* lists the planner's
decisions, *because* the reason for each, and *then* the owners once everything has been carried out. Run pytest with
``--rewrite`` to regenerate these three parts, and review the difference as a change in behaviour.

```
given:
  nodes: {NODE1: up, NODE2: paused, NODE3: down}     # also: joining, stopping, paused down; numbered in this order
  groups:
    SQL: {owner: NODE1, preferred: [NODE1, NODE3], resources: {APP: {possible: [NODE1]}}}
    WEB: {parallel: 2, at: [NODE1, null], resources: {SITE: {}}}     # WEB#1 is on NODE1, WEB#2 has no owner
    MAIN: {resources: {LEAD: {promotes: SITE, scores: {NODE1: 5}}}}  # a Leadership; {agent: NAME} is an OCF Agent
  sites: {North: [NODE1, NODE2]}                     # with preferred_site: North; a group has site: and manual: true
  networks: {PUBLIC: {}, HEART: {role: 1}}           # a resource on one: {ADDRESS: {network: PUBLIC}}
trials: {NODE1: [4, 2]}      # uptime of 4 s and two recent failures; other nodes count as stable
level: 4                     # the functional level; default: the newest
now: "22:30"                 # UTC; default 12:00
event: [NODE1 dies, NODE3 returns]     # see happen(); 'it is decided' carries out one plan
```
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from clussvc.groups.planning.planner import Plan, plan
from clussvc.model.config import Config
from clussvc.model.ids import ClusterId, GroupId, NodeId, RequestId, ResourceId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.groups import Group
from clussvc.model.objects.networks import Network, default_network
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.interruptions import Interruption, InterruptionKind
from clussvc.model.properties.constants import FAILOVER_TYPE, PARALLEL_TYPE
from clussvc.model.resources.replicas import ReplicaStatus
from clussvc.model.states import MoveCause, ResourceState
from clussvc.model.view import NodeUptime
from clussvc.state.apply.entry import apply
from clussvc.state.instances import with_instances
from clussvc.state.nodes.connectivity import reported_interface
from clussvc.state.result import with_groups, with_resources
from clussvc.state.updates import (
    AssignGroup,
    ClearInterruptions,
    CreateGroup,
    DenyFailover,
    GroupReleased,
    MoveGroup,
    NodeDown,
    NodeUp,
    OfflineGroup,
    OfflineResource,
    OnlineGroup,
    OnlineResource,
    PauseNode,
    Proposal,
    RemoveNode,
    RemovePossibleOwner,
    ReportInterfaces,
    ReportInterruption,
    RequestFailover,
    ResumeNode,
    SetGroupProperties,
    SetVoter,
    StopNode,
    Update,
)
from tests.unit.groups.samples import BUILT_IN_TYPES

DIRECTORY = Path(__file__).parent / "planner"
NAMES = sorted(path.stem for path in DIRECTORY.glob("*.yaml"))
DAY_MS = 1_767_225_600_000
"""2026-01-01 00:00 UTC."""
HOUR_MS = 3_600_000
ROUNDS_MAX = 20

GROUP_KEYS = {
    "owner", "preferred", "anti_affinity", "resources", "failback", "threshold", "period_h", "failed_over_h_ago",
    "by_hand", "halted", "homecoming", "wanted", "parallel", "at", "site", "manual",
}  # fmt: skip
RESOURCE_KEYS = {"possible", "state", "wanted", "needs", "network", "agent", "promotes", "scores"}
FILE_KEYS = {"why", "given", "now", "utc_offset_min", "event", "trials", "level", "plan", "because", "then"}


class World:
    """A configuration built from a scenario file, and changed only by ``apply``."""

    def __init__(self, scenario: dict[str, Any]) -> None:
        assert set(scenario) <= FILE_KEYS, set(scenario) - FILE_KEYS
        hours, minutes = map(int, str(scenario.get("now", "12:00")).split(":"))
        self.now_ms = DAY_MS + hours * HOUR_MS + minutes * 60_000
        self._trials = scenario.get("trials", {})
        given = scenario["given"]
        self._count = 0
        networks = [
            network_of(place, name, words) for place, (name, words) in enumerate(given.get("networks", {}).items())
        ]
        nodes = [
            node_of(NodeId(place), name, words, networks=max(1, len(networks)))
            for place, (name, words) in enumerate(given["nodes"].items(), 1)
        ]
        sites = {name: site for site, names in given.get("sites", {}).items() for name in names}
        nodes = [replace(node, site=sites.get(node.name, "")) for node in nodes]
        self.config = Config(
            preferred_site=given.get("preferred_site", ""),
            cluster=ClusterId("c"),
            name="C",
            level=scenario.get("level", LEVEL_MAX),
            types=BUILT_IN_TYPES,
            utc_offset_min=scenario.get("utc_offset_min", 0),
            next_node_id=len(nodes) + 1,
            nodes={node.id: node for node in nodes},
            networks={network.id: network for network in networks},
        )
        groups = [self._group(name, words or {}) for name, words in given.get("groups", {}).items()]
        self.config = replace(self.config, groups={group.id: group for group in groups})
        resources = [
            self._resource(GroupId(group), name, words or {})
            for group, has in given.get("groups", {}).items()
            for name, words in (has or {}).get("resources", {}).items()
        ]
        self.config = replace(self.config, resources={resource.id: resource for resource in resources})
        self.config, _ = with_instances(self.config)
        for name, words in given.get("groups", {}).items():
            self._place_instances(GroupId(name), (words or {}).get("at", []))

    def _place_instances(self, group: GroupId, owners: list[str | None]) -> None:
        """Place the instances of a parallel group online on these nodes, in order of instance number."""
        for instance, owner in zip(self.config.instances_of(group), owners, strict=False):
            if owner is not None:
                placed = replace(instance, owner=self.node(owner), epoch=1, released=False, released_because="")
                online = [replace(each, state=ResourceState.ONLINE) for each in self.config.resources_of(instance.id)]
                self.config = with_resources(with_groups(self.config, [placed]), online)

    def node(self, name: str) -> NodeId:
        found = self.config.node_named(name)
        assert found is not None, name
        return found.id

    def _nodes(self, names: list[str]) -> tuple[NodeId, ...]:
        return tuple(self.node(name) for name in names)

    def _group(self, name: str, words: dict[str, Any]) -> Group:
        assert set(words) <= GROUP_KEYS, set(words) - GROUP_KEYS
        owner = words.get("owner")
        failback = words.get("failback")
        start, end = (int(hour) for hour in failback.split("-")) if isinstance(failback, str) else (-1, -1)
        return Group(
            id=GroupId(name),
            name=name,
            group_type=PARALLEL_TYPE if "parallel" in words else FAILOVER_TYPE,
            max_instances=words.get("parallel", 0),
            persistent_state=words.get("wanted", True),
            owner=self.node(owner) if owner else None,
            epoch=1 if owner else 0,
            released=owner is None,
            released_because="" if owner else "the group was created",
            preferred_owners=self._nodes(words.get("preferred", [])),
            preferred_site=words.get("site", ""),
            site_failover="manual" if words.get("manual") else "automatic",
            anti_affinity=tuple(words.get("anti_affinity", [])),
            auto_failback=bool(failback),
            failback_window_start_h=start,
            failback_window_end_h=end,
            failover_threshold=words.get("threshold", 10),
            failover_period_h=words.get("period_h", 6),
            failovers=tuple(int(self.now_ms - ago * HOUR_MS) for ago in words.get("failed_over_h_ago", [])),
            moved_by_hand=words.get("by_hand", False),
            halted=words.get("halted", False),
            homecoming=words.get("homecoming", False),
        )

    def _resource(self, group: GroupId, name: str, words: dict[str, Any]) -> Resource:
        assert set(words) <= RESOURCE_KEYS, set(words) - RESOURCE_KEYS
        owned = self.config.groups[group].owned is not None
        resource = Resource(
            id=ResourceId(name),
            name=name,
            type="IP Address" if "network" in words else "Generic Application",
            private={"Address": "198.51.100.99", "SubnetMask": "255.255.255.0", "Network": words["network"]}
            if "network" in words
            else {"CommandLine": "sleep 1000"},
            group=group,
            persistent_state=words.get("wanted", True),
            possible_owners=self._nodes(words["possible"]) if "possible" in words else None,
            depends_on=tuple(ResourceId(each) for each in words.get("needs", [])),
            state=ResourceState(words.get("state", "Online" if owned else "Offline")),
        )
        if "promotes" in words:
            scores = tuple(ReplicaStatus(node=node, fitness=score) for node, score in words.get("scores", {}).items())
            return replace(resource, type="Leadership", private={"Of": words["promotes"]}, standings=scores)
        return replace(resource, type="OCF Agent", private={"Agent": words["agent"]}) if "agent" in words else resource

    def plan(self) -> Plan:
        """Return the planner's current decisions."""
        trials = {
            self.node(name): NodeUptime(up_ms=up_s * 1_000, losses=lost) for name, (up_s, lost) in self._trials.items()
        }
        return plan(self.config, now_ms=self.now_ms, uptimes=trials)

    def do(self, update: Update) -> None:
        self._count += 1
        request = RequestId(f"{self._count}")
        applied = apply(self.config, Proposal(request=request, proposer=NodeId(1), at_ms=self.now_ms, update=update))
        assert applied.refusal is None, (update, applied.refusal)
        self.config = applied.config

    def release(self, group: Group) -> None:
        assert group.owned is not None
        self.do(GroupReleased(group=group.id, epoch=group.epoch, node=group.owned, because="it was asked to"))

    def carry_out(self, planned: Plan) -> None:
        for update in planned.updates:
            self.do(update)

    def settle(self) -> None:
        """Alternate planner and owners until nothing is left to do."""
        for _ in range(ROUNDS_MAX):
            moving = [group for group in self.config.groups.values() if group.move is not None and not group.released]
            for group in moving:
                self.release(group)
            planned = self.plan()
            self.carry_out(planned)
            if not moving and not planned.updates:
                return
        raise AssertionError("the groups do not come to rest")


def network_of(place: int, name: str, words: dict[str, Any]) -> Network:
    assert set(words) <= {"role"}, words
    return replace(default_network(place), name=name, **words)


def node_of(number: NodeId, name: str, words: str, *, networks: int) -> Node:
    """Build a node. ``words`` are one or two of up, down, joining, paused and stopping."""
    states = set(words.split())
    assert states <= {"up", "down", "joining", "paused", "stopping"}, words
    return Node(
        id=number,
        name=name,
        addresses=tuple(f"192.0.{2 + place}.{number}" for place in range(networks)),
        port=3343,
        voter=True,
        up=not states & {"down", "joining"},
        joining="joining" in states,
        paused="paused" in states,
        stopping="stopping" in states,
        incarnation=1,
        boot=1,
        attempt=1,
    )


def stall(world: World, name: str, count: int, interval_ms: int) -> None:
    for _ in range(count):
        world.now_ms += interval_ms
        pause = Interruption(kind=InterruptionKind.PAUSE, ended_ms=world.now_ms, duration_ms=2_000, because="a stall")
        world.do(ReportInterruption(node=world.node(name), interruption=pause))


def happen(world: World, event: str) -> None:
    """Apply one event of a scenario."""
    config = world.config
    match event.split():
        case ["it", "is", "decided"]:
            world.carry_out(world.plan())
        case ["everything", "settles"]:
            world.settle()
        case [count, "hours" | "minutes" | "seconds" as unit, "pass"]:
            world.now_ms += int(count) * {"hours": HOUR_MS, "minutes": 60_000, "seconds": 1_000}[unit]
        case [name, "dies"]:
            down(world, name, stopped=False)
        case [name, "is", "evicted"]:
            evicted = world.node(name)
            world.do(SetVoter(node=evicted, voter=False, voters_version=config.voters_version))
            world.do(RemoveNode(node=evicted))
        case [name, "has", "stopped"]:
            down(world, name, stopped=True)
        case [name, "returns"]:
            node = config.nodes[world.node(name)]
            world.do(NodeUp(node=node.id, incarnation=node.incarnation, boot=node.boot + 1, attempt=1))
        case [name, "stalls", count, "times", "every", hours, "h"]:
            stall(world, name, int(count), int(hours) * HOUR_MS)
        case [name, "is", "cleared"]:
            world.do(ClearInterruptions(node=world.node(name)))
        case [name, "is", "paused"]:
            world.do(PauseNode(node=world.node(name)))
        case [name, "is", "resumed"]:
            world.do(ResumeNode(node=world.node(name)))
        case [name, "is", "being", "stopped"]:
            world.do(StopNode(node=world.node(name)))
        case [name, "loses", network]:
            report_interface(world, name, network, trouble="the link eth1 is down")
        case [name, "regains", network]:
            report_interface(world, name, network)
        case [name, "misses", "everybody", "on", network]:
            report_interface(
                world, name, network, misses=tuple(each.name for each in config.nodes.values() if each.name != name)
            )
        case [name, "misses", other, "on", network]:
            report_interface(world, name, network, misses=(other,))
        case [name, "moves"]:
            world.do(MoveGroup(group=GroupId(name), to=None, cause=MoveCause.ADMIN, because="ada moved it"))
        case [name, "moves", "to", node]:
            to = world.node(node)
            world.do(MoveGroup(group=GroupId(name), to=to, cause=MoveCause.ADMIN, because="ada moved it"))
        case [name, "prefers", "site", site]:
            world.do(SetGroupProperties(group=GroupId(name), common={"PreferredSite": site}))
        case [name, "is", "released"]:
            world.release(config.groups[GroupId(name)])
        case [name, "is", "created", "on", node]:
            world.do(CreateGroup(group=GroupId(name), name=name, on=world.node(node)))
        case [name, "is", "wanted", "offline"]:
            known = GroupId(name) in config.groups
            world.do(OfflineGroup(group=GroupId(name)) if known else OfflineResource(resource=ResourceId(name)))
        case [name, "is", "brought", "online", "on", node]:
            world.do(OnlineGroup(group=GroupId(name), to=world.node(node)))
        case [name, "must", "not", "run", "on", node]:
            world.do(RemovePossibleOwner(resource=ResourceId(name), node=world.node(node)))
        case [name, "fails"]:
            group = config.groups[config.resources[ResourceId(name)].group]
            world.do(
                RequestFailover(
                    group=group.id, epoch=group.epoch, resource=ResourceId(name), because=f"{name} failed", at_ms=0
                )
            )
        case _:
            raise AssertionError(f"unknown event: {event}")


def report_interface(world: World, name: str, network: str, *, trouble: str = "", misses: tuple[str, ...] = ()) -> None:
    """Report a node's interface on one network, and repeat its previous reports for the others."""
    node = world.config.nodes[world.node(name)]
    known = world.config.network_named(network)
    assert known is not None, network
    interfaces = [reported_interface(node, place) for place in range(len(node.addresses))]
    silent = tuple(world.node(each) for each in misses)
    interfaces[known.position] = replace(interfaces[known.position], trouble=trouble, silent=silent)
    world.do(ReportInterfaces(node=node.id, incarnation=node.incarnation, interfaces=tuple(interfaces)))


def down(world: World, name: str, *, stopped: bool) -> None:
    node = world.config.nodes[world.node(name)]
    world.do(
        NodeDown(
            node=node.id,
            incarnation=node.incarnation,
            voters_version=world.config.voters_version,
            because="it is silent",
            stopped=stopped,
        )
    )


def told(config: Config, planned: Plan) -> Iterator[tuple[str, str]]:
    """Yield each line of the plan with its reason."""
    for update in planned.updates:
        if isinstance(update, OnlineResource):
            yield f"bring {config.resources[update.resource].name} online again", "its group was kept offline"
            continue
        name = config.groups[update.group].name
        match update:
            case AssignGroup():
                assert not update.counts_as_failover, "only what a group fails at itself counts against it"
                yield f"assign {name} to {config.node_name(update.to)}", update.because
            case MoveGroup():
                way = f"{config.node_name(config.groups[update.group].owner)} -> {config.node_name(update.to)}"
                yield f"move {name} {way} ({update.cause.value})", update.because
            case DenyFailover():
                yield f"deny {name}{' and halt it' if update.halt else ''}", update.because
    for blocked in planned.blocked:
        yield f"nobody takes {config.groups[blocked.group].name}", blocked.because
    if planned.next_ms is not None:
        hours, rest = divmod(planned.next_ms - DAY_MS, HOUR_MS)
        minutes, rest = divmod(rest, 60_000)
        seconds = f":{rest // 1_000:02}" if rest else ""
        yield f"look again at {hours:02}:{minutes:02}{seconds}", "a group waits for that moment"


def observe(scenario: dict[str, Any]) -> dict[str, Any]:
    """Run a scenario, check the invariants that hold in every scenario, and return the observed results."""
    world = World(scenario)
    for event in scenario.get("event", []):
        happen(world, event)
    planned = world.plan()
    lines = list(told(world.config, planned))
    halted = any(group.halted for group in world.config.groups.values())
    world.carry_out(planned)
    assert halted or world.plan().updates == (), "planning again yields something new"
    world.settle()
    owners = {
        group.name: world.config.node_name(group.owned) if group.owned is not None else None
        for group in world.config.groups.values()
        if not group.parallel
    }
    for group in world.config.parallel_groups:
        places = [each.owned for each in world.config.instances_of(group.id) if each.owned is not None]
        assert len(places) == len(set(places)), "two instances on one node"
    return {"plan": [line for line, _ in lines], "because": [str(reason) for _, reason in lines], "then": owners}


@pytest.mark.parametrize("name", NAMES)
def test_scenario(name: str, rewrite: bool) -> None:
    path = DIRECTORY / f"{name}.yaml"
    text = path.read_text()
    scenario = yaml.safe_load(text)
    observed = observe(scenario)
    if rewrite:
        path.write_text(text.split("\nplan:")[0].rstrip("\n") + "\n" + written(observed))
        return
    assert {key: scenario[key] for key in observed} == observed


def written(observed: dict[str, Any]) -> str:
    """Format the observed results as in the files, with one sentence per line."""
    lines = []
    for key in ("plan", "because"):
        lines.append(f"{key}:" if observed[key] else f"{key}: []")
        lines += [f"  - {yaml.safe_dump(one, width=1000).splitlines()[0]}" for one in observed[key]]
    owners = ", ".join(f"{group}: {owner or 'null'}" for group, owner in observed["then"].items())
    return "\n".join([*lines, f"then: {{{owners}}}"]) + "\n"


def test_there_are_scenarios() -> None:
    """With a wrong path, no scenario would run and nothing would fail."""
    assert len(NAMES) >= 70
