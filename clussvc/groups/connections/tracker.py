"""One node's knowledge of the TCP connections of one address, and its schedule of tickle ACKs.

A connection is *live* if this node has a socket for it. It is *orphaned* if its server end may be gone without the
client having been told: it was in the list of a former owner, or its socket vanished while the address was not online.
The owner tickles orphans, and offers them to the other possible owners together with its live connections, so that a
second failover finds them. Another node that has orphans offers them to the owner.

A wrong guess is harmless. A live connection is never tickled, and a client answers a tickle for a closed one with a
reset that nobody reads. See docs/decisions/network-services.md.
"""

from __future__ import annotations

from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address
from typing import Final

from clussvc.groups.connections.table import ENTRY_BYTES, Table
from clussvc.model.ids import NodeId

CONNECTIONS_MAX: Final = 100_000
"""The most live connections of one address that are offered to other nodes."""
ORPHANS_MAX: Final = 2 * CONNECTIONS_MAX
"""Room for the lists of two owners that fail in quick succession. Newer orphans displace older ones."""

ROUND_GAPS_MS: Final = (600, 900, 1_500, 3_000, 6_000, 12_000, 24_000)
"""The time from the start of one round of tickles to the start of the next. Linux answers only one tickle of a
connection in 500 ms. The late rounds are for load balancers and routers, which take seconds to follow a failover.
"""
EARLY_ROUNDS: Final = 4
"""After this many rounds, orphans count as reset and are no longer passed on to other nodes."""
SERVER_WAIT_MS: Final = 30_000
"""How long an online address waits for the servers of its group. Clients that are reset before their server listens are
refused, and then give up or back off.
"""
HANDOVER_MS: Final = 5_000
"""How long a node offers its orphans to another node that has the address online."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TrackedAddress:
    """What the configuration says about an address with ResetConnections."""

    resource: str
    group: str
    address: IPv4Address | IPv6Address
    owner: NodeId | None
    epoch: int
    online_since_ms: int | None
    """Identifies one uninterrupted time online; None if the address is not online."""
    serves: bool
    """Whether the servers of its group are online too."""
    candidates: frozenset[NodeId]
    """The possible owners that are up."""

    @property
    def run(self) -> tuple[NodeId | None, int, int | None]:
        """A value that changes whenever the address moves, stops, restarts or resumes."""
        return self.owner, self.epoch, self.online_since_ms


@dataclass(frozen=True, slots=True, kw_only=True)
class Offer:
    """Connections that another node should have."""

    epoch: int
    table: Table
    is_handover: bool
    """True for orphans that go to the owner, and False for the owner's list."""


