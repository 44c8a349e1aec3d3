"""The cost of dependencies and limits in the planner. Run ``python -m benchmarks.planning.constraints``.

The same 1,000 groups on 8 nodes are planned with and without constraints, alternately. With them, every group uses two
limits that are about 80 % full, there are three priorities, and three of four groups have a dependency.
"""

from __future__ import annotations

import statistics
import time
from collections.abc import Callable
from dataclasses import replace

from benchmarks.planning.placement import NODES, NOW_MS, without_node
from clussvc.groups.planning.planner import plan
from clussvc.model.config import Config
from clussvc.model.ids import ClusterId, GroupId, NodeId, ResourceId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.states import ResourceState

GROUPS, REPEATS = 1_000, 21


def _group(number: int, *, placed: bool, constrained: bool) -> Group:
    """Return one group of a stack of four: a database, its backup, an application and a web server."""
    stack, role = divmod(number, 4)
    group = Group(
        id=GroupId(f"group-{number}"),
        name=f"Group {number}",
        persistent_state=True,
        owner=NodeId((stack + (role > 1) * role) % NODES + 1) if placed else None,
        epoch=int(placed),
        released=not placed,
    )
    if not constrained:
        return group
    return replace(
        group,
        priority=1_000 * (1 + stack % 3),
        uses=("slots=1", f"memory={4 - role}"),
        firm_local_dependencies=(f"Group {number - 1}",) if role == 1 else (),
        firm_dependencies=(f"Group {number - 2}",) if role == 2 else (),
        soft_dependencies=(f"Group {number - 1}",) if role == 3 else (),
    )


def cluster(*, placed: bool, constrained: bool) -> Config:
    """Return the configuration, with either every group online on a node or none placed."""
    limits = ("slots=156", "memory=390") if constrained else ()
    nodes = [
        Node(id=NodeId(n), name=f"NODE{n}", addresses=("192.0.2.1",), port=3343, up=True, incarnation=1, limits=limits)
        for n in range(1, NODES + 1)
    ]
    groups = [_group(each, placed=placed, constrained=constrained) for each in range(GROUPS)]
    resources = [
        Resource(
            id=ResourceId(f"resource-{number}"),
            name=f"Resource {number}",
            type="Generic Application",
            group=group.id,
            persistent_state=True,
            state=ResourceState.ONLINE if placed else ResourceState.OFFLINE,
        )
        for number, group in enumerate(groups)
    ]
    return Config(
        cluster=ClusterId("benchmark"),
        name="BENCHMARK",
        level=LEVEL_MAX,
        nodes={each.id: each for each in nodes},
        groups={each.id: each for each in groups},
        resources={each.id: each for each in resources},
    )


SITUATIONS: dict[str, Callable[[bool], Config]] = {
    "steady state": lambda constrained: cluster(placed=True, constrained=constrained),
    "one node lost": lambda constrained: without_node(cluster(placed=True, constrained=constrained)),
    "first placement": lambda constrained: cluster(placed=False, constrained=constrained),
}


def _plan_ms(config: Config) -> float:
    start_ns = time.process_time_ns()
    planned = plan(config, now_ms=NOW_MS)
    assert not planned.blocked, planned.blocked[0]
    return (time.process_time_ns() - start_ns) / 1e6


def main() -> None:
    """Print the median processor time of one plan in each situation, and the ratio."""
    print(f"{NODES} nodes, {GROUPS} groups; median of {REPEATS}\n{'':<16} {'without':>10} {'with':>10}  ratio")
    for name, build in SITUATIONS.items():
        configs = build(False), build(True)
        rounds = [[_plan_ms(each) for each in configs] for _ in range(REPEATS)]
        plain, constrained = map(statistics.median, zip(*rounds, strict=True))
        print(f"{name:<16} {plain:7.2f} ms {constrained:7.2f} ms  {constrained / plain:5.2f}")


if __name__ == "__main__":
    main()
