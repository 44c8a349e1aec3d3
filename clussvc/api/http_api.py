"""The API object HttpApi. The HTTP/JSON front end, which the console's process serves."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from clussvc.api.requests import ApiObject
from clussvc.api.support.risks import HARMLESS
from clussvc.api.support.roles import Role

if TYPE_CHECKING:
    from clussvc.api.results.access import HttpApiStatus, Identity

OBJECT: Final = ApiObject("HttpApi")


@OBJECT.query()
def status() -> HttpApiStatus:
    """Return whether the HTTP API is ``enabled``, and for each node its ``url`` or the ``problem`` that it has."""


@OBJECT.query()
def whoami() -> Identity:
    """Return the caller's name in the audit trail, its role, and when its credential expires."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def enable() -> None:
    """Serve the HTTP API on every node. This sets the cluster's private property ``HttpApi``."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def disable() -> None:
    """Stop serving the HTTP API. Tokens are kept."""
