"""Adapts the changes that a template expands to for a cluster below functional level 2."""

from __future__ import annotations

from collections.abc import Sequence

from clussvc import api
from clussvc.api.requests import Change
from clussvc.model.win32 import Win32
from cluster_cli.session import CommandFailed


def refuse_subnets(changes: Sequence[Change]) -> None:
    """Refuse several addresses, or none, because the cluster may have nodes that cannot run such a group."""
    several = any(change.is_a(api.resource.set_alternatives) for change in changes)
    none = any(change.is_a(api.resource.create) and change.argument("type") == "Node Address" for change in changes)
    if several or none:
        problem = f"A group with {'several addresses' if several else 'no address'} needs functional level 2."
        raise CommandFailed(
            Win32.INVALID_PARAMETER,
            f"{problem} Give one address, or first run 'cluster upgrade finish'.",
            "bad-argument",
        )


def without_log_file(change: Change) -> Change:
    """Leave out the default LogFile of a PostgreSQL server, because the cluster may have nodes that do not know it."""
    if not change.is_a(api.resource.create) or not change.argument("type").startswith("PostgreSQL"):
        return change
    return change.replacing("private", [one for one in change.argument("private") if one.name != "LogFile"])
