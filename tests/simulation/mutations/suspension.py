"""Mutations of suspension; see :mod:`tests.simulation.mutations.catalog`.

The last two change the simulated monitor. They show that the checker notices a monitor that breaks its contract. The
real monitor is checked by its own tests and by the torture test.
"""

from __future__ import annotations

from dataclasses import replace

from clussvc.groups.owner import suspension
from clussvc.groups.owner.suspension import resume_obstacle
from clussvc.groups.resources.monitor_session import MonitorSession
from clussvc.state.apply import ownership
from tests.simulation.components.monitors import SimMonitor
from tests.simulation.faults.targeted_plans import focused
from tests.simulation.mutations.base import Mutation, broken_by

_kill, _discard = SimMonitor.kill, SimMonitor._discard
_handle_died = MonitorSession.handle_died


def _tenure_ignored(config, held, node):
    group = config.groups.get(held.group.id)
    return resume_obstacle(config, replace(held, group=group or held.group), node)


def _released_by_dying(session, name, *details):
    crash = _handle_died(session, name, *details)
    session.handle_released(name, details[-1])
    return crash


def _flushed_when_terminated(monitor, resource):
    if resource in monitor.suspended:
        monitor._environment.behaviour.data.acts(monitor._environment.node, resource, "writes its dirty pages")
    _discard(monitor, resource)


def _thawed_when_the_monitor_dies(monitor, *, leaving):
    monitor.running |= monitor.suspended
    monitor.suspended.clear()
    _kill(monitor, leaving=leaving)


def _mutation(name, description, *changes, caught_as=("stale resume",), kinds=None):
    draw = focused(kinds or {"isolation": 1.0}, rate_per_s=0.6, for_ms=(1_000, 2_000))
    return Mutation(
        name=name,
        breaks="suspension",
        description=description,
        caught_as=frozenset(caught_as),
        broken=broken_by(*changes),
        scenario=draw,
        seeds_max=40,
    )


SUSPENSION_MUTATIONS = (
    _mutation(
        "resumed without proof",
        "A readmitted node resumes its groups without waiting for an assignment.",
        (suspension, "is_assigned_back", lambda config, held, node: True),
        (suspension, "resume_obstacle", lambda config, held, node: ""),
        caught_as=("R1",),
    ),
    _mutation(
        "resumed after it ran elsewhere",
        "A group that is assigned back resumes, although another node has owned it in between.",
        (suspension, "resume_obstacle", _tenure_ignored),
    ),
    _mutation(
        "tenure survives a failover",
        "An assignment to another node does not change the tenure number.",
        (ownership, "with_new_tenure", lambda config, group: config),
    ),
    _mutation(
        "dead monitor counts as harmless",
        "A dead monitor needs no self-fencing, although the service could not release its resources.",
        (MonitorSession, "handle_died", _released_by_dying),
        caught_as=("R2", "R4", "one owner"),
        kinds={"isolated with dying monitors": 1.0},
    ),
    _mutation(
        "suspended disk writes",
        "A suspended disk is unmounted cleanly, which writes to it.",
        (SimMonitor, "_discard", _flushed_when_terminated),
    ),
    _mutation(
        "thawed by a dying monitor",
        "Frozen resources continue when their monitor dies.",
        (SimMonitor, "kill", _thawed_when_the_monitor_dies),
        caught_as=("R1", "R2", "one owner"),
        kinds={"isolation": 1.0, "killed monitor": 2.0},
    ),
)
