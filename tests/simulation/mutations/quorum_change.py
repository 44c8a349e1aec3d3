"""Mutations of quorum changes; see :mod:`tests.simulation.mutations.catalog`.

These weaknesses were tried, but cause no violation because another safeguard also applies:

* A node announces too early that it is settled. The disk's owner receives that heartbeat, so any silence begins later.
* A retired owner keeps renewing its disk lease. Its core has read the change and no longer grants leases from it.
* A node takes over a former disk and reads the end of the log there. The same safeguard applies.
"""

from __future__ import annotations

from collections.abc import Generator
from dataclasses import replace
from typing import Any

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.nodes import Node
from clussvc.quorum.lease import QuorumLease
from clussvc.quorum.membership import regroup
from clussvc.quorum.membership.failure_quorum import FailureQuorum
from clussvc.quorum.membership.heartbeat import HeartbeatTable
from tests.simulation.faults.quorum_changes import RESERVATIONS, prepare_change
from tests.simulation.faults.steps import SCRIPTED_KINDS, FaultInjector, Step
from tests.simulation.faults.targeted_plans import FaultScript, ScenarioFactory, focused, repeated
from tests.simulation.logs.history import SimState
from tests.simulation.mutations.base import Mutation, broken_by

CHANGE = "quorum change"
_NETWORK = {"isolation": 3.0, "partition": 3.0, "cut links": 2.0, "one-way cut": 2.0, "administration": 2.0}
_POWER = {"crash": 1.0, "frozen service": 3.0, "stalled core": 2.0}
_OWNERSHIP_RULES = frozenset({"R1", "R2", "R3", "one owner"})
_LOG_RULES = frozenset({"one log", "acknowledged", "equal state", "applied once"})


def _changing(*, log: str, nodes: int, kinds: dict[str, float], rate_per_s: float = 3.0) -> ScenarioFactory:
    """Return a factory of scenarios with repeated quorum changes among other faults."""
    return focused({CHANGE: 6.0} | kinds, log=log, nodes=nodes, rate_per_s=rate_per_s, for_ms=(300, 4_000))


def _cut_off_from_the_new_owner(injector: FaultInjector, step: Step) -> None:
    """Change to a disk quorum, and cut the leader off from a node with resources as soon as the change commits."""
    fault = FaultScript(injector, step)
    owner, *others = fault.roles
    victim = max(others, key=lambda machine: len(machine.running))
    link = (owner, victim), (victim, owner)

    def script() -> Generator[Any, Any]:
        yield prepare_change(fault.world, RESERVATIONS, owner.id)
        fault.cut(*link)
        fault.at(step.for_ms, lambda: fault.heal(*link))

    injector.administrator.run(script())


SCRIPTED_KINDS["cut off from the new owner"] = _cut_off_from_the_new_owner


def _by_the_owner_alone(
    config: Config, table: HeartbeatTable, member: Node, failure_quorum: FailureQuorum, now_ms: int
) -> int:
    del config
    return table.common_silence_ms(
        member.id, failure_quorum.voters, now_ms, newborn_grace_ms=regroup.FORMATION_GRACE_MS
    )


def _ignore_former_disk(failure_quorum: FailureQuorum, node: NodeId, *, silence_ms: int, lease_ms: int) -> int:
    return _not_before(replace(failure_quorum, left_over_ms=None), node, silence_ms=silence_ms, lease_ms=lease_ms)


_not_before = FailureQuorum.not_before_ms


def _never_settles(lease: QuorumLease, table: HeartbeatTable, *_: Any, **__: Any) -> bool:
    """Never settle, so that the node keeps using the majority while it announces that it relies on the disk only."""
    return False


def _extended_bridge(lease: QuorumLease, table: HeartbeatTable, voters: frozenset[NodeId], now_ms: int) -> int:
    until_ms = _until(lease, table, voters, now_ms)
    return max(until_ms, lease.bridge_until_ms + 5_000) if lease.bridge_until_ms > 0 else until_ms


_until = QuorumLease.until_ms


QUORUM_MUTATIONS: tuple[Mutation, ...] = (
    Mutation(
        name="former majority ignored",
        breaks="R3",
        description="The owner of the new disk declares a node down that may still act on the former majority.",
        caught_as=_OWNERSHIP_RULES,
        broken=broken_by((regroup, "observed_silence_ms", _by_the_owner_alone)),
        scenario=repeated("cut off from the new owner", every_ms=60_000, for_ms=(4_000, 6_000), log="raft", nodes=5),
        seeds_max=20,
    ),
    Mutation(
        name="entries after a cut",
        breaks="log",
        description="Entries that follow the final entry of a log are applied.",
        caught_as=_LOG_RULES | {"no exception"},
        broken=broken_by((SimState, "retired", property(lambda state: False))),
        scenario=_changing(log="disk-leases", nodes=3, kinds=_POWER | {"administration": 6.0}),
        seeds_max=40,
    ),
    Mutation(
        name="leases of former disk ignored",
        breaks="R3",
        description="After a change away from a disk, no node waits for the last leases of its owner to expire.",
        caught_as=_OWNERSHIP_RULES,
        broken=broken_by((FailureQuorum, "not_before_ms", _ignore_former_disk)),
        scenario=_changing(log="disk-leases", nodes=4, kinds=_NETWORK | _POWER),
        seeds_max=80,
    ),
    Mutation(
        name="settled node uses majority",
        breaks="R2",
        description="A node acts on the former majority after it has announced that it relies on the disk only.",
        caught_as=_OWNERSHIP_RULES,
        broken=broken_by(
            (QuorumLease, "try_settle", _never_settles), (QuorumLease, "settled", lambda lease, now_ms: True)
        ),
        scenario=_changing(log="raft", nodes=5, kinds=_NETWORK),
        seeds_max=60,
    ),
    Mutation(
        name="former lease extended",
        breaks="R2",
        description="After a change away from a disk, a node acts on its former lease for seconds too long.",
        caught_as=_OWNERSHIP_RULES,
        broken=broken_by((QuorumLease, "until_ms", _extended_bridge)),
        scenario=_changing(log="disk-leases", nodes=3, kinds=_NETWORK | _POWER),
        seeds_max=40,
    ),
)
