"""The refusal of a change whose check has timed out."""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.win32 import Win32


def timeout_refusal(config: Config, resource: Resource, reason: str) -> Report | None:
    """Return the refusal, or None if the administrator has allowed such changes."""
    for name, value in config.private.items():
        if name.casefold() == "allowchecktimeouts" and str(value) == "1":
            return None
    # Not Win32.TIMEOUT, which means that the outcome is unknown.
    return Report.of(
        "check-timed-out",
        Win32.BUSY,
        "The change of resource {resource!r} could not be checked in time: {reason}. Try again, or set the cluster's"
        " private property AllowCheckTimeouts=1 to apply it unchecked.{unchanged}",
        resource=resource.name,
        reason=reason,
    )
