"""Translation of scores to preferred owners and failback.

Pacemaker adds up location scores, colocation scores and stickiness. Here the ranking is fixed: soft dependencies and
anti-affinity, then preferred owners. Scores whose sum would give another ranking are reported.
"""

from __future__ import annotations

import functools
import itertools
from collections import defaultdict

from cluster_cli.importers.pacemaker.cib import INFINITY, add_scores
from cluster_cli.importers.pacemaker.constraints import Colocation, Constraints
from cluster_cli.importers.pacemaker.plan import ImportedGroup, ImportedResource, ImportPlan, reachable

_Scores = dict[str, int]


def translate_preferences(plan: ImportPlan, constraints: Constraints) -> None:
    """Set the preferred owners and the failover and failback policy of each group."""
    dependents = defaultdict(list)
    for each in constraints.together:
        dependents[plan.group_of(each.provider[0])].append(plan.group_of(each.dependent[0]))
    scores, stickiness = {}, {}
    for group in plan.groups:
        # A provider takes the preferences of its dependents into account.
        weighed = [each for one in reachable(group, dependents.__getitem__) for each in one.resources if each.enabled]
        weighed = weighed or group.resources
        scores[group] = _total_scores(plan, group, weighed)
        sticky = (each for each in weighed if group.parallel or not plan.group_of(each).parallel)
        stickiness[group] = min(INFINITY, sum(each.stickiness for each in sticky))
        if not _runs_everywhere(group, scores[group]):
            _set_owners(plan, group, scores[group], stickiness[group])
        _check_replica_scores(plan, group, scores[group])
    if sum(not (each.parallel or stickiness[each] or each.preferred) for each in plan.groups) > 1:
        plan.note("resource-stickiness=0", "running groups are spread over equal nodes only by 'cluster rebalance'")
    for each in constraints.colocations:
        group, provider = plan.group_of(each.dependent[0]), plan.group_of(each.provider[0])
        for clone in (one for one in (group, provider) if plan.has_spares(one)):
            plan.report(each.source, f"{clone.name} has spare nodes, and its instances do not move for a colocation")
        if group is provider:
            continue
        if each.score == INFINITY:
            problem = _influence_problem(plan, constraints, group, provider)
        else:
            problem = _ranking_problem(plan, each, scores[group], scores[provider], stickiness[group])
        if problem:
            plan.report(each.source, problem)


def _check_replica_scores(plan: ImportPlan, group: ImportedGroup, total: _Scores) -> None:
    """Report location scores of replicas that contradict the other preferences for their primary."""
    for replica in (each.replica for each in group.resources if each.replica):
        own = {node: replica.scores.get(node, 0) for node in total}
        rest = {node: total[node] - own[node] for node in total}
        if any(own[one] > own[other] and rest[one] < rest[other] for one, other in itertools.permutations(total, 2)):
            problem = (
                f"{replica.name} prefers other nodes than its primary or a dependent, and the sum decides in clussvc"
            )
            plan.report(f"group {group.name}", f"{problem}; check the preferred owners")


def _runs_everywhere(group: ImportedGroup, scores: _Scores) -> bool:
    return group.instances is not None and not 0 < group.instances < len(scores)


def _total_scores(plan: ImportPlan, group: ImportedGroup, weighed: list[ImportedResource]) -> _Scores:
    """Return the score of each node that can run the group. An empty name stands for nodes that are not known."""
    replicas = [each.replica for each in group.resources if each.replica]
    banned = {node for each in (*group.resources, *replicas) for node in each.banned}
    nodes = [*plan.nodes] or [*(node for each in weighed for node in each.scores), ""]
    found = {}
    for node in (each for each in nodes if each not in banned):
        able = [each for each in weighed if node not in plan.group_of(each).banned]
        found[node] = functools.reduce(add_scores, (each.scores.get(node, 0) for each in able + replicas), 0)
        if len(able) < len(weighed):
            found[node] -= 3 * INFINITY  # Nodes that a dependent cannot use come last, but keep their order.
    return found


