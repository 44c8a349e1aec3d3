"""Present problems that make a node failure analysis meaningless."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.observed import nodes_without_lease, unreachable_nodes
from clussvc.diagnostics.rules.link_problems import indispensable_nodes
from clussvc.groups.reporting.explanations import Resilience
from clussvc.model.problems import Health


def tolerance_obstacle(found: Assessment, *, links: bool = True) -> Resilience | None:
    """Return why the cluster cannot be said to tolerate a node failure now, or None if the analysis applies.

    ``links`` is whether to include the single nodes that failed links make indispensable.
    """
    if not found.is_current:
        return Resilience(safe=False, because=(found.headline,))
    because = [
        f"{found.config.node_name(each)} is unreachable." for each in unreachable_nodes(found.config, found.view)
    ]
    for node in nodes_without_lease(found.config, found.view):
        because.append(f"{found.config.node_name(node)} holds no lease.")
    for problem in found.problems:
        if problem.code == "node-unstable":
            because.append(f"{problem.node} keeps losing its lease.")
        elif problem.code == "quorum-unstable":
            because.append("The cluster keeps losing quorum.")
    if found.view.leaderless:
        because.append(f"{found.config.node_name(found.view.node)} reaches no coordinator, so failovers wait.")
    failed = dict.fromkeys(each.group for each in found.problems if each.health is Health.FAILED and each.group)
    because += (f"{name} has already failed." for name in list(failed)[:10])
    if len(failed) > 10:
        because.append(f"Of the groups that have failed, {len(failed) - 10} more are not listed.")
    because += indispensable_nodes(found.config, found.view).values() if links else ()
    return Resilience(safe=False, because=tuple(because)) if because else None


def tolerance(found: Assessment, analyze: Callable[[], Resilience]) -> Resilience:
    """Return the present obstacles, followed by the results of the analysis if the nodes' states are known."""
    obstacle = tolerance_obstacle(found)
    if obstacle is None:
        return analyze()
    if not found.is_current or found.view.leaderless or unreachable_nodes(found.config, found.view):
        return obstacle
    analysis = analyze()
    return replace(
        obstacle, because=(*obstacle.because, *analysis.because), outages=analysis.outages, data=analysis.data
    )
