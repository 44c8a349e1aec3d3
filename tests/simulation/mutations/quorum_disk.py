"""Mutations of the quorum disk; see :mod:`tests.simulation.mutations.catalog`.

These weaknesses were tried, but cause no violation because another safeguard also applies:

* Reservations are not taken. Safety then depends on slots and log areas, as on a disk without reservations.
* The owner does not check for disk elections. No node starts one until the owner's slot has stopped changing, and by
  then its disk lease has expired. Only a stopped clock defeats that; see ``tests.simulation.availability``.
* The owner's grants, or its own earlier leases, outlast its disk lease. Its log reports the loss of the disk at that
  moment, and it drops both.
"""

from __future__ import annotations

import random
from collections.abc import Generator, Sequence
from dataclasses import replace
from typing import Any

from clussvc.quorum.disk import arbitration, election
from clussvc.quorum.disk.applied_log import AppliedLog
from clussvc.quorum.disk.arbitration import OwnerWatch
from clussvc.quorum.disk.layout import LogLocation, NodeSlot
from clussvc.quorum.disk.log import QuorumDiskLog
from clussvc.quorum.disk.owner import DiskOwner
from clussvc.quorum.disk.reader import LogReader
from clussvc.quorum.disk.slots import SlotAccess
from clussvc.quorum.disk_ownership import DiskOwnership
from clussvc.quorum.membership.failure_quorum import FailureQuorum
from clussvc.quorum.membership.heartbeat import HeartbeatTable, ReceivedHeartbeat, _Peer
from tests.simulation.faults import cloned_disks, late_writes
from tests.simulation.faults.steps import DISK_KINDS, SCRIPTED_KINDS
from tests.simulation.faults.targeted_plans import ScenarioFactory, focused, repeated
from tests.simulation.mutations.base import Mutation, broken_by
from tests.simulation.run import Scenario

LEASES = "disk-leases"
_DISK = dict.fromkeys(DISK_KINDS, 2.0) | {"administration": 3.0}
_NETWORK = {"isolation": 2.0, "partition": 2.0, "cut links": 1.0, "one-way cut": 1.0, "administration": 2.0}
_POWER = {"crash": 2.0, "service crash": 1.0, "frozen service": 2.0, "suspended machine": 1.0}
_ALL = _DISK | _NETWORK | _POWER
_OWNERSHIP_RULES = frozenset({"R1", "R2", "R3", "one owner"})
_LOG_RULES = frozenset({"one log", "acknowledged", "equal state", "applied once"})

DISK_COPIES = "disk-copies"
"""The ``--log`` value for the scenarios of :mod:`tests.simulation.faults.cloned_disks`."""

SCRIPTED_KINDS.update(cloned_disks.KINDS | late_writes.KINDS)


def _scripted(kind: str, nodes: int = 2) -> ScenarioFactory:
    return repeated(kind, every_ms=13_000, for_ms=(50, 1_500), log=LEASES, nodes=nodes)


def _copy_of_a_quiet_log(seed: int) -> Scenario:
    """Copy the disk after the reports of the first starts. A standby also refuses a copy that lacks applied entries."""
    scenario = _scripted("standby sees a copy")(seed)
    return replace(scenario, steps=(replace(scenario.steps[0], at_ms=10_000),))


def draw_disk_copies(seed: int, *, nodes: int | None = None) -> Scenario:
    """Generate a scenario in which the quorum disk is restored, cloned or split."""
    rng = random.Random(f"disk copies of {seed}")
    return _scripted(rng.choice(list(cloned_disks.KINDS)), nodes or rng.choice([2, 2, 3, 4]))(seed)


def _ignore(*_: object) -> None:
    """Do nothing, in place of a removed check."""


_take_lease = HeartbeatTable._extend_lease


def _lease_from_any_sender(table: HeartbeatTable, peer: _Peer, heard: ReceivedHeartbeat) -> None:
    _take_lease(table, peer, replace(heard, heartbeat=replace(heard.heartbeat, grants=True)))


def _extended_disk_lease(ownership: DiskOwnership, table: HeartbeatTable) -> int:
    if ownership._yields_to is not None:
        return -1
    return ownership._lease.until_ms + 1_500 if ownership._lease is not None else table.granted_until_ms()


def _read_nothing(reader: LogReader, place: LogLocation) -> Generator[Any, bytes]:
    yield from ()


def _begin_without_memory(slots: SlotAccess, copies: Sequence[NodeSlot | None]) -> None:
    slots._mine = NodeSlot(node=slots._node, boot=slots._boot)


def _one_copy(slots: SlotAccess) -> int:
    return 0


