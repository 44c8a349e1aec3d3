"""Validation findings from the present problems of the cluster."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Final

from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.rules.link_problems import indispensable_nodes
from clussvc.diagnostics.validate.findings import FAIL, PASS, WARNING, Finding
from clussvc.model.problems import Health
from clussvc.model.resources.conditions import CONDITION_CODES

_CHECKED_LIVE: Final = frozenset(
    {"node-not-ready", "quorum-device-unusable", "interface-failed", "resource-warning", "reload-failed"}
    | {"disk-space", "disk-paths", *CONDITION_CODES}
)
"""Problems that validation finds with checks of its own."""
_NODE_IS_DOWN: Final = frozenset({"node-down", "node-stopped", "node-quarantined", "node-joining", "node-excluded"})


def with_problems(found: Assessment, findings: list[Finding], groups: Collection[str] = ()) -> list[Finding]:
    """Add the problems of the named groups, or of the whole cluster. A node where something fails has not passed."""
    problems = [each for each in found.problems if not groups or each.group in groups or each.kind == "cluster"]
    failing = {f"{each.node} passed all checks." for each in problems if each.code == "resource-failed"}
    if found.view.links:
        findings = [each for each in findings if (each.level, each.area) != (PASS, "networks")]
    if not groups and (needed := indispensable_nodes(found.config, found.view)):
        findings = [each for each in findings if (each.level, each.area) != (PASS, "configuration")]
        findings += (Finding(WARNING, "configuration", text, "Repair the links.") for text in needed.values())
    added = (
        Finding(
            FAIL if each.health is Health.FAILED or each.code in _NODE_IS_DOWN or each.kind == "link" else WARNING,
            "health",
            each.sentence,
            each.next_step,
        )
        for each in problems
        if each.code not in _CHECKED_LIVE
    )
    return [*added, *(each for each in findings if each.level != PASS or each.text not in failing)]


def describe_cluster(found: Assessment, findings: list[Finding]) -> Iterator[tuple[str, list[str]]]:
    """Answer whether all is well: the headline, what is wrong now, and the weaknesses that validation has found."""
    sound = found.is_current and found.health is not Health.FAILED
    tolerated = [each.text for each in findings if sound and (each.level, each.area) == (PASS, "configuration")]
    yield "", [found.headline, *tolerated]
    yield "Problems:", [f"{each.sentence} {each.next_step}" for each in found.problems[:50]]
    # The problems above already include the warnings of resources.
    known = {each.cause for each in found.problems}
    rest = (each for each in findings if each.level != PASS and each.area != "health")
    new = (each for each in rest if each.text.partition(": ")[2].rstrip(".") not in known or each.level == FAIL)
    yield "Found by validation:", [f"{each.text} {each.remedy}".rstrip() for each in new]
