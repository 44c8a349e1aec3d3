"""Check of the BGP sessions of the node's BGP Speaker."""

from __future__ import annotations

from typing import Final

from clussvc.plugin.types.base import Resource
from clussvc.resources.types.health.check import Check, Values
from clussvc.resources.types.network.bgp.control import session_problem

_VERSIONS: Final = {"all": (), "ipv4": (4,), "ipv6": (6,)}


class BgpCheck(Check):
    """Passes if a BGP session is established for an IP version, or for each version that has a neighbour."""

    def __init__(self, values: Values) -> None:
        super().__init__(values)
        if self.target.lower() not in _VERSIONS:
            raise ValueError(f"it must be one of: {', '.join(_VERSIONS)}")

    def attempt(self, resource: Resource) -> str:
        return session_problem(_VERSIONS[self.target.lower()], self.timeout_ms / 1000)
