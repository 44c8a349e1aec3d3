"""Duration of the duplicate address check, which is part of the outage when an address changes its owner.

An address that comes from another node was the cluster's a moment ago, so only a short check precedes it. That still
finds a host on the local network, which replies within a millisecond. The probes for a slower host accompany the
announcements, and so overlap with the start of the resources that depend on the address.

After a failover the previous owner's kernel may still answer for the address, and that node may be far away. The first
check therefore grows with a release budget beyond that of ``lan``, which stands for more latency than one site has.
"""

from __future__ import annotations

from typing import Final

from clussvc.model.settings import LAN
from clussvc.model.states import StateChangeReason
from clussvc.plugin.types.base import Resource
from clussvc.system.net.conflicts import CHECK_S

TAKEOVER_CHECK_S: Final = 0.003
BUDGET_SHARE: Final = 0.04


class CheckDuration:
    """Chooses the duration of the checks of one run of an address resource."""

    def __init__(self, resource: Resource) -> None:
        self._resource = resource
        self._first = True

    def next_s(self) -> float:
        """Return the duration of the next check. After a reply, and for restoring the address, it is the full one."""
        first, self._first = self._first, False
        if first and self._resource.reason is StateChangeReason.MOVE:
            return TAKEOVER_CHECK_S
        if first and self._resource.reason is StateChangeReason.FAILOVER:
            beyond_lan_s = max(self._resource.release_budget_ms - LAN.release_budget_ms, 0) / 1000
            return min(TAKEOVER_CHECK_S + BUDGET_SHARE * beyond_lan_s, CHECK_S)
        return CHECK_S
