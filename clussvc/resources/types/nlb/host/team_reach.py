"""Decides whether a team member that has lost its segment takes its machine out of the team.

The master's hosts settle this by arbitration. Other members cannot: two sides could choose different machines. And in a
pair, both members lose their only peer when one port goes silent. If both machines left, no request would pass, and no
reply would ever show which port works. A member therefore queries its peers over the cluster network, and its machine
leaves only while another one is better off.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any, Final

from clussvc.model.ids import HostId
from clussvc.nlb.protocol.messages import HostStatus

CLIENTS_AWAITED_MS: Final = 1_500
"""How long only client traffic proves that the port works. Other traffic also arrives in a wrong VLAN."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _PeerReport:
    """The last status of the same member on another machine."""

    in_team: bool
    """Whether it has a link, and its machine takes new clients."""
    took_over: bool
    """Whether it has also converged without this host."""
    accepted: int
    has_clients: bool
    """Whether it has accepted packets since it took over."""


class TeamReach:
    """The connectivity of a member other than the master, compared with that of its peers."""

    def __init__(self) -> None:
        self.peers: Collection[str] = ()
        """The other nodes on which the member is online."""
        self._reports: dict[str, _PeerReport] = {}
        self._since_ms: int | None = None
        self._link_down = False

    def observe(self, status: HostStatus, now_ms: int, *, isolated: bool) -> None:
        """Record the state of this host."""
        self._link_down = status is HostStatus.MEDIA_DISCONNECTED
        if not (self._link_down or isolated or status is HostStatus.CONVERGING):
            self._since_ms = None
            self._reports.clear()
        elif self._since_ms is None:
            self._since_ms = now_ms

    @property
    def to_query(self) -> list[str]:
        """The nodes whose status is needed."""
        return [] if self._since_ms is None else sorted(self.peers)

    def record(self, node: str, status: Mapping[str, Any], me: HostId) -> None:
        """Record a peer's answer to the query ``status``."""
        if node not in self.to_query:
            return
        own_row, accepted = status["hosts"][0], status["packets"]["accepted"]
        in_team = status["in_team"]
        took_over = in_team and own_row["state"] in ("default", "converged") and me not in own_row["members"]
        last = self._reports.get(node)
        has_clients = took_over and last is not None and (last.has_clients or accepted > last.accepted)
        self._reports[node] = _PeerReport(
            in_team=in_team, took_over=took_over, accepted=accepted, has_clients=has_clients
        )

    @property
    def cut_off(self) -> bool:
        """Whether this machine must leave the team."""
        reports = [self._reports.get(node) for node in self.peers]
        if self._link_down:
            return any(report is None or report.in_team for report in reports)
        return any(report is not None and report.took_over for report in reports)

    def accepts_any_traffic(self, now_ms: int) -> bool:
        """Return whether every IP packet proves that the port works, because no machine sees clients."""
        waited = self._since_ms is not None and now_ms >= self._since_ms + CLIENTS_AWAITED_MS
        return waited and not any(report.has_clients for report in self._reports.values())
