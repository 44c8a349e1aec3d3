"""Validation of suspension: which groups are terminated, instead of suspended, when their node loses its lease."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Final

from clussvc.diagnostics.snapshot import Answers
from clussvc.model.config import Config
from clussvc.model.ids import GroupId
from clussvc.model.problems import Problem, Subject
from clussvc.model.suggestions import advice

TOPIC: Final = "suspension"
"""The node query; see :mod:`clussvc.service.queries.suspension`."""
NAMED_MAX: Final = 3
_EFFECT: Final = "If its node loses contact with the cluster even briefly, the group is restarted instead of suspended."


def suspension_findings(config: Config, wanted: Collection[GroupId], answers: Answers) -> Iterator[Problem]:
    """Warn about the groups among ``wanted`` (all if empty) that cannot be suspended. ``answers`` are from TOPIC."""
    groups = {each.id: each for each in config.groups.values() if each.id in (wanted or config.groups)}
    resources = [each for each in config.resources.values() if each.group in groups and each.instance_of is None]
    if not resources:
        return
    for node, answer in answers.items():
        if problem := answer.get("freezer"):
            subject, text = Subject(TOPIC, "node", node), f"No group can be suspended on {node}"
            remedy = "Run the service as root, with cgroup v2 and Linux 5.2 or later."
            yield subject.warning("no-suspension", text, remedy, cause=problem)
    reasons: dict[GroupId, list[str]] = {each.group: [] for each in resources}
    for resource in resources:
        found = (answer.get("obstacles", {}).get(resource.id) for answer in answers.values())
        if obstacle := next(filter(None, found), ""):
            reasons[resource.group].append(f"{resource.name}: {obstacle.rstrip('.')}")
    for group, because in ((groups[each], because) for each, because in reasons.items()):
        subject = Subject(TOPIC, "group", group.name, group.name)
        if not group.suspend_timeout_s:
            remedy = advice("Unless that is intended:", "group set", group=group.name, settings="SuspendTimeout=60")
            yield subject.warning(
                "suspension-off", f"{group.name} is not suspended, because its SuspendTimeout is 0.", remedy
            )
        elif because:
            more = f"; and {len(because) - NAMED_MAX} more" if len(because) > NAMED_MAX else ""
            text = f"{group.name} cannot be suspended ({'; '.join(because[:NAMED_MAX])}{more})."
            yield subject.warning("no-suspension", text, _EFFECT)
