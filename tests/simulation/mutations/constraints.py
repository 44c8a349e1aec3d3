"""Mutations of group dependencies and limits; see :mod:`tests.simulation.mutations.catalog`."""

from clussvc.groups.owner import owned_groups, suspension
from clussvc.groups.planning.constraints import unblocking
from clussvc.state.apply import constraints, ownership
from clussvc.state.constraints.capacity import Usage
from tests.simulation.mutations.base import Mutation, broken_by
from tests.simulation.run import CONSTRAINTS, draw_scenario

_running = Usage.running


def _without_moving_groups(config, node=None):
    usage = _running(config, node)
    for group in config.groups.values():
        if group.move is not None:
            usage.remove(group)
    return usage


def _mutation(name, description, change, *caught_as):
    return Mutation(
        name=name,
        breaks="order and limits",
        description=description,
        caught_as=frozenset(caught_as),
        broken=broken_by(change),
        scenario=lambda seed: draw_scenario(seed, nodes=3, log=CONSTRAINTS),
        seeds_max=60,
    )


CONSTRAINT_MUTATIONS = (
    _mutation(
        "started when assigned",
        "A new owner starts a constrained group without waiting for AllowStart.",
        (ownership, "needs_permission", lambda config, group: False),
        "start order",
        "limits",
    ),
    _mutation(
        "resumed before its provider",
        "A suspended group resumes as soon as it is assigned back.",
        (suspension, "is_assigned_back", lambda config, held, node: config.groups[held.group.id].owned == node),
        "start order",
    ),
    _mutation(
        "provider stops first",
        "An owner stops a provider without waiting for its dependents.",
        (owned_groups, "stopping_dependents", lambda config, group: []),
        "stop order",
    ),
    _mutation(
        "dependents keep running",
        "The dependents of a provider that stops or fails are not stopped.",
        (constraints, "is_stoppable", lambda config, group: False),
        "stop order",
    ),
    _mutation(
        "nothing moves for another group",
        "A group stays blocked although the move of a provider, or of a group in its way, would let it run.",
        (unblocking, "unblock", lambda draft: None),
        "liveness",
    ),
    _mutation(
        "room is free when promised",
        "A group starts while the one that makes room for it is still stopping.",
        (Usage, "running", _without_moving_groups),
        "limits",
    ),
)
