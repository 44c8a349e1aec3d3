"""Replication lag and liveness of replicas, computed for :mod:`clussvc.state.replication.sync_set`.

Commits wait for the synchronous replicas, so a disconnected replica counts as lost quickly. A connected replica that
leaves writes unacknowledged counts as lost after ``ReplicaTimeout``, or when its node is declared down. So does one
that has yet to connect to a new primary, unless heartbeats show sooner that no pause is the cause. They return after
a :mod:`.probation`.

This module is pure: the caller supplies the time and the positions.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection
from dataclasses import dataclass
from typing import Final

from clussvc.model.resources.data.durability import LAG_BYTES_MAX
from clussvc.state.replication.probation import Probation
from clussvc.state.replication.sync_set import Names, ReplicationView

DISCONNECTED_TIMEOUT_MS: Final = 400
"""How long a replica may be disconnected."""
REPLAY_TIMEOUT_MS: Final = 30_000
"""How long a replica may take to replay what it has received. PostgreSQL lets a query delay the replay that long by
default, and an idle primary may leave the end of a record unsent for 15 s.
"""
APPLY_TIMEOUT_MS: Final = 5_000
"""With remote_apply, how long a replica may replay nothing of what it has received."""
SAMPLES_MAX: Final = 600


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicaConnection:
    """A connected replica."""

    name: str
    """Its node."""
    confirmed: int
    """The position up to which the replica has received everything, so that it would have it after a promotion."""
    replayed: int | None = None
    """The position up to which it has replayed everything, if that is known. A replica that is late ranks lower, and
    causes a warning.
    """
    acknowledges: bool = True
    """Whether it is connected as an acknowledger. Only for servers that limit their number."""
    applied: int | None = None
    """The same as ``replayed``, but only if commits wait for that."""

    @property
    def reached(self) -> int:
        """The position that counts for commits."""
        return self.confirmed if self.applied is None else min(self.applied, self.confirmed)


@dataclass(frozen=True, slots=True, kw_only=True)
class Observation:
    """What a primary sees in one poll. Positions count bytes, never fall, and are compared only within one term."""

    written: int
    """The primary's position. It includes commits that still wait."""
    replicas: Collection[ReplicaConnection] = ()
    """The replicas that stream this primary's history now, without those whose data have diverged."""
    connecting: Collection[str] = ()
    """The nodes whose replicas are connected, but do not count yet."""
    has_rule: bool = True
    """False if the server has not followed the last commit rule without interruption. The rule is then set again."""


