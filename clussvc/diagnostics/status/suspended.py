"""The state Suspended in status output.

Only the node that holds a suspended group knows about it, because it has no quorum to record it. Its own answers
replace what the configuration says.
"""

from __future__ import annotations

from typing import Final

from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.service_log.lines import format_duration
from clussvc.model.view import LiveView, SuspensionView
from clussvc.state.result import declared_name

SUSPENDED: Final = "Suspended"
SUSPENDED_NUMBER: Final = -1
"""MSCS has no such state, so its number is that of Unknown."""


def suspension_of(config: Config, group: Group, view: LiveView) -> SuspensionView | None:
    """Return the suspension of a group, or of this node's instance of a parallel group."""
    if not view.suspended:
        return None
    groups = (group, *config.instances_of(group.id))
    return next((view.suspended[each.id] for each in groups if each.id in view.suspended), None)


def suspension_sentence(config: Config, group: Group, view: LiveView) -> str:
    """Return a sentence about the group's suspension on the answering node, or an empty string."""
    if (suspension := suspension_of(config, group, view)) is None:
        return ""
    name = declared_name(config, group)
    return f"{name} is not running on {config.node_name(view.node)}: {describe_suspension(suspension)}."


def describe_suspension(suspension: SuspensionView) -> str:
    """Return the duration and cause of a suspension as a clause."""
    return f"it has been suspended for {format_duration(suspension.duration_ms)}, because {suspension.cause}"
