"""Models of earlier releases: today's core with their functional level, and without some later rules."""

from __future__ import annotations

from dataclasses import replace

from clussvc.membership.adaptive.policy import LeaseNeed, lease_for_delay
from clussvc.membership.heartbeat import NOTES_LEVEL
from tests.simulation.components.machine import Machine

LEVEL = NOTES_LEVEL - 1
PREVIOUS_LEVEL = 3


def supported_level(cluster_level: int) -> int:
    """Return the level of the older nodes in a cluster: that of 0.4.0 if the cluster needs it, or else of 0.3.0."""
    return max(LEVEL, cluster_level)


def downgrade(machine: Machine, cluster_level: int) -> None:
    """Make a service that has just started behave like an older release."""
    _lengthen_after_every_delay(machine)
    if cluster_level <= LEVEL:
        _ignore_partial_faults(machine)


def _lengthen_after_every_delay(machine: Machine) -> None:
    def record(meter, delay, **_) -> None:
        if meter.is_relevant(delay):
            meter.require(LeaseNeed(lease_ms=lease_for_delay(delay.length_ms), because=delay.because), delay.ended_ms)

    machine.core._timing._record = record


def _ignore_partial_faults(machine: Machine) -> None:
    """Neither send nor read notes, hand over or exclude, like the releases before 0.4.0."""
    links, take = machine.core._health.links, machine.heartbeats.take
    links._write_notes = lambda config: ()
    links._find_unfit = lambda config: {}
    links._find_stranded = lambda config: frozenset()
    links.coordinate = lambda config, **_: None
    machine.heartbeats.take = lambda: tuple(
        replace(each, heartbeat=replace(each.heartbeat, notes=(), level=LEVEL)) for each in take()
    )
