"""Events for changes to users' data that nobody has requested, such as a repair."""

from __future__ import annotations

import shlex

from clussvc.plugin.types.base import Resource


def report_data_change(resource: Resource, text: str, *, error: bool = False) -> None:
    """Add an event that leads to the output of the tool, which must be in the resource's log."""
    logs = shlex.join(["cluster", "resource", "logs", resource.name, "--node", resource.node_name])
    resource.report_event(f"{text}; see `{logs}`", error=error)
