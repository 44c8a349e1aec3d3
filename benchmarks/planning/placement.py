"""Planner benchmark. Run ``python -m benchmarks.planning.placement``.

The cluster has 8 nodes, 300 groups and 1000 resources. Every third group has anti-affinity with its neighbours, every
second has preferred owners, and some resources have restricted possible owners. The target is 20 ms for any plan, so
that the coordinator can evaluate every group after every change.
"""

from __future__ import annotations

import statistics
import time
from dataclasses import replace

from clussvc.groups.planning.planner import plan
from clussvc.model.config import Config
from clussvc.model.ids import ClusterId, GroupId, NodeId, RequestId, ResourceId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.resource_type import RegisteredType
from clussvc.model.states import ResourceState
from clussvc.resources.catalogue import built_in_declarations
from clussvc.state.apply.entry import apply
from clussvc.state.updates import NodeDown, Proposal

NODES, GROUPS, RESOURCES, REPEATS = 8, 300, 1_000, 21
NOW_MS = 1_767_225_600_000


def cluster(*, placed: bool) -> Config:
    """Return the configuration, with either every group online on a node or none placed."""
    nodes = [
        Node(id=NodeId(n), name=f"NODE{n}", addresses=("192.0.2.1",), port=3343, voter=True, up=True, incarnation=1)
        for n in range(1, NODES + 1)
    ]
    groups = [
        Group(
            id=GroupId(f"group-{n}"),
            name=f"Group {n}",
            persistent_state=True,
            owner=NodeId(n % NODES + 1) if placed else None,
            epoch=1 if placed else 0,
            released=not placed,
            auto_failback=n % 2 == 0,
            preferred_owners=tuple(NodeId((n + k) % NODES + 1) for k in range(-1, 2)) if n % 2 == 0 else (),
            anti_affinity=(f"class-{n // 6}",) if n % 3 == 0 else (),
            homecoming=n % 4 == 0,
        )
        for n in range(GROUPS)
    ]
    resources = [
        Resource(
            id=ResourceId(f"resource-{n}"),
            name=f"Resource {n}",
            type="Generic Application",
            group=groups[n % GROUPS].id,
            persistent_state=True,
            state=ResourceState.ONLINE if placed else ResourceState.OFFLINE,
            possible_owners=tuple(node.id for node in nodes if (node.id + n) % NODES) if n % 5 == 0 else None,
        )
        for n in range(RESOURCES)
    ]
    return Config(
        cluster=ClusterId("benchmark"),
        name="BENCHMARK",
        level=LEVEL_MAX,
        types={info.name.casefold(): RegisteredType(declaration=info) for info in built_in_declarations()},
        nodes={node.id: node for node in nodes},
        groups={group.id: group for group in groups},
        resources={resource.id: resource for resource in resources},
    )


def without_node(config: Config) -> Config:
    """Return the configuration after the first node has gone down."""
    down = NodeDown(node=NodeId(1), incarnation=1, voters_version=0, because="it is unreachable")
    applied = apply(config, Proposal(request=RequestId("down"), proposer=NodeId(2), at_ms=NOW_MS, update=down))
    assert applied.refusal is None, applied.refusal
    return applied.config


def measure(name: str, config: Config) -> None:
    """Plan several times and print the median."""
    times_ms = []
    for _ in range(REPEATS):
        start_ns = time.perf_counter_ns()
        planned = plan(config, now_ms=NOW_MS)
        times_ms.append((time.perf_counter_ns() - start_ns) / 1e6)
    print(f"{name:<24} {statistics.median(times_ms):7.2f} ms   {len(planned.updates):>4} decisions")


def main() -> None:
    """Measure each situation."""
    print(f"{NODES} nodes, {GROUPS} groups, {RESOURCES} resources; median of {REPEATS}")
    placed = cluster(placed=True)
    measure(
        "steady state", replace(placed, groups={g.id: replace(g, homecoming=False) for g in placed.groups.values()})
    )
    measure("many fail back", placed)
    measure("one node lost", without_node(placed))
    measure("first placement", cluster(placed=False))


if __name__ == "__main__":
    main()
