"""The overview that ``cluster monitor`` shows: a headline, the first problems, and where each group runs or could."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.status.report import group_row
from clussvc.groups.reporting.status import group_summary
from clussvc.model.objects.groups import Group
from clussvc.model.problems import Health

if TYPE_CHECKING:
    from clussvc.api.results.cluster import Overview, OverviewRow

PROBLEMS_SHOWN: Final = 5


def overview(found: Assessment, *, lines_max: int, matching: str = "") -> Overview:
    """Build the overview, with rows for the groups whose names contain ``matching``."""
    nodes = [found.config.nodes[key] for key in sorted(found.config.nodes)]
    shown = [each for each in found.groups if matching.casefold() in each.name.casefold()]
    shown.sort(key=lambda each: (-found.group_health(each).rank, each.name.casefold()))
    return {
        "sentence": found.headline,
        "health": found.health.value,
        "problems": [each.sentence for each in found.problems[:PROBLEMS_SHOWN]],
        "problem_count": len(found.problems),
        "nodes": [node.name for node in nodes],
        "node_states": [found.node_state(node).value for node in nodes],
        "lines": [_row(found, group) for group in shown[:lines_max]],
        "groups": len(shown),
    }


def _row(found: Assessment, group: Group) -> OverviewRow:
    row, problems, health = group_row(found, group), found.problems_of(group), found.group_health(group)
    return {
        "group": group.name,
        "state": row["observed"],
        "health": health.value,
        "troubled": health is Health.FAILED or (health is Health.UNKNOWN and found.is_wanted(group)),
        "places": row["places"],
        "because": (problems[0].sentence if problems else group_summary(found.config, group).because).rstrip("."),
    }
