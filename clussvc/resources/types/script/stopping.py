"""Decides from a Generic Script's source how its service stops. Scripts from MSCS often leave an entry point empty."""

from __future__ import annotations

from typing import Final

from clussvc.resources.types.script.lint import does_nothing, uses_name
from clussvc.resources.types.script.loader import Script
from clussvc.resources.types.script.suspension import is_declared

LEAVES_RUNNING: Final = "LeavesRunning"
"""The private property that is 1 if the service may outlive its resource."""


def has_empty_offline(script: Script) -> bool:
    """Return whether the script deliberately leaves its service running. A missing ``offline`` may be an oversight."""
    return "offline" in script.functions and does_nothing(script, "offline") and not _has_own_processes(script)


def is_stopped_only_by_offline(script: Script) -> bool:
    """Return whether neither ``terminate`` nor the kill of the resource's processes can stop the service."""
    return does_nothing(script, "terminate") and not does_nothing(script, "offline") and not _has_own_processes(script)


def _has_own_processes(script: Script) -> bool:
    return is_declared(script) or uses_name(script, {"start_process", "Popen"})
