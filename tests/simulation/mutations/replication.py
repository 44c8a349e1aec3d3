"""Mutations of the synchronous set of a replicated database; see :mod:`tests.simulation.mutations.catalog`."""

from __future__ import annotations

from dataclasses import replace

from clussvc.groups.planning import placement
from clussvc.model.resources.data.durability import Durability
from clussvc.model.waits import Waits
from clussvc.state.checks import eligibility
from clussvc.state.replication import durability, probation, read_quorum, sync_set
from clussvc.state.replication.durability import CommitRule, commit_rule, eligible
from clussvc.state.replication.durability import next_step as next_durable_step
from clussvc.state.replication.read_quorum import Verdict, decide
from clussvc.state.replication.replica_lag import ReplicaConnection
from clussvc.state.replication.sync_set import SetPromotable, SetRequired, next_step
from tests.simulation.faults.targeted_plans import focused
from tests.simulation.mutations.base import Mutation, broken_by


def _promotable_before_caught_up(primary, agreed, proposed, view):
    return next_step(primary, agreed, proposed, replace(view, caught_up=view.streaming))


def _promotable_before_required(primary, agreed, proposed, view):
    new = (view.streaming & view.caught_up) - agreed
    return SetPromotable(nodes=agreed | new) if new else next_step(primary, agreed, proposed, view)


def _unrequired_while_promotable(primary, agreed, proposed, view):
    return (
        SetRequired(replicas=view.required - view.lost)
        if view.required & view.lost
        else next_step(primary, agreed, proposed, view)
    )


def _too_few_compared(own, agreed, reports):
    return decide(own, replace(agreed, read_quorum=agreed.read_quorum - 1), reports)


def _attached_counts(own, agreed, reports):
    return decide(own, agreed, {node: replace(each, detached=True) for node, each in reports.items()})


def _no_catch_up(own, agreed, reports):
    verdict, node = decide(own, agreed, reports)
    return (Verdict.PROMOTE, "") if verdict is Verdict.CATCH_UP else (verdict, node)


def _weakened_before_recorded(mode, replicas, agreed, proposed=None):
    return commit_rule(mode, replicas, replace(agreed, read_quorum=len(agreed.nodes)))


def _lowered_before_caught_up(primary, mode, agreed, proposed, rule, view):
    view = replace(view, caught_up=view.caught_up | agreed.nodes)
    return next_durable_step(primary, mode, agreed, proposed, rule, view)


def _mutation(name, description, *changes, mode="all", caught_as="commits"):
    draw = focused({"crash": 3.0, "isolation": 3.0, "failing resource": 1.0}, rate_per_s=0.7)
    return Mutation(
        name=name,
        breaks="commits",
        description=description,
        caught_as=frozenset({caught_as}),
        broken=broken_by(*changes),
        scenario=lambda seed: replace(draw(seed), copies=True, durability=mode),
        seeds_max=60,
    )


REPLICA_MUTATIONS = (
    _mutation(
        "promotable too early",
        "A replica may be promoted before it has caught up.",
        (sync_set, "next_step", _promotable_before_caught_up),
    ),
    _mutation(
        "promotable but not required",
        "A replica may be promoted before commits wait for it.",
        (sync_set, "next_step", _promotable_before_required),
    ),
    _mutation(
        "dropped but still promotable",
        "Commits stop waiting for a replica that may still be promoted.",
        (sync_set, "next_step", _unrequired_while_promotable),
    ),
    _mutation(
        "any replica promotable",
        "Neither the planner nor apply checks which replicas are in sync.",
        *((module, "out_of_sync_reason", lambda *_: None) for module in (placement, eligibility)),
    ),
    _mutation(
        "too few replicas compared",
        "A promotion compares one node fewer than the read quorum.",
        (read_quorum, "decide", _too_few_compared),
        mode="any 1",
    ),
    _mutation(
        "promoted without catching up",
        "A node is promoted although another has later WAL.",
        (read_quorum, "decide", _no_catch_up),
        mode="any 1",
    ),
    _mutation(
        "attached replica counted",
        "A promotion trusts a replica that still acknowledges to the former primary.",
        (read_quorum, "decide", _attached_counts),
        mode="late stop",
    ),
    _mutation(
        "quorum waits for all",
        "Quorum commit waits for the slowest replica.",
        (durability, "commit_rule", lambda _, replicas, *__: CommitRule(replicas=replicas, count=len(replicas))),
        mode="any 1",
    ),
    _mutation(
        "quorum before it is recorded",
        "Commits wait for fewer replicas before the log has the read quorum.",
        (durability, "commit_rule", _weakened_before_recorded),
        mode="changing",
    ),
    _mutation(
        "read quorum lowered early",
        "The read quorum is lowered before the replicas have the earlier commits.",
        (durability, "next_step", _lowered_before_caught_up),
        mode="changing",
    ),
    _mutation(
        "strict without a replica",
        "Strict mode stops waiting when the last replica is lost.",
        (Durability, "minimum", 0),
        mode="strict",
    ),
    _mutation(
        "lag limit ignored",
        "An asynchronous replica stays promotable beyond the lag limit.",
        (durability, "eligible", lambda mode, view, out: eligible(mode, replace(view, lagging=frozenset()), out)),
        mode="asynchronous",
    ),
    _mutation(
        "in sync before replay",
        "With remote_apply, a replica is in sync once it has received the commits.",
        (ReplicaConnection, "reached", property(lambda replica: replica.confirmed)),
        mode="remote apply",
    ),
    _mutation(
        "stalled replica awaited",
        "Commits wait for a replica for as long as it is connected.",
        (Waits, "replica_ms", 10**9),
        caught_as="commits continue",
    ),
    _mutation(
        "no probation",
        "A lost replica returns to the synchronous set with its first acknowledgement.",
        (probation.Probation, "update", lambda *_, **__: frozenset()),
        caught_as="commits continue",
    ),
    _mutation(
        "probation without back-off",
        "A lost replica returns to the synchronous set after one round trip.",
        (probation, "BACK_OFF_MS", (0,)),
        caught_as="commits continue",
    ),
    _mutation(
        "exclusion ignored",
        "A replica that is never synchronous, never promoted or delayed stays in sync.",
        (durability, "eligible", lambda mode, view, _: eligible(mode, view, frozenset())),
        mode="changing",
    ),
)
