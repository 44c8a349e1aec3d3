"""Mutations of the synchronous set of a replicated database; see :mod:`tests.simulation.mutations.catalog`."""

from __future__ import annotations

from dataclasses import replace

from clussvc.global_update.checks import eligibility
from clussvc.groups.planning import placement
from clussvc.resources.replicas import sync_set
from clussvc.resources.replicas.sync_set import SetPromotable, SetRequired, next_step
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


def _mutation(name, description, *changes):
    draw = focused({"crash": 3.0, "isolation": 3.0, "failing resource": 1.0}, rate_per_s=0.7)
    return Mutation(
        name=name,
        breaks="commits",
        description=description,
        caught_as=frozenset({"commits"}),
        broken=broken_by(*changes),
        scenario=lambda seed: replace(draw(seed), copies=True),
        seeds_max=20,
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
)
