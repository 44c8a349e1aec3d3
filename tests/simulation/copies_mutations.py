"""Mutations of what keeps the commits of a database with copies; see :mod:`tests.simulation.mutations`."""

from __future__ import annotations

from dataclasses import replace

from clussvc.global_update import eligibility
from clussvc.groups import placement
from clussvc.resources import copies
from clussvc.resources.copies import Agree, Require, next_step
from tests.simulation.mutation import Mutation, broken_by
from tests.simulation.temptations import tempting


def _agrees_at_once(leader, agreed, asked, seen):
    return next_step(leader, agreed, asked, replace(seen, complete=seen.following))


def _agrees_first(leader, agreed, asked, seen):
    new = (seen.following & seen.complete) - agreed
    return Agree(nodes=agreed | new) if new else next_step(leader, agreed, asked, seen)


def _ceases_to_wait_first(leader, agreed, asked, seen):
    return (
        Require(copies=seen.required - seen.lost)
        if seen.required & seen.lost
        else next_step(leader, agreed, asked, seen)
    )


def _mutation(name, what, *changes):
    draw = tempting({"crash": 3.0, "isolation": 3.0, "failing resource": 1.0}, rate_per_s=0.7)
    return Mutation(
        name=name,
        breaks="commits",
        what=what,
        caught_as=frozenset({"commits"}),
        broken=broken_by(*changes),
        plot=lambda seed: replace(draw(seed), copies=True),
        seeds_max=20,
    )


COPIES_MUTATIONS = (
    _mutation("in step too early", "A copy may lead before it has caught up.", (copies, "next_step", _agrees_at_once)),
    _mutation(
        "in step, not waited for", "A copy may lead before commits wait for it.", (copies, "next_step", _agrees_first)
    ),
    _mutation(
        "given up, still in step",
        "Commits cease to wait for a copy that may still lead.",
        (copies, "next_step", _ceases_to_wait_first),
    ),
    _mutation(
        "any copy may lead",
        "Neither the planner nor the log looks at who is in step.",
        *((module, "out_of_step", lambda *_: None) for module in (placement, eligibility)),
    ),
)
