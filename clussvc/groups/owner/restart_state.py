"""State handed to the re-executed service in an in-place restart (docs/decisions/membership.md).

It holds only what the core already knew. The new process continues as if the old one had been paused meanwhile.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final

from clussvc.groups.resources.monitor_pool import MonitorState, SavedMonitors
from clussvc.groups.resources.restart_policy import RestartBackoff
from clussvc.groups.resources.state_machine import LocalFailure, LocalResource
from clussvc.model.config import Config
from clussvc.model.facts.fact import Text
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.tags import tagged

LEASE_LEFT_MS: Final = 5_300
"""Minimum remaining lease time for starting an in-place restart. It takes a lease of 6 s to have this much."""


@tagged("RestartState")
@dataclass(frozen=True, slots=True, kw_only=True)
class RestartState:
    """The core's state across an in-place restart. It is handed over with its times on CLOCK_BOOTTIME."""

    index: int
    incarnation: int
    questions: int
    proposals: int
    leases_until_ms: Mapping[NodeId, int]
    monitors: SavedMonitors
    resources: Mapping[GroupId, Mapping[ResourceId, LocalResource]]
    serving_problems: Mapping[ResourceId, Mapping[str, Text]] = field(default_factory=dict)
    """Why running resources do not serve, by key. Their monitors report only changes."""


_RESOURCE_TIMES: Final = (
    "terminate_again_ms",
    "retry_at_ms",
    "start_at_ms",
    "online_since_ms",
    "changed_running_ms",
    "escalated_ms",
    "start_began_ms",
    "started_ms",
    "stopped_ms",
)


def on_other_clock(state: RestartState, lead_ms: int) -> RestartState:
    """Return the state with its times on a clock that is ``lead_ms`` ahead."""

    def moved(at_ms: int) -> int:
        return max(at_ms + lead_ms, 1) if at_ms > 0 else at_ms  # 0 and -1 mean "never".

    def with_moved[T: (MonitorState, LocalResource, RestartBackoff, LocalFailure)](value: T, *names: str) -> T:
        times: dict[str, Any] = {name: moved(at_ms) for name in names if (at_ms := getattr(value, name)) is not None}
        return replace(value, **times)

    def moved_resource(local: LocalResource) -> LocalResource:
        return replace(
            with_moved(local, *_RESOURCE_TIMES),
            streak=with_moved(local.streak, "last_ms"),
            restarts_ms=[*map(moved, local.restarts_ms)],
            untold=[with_moved(failure, "at_ms") for failure in local.untold],
            check_failure=with_moved(local.check_failure, "at_ms") if local.check_failure else None,
        )

    monitors = tuple(with_moved(monitor, "started_ms", "fed_until_ms") for monitor in state.monitors.states)
    return replace(
        state,
        leases_until_ms={peer: moved(until_ms) for peer, until_ms in state.leases_until_ms.items()},
        monitors=replace(state.monitors, states=monitors),
        resources={
            group: {resource: moved_resource(local) for resource, local in resources.items()}
            for group, resources in state.resources.items()
        },
    )


def unsupported_reason(config: Config) -> str:
    """Return why no node of this cluster can restart in place, or an empty string if they can."""
    if config.fencing_breaks_ties:
        return "the fencing tie-breaker does not survive the restart of the process"
    if not config.quorum.replicated or config.witness.configured:
        return "a lease on a quorum disk or a witness does not survive the restart of the process"
    return ""