def _set_owners(plan: ImportPlan, group: ImportedGroup, scores: _Scores, stickiness: int) -> None:
    levels, subject = sorted({*scores.values()}), f"group {group.name}"
    if len(levels) < 2:
        return
    lists_last = levels[0] > 0 and [*scores.values()].count(levels[0]) == 1
    preferred = (node for node, score in scores.items() if node and (score > levels[0] or lists_last))
    group.preferred = sorted(preferred, key=lambda node: -scores[node])
    if len(scores) > 2:
        group.settings["FailoverOrder"] = "best"
    moves = [better > min(INFINITY, worse + stickiness) for worse, better in itertools.combinations(levels, 2)]
    if any(moves):
        group.settings["AutoFailbackType"] = "1"
        if not all(moves):
            plan.report(
                subject, "stickiness outweighs only some preferences; in clussvc it fails back to every better node"
            )
        elif len({scores[node] for node in group.preferred}) < len(group.preferred):
            plan.report(subject, "it also fails back between nodes with equal scores; give them different scores")
    for replicas in (plan.group_of(each.replica) for each in group.resources if each.replica):
        if plan.has_spares(replicas) and replicas.preferred != group.preferred:
            plan.report(subject, f"its preferred nodes may have no replica; give {replicas.name} the same ones")
        tell = plan.report if levels[-1] == INFINITY else plan.note
        tell(subject, "preferred owners decide only between replicas with the same promotion score")


def _influence_problem(
    plan: ImportPlan, constraints: Constraints, group: ImportedGroup, provider: ImportedGroup
) -> str:
    """Return how the dependent of a mandatory colocation influences its provider differently here, if it does."""
    if provider.parallel:
        return ""
    if group.parallel and any(score > 0 for each in group.resources for score in each.scores.values()):
        return f"{provider.name} takes on the preferred nodes of the clone {group.name}; in Pacemaker it may not"
    if any(each.replica in group.resources and plan.group_of(each).preferred for each in plan.resources):
        return f"{provider.name} ignores the preferred nodes of the primary of {group.name}; in Pacemaker it may not"
    if any(each.score < 0 and each.dependent[0] in group.resources for each in constraints.colocations):
        return f"the anti-colocation of {group.name} may place {provider.name} differently than in Pacemaker"
    return ""


def _ranking_problem(plan: ImportPlan, colocation: Colocation, own: _Scores, other: _Scores, stickiness: int) -> str:
    """Return how an advisory colocation or an anti-colocation places its groups differently here, if it does."""
    group, provider = plan.group_of(colocation.dependent[0]), plan.group_of(colocation.provider[0])
    score, spread = colocation.score, max(own.values(), default=0) - min(own.values(), default=0)
    if score > 0 and not provider.parallel:
        return f"{group.name} prefers the node of {provider.name} when it is placed, but does not follow its moves"
    if score > -INFINITY and _runs_everywhere(group, own):
        return f"{group.name} runs on all its nodes in clussvc, even next to {provider.name}" if score < 0 else ""
    if score > -INFINITY and abs(score) <= spread + stickiness:
        return (
            f"in clussvc it outweighs the location scores and the stickiness of {group.name}; in Pacemaker it does not"
        )
    classes = [
        each for name in ("AntiAffinityClassNames", "StrictAntiAffinity") for each in provider.lists.get(name, ())
    ]
    if -INFINITY < score < 0 and (provider.parallel or len(classes) > 1 or own.keys() != other.keys()):
        return f"if {provider.name} has to join {group.name} on a node, they separate only when a node returns"
    if score > 0 and (missing := sorted(own.keys() - other.keys())):
        return f"{group.name} may run on {missing[0]}, where {provider.name} is banned; Pacemaker may stop it instead"
    contested = [node for node in own if node in other and other[node] > min(other.values())]
    if score < 0 and contested:
        return (
            f"{provider.name} avoids its preferred node {contested[0]} while {group.name} runs there, "
            f"whereas Pacemaker may move {group.name} away"
        )
    if score < 0 and any(own[node] > min(own.values()) for node in own if node in other):
        return f"{provider.name} does not make way on the nodes that {group.name} prefers; in Pacemaker it may"
    pairs = itertools.product(other.keys() - own.keys(), other.keys() & own.keys())
    if (
        score < 0
        and any(other[free] <= other[shared] for free, shared in pairs)
        and not _runs_everywhere(provider, other)
    ):
        return f"{provider.name} does not prefer the nodes that {group.name} cannot use; in Pacemaker it may"
    return ""
