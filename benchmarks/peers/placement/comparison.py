"""The scenarios that one configuration is compared in: a cold start, the loss of each node, and its return."""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path

from benchmarks.peers.placement.ours import Cluster, Stuck
from benchmarks.peers.placement.scheduler import Scheduler, parse
from benchmarks.peers.placement.situation import Placement, Situation, nodes_of
from clussvc import api
from cluster_cli.importers.pacemaker.plan import ImportPlan


@dataclass(slots=True)
class Result:
    """The numbers of scenarios and of ordered pairs of starts, and what differed."""

    scenarios: int = 0
    ties: int = 0
    orders: int = 0
    disagreements: list[str] = field(default_factory=list)


def compare(text: str, plan: ImportPlan, cache: Path | None = None) -> Result:
    """Compare Pacemaker on a CIB with clussvc on a plan. Raises NoAnswer."""
    comparison = _Comparison(text, plan, cache)
    try:
        cluster = Cluster.with_nodes(plan.nodes)
        cluster.change(each for each in plan.changes() if each not in plan.fence_changes)
        cluster.settle()
        cluster.change(api.group.online(each.name) for each in plan.groups)
        running = comparison.step("all nodes up", cluster, None)
        for node in plan.nodes if len(plan.nodes) > 1 else ():
            comparison.step(f"{node} returns", comparison.step(f"{node} down", running, node), None)
    except Stuck as problem:
        comparison.result.disagreements.append(str(problem))
    return comparison.result


class _Comparison:
    def __init__(self, text: str, plan: ImportPlan, cache: Path | None) -> None:
        self._scheduler, self._document, self._nodes = Scheduler(text, cache), parse(text), [*plan.nodes]
        self.result = Result()

    def _attributes(self) -> dict[str, dict[str, str]]:
        """Return the transient attributes that rules test: as in the file's status, or else a successful ping."""
        tested = {each.get("attribute") for each in self._document.iter("expression")}
        found = {node: {"pingd": "1000"} if "pingd" in tested else {} for node in self._nodes}
        for state in self._document.iterfind("status/node_state"):
            pairs = (each for each in state.iter("nvpair") if each.get("name") in tested)
            found.get(state.get("uname", ""), {}).update(
                {each.get("name", ""): each.get("value", "") for each in pairs}
            )
        return found

    def step(self, name: str, before: Cluster, down: str | None) -> Cluster:
        """Let both schedulers react to one event from the same state, and return our cluster afterwards."""
        situation = Situation(before.placement(), down, self._attributes())
        theirs, cluster = self._scheduler.run(situation), before.copy()
        cluster.set_nodes(down, situation.attributes)
        unsettled = cluster.copy()
        cluster.settle()
        self.result.scenarios += 1
        if (ours := cluster.placement()) != theirs.placement:
            if self._scheduler.is_tie(situation, theirs.placement, ours):
                self.result.ties += 1
            else:
                self.result.disagreements.append(f"{name}: {_difference(theirs.placement, ours)}")
        for first in sorted({first for first, _ in theirs.orders}):
            # The order holds by design, not by chance, if the later ones wait for a start that never finishes.
            held = unsettled.copy()
            started = held.settle(slow=first)
            if not nodes_of(held.placement(), first):
                later = {then for each, then in theirs.orders if each == first}
                self.result.orders += len(later)
                if early := sorted(later & started):
                    self.result.disagreements.append(f"{name}: {', '.join(early)} does not wait for {first}")
        return cluster


def _difference(theirs: Placement, ours: Placement) -> str:
    def where(placement: Placement, name: str) -> str:
        return " ".join(nodes_of(placement, name)) or "no node"

    names = sorted({name for name, _ in theirs ^ ours})
    return "; ".join(f"{each} on {where(ours, each)}, in Pacemaker on {where(theirs, each)}" for each in names)
