"""Mutations of clusters with a quorum disk; see :mod:`tests.simulation.mutations`.

Some weaknesses cannot be seen as a broken rule, since something else holds as well; they were tried:

* reservations that are not taken: everything rests on slots and areas then, as it does where a disk has none;
* an owner that does not look for contests: nobody contests before its slot has stood still, and then its hold is over;
* an owner whose grants, or whose own former leases, outlast its hold: its log tells it at that moment that it has lost
  the disk, and it drops both.
"""

from __future__ import annotations

import random
from collections.abc import Generator, Sequence
from dataclasses import replace
from typing import Any

from clussvc.membership.disk_hold import DiskHold
from clussvc.membership.heartbeat import Heard, HeartbeatTable, _Peer
from clussvc.membership.jury import Jury
from clussvc.quorum_disk import arbitration, contest
from clussvc.quorum_disk.arbitration import Watch
from clussvc.quorum_disk.history import History
from clussvc.quorum_disk.layout import LogPlace, Slot
from clussvc.quorum_disk.log import QuorumDiskLog
from clussvc.quorum_disk.office import Office
from clussvc.quorum_disk.reading import LogReader
from clussvc.quorum_disk.slots import SlotAccess
from tests.simulation import disk_copies, late_writes
from tests.simulation.faults import DISK_KINDS, UNDRAWN
from tests.simulation.mutation import Mutation, broken_by
from tests.simulation.story import Plot
from tests.simulation.temptations import Draw, again_and_again, tempting

LEASES = "disk-leases"
_DISK = dict.fromkeys(DISK_KINDS, 2.0) | {"administration": 3.0}
_NETWORK = {"isolation": 2.0, "partition": 2.0, "cut links": 1.0, "one-way cut": 1.0, "administration": 2.0}
_POWER = {"crash": 2.0, "crash of a service": 1.0, "stopped service": 2.0, "suspended machine": 1.0}
_ALL = _DISK | _NETWORK | _POWER
_RUNS = frozenset({"R1", "R2", "R3", "one owner"})
_LOST = frozenset({"one log", "acknowledged", "equal state", "applied once"})

DISK_COPIES = "disk-copies"
"""Stands for the stories of :mod:`tests.simulation.disk_copies`."""

UNDRAWN.update(disk_copies.KINDS | late_writes.KINDS)


def _scripted(kind: str, nodes: int = 2) -> Draw:
    return again_and_again(kind, every_ms=13_000, for_ms=(50, 1_500), log=LEASES, nodes=nodes)


def draw_disk_copies(seed: int, *, nodes: int | None = None) -> Plot:
    """A story in which the quorum disk is restored, copied or split."""
    rng = random.Random(f"disk copies of {seed}")
    return _scripted(rng.choice(list(disk_copies.KINDS)), nodes or rng.choice([2, 2, 3, 4]))(seed)


def _ignore(*_: object) -> None:
    """Stands in for a check that was removed."""


_take_lease = HeartbeatTable._take_lease


def _lease_of_anybody(table: HeartbeatTable, peer: _Peer, heard: Heard) -> None:
    _take_lease(table, peer, replace(heard, heartbeat=replace(heard.heartbeat, grants=True)))


def _hold_for_longer(hold: DiskHold, table: HeartbeatTable) -> int:
    if hold._gives_way_to is not None:
        return -1
    return hold._held.until_ms + 1_500 if hold._held is not None else table.granted_until_ms()


def _read_nothing(reader: LogReader, place: LogPlace) -> Generator[Any, bytes, None]:
    yield from ()


def _begin_without_memory(slots: SlotAccess, copies: Sequence[Slot | None]) -> None:
    slots._mine = Slot(node=slots._node, boot=slots._boot)


def _one_copy(slots: SlotAccess) -> int:
    return 0