class Tracker:
    """The connections of one address."""

    def __init__(self, node: NodeId, address: TrackedAddress, now_ms: int) -> None:
        self._node = node
        self.address = address
        self._empty = Table(ENTRY_BYTES[address.address.version])
        self.live = self._empty
        self.orphans = self._empty
        self._settled = self._empty
        """Former orphans that only get the late rounds."""
        self._counted = self._empty
        self._list: Table | None = None
        """The owner's list; None if it must be built again."""
        self._run_began_ms = self._gained_ms = now_ms
        self._was_intact = False
        """Whether the address has been usable here without a known interruption since before the last scan."""
        self.needs_scans = self.is_owner
        """True on the owner, and on a former owner until its last scan."""
        self.round = 0
        """The number of the next round."""
        self._round_due_ms = now_ms

    @property
    def is_owner(self) -> bool:
        """Whether the configuration assigns the address to this node."""
        return self.address.owner == self._node

    @property
    def is_online_here(self) -> bool:
        """Whether the configuration shows the address online on this node, which it is only after its announcement."""
        return self.is_owner and self.address.online_since_ms is not None

    def update(self, address: TrackedAddress, now_ms: int) -> None:
        """Follow the configuration and the time."""
        before, self.address = self.address, address
        self.needs_scans = self.needs_scans or self.is_owner
        if address.run != before.run:
            self._run_began_ms, self._was_intact = now_ms, False
            self._settled = self._counted = self._empty
        if address.run != before.run or (address.serves and not before.serves and self.orphans):
            self.round, self._round_due_ms = 0, now_ms
        if (ends_ms := self.handover_ends_ms) is not None and now_ms >= ends_ms:
            self.orphans, self._list = self._empty, None

    @property
    def handover_ends_ms(self) -> int | None:
        """When this node forgets the orphans that it offers to the owner; None if it keeps them."""
        if self.is_owner or self.address.online_since_ms is None or not self.orphans:
            return None
        return max(self._run_began_ms, self._gained_ms) + HANDOVER_MS

    def inherit(self, table: Table, now_ms: int) -> None:
        """Add connections that another node has listed."""
        self._add_orphans(table - self.live - self._settled, now_ms)

    def observe(self, live: Table, now_ms: int, *, is_usable: bool) -> None:
        """Process a scan of this node's sockets. ``is_usable``: the node had the address and its lease afterwards."""
        is_intact = is_usable and self.is_online_here
        if not self.is_owner:
            self._add_orphans(live | self.live, now_ms)
            live, self.needs_scans = self._empty, False
        elif not (is_intact and self._was_intact):
            self._add_orphans(self.live - live, now_ms)
        self._was_intact = is_intact
        if live != self.live:
            self.live, self._list = live, None
        self.orphans, self._settled = self.orphans - live, self._settled - live

    def _add_orphans(self, table: Table, now_ms: int) -> None:
        if new := (table - self.orphans).limited(ORPHANS_MAX):
            self.orphans, self._list = new | self.orphans.limited(ORPHANS_MAX - len(new)), None
            self._gained_ms, self.round, self._round_due_ms = now_ms, 0, now_ms

    @property
    def round_due_ms(self) -> int | None:
        """When the next round of tickles may begin, after a new scan; None if there is none to send."""
        if not self.is_online_here or self.round > len(ROUND_GAPS_MS) or not (self.orphans or self._settled):
            return None
        return max(self._round_due_ms, self._run_began_ms + (0 if self.address.serves else SERVER_WAIT_MS))

    def begin_round(self, now_ms: int) -> int:
        """Start the round that is due, and return its number."""
        number = self.round
        self.round += 1
        self._round_due_ms = now_ms + ROUND_GAPS_MS[min(number, len(ROUND_GAPS_MS) - 1)]
        return number

    def count_new_orphans(self) -> int:
        """Return how many orphans there are that the previous call did not see while the address was online."""
        new, self._counted = self.orphans - self._counted, self.orphans
        return len(new)

    def targets(self, bucket: int, *, settled: bool) -> list[bytes]:
        """Return the connections of one bucket to tickle now: the orphans, or the former ones."""
        return (self._settled if settled else self.orphans).entries_of(bucket)

    def end_round(self) -> None:
        """Record that a round was sent completely."""
        # A route or a probe port attracts the answers only while the group serves, so earlier rounds prove nothing.
        if self.round >= EARLY_ROUNDS and self.address.serves and self.orphans:
            self._settled = self.orphans | self._settled.limited(ORPHANS_MAX - len(self.orphans))
            self.orphans, self._list = self._empty, None
        if self.round > len(ROUND_GAPS_MS):
            self._settled = self._empty

    def offers(self) -> dict[NodeId, Offer]:
        """Return what other nodes should have."""
        address = self.address
        if self.is_owner:
            if self._list is None:
                self._list = (self.live.limited(CONNECTIONS_MAX) | self.orphans).limited(CONNECTIONS_MAX + ORPHANS_MAX)
            offer = Offer(epoch=address.epoch, table=self._list, is_handover=False)
            return dict.fromkeys(address.candidates - {self._node}, offer)
        if address.owner is not None and self.orphans:
            table = self.orphans.limited(ORPHANS_MAX)
            return {address.owner: Offer(epoch=address.epoch, table=table, is_handover=True)}
        return {}
