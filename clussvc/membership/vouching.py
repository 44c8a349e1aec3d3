"""Vouching: what heartbeats say of this node, and when they have to say it at once.

Pure. The sender of heartbeats goes on by itself for the length of a lease; the core *vouches* for what is sent, once in
an interval, and at once when there is something new to say. It also tells the sender which silences it wants to know
of: a coordinator has to judge them, and everybody counts every word while its own lease is short.

When a node has been silent for as long as decides, the coordinator asks the others for their reports (a *probe*).

A node says which version of voters and timing it acts by. After a change to a faster timing that is the former one
until everything that was counted by the slower one has run out, so that nobody judges it by the faster one too early
(rule R3).
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

from clussvc.membership.heartbeat import HeartbeatTable
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.settings import Timing
from clussvc.model.states import Ailment, NodePhase

PROBE_AFTER_MS = 4
"""How long after the limit of a silence the peers are asked for their reports; they heard the node last at moments of
their own, a network's delay earlier or later."""

FRESH_ROUNDS = 3
"""The first renews this node's lease, the second those of its peers; at the third both have arrived."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Vouch:
    """The core lives: until ``until_ms`` this may be said of the node in heartbeats to every peer on every network.

    The sender goes on by itself until then, so a core that is late for a moment does not make the node look dead, and
    one that makes no progress for a lease does.
    """

    until_ms: int
    grants_until_ms: int
    """Until then what is said grants leases, since this node owns the quorum disk; 0: it does not."""
    interval_ms: int
    incarnation: int
    phase: NodePhase
    attempt: int
    """Which request for admission of this boot is open; 0: the node does not ask."""
    index: int
    voters_version: int
    fit: bool = False
    """Others may count on this node to go on without them."""
    ailment: Ailment = Ailment.NONE
    """What keeps this node from acting."""
    silent: bool = False
    """The core lives, but nobody is to hear of it: it has let go of everything and waits to be declared down."""
    at_once: bool
    """Something has changed: the peers are to hear it now."""
    probe: bool
    """The peers are to answer at once: somebody has been silent for so long that the next reports decide."""
    watched: tuple[NodeId, ...]
    """The peers whose silence the core wants to know of at once, from ``watch_ms`` on."""
    watch_ms: int
    """0: every heartbeat is news; negative: no silence is."""


class Word(NamedTuple):
    """What is news to the others as soon as it changes."""

    phase: NodePhase
    attempt: int
    incarnation: int
    voters_version: int
    grants: bool
    fit: bool
    ailment: Ailment
    silent: bool


class Vouching:
    """What one node has said last; times are its own clock."""

    def __init__(self, now_ms: int) -> None:
        self.next_ms = now_ms
        """When the sender needs the next word at the latest."""
        self.next_probe_ms: int | None = None
        """When a silence will have lasted for as long as decides."""
        self._said: Word | None = None
        self._grants_until_ms = 0
        """What the sender was told last of the hold of the quorum disk."""
        self._watching: tuple[tuple[NodeId, ...], int] = (), 0
        self._probed_ms = now_ms
        self._fresh_until_ms, self._fresh_rounds = now_ms, 0
        self._pace = 0, now_ms
        self._held: tuple[int, int] = (0, -1)
        """A version that is said until then though a later one has been read."""

    # --- the version of voters and timing ---------------------------------------------------------------------------

    def hold_version(self, version: int, until_ms: int) -> None:
        """Go on to say this one until then."""
        self._held = version, max(self._held[1], until_ms)

    def version(self, config: Config | None, *, settled: bool, now_ms: int) -> int:
        """Which version this node says it acts by; ``settled``: it acts by the present quorum alone."""
        version, until_ms = self._held
        if now_ms < until_ms:
            return version
        if config is None:
            return 0
        return config.voters_version if settled else config.settling_version - 1

    # --- what is said -----------------------------------------------------------------------------------------------

    def keep_pace(self, interval_ms: int, until_ms: int) -> None:
        """Have heartbeats sent so often until then, whatever the timing says."""
        self._pace = interval_ms, until_ms

    def keep_fresh(self, timing: Timing, now_ms: int) -> bool:
        """Have the peers answer often for a while; whether the leases of both sides are as long as they get by now."""
        if now_ms >= self._fresh_until_ms:
            self._fresh_rounds = 0
        self._fresh_until_ms = now_ms + 2 * timing.heartbeat_interval_ms
        return self._fresh_rounds >= FRESH_ROUNDS

    def say(
        self,
        word: Word,
        *,
        index: int,
        grants_until_ms: int,
        lease_until_ms: int,
        watched: tuple[NodeId, ...],
        table: HeartbeatTable,
        timing: Timing,
        now_ms: int,
    ) -> Vouch | None:
        """The next word for the sender, if it needs one now. ``watched`` are the nodes whose silence this one may have
        to judge."""
        # Whose first word is that of a member lives on the rest of a lease.
        resumes = self._said is None and word.phase is NodePhase.MEMBER
        probe = self._probe(watched, table, timing, now_ms) or resumes
        if self.next_ms <= now_ms < self._fresh_until_ms:
            probe, self._fresh_rounds = True, self._fresh_rounds + 1
        watch_ms = timing.lease_ms if watched else -1
        if word.phase is not NodePhase.MEMBER or lease_until_ms - now_ms <= short_lease_ms(timing):
            # On the way into the cluster, and before a lease runs out, every word counts. A member has its regular
            # turns.
            watch_ms = 0
        watching = (watched, watch_ms)
        changed = word != self._said
        # A hold of the quorum disk may be shorter than an interval; no heartbeat is to fall between two of them.
        prolonged = grants_until_ms > self._grants_until_ms and self._grants_until_ms <= self.next_ms
        if not (changed or probe or prolonged or watching != self._watching or now_ms >= self.next_ms):
            return None
        self._said, self._watching, self._grants_until_ms = word, watching, grants_until_ms
        interval_ms = timing.heartbeat_interval_ms // (10 if now_ms < self._fresh_until_ms else 1)
        if now_ms < self._pace[1]:
            interval_ms = min(interval_ms, self._pace[0])
        self.next_ms = now_ms + interval_ms
        return Vouch(
            until_ms=now_ms + timing.lease_ms,
            grants_until_ms=grants_until_ms,
            interval_ms=interval_ms,
            incarnation=word.incarnation,
            phase=word.phase,
            attempt=word.attempt,
            index=index,
            voters_version=word.voters_version,
            fit=word.fit,
            ailment=word.ailment,
            silent=word.silent,
            at_once=changed or probe,
            probe=probe,
            watched=watched,
            watch_ms=watch_ms,
        )

    def _probe(self, watched: tuple[NodeId, ...], table: HeartbeatTable, timing: Timing, now_ms: int) -> bool:
        """Whether the peers should report at once, since a node has been silent here for as long as decides.

        The others heard it last a little later than this node, or earlier, so the questions are repeated in steps that
        double, until the regular heartbeats take over.
        """
        self.next_probe_ms = None
        limit_ms = timing.down_after_ms() + PROBE_AFTER_MS
        due = False
        for node in watched:
            quiet_ms = table.quiet_from_ms(node)
            if quiet_ms is None:
                continue
            step_ms = 0
            while (at_ms := quiet_ms + limit_ms + step_ms) <= now_ms and step_ms < 1_000:
                due = due or at_ms > self._probed_ms
                step_ms = max(PROBE_AFTER_MS, 2 * step_ms)
            if step_ms <= timing.heartbeat_interval_ms and at_ms > now_ms:
                self.next_probe_ms = min(self.next_probe_ms or at_ms, at_ms)
        if due:
            self._probed_ms = now_ms
        return due


def short_lease_ms(timing: Timing) -> int:
    """What is left of a lease when something is late; a healthy one is never so short at a turn of the core."""
    return 5 * timing.heartbeat_interval_ms // 2
