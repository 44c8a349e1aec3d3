"""Mutations of the witness and of dynamic votes; see :mod:`tests.simulation.mutations.catalog`."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from clussvc.consensus.raft.protocol.leader import RaftLeader
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.settings import LAN
from clussvc.quorum import witness
from clussvc.quorum.virtual_voter import WitnessDecision
from clussvc.quorum.witness import WitnessAnswered, WitnessClient
from tests.simulation.faults.steps import WITNESS_KINDS
from tests.simulation.faults.targeted_plans import focused
from tests.simulation.mutations.base import Mutation, broken_by
from tests.simulation.run import Scenario
from tests.simulation.ties import lasting_faults
from tests.simulation.world import World

_HALVES = {"half lost": 3.0, "isolation": 1.0, "one-way cut": 0.5, "crash": 1.0, "administration": 3.0}
_ALL = dict.fromkeys(WITNESS_KINDS, 1.0) | _HALVES
_OWNERSHIP_RULES = frozenset({"R1", "R2", "R3", "one owner"})
_LOG_RULES = frozenset({"one log", "one leader", "acknowledged", "equal state", "applied once", "no exception"})

_answered = WitnessClient.record_answer


def _use_requested_decision(watch: WitnessClient, event: WitnessAnswered, now_ms: int) -> WitnessDecision | None:
    asked = watch._pending
    if asked is not None and asked.drop is not None and event.decision is not None:
        event = replace(event, decision=replace(event.decision, dropped=asked.drop))
    return _answered(watch, event, now_ms)


def _decision_never_expires(watch: WitnessClient, config: Config | None) -> NodeId | None:
    decision = watch.decision
    return decision.dropped if config is not None and decision is not None else None


def _match_without_majority(leadership: RaftLeader, synced: int) -> int:
    return synced


def _never_read_back(watch: WitnessClient, event: WitnessAnswered, now_ms: int) -> WitnessDecision | None:
    return _answered(watch, replace(event, problem=""), now_ms)


def _wasted_tie(
    name: str, description: str, change: tuple[object, str, object], story: Callable[[World], None], nodes: int = 2
) -> Mutation:
    """Return a mutation after which nobody serves while the fault of a story lasts."""
    scenario = Scenario(seed=0, nodes=nodes, log="raft", timing=LAN, compaction_entries=1_000, steps=(), groups=())
    return Mutation(
        name=name,
        breaks="ties",
        description=description,
        caught_as=frozenset({"liveness"}),
        broken=broken_by(change),
        scenario=lambda seed: replace(scenario, seed=seed, witness=True, tie_story=story),
        seeds_max=20,
    )


WITNESS_MUTATIONS: tuple[Mutation, ...] = (
    _wasted_tie(
        "claim without a round trip",
        "A node claims a tie although it receives no answers from the witness.",
        (WitnessClient, "_reaches_witness", lambda *_: True),
        lasting_faults.deaf_node,
    ),
    _wasted_tie(
        "claim never read back",
        "A claim with an unknown outcome is only repeated.",
        (WitnessClient, "record_answer", _never_read_back),
        lasting_faults.slow_witness,
    ),
    _wasted_tie(
        "claim with a full disk",
        "A node that cannot write the log claims a tie.",
        (WitnessClient, "_disks_allow_claim", lambda *_, **__: True),
        lasting_faults.full_disk,
    ),
    _wasted_tie(
        "claim for a broken half",
        "A node claims a tie before it has noticed the loss of its last link.",
        (WitnessClient, "_half_is_connected", lambda *_: True),
        lasting_faults.broken_half,
        nodes=4,
    ),
    _wasted_tie(
        "decision never collected",
        "The coordinator reads the witness only in a tie, so an old decision settles the next one.",
        (witness, "AUDIT_MS", 10**9),
        lasting_faults.short_gap,
    ),
    Mutation(
        name="witness answer ignored",
        breaks="R2",
        description="A node uses the decision that it requested from the witness, even if another was made earlier.",
        caught_as=_OWNERSHIP_RULES | _LOG_RULES,
        broken=broken_by((WitnessClient, "record_answer", _use_requested_decision)),
        scenario=focused(_ALL, log="witness", nodes=2, for_ms=(300, 4_000)),
        seeds_max=20,
    ),
    Mutation(
        name="witness decision never expires",
        breaks="R2",
        description="The witness's decision for one voters version also counts for later versions.",
        caught_as=_OWNERSHIP_RULES | _LOG_RULES,
        broken=broken_by((WitnessClient, "dropped", _decision_never_expires)),
        scenario=focused(_ALL, log="witness", nodes=2, for_ms=(300, 4_000)),
        seeds_max=20,
    ),
    Mutation(
        name="virtual voter confirms all",
        breaks="log",
        description="The virtual voter confirms all the leader's entries, even if no electorate's majority has them.",
        caught_as=_LOG_RULES | _OWNERSHIP_RULES,
        broken=broken_by((RaftLeader, "_matched_by_a_majority", _match_without_majority)),
        scenario=focused(_ALL, log="witness", nodes=4, for_ms=(300, 4_000)),
        seeds_max=30,
    ),
)