class ReplicaTracker:
    """Tracks which replicas of one primary are usable, from the start of its term."""

    def __init__(self, *, now_ms: int, down: Collection[str] = ()) -> None:
        """``down`` names the nodes that the cluster knows to be down; they count as lost at once."""
        self._started_ms = now_ms
        self._down = set(down)
        self._seen: dict[str, tuple[int, int]] = {}
        """For each replica, when it last made progress and what it had acknowledged by then."""
        self._applied: dict[str, tuple[int, int]] = {}
        """The same for its replay."""
        self._probation = Probation()

    def is_overdue(self, names: Names, now_ms: int) -> bool:
        """Return whether any of these replicas may soon count as lost, so that the caller should poll more often."""
        return any(now_ms - self._seen[name][0] > DISCONNECTED_TIMEOUT_MS // 2 for name in names & self._seen.keys())

    def restart_clock(self, now_ms: int) -> None:
        """Give the replicas that have not connected yet their usual time from now on."""
        self._started_ms = now_ms

    def evaluate(
        self,
        *,
        now_ms: int,
        required: Names,
        agreed: Names,
        connected: Collection[ReplicaConnection],
        connecting: Collection[str] = (),
        written: int,
        mark: int,
        stalled_ms: int,
        had_time_to_connect: bool = False,
        lag_bytes_max: int = LAG_BYTES_MAX,
        can_test: bool = True,
        down: Collection[str] = (),
    ) -> ReplicationView:
        """Classify the replicas after one poll.

        ``connecting`` names replicas that are connected but do not count yet. ``written`` is the primary's position
        now, and ``mark`` its position when ``required`` took effect. Unless the primary ``can_test`` a replica with a
        write of its own, it is enough for a probation to have everything. ``stalled_ms`` is the effective
        ``ReplicaTimeout``. The replicas of nodes that are ``down`` are lost at once, even if they still look connected.
        So are those that have never connected, once they ``had_time_to_connect`` while no node was paused.
        """
        confirmed = {each.name: each.confirmed for each in connected}
        reached = {each.name: each.reached for each in connected}
        near = {name for name, at in reached.items() if written - at <= lag_bytes_max}
        for name, at in confirmed.items():
            _, before = self._seen.get(name, (0, -1))
            if at > before or at >= written:
                self._seen[name] = now_ms, at
        self._down -= {*confirmed, *connecting}
        lost = {each.name for each in connected if self._replay_has_stalled(each, now_ms, stalled_ms)}
        for name in required | agreed | confirmed.keys():
            since_ms = now_ms - self._seen.get(name, (self._started_ms, 0))[0]
            is_absent = name not in confirmed and name not in connecting
            has_left = since_ms > DISCONNECTED_TIMEOUT_MS if name in self._seen else had_time_to_connect
            if name in self._down or name in down or since_ms > stalled_ms or (is_absent and has_left):
                lost.add(name)
        streaming = frozenset(near - lost)
        on_probation = self._probation.update(
            now_ms=now_ms,
            written=written if can_test else written - 1,
            confirmed={name: confirmed[name] for name in streaming},
            agreed=agreed,
            lost=frozenset(lost),
            stalled=frozenset(lost & confirmed.keys() & (required | agreed)),
        )
        return ReplicationView(
            required=required,
            streaming=streaming,
            caught_up=frozenset(name for name in streaming if reached[name] >= mark),
            lost=frozenset(lost),
            lagging=frozenset(name for name, (_, at) in self._seen.items() if written - at > lag_bytes_max),
            on_probation=on_probation,
        )

    def _replay_has_stalled(self, replica: ReplicaConnection, now_ms: int, stalled_ms: int) -> bool:
        if replica.reached == replica.confirmed:
            self._applied.pop(replica.name, None)
            return False
        if replica.reached != self._applied.get(replica.name, (0, -1))[1]:
            self._applied[replica.name] = now_ms, replica.reached
        return now_ms - self._applied[replica.name][0] > max(APPLY_TIMEOUT_MS, stalled_ms)


class ReplicationProgress:
    """Replication progress of the primary and of each replica: a position, and the wall time up to which it holds
    every write.

    Idle time is not lag: a replica is behind only from the first write that it lacks.
    """

    def __init__(self) -> None:
        self.written = (0, 0)
        """The primary's position, and when it was first seen."""
        self.replicas: dict[str, tuple[int, int]] = {}
        """Position and time of every replica that has connected in this term. The time may be too early, never too
        late, and is 0 if it is unknown.
        """
        self.connected: Names = frozenset()
        self.stalled: Names = frozenset()
        """The connected replicas that leave writes unacknowledged. The caller keeps it current."""
        self.on_probation: Names = frozenset()
        """The replicas that stream, but are not admitted to the synchronous set yet. The caller keeps it current."""
        self._replayed: dict[str, int] = {}
        self._recent: deque[tuple[int, int]] = deque(maxlen=SAMPLES_MAX)
        """The primary's latest positions, each with the last time at which it was still the newest."""

    def sample(self, written: int, connected: Collection[ReplicaConnection], wall_ms: int) -> None:
        """Record one poll. Positions and times do not change while nothing is written."""
        if written > self.written[0]:
            self.replicas |= {
                name: self._recent[-1] for name, (at, _) in self.replicas.items() if at == self.written[0]
            }
            self.written = written, wall_ms
            self._recent.append(self.written)
        elif self._recent:
            self._recent[-1] = self.written[0], wall_ms
        self.connected = frozenset(each.name for each in connected)
        for each in connected:
            self._replayed[each.name] = each.confirmed if each.replayed is None else each.replayed
            before_ms = self.replicas.get(each.name, (0, 0))[1]
            if self._recent and each.confirmed >= self.written[0]:
                self.replicas[each.name] = self.written
            elif at_ms := next((ms for at, ms in reversed(self._recent) if at <= each.confirmed), before_ms):
                self.replicas[each.name] = each.confirmed, at_ms

    def discount_backlogs(self, in_sync: Names) -> None:
        """Count only what the disconnected, out-of-sync replicas had applied, because they may discard the rest."""
        for name in self.replicas.keys() - self.connected - in_sync:
            replayed = self._replayed[name]
            if replayed < self.replicas[name][0]:
                at_ms = next((ms for at, ms in reversed(self._recent) if at <= replayed), 0)
                self.replicas[name] = replayed, at_ms

    def age_ms(self, position: int, wall_ms: int) -> int:
        """Return the age of the first write after a position. It is too low if that is older than all samples."""
        if position >= self.written[0] or not self._recent:
            return 0
        since_ms = next((ms for at, ms in reversed(self._recent) if at <= position), self._recent[0][1])
        return max(wall_ms - min(since_ms, self.written[1]), 0)

    def written_by(self, wall_ms: int) -> int:
        """Return a position that the primary had reached by that time, or 0 if none is known."""
        if self.written[1] <= wall_ms:
            return self.written[0]
        return next((at for at, ms in reversed(self._recent) if ms <= wall_ms), 0)


class ReplayWatch:
    """Detects a replica that receives writes but replays them late or not at all."""

    def __init__(self) -> None:
        self._awaited = 0
        self._since_ms = 0

    def is_late(self, received: int, replayed: int, now_ms: int) -> bool:
        """Record one poll, and return whether a position received REPLAY_TIMEOUT_MS ago has not been replayed."""
        if replayed >= min(self._awaited, received):
            self._awaited, self._since_ms = received, now_ms
        return now_ms - self._since_ms > REPLAY_TIMEOUT_MS
