"""Restart check: whether a running resource could start again with the properties that it has not applied yet."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from clussvc.admin.access import ClusterAccess
from clussvc.groups.impact.values import Caution
from clussvc.model.config import Config
from clussvc.model.facts.resources.readiness import InUse


def without_own_claims(problems: Iterable[str]) -> list[str]:
    """Return the problems of a readiness check that a resource which runs on that node does not cause itself."""
    return [problem for problem in problems if not isinstance(problem, InUse)]


def restart_cautions(access: ClusterAccess, before: Config, after: Config) -> Iterator[Caution]:
    """Warn about the resources that the change restarts although they fail the readiness check on their owner.

    The check is meant for a node on which the resource does not run. A problem therefore makes the restart risky only
    if another node reports it too. The owner has the group's disks, so programs and files are checked on any path.
    """
    restarted = [
        each
        for each in before.resources.values()
        if each.id in after.resources and after.resources[each.id].restarting and not each.restarting
        if each.private == after.resources[each.id].private and before.groups[each.group].owned is not None
    ]
    if not restarted:
        return
    declared = {each.id: before.resources[each.instance_of or each.id] for each in restarted}
    question = {
        "topic": "ready",
        "groups": sorted({each.group for each in declared.values()}),
        "restarting": sorted({each.id for each in declared.values()}),
    }
    answers = access.inquire(question, [each.name for each in before.nodes.values() if each.up])
    for each in restarted:
        owner = before.node_name(before.groups[each.group].owned)
        found = {node: answer.get("problems", {}).get(declared[each.id].name, ()) for node, answer in answers.items()}
        if problems := without_own_claims(found.pop(owner, ())):
            is_confirmed = any(one in others for others in found.values() for one in problems)
            outlook = "would probably not" if is_confirmed else "may not"
            reason = "; ".join(problems).rstrip(".")
            text = f"{each.name} {outlook} start again on {owner}: {reason}."
            yield Caution(code="restart-not-ready", text=text, risky=is_confirmed)