DISK_MUTATIONS: tuple[Mutation, ...] = (
    Mutation(
        name="half a hold is waited for",
        breaks="one owner of the disk",
        what="A node takes the disk when its owner's slot has stood still for half a hold.",
        caught_as=frozenset({"one owner of the disk", *_RUNS}),
        broken=broken_by((Watch, "stands_still_ms", property(lambda watch: watch.own_hold_ms // 2))),
        plot=tempting(_ALL, log=LEASES, for_ms=(50, 1_500)),
        seeds_max=20,
    ),
    Mutation(
        name="choices are not kept to",
        breaks="one owner of the disk",
        what="Whoever contests proposes itself, though another node may have been chosen.",
        caught_as=frozenset({"one owner of the disk", *_RUNS, *_LOST}),
        broken=broken_by(
            (arbitration, "choice_of", lambda slots, me, epoch, ballot=0: me),
            (arbitration, "claimed_twice", lambda slots, me, epoch: False),
            (QuorumDiskLog, "_check_rival", _ignore),
            (arbitration, "outvoted", lambda slots, me, epoch, ballot: False),
        ),
        plot=tempting(_ALL, log=LEASES, nodes=4, for_ms=(50, 1_500)),
        seeds_max=40,
    ),
    Mutation(
        name="leases of anybody",
        breaks="R2",
        what="A heartbeat gives a lease though its sender does not own the disk.",
        caught_as=_RUNS,
        broken=broken_by((HeartbeatTable, "_take_lease", _lease_of_anybody)),
        plot=tempting(_ALL, log=LEASES),
        seeds_max=20,
    ),
    Mutation(
        name="hold goes on",
        breaks="R2",
        what="An owner acts on when its hold is over.",
        caught_as=_RUNS,
        broken=broken_by((DiskHold, "until_ms", _hold_for_longer)),
        plot=tempting(_ALL, log=LEASES),
        seeds_max=20,
    ),
    Mutation(
        name="log not read",
        breaks="log",
        what="A new owner does not read the log that the one before has left.",
        caught_as=_LOST,
        broken=broken_by((LogReader, "_replay", _read_nothing)),
        plot=tempting(_ALL, log=LEASES),
        seeds_max=20,
    ),
    Mutation(
        name="always the same areas",
        breaks="log",
        what="Every owner writes into the same areas, so that late writes of one before meet what is in use.",
        caught_as=_LOST,
        broken=broken_by((arbitration, "pair_for", lambda slots: 0)),
        plot=_scripted("late log write"),
        seeds_max=10,
    ),
    Mutation(
        name="slot without memory",
        breaks="one owner of the disk",
        what="A node that was started anew forgets what it has said on the disk.",
        caught_as=frozenset({"one owner of the disk", *_RUNS, *_LOST}),
        broken=broken_by((SlotAccess, "_begin", _begin_without_memory)),
        plot=tempting(_ALL, log=LEASES),
        seeds_max=40,
    ),
    Mutation(
        name="slots with one copy",
        breaks="log",
        what="A slot is written over its own newest words, and an old word may come back.",
        caught_as=frozenset({"one owner of the disk", *_RUNS, *_LOST}),
        broken=broken_by((SlotAccess, "_usable_copy", _one_copy)),
        plot=_scripted("late slot write"),
        seeds_max=10,
    ),
    Mutation(
        name="jury of nobody's past",
        breaks="R3",
        what="A new owner declares others down without waiting for what the one before has granted.",
        caught_as=_RUNS,
        broken=broken_by((Jury, "not_before_ms", lambda jury, node, *, silence_ms, lease_ms: 0)),
        plot=tempting(_NETWORK | {"owner in trouble": 6.0}, log=LEASES, nodes=4),
        seeds_max=60,
    ),
    Mutation(
        name="restored disk not noticed",
        breaks="log",
        what="The owner goes on writing to a disk that was restored from a copy, and leaves a gap in its log.",
        caught_as=_LOST,
        broken=broken_by((Office, "_replaced", _ignore)),
        plot=_scripted("restored quorum disk"),
        seeds_max=10,
    ),
    Mutation(
        name="a copy is taken over",
        breaks="one owner of the disk",
        what="A standby takes over a copy of the disk, on which the owner's slot never moves.",
        caught_as=frozenset({"one owner of the disk", *_RUNS}),
        broken=broken_by((contest, "is_stale", lambda slots, owner, counter: False)),
        plot=_scripted("standby sees a copy"),
        seeds_max=10,
    ),
    Mutation(
        name="a rival owner is followed",
        breaks="log",
        what="An owner that meets another one follows it, and applies its entries to a diverged history.",
        caught_as=frozenset({"equal state"}),
        broken=broken_by((QuorumDiskLog, "_check_rival", _ignore), (History, "check_mark", _ignore)),
        plot=_scripted("two owners"),
        seeds_max=10,
    ),
    Mutation(
        name="histories not compared",
        breaks="log",
        what="A node that restarts with a diverged history applies the owner's entries to it.",
        caught_as=frozenset({"equal state"}),
        broken=broken_by((History, "check_mark", _ignore)),
        plot=_scripted("two owners"),
        seeds_max=10,
    ),
)
