"""What a leader's database says of its copies, as :mod:`clussvc.resources.copies` wants to know it.

A copy that is not connected is given up soon, since a commit waits for it; one that is connected, and has left
something unconfirmed for longer, too. Both come back into step by themselves.

Pure: time and positions in the database's log are numbers that the caller brings.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import Final

from clussvc.resources.copies import Names, Seen

GONE_MS: Final = 400
"""How long a copy may be without a connection."""
SILENT_MS: Final = 700
"""How long a connected one may confirm nothing although there is something to confirm."""
NEAR_BYTES: Final = 16 * 1024 * 1024
"""A copy that is farther behind is not waited for yet."""
LOOKS_KEPT: Final = 600


@dataclass(frozen=True, slots=True, kw_only=True)
class Connection:
    """A copy that is connected."""

    name: str
    confirmed: int
    """The position up to which it has everything on its disk."""


class Followers:
    """The copies of one leader, from the beginning of its term on."""

    def __init__(self, *, now_ms: int, down: Collection[str] = ()) -> None:
        """``down``: nodes of which the cluster knows that they do not run; nobody waits for them at all."""
        self._begun_ms = now_ms
        self._down = set(down)
        self._seen: dict[str, tuple[int, int]] = {}
        """When each was last as it should be, and what it had confirmed by then."""

    def judge(
        self,
        *,
        now_ms: int,
        required: Names,
        agreed: Names,
        connected: Iterable[Connection],
        coming: Collection[str] = (),
        written: int,
        mark: int,
    ) -> Seen:
        """``coming``: copies that are connected and do not count yet. ``written``: the leader's position now; ``mark``:
        that when ``required`` came into force."""
        confirmed = {each.name: each.confirmed for each in connected}
        near = {name for name, at in confirmed.items() if written - at <= NEAR_BYTES}
        for name, at in confirmed.items():
            _, before = self._seen.get(name, (0, -1))
            if at > before or at >= written:
                self._seen[name] = now_ms, at
        self._down -= {*confirmed, *coming}
        lost = set()
        for name in required | agreed | confirmed.keys():
            since_ms = now_ms - self._seen.get(name, (self._begun_ms, 0))[0]
            if name in self._down or since_ms > (SILENT_MS if name in confirmed or name in coming else GONE_MS):
                lost.add(name)
        following = frozenset(near - lost)
        return Seen(
            required=required,
            following=following,
            complete=frozenset(name for name in following if confirmed[name] >= mark),
            lost=frozenset(lost),
        )


class Progress:
    """How far the leader and each copy have got: a position, and the time of day at which it was written."""

    def __init__(self) -> None:
        self.written = (0, 0)
        self.copies: dict[str, tuple[int, int]] = {}
        """Of all that have been connected in this term. The time may be too early, and is never too late."""
        self.connected: Names = frozenset()
        self._recent: deque[tuple[int, int]] = deque(maxlen=LOOKS_KEPT)

    def see(self, written: int, connected: Collection[Connection], wall_ms: int) -> None:
        """One look. While nothing is written nothing changes."""
        if written > self.written[0]:
            self.written = written, wall_ms
            self._recent.append(self.written)
        self.connected = frozenset(each.name for each in connected)
        for each in connected:
            before_ms = self.copies.get(each.name, (0, 0))[1]
            if at_ms := next((ms for at, ms in reversed(self._recent) if at <= each.confirmed), before_ms):
                self.copies[each.name] = min(each.confirmed, written), at_ms
