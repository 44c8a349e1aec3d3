"""Remedies for a quorum that is permanently lost."""

from __future__ import annotations

from clussvc.model.reports import Report
from clussvc.model.suggestions import command
from clussvc.model.win32 import Win32


def force_command(node: str) -> str:
    """Return the command with which a node continues alone."""
    return command("node", "start", node, "--force-quorum", node, "--force")


def lost_disk_advice(node: str) -> str:
    """Return the first steps of the replacement of a quorum disk."""
    start = command("node", "start", node, "--fix-quorum")
    return f"stop the service on all other nodes, and choose another quorum after: {start}"


def read_only_advice(node: str, switch: str) -> str:
    """Return how to continue from a start with fixquorum or noquorumlogging."""
    normal = f"To start normally with the present quorum: {command('node', 'start', node)}"
    if switch != "fixquorum":
        return normal
    return (
        "To replace the quorum, stop all other nodes and run 'cluster quorum set disk --path PATH --force' or "
        f"'cluster quorum set majority --force'. {normal}"
    )


def read_only_refusal(node: str, switch: str) -> Report:
    """Return the refusal of a change on a node that was started with such a switch."""
    return Report.of(
        "no-quorum",
        Win32.NODE_DOWN,
        "Node {node} is read-only, because it was started with {switch}. Nothing was changed. {remedy}",
        node=node,
        switch=switch,
        remedy=read_only_advice(node, switch),
    )
