"""Failure policy of checks (``Capability.CHECK``), which replaces the restart policy for them.

A check runs no service, so there is nothing to restart and no crash loop to slow down. It is started again after each
``Interval``. The cluster sees one failure, and the state Failed until the check passes again.
"""

from __future__ import annotations

from collections.abc import Container, Sequence
from typing import Final

from clussvc.groups.resources.restart_policy import (
    DO_NOT_RESTART,
    RESTART_AND_FAIL_OVER,
    RestartDecision,
    RestartVerdict,
    count_recent,
)
from clussvc.model.config import Config
from clussvc.model.facts.resources.failures import cause_of
from clussvc.model.facts.resources.restarts import CheckFailsOver, CheckRepeated
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.traits import Capability
from clussvc.state.resources.known_types import type_of

INTERVAL_MS: Final = 1_000
"""The default of the property Interval."""

FLAPS: Final = 5
FLAP_PERIOD_MS: Final = 60_000
FLAP_HOLD_MS: Final = 10_000
"""A check that fails FLAPS times in FLAP_PERIOD_MS stays failed for this long, which bounds its Raft log entries."""

NEW_CAUSE_AFTER_MS: Final = 60_000
"""The reported cause of a lasting failure changes at most this often."""
FAILOVER_AGAIN_MS: Final = 900_000
"""A failover that was denied is requested again after this long."""


def is_check(config: Config, resource: Resource) -> bool:
    """Return whether the resource is a check that recovers by itself."""
    return applies_to(resource, type_of(config, resource).capabilities)


def applies_to(resource: Resource, capabilities: Container[Capability]) -> bool:
    """Like :func:`is_check`, given the capabilities of the resource's type."""
    return Capability.CHECK in capabilities and resource.restart_action != DO_NOT_RESTART


def interval_ms(resource: Resource) -> int:
    """Return the time between two attempts of a check."""
    value = resource.effective_private.get("Interval")
    return value if isinstance(value, int) else INTERVAL_MS


def is_flapping(failures_ms: Sequence[int], now_ms: int) -> bool:
    """Return whether a check that stopped passing at these times is flapping."""
    return count_recent(failures_ms, period_ms=FLAP_PERIOD_MS, now_ms=now_ms) >= FLAPS


def is_same_cause(one: str, other: str) -> bool:
    """Compare two failures without their digits, since the output of a command often has times or process ids."""
    first, second = ([char for char in cause_of(each) if not char.isdigit()] for each in (one, other))
    return first == second


def decide(resource: Resource, *, alone: bool, spare: bool = False) -> RestartDecision:
    """Decide whether a failed check moves its group. An instance describes its own node, so it never does."""
    if resource.instance_of is not None or resource.restart_action != RESTART_AND_FAIL_OVER:
        return RestartDecision(verdict=RestartVerdict.RESTART, because=CheckRepeated())
    if alone:
        return RestartDecision(verdict=RestartVerdict.RESTART, because=CheckRepeated(is_unproven=True))
    return RestartDecision(verdict=RestartVerdict.FAIL_OVER, because=CheckFailsOver(is_replaced=spare))
