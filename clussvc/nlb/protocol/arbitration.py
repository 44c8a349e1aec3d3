"""Arbitration between NLB hosts that do not receive each other's heartbeats, to prevent a split brain.

A host without heartbeats may be dead, or its heartbeats may only be lost. Before the host that leads a convergence
adopts a map, it therefore sends a *claim* over the cluster network to every configured host whose node is up and whose
heartbeats are missing:

| verdict | the other host | the claimant |
|---|---|---|
| granted | takes no traffic, or has just given up its map | may adopt |
| refused | has the better claim | goes on standby |
| retry | cannot decide yet | keeps its previous map and repeats the claim |
| unreachable | cannot be contacted | presumes it dead, may adopt, and keeps repeating the claim |

A grant is valid until the claimant loses its own map or receives a heartbeat from the other host, and a host that
grants a claim discards all grants that it holds. Two hosts can therefore never hold each other's grant at the same
time. The ranking in :func:`prevails` only decides which side serves; safety does not depend on it.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from clussvc.model.ids import HostId
from clussvc.nlb.protocol.messages import ArbitrationClaim, ClaimAnswered, ClaimVerdict, SendClaim

REPEAT_MS: Final = 1_000
"""Interval at which a claim is repeated when it was refused, got no answer, or could not be delivered."""
RETRY_MS: Final = 50
"""Delay before a claim is repeated after the verdict ``retry``."""


def prevails(claim: ArbitrationClaim, own: ArbitrationClaim, *, claimant_reachable: bool) -> bool:
    """Return whether ``claim`` beats the claim of the host that receives it.

    The criteria, in order: the side that receives client traffic, can serve more rules, has a map, has more hosts, has
    heartbeats that arrive, and has the lowest host id. A host that receives the claimant's heartbeats is on the same
    segment, so client traffic does not distinguish the two.
    """

    def rank(each: ArbitrationClaim) -> tuple[int, ...]:
        return (
            each.hears_clients or claimant_reachable,
            each.served_rules,
            each.has_map,
            len(each.side),
            claimant_reachable and each is claim,
            -min(each.side),
        )

    return rank(claim) > rank(own)


class Arbiter:
    """The claims of one host and their verdicts. Times are those of its convergence machine."""

    def __init__(self) -> None:
        self.hosts: frozenset[HostId] = frozenset()
        """The configured hosts; empty while the service cannot deliver claims."""
        self.standby_for: HostId | None = None
        """The host that serves instead of this one."""
        self.loss_report = ""
        """The report of lost heartbeats that keep this host from serving; empty if there is none."""
        self._granted: set[HostId] = set()
        self._presumed_dead: set[HostId] = set()
        self._ticket = 0
        self._first_ticket: dict[HostId, int] = {}
        """For each host, the ticket (sequence number) of the oldest claim whose verdict still counts."""
        self._due_ms: dict[HostId, int] = {}

    def reset(self) -> None:
        """Discard all grants, and ignore the verdicts that are still in flight."""
        self._granted.clear()
        self._presumed_dead.clear()
        self._first_ticket.clear()
        self._due_ms.clear()

    def record_heartbeat(self, host: HostId) -> None:
        """Record a heartbeat from a host. The host may get a map again, so its earlier verdicts are void."""
        self._granted.discard(host)
        self._presumed_dead.discard(host)
        self._first_ticket.pop(host, None)
        self._due_ms.pop(host, None)
        if self.standby_for == host:
            self.standby_for = None

    def record_leave(self, host: HostId) -> None:
        """Record that a host has announced that it is leaving, which is equivalent to a grant."""
        self._granted.add(host)

    def undecided(self, unheard: Collection[HostId]) -> list[HostId]:
        """Return the hosts without heartbeats that may still be taking traffic."""
        return sorted(set(unheard) - self._granted - self._presumed_dead)

    def due(self, unheard: Collection[HostId], now_ms: int) -> list[HostId]:
        """Return the hosts that are to be sent a claim now."""
        return sorted(host for host in unheard if host not in self._granted and self._due_ms.get(host, 0) <= now_ms)

    def due_ms(self, host: HostId) -> int:
        """Return when the next claim to that host is due."""
        return self._due_ms.get(host, 0)

    def send(self, host: HostId, claim: ArbitrationClaim, now_ms: int) -> SendClaim:
        """Record that a claim is sent, and return the action that sends it."""
        self._ticket += 1
        self._first_ticket.setdefault(host, self._ticket)
        self._due_ms[host] = now_ms + REPEAT_MS
        return SendClaim(to=host, ticket=self._ticket, claim=claim)

    def record_verdict(self, answer: ClaimAnswered, now_ms: int) -> bool:
        """Record a verdict. Returns False if it is out of date."""
        host = answer.host
        if answer.ticket < self._first_ticket.get(host, answer.ticket + 1):
            return False
        self._first_ticket[host] = answer.ticket + 1
        self._presumed_dead.discard(host)
        if answer.verdict is ClaimVerdict.GRANTED:
            self._granted.add(host)
        elif answer.verdict is ClaimVerdict.UNREACHABLE:
            self._presumed_dead.add(host)
        elif answer.verdict is ClaimVerdict.RETRY:
            self._due_ms[host] = now_ms + RETRY_MS
        return True
