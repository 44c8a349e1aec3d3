"""A model of a release before 0.4.0: today's core without the rules for partial faults, and without notes."""

from __future__ import annotations

from dataclasses import replace

from clussvc.membership.heartbeat import NOTES_LEVEL
from tests.simulation.components.machine import Machine

LEVEL = NOTES_LEVEL - 1


def downgrade(machine: Machine) -> None:
    """Make a service that has just started neither send nor read notes, hand over or exclude."""
    links, take = machine.core._health.links, machine.heartbeats.take
    links._write_notes = lambda config: ()
    links._find_unfit = lambda config: {}
    links._find_stranded = lambda config: frozenset()
    links.coordinate = lambda config, **_: None
    machine.heartbeats.take = lambda: tuple(
        replace(each, heartbeat=replace(each.heartbeat, notes=(), level=LEVEL)) for each in take()
    )
