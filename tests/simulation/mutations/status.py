"""Mutations of the status and the event history; see :mod:`tests.simulation.mutations.catalog`."""

from __future__ import annotations

from clussvc.diagnostics import assessment
from tests.simulation.faults.targeted_plans import focused
from tests.simulation.mutations.base import Mutation, broken_by


def _mutation(name, description, change, caught_as, kinds):
    draw = focused(kinds, rate_per_s=0.3, for_ms=(4_000, 8_000))
    return Mutation(
        name=name,
        breaks="true status",
        description=description,
        caught_as=frozenset({caught_as}),
        broken=broken_by(change),
        scenario=draw,
        seeds_max=40,
    )


STATUS_MUTATIONS = (
    _mutation(
        "status from the log alone",
        "A node without quorum shows the states that it last read from the log.",
        (assessment, "observed", lambda config, view: config),
        "true status",
        {"isolation": 1.0},
    ),
)
