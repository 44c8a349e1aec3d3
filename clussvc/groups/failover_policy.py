"""How often a group may fail over, and when it goes home.

FailoverThreshold failovers for failures of its own are allowed to a group within FailoverPeriod hours. The first one
comes at once. Each later one keeps a distance from the one before, which grows, so that what is missing everywhere for
a minute does not use them all up. A group that has none left stays where it is, and its owner tries it again and again;
it goes to another node only when that fails too, nothing else of it would be interrupted, and the last change was long
ago. So a group that can run nowhere costs little, and one that can run on a single node finds it.

The moments are those of the coordinators' clocks, which may disagree. One that lies in the future does not count, so it
never counts for longer than the period; what a wrong clock costs at worst is a few failovers more.

Failback needs AutoFailbackType=1 and preferred owners: a group returns to
a node that ranks higher in its list than the present owner, when such a node joins or ends its pause, at once or within
the window of hours; never while it has failed, is moving, or was put where it is by an administrator.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from clussvc.groups.networks import cut_off
from clussvc.groups.placement import Hosting, obstacle
from clussvc.groups.probation import left_ms
from clussvc.groups.readiness import unready
from clussvc.model.config import Config, Group, Resource, failback_window_open, failovers_in_period
from clussvc.model.ids import NodeId
from clussvc.model.states import ResourceState
from clussvc.model.view import Trial

HOUR_MS = 3_600_000
MINUTE_MS = 60_000


DISTANCES_MS = (1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 60_000)
"""Between the first failover and the second, the second and the third, and so on; the last one for all that follow."""
FAR_DISTANCES_MS = (300_000, 600_000, 1_200_000, 2_400_000, 3_600_000)
"""The same for those beyond the threshold."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Ruling:
    """Whether a group may fail over for a failure of its own, with what it has used in words."""

    used_up: bool
    """Every failover that FailoverThreshold allows has been used."""
    due_ms: int | None
    """When the next one is in its place (wall clock), which may be over; None: never."""
    because: str

    def allows(self, now_ms: int) -> bool:
        """Whether it may be now."""
        return self.due_ms is not None and now_ms >= self.due_ms


def may_fail_over(group: Group, now_ms: int, *, of_networks: bool = False) -> Ruling:
    """What is allowed to the group by the failovers that it has behind it; ``of_networks``: by those for lost networks,
    which are counted apart by the same rule."""
    threshold, times_ms = group.failover_threshold, failovers_in_period(group, now_ms, of_networks=of_networks)
    used = len(times_ms)
    # Those beyond the threshold are more than were allowed, not more of what was.
    counted = f"{min(used, threshold)} of {threshold} failovers used in the last {group.failover_period_h} h"
    due_ms: int | None = now_ms
    if threshold == 0:
        due_ms = None
    elif used >= threshold:
        due_ms = times_ms[-1] + _nth(FAR_DISTANCES_MS, used - threshold)
    elif used:
        due_ms = times_ms[-1] + _nth(DISTANCES_MS, used - 1)
    return Ruling(used_up=used >= threshold, due_ms=due_ms, because=counted)


def _nth(values: tuple[int, ...], place: int) -> int:
    return values[min(place, len(values) - 1)]


def local_hour(config: Config, now_ms: int) -> int:
    """The hour of the day in the cluster's time, 0-23."""
    return (now_ms + config.utc_offset_min * MINUTE_MS) // HOUR_MS % 24


def clock(config: Config, at_ms: int) -> str:
    """That moment on a clock that shows the cluster's time."""
    minute = (at_ms + config.utc_offset_min * MINUTE_MS) // MINUTE_MS % 60
    return f"{local_hour(config, at_ms):02}:{minute:02}"


def next_opening_ms(config: Config, group: Group, now_ms: int) -> int:
    """The wall clock when the group's failback window opens next; windows begin on the hour."""
    this_hour_ms = now_ms - (now_ms + config.utc_offset_min * MINUTE_MS) % HOUR_MS
    for hours in range(1, 25):
        at_ms = this_hour_ms + hours * HOUR_MS
        if local_hour(config, at_ms) == group.failback_window_start_h:
            return at_ms
    raise AssertionError(group.failback_window_start_h)


@dataclass(frozen=True, slots=True, kw_only=True)
class Failback:
    """A better node for a group: to go there now, or at ``opens_ms``, when the window opens or the node has been up for
    long enough."""

    node: NodeId
    because: str
    opens_ms: int | None = None


def failback(
    config: Config,
    group: Group,
    *,
    resources: Iterable[Resource],
    hosting: Hosting,
    now_ms: int,
    trials: Mapping[NodeId, Trial] | None = None,
) -> Failback | None:
    """Where the group should fail back to; None if it is to stay."""
    if not group.auto_failback or not group.preferred_owners or group.owned is None:
        return None
    if not group.homecoming or group.moved_by_hand:
        return None
    if group.move is not None or group.failover is not None or group.halted:
        return None
    needed = list(resources)
    if any(resource.state is ResourceState.FAILED for resource in needed):
        return None
    higher = group.preferred_owners
    if group.owned in higher:
        higher = higher[: higher.index(group.owned)]
    away = {**cut_off(config, needed), **unready(config, needed)}
    for node in higher:
        if (
            node in away
            or obstacle(config, group, node, resources=needed, hosting=hosting) is not None
            or hosting.repelled_by(group, node) is not None
        ):
            continue
        better = f"{config.node_name(node)} can take it again and is preferred to {config.node_name(group.owned)}"
        trial = (trials or {}).get(node)
        wait_ms = left_ms(trial, group.failback_delay_s) if trial is not None else 0
        if not failback_window_open(group, local_hour(config, now_ms)):
            opens_ms = next_opening_ms(config, group, now_ms)
            because = f"{better}, but failback waits until {group.failback_window_start_h:02}:00"
            return Failback(node=node, because=because, opens_ms=opens_ms)
        if trial is not None and wait_ms:
            lost = f" and was lost {trial.losses} times lately" if trial.losses > 1 else ""
            because = f"{better}, but has been up for {trial.up_ms // 1000} s only{lost}; failback waits for"
            return Failback(node=node, because=f"{because} {-(-wait_ms // 1000)} s more", opens_ms=now_ms + wait_ms)
        return Failback(node=node, because=f"failback: {better}")
    return None