DISK_MUTATIONS: tuple[Mutation, ...] = (
    Mutation(
        name="takeover after half a lease",
        breaks="one disk owner",
        description="A node takes the disk when the owner's slot has not changed for half a disk lease.",
        caught_as=frozenset({"one disk owner", *_OWNERSHIP_RULES}),
        broken=broken_by((OwnerWatch, "lease_wait_ms", property(lambda watch: watch.own_hold_ms // 2))),
        scenario=focused(_ALL, log=LEASES, for_ms=(50, 1_500)),
        seeds_max=20,
    ),
    Mutation(
        name="earlier choice ignored",
        breaks="one disk owner",
        description="Every candidate proposes itself, although another node may already have been chosen.",
        caught_as=frozenset({"one disk owner", *_OWNERSHIP_RULES, *_LOG_RULES}),
        broken=broken_by(
            (arbitration, "choice_of", lambda slots, me, epoch, ballot=0: me),
            (arbitration, "claimed_twice", lambda slots, me, epoch: False),
            (QuorumDiskLog, "_check_rival", _ignore),
            (arbitration, "outvoted", lambda slots, me, epoch, ballot: False),
        ),
        scenario=focused(_ALL, log=LEASES, nodes=4, for_ms=(50, 1_500)),
        seeds_max=40,
    ),
    Mutation(
        name="lease from a non-owner",
        breaks="R2",
        description="A heartbeat grants a lease although its sender does not own the disk.",
        caught_as=_OWNERSHIP_RULES,
        broken=broken_by((HeartbeatTable, "_extend_lease", _lease_from_any_sender)),
        scenario=focused(_ALL, log=LEASES),
        seeds_max=20,
    ),
    Mutation(
        name="expired disk lease used",
        breaks="R2",
        description="An owner keeps acting after its disk lease has expired.",
        caught_as=_OWNERSHIP_RULES,
        broken=broken_by((DiskOwnership, "until_ms", _extended_disk_lease)),
        scenario=focused(_ALL, log=LEASES),
        seeds_max=20,
    ),
    Mutation(
        name="log not read",
        breaks="log",
        description="A new owner does not read the previous owner's log.",
        caught_as=_LOG_RULES,
        broken=broken_by((LogReader, "_replay", _read_nothing)),
        scenario=focused(_ALL, log=LEASES),
        seeds_max=20,
    ),
    Mutation(
        name="log areas reused",
        breaks="log",
        description="Every owner uses the same log areas, so late writes of an earlier owner hit the current log.",
        caught_as=_LOG_RULES,
        broken=broken_by((arbitration, "pair_for", lambda slots: 0)),
        scenario=_scripted("late log write"),
        seeds_max=10,
    ),
    Mutation(
        name="slot forgotten at restart",
        breaks="one disk owner",
        description="A restarted node forgets what it has written to its slot.",
        caught_as=frozenset({"one disk owner", *_OWNERSHIP_RULES, *_LOG_RULES}),
        broken=broken_by((SlotAccess, "_begin", _begin_without_memory)),
        scenario=focused(_ALL, log=LEASES),
        seeds_max=40,
    ),
    Mutation(
        name="slots with one copy",
        breaks="log",
        description="A slot write overwrites the newest copy, so a late write can restore an old value.",
        caught_as=frozenset({"one disk owner", *_OWNERSHIP_RULES, *_LOG_RULES}),
        broken=broken_by((SlotAccess, "_usable_copy", _one_copy)),
        scenario=_scripted("late slot write"),
        seeds_max=10,
    ),
    Mutation(
        name="earlier grants ignored",
        breaks="R3",
        description="A new owner declares nodes down without waiting for the previous owner's grants to expire.",
        caught_as=_OWNERSHIP_RULES,
        broken=broken_by((FailureQuorum, "not_before_ms", lambda failure_quorum, node, *, silence_ms, lease_ms: 0)),
        scenario=focused(_NETWORK | {"disk owner fault": 6.0}, log=LEASES, nodes=4),
        seeds_max=60,
    ),
    Mutation(
        name="restored disk not detected",
        breaks="log",
        description="The owner keeps writing to a disk that was restored from a copy, and leaves a gap in its log.",
        caught_as=_LOG_RULES,
        broken=broken_by((DiskOwner, "_replaced", _ignore)),
        scenario=_scripted("restored quorum disk"),
        seeds_max=10,
    ),
    Mutation(
        name="cloned disk taken over",
        breaks="one disk owner",
        description="A standby takes over a copy of the disk, on which the owner's slot never changes.",
        caught_as=frozenset({"one disk owner", *_OWNERSHIP_RULES}),
        broken=broken_by((election, "is_stale", lambda slots, owner, counter: False)),
        scenario=_copy_of_a_quiet_log,
        seeds_max=10,
    ),
    Mutation(
        name="rival owner followed",
        breaks="log",
        description="An owner that meets another follows it, and applies its entries to a diverged history.",
        caught_as=frozenset({"equal state"}),
        broken=broken_by((QuorumDiskLog, "_check_rival", _ignore), (AppliedLog, "check_mark", _ignore)),
        scenario=_scripted("two owners"),
        seeds_max=10,
    ),
    Mutation(
        name="histories not compared",
        breaks="log",
        description="A node that restarts with a diverged history applies the owner's entries to it.",
        caught_as=frozenset({"equal state"}),
        broken=broken_by((AppliedLog, "check_mark", _ignore)),
        scenario=_scripted("two owners"),
        seeds_max=10,
    ),
)
