"""Translation of utilization to Limits and Uses, and of priorities."""

from __future__ import annotations

import re
from collections import Counter
from graphlib import CycleError, TopologicalSorter

from clussvc.model.properties.constants import DEFAULT_PRIORITY
from cluster_cli.importers.pacemaker.cib import Cib
from cluster_cli.importers.pacemaker.constraints import Constraints
from cluster_cli.importers.pacemaker.plan import ImportedGroup, ImportPlan
from cluster_cli.importers.pacemaker.tracking import Values


def _strategy(cib: Cib) -> str:
    return cib.properties.get("placement-strategy", "default").casefold()


def read_utilization(cib: Cib, plan: ImportPlan, subject: str, values: Values) -> dict[str, int]:
    """Consume the utilization of a node or a resource, and return the amounts that count."""
    found = {}
    for name, text in values.items():
        if _strategy(cib) == "default":
            plan.note("utilization", "it is left out, because Pacemaker ignores it with placement-strategy=default")
        elif not re.fullmatch(r"[0-9]{1,15}", text):
            plan.report(subject, f"its utilization {name} is not a whole number of at least 0")
        elif int(text):
            found[name] = int(text)
    return found


def translate_capacity(cib: Cib, plan: ImportPlan) -> None:
    """Set what each group uses. A capacity that a node does not list is 0 in Pacemaker, but unlimited here."""
    strategy = _strategy(cib)
    nothing_to_balance = strategy == "balanced" and not any(node.capacity for node in plan.nodes.values())
    if strategy not in ("default", "utilization") and not nothing_to_balance:
        problem = "limits hold, but among equal nodes the one with the fewest groups is chosen"
        plan.report("cluster property", f"placement-strategy={strategy}: {problem}")
    for group in plan.groups:
        counted = [each for each in group.resources if each.enabled] or group.resources
        for name, amount in sum((Counter(each.uses) for each in counted), Counter[str]()).items():
            group.append("Uses", f"{name}={amount}")
            for node in plan.nodes.values():
                node.capacity.setdefault(name, 0)


def translate_priorities(plan: ImportPlan, constraints: Constraints) -> None:
    """Set Priority so that the groups keep their order, and the dependent of an anti-colocation is the one to yield."""
    yielding: dict[ImportedGroup, list[ImportedGroup]] = {group: [] for group in plan.groups}
    for each in constraints.colocations:
        group, provider = plan.group_of(each.dependent[0]), plan.group_of(each.provider[0])
        if each.score < 0 and group is not provider:
            yielding[provider].append(group)
    ranks = {group: (max(each.priority for each in group.resources), 0) for group in plan.groups}
    try:
        for group in TopologicalSorter(yielding).static_order():
            ranks[group] = max([ranks[group], *((ranks[each][0], ranks[each][1] + 1) for each in yielding[group])])
    except CycleError as error:
        names = ", ".join(each.name for each in error.args[1][1:])
        plan.report(f"groups {names}", "their anti-colocations form a cycle; set Priority to decide which one yields")
    levels = sorted({(0, 0), *ranks.values()})
    for group, rank in ranks.items():
        if offset := levels.index(rank) - levels.index((0, 0)):
            group.settings["Priority"] = str(max(1, DEFAULT_PRIORITY + offset))
