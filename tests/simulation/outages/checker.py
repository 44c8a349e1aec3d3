"""Outage checker: compares the outages that ``apply`` has recorded with what the simulated machines really served.

It has one rule, **true outages**: each true outage lies within recorded bounds, and the bounds are narrow. At each
sample a group that is down must be between the earliest start and the latest end of a row, and a group that serves or
is not wanted must not be in the certain part of one. The width of a row's bounds is limited by the faults at that time.

Two things cannot be measured, and are defined by the injected faults alone: a pause below the resolution of the
heartbeats, and what a member's service had been unable to report when it was killed.

The truth comes from the monitors and from the administrators' requests, never from the rows. Entries are recorded with
their true times and ages, because some faults set wall clocks wrong by months, or make a steady clock drift by 20 %.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, fields, replace
from functools import partial
from itertools import takewhile
from typing import TYPE_CHECKING

from clussvc.core.serving.pauses import PAUSE_MS_MIN
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.index import changed_keys
from clussvc.model.levels import FACTS_LEVEL
from clussvc.model.monitor_messages import SERVING_LEVEL
from clussvc.model.outages.ledger import Ledger
from clussvc.model.outages.node import SIGN_OF_LIFE_MS
from clussvc.model.outages.outage import Outage
from clussvc.model.settings import LAN
from clussvc.state.apply.entry import Applied
from clussvc.state.apply.outages.recorder import record_outages
from clussvc.state.updates import GroupReleased, Proposal, ReportNodeOutage, ReportServing, ReportStates, Update
from tests.simulation.checker import Violation
from tests.simulation.components.machine import Machine
from tests.simulation.components.monitors import SimMonitor
from tests.simulation.components.scheduler import WALL_START_MS

if TYPE_CHECKING:
    from tests.simulation.world import World

RULE = "true outages"
RESOLUTION_MS = 50
"""The error of a time that comes from the drift of clocks and the travel of messages."""
WIDTH_MS = 300
"""The limit for the width of a bound while nothing is wrong. It allows for one resource's stop or start."""


@dataclass(slots=True)
class _Sample:
    at_ms: int
    config: Config
    serving: set[ResourceId]
    unknown: set[ResourceId]
    """The resources that run on without supervision, as just after a pause, or whose state cannot be measured."""
    members: set[NodeId]
    has_fault: bool


class OutageChecker:
    """The outage table of one world, and the samples to judge it by. Times are on the true wall clock."""

    def __init__(self, world: World) -> None:
        self._world = world
        self.rows: dict[str, Outage] = {}
        self._ledger: Ledger | None = None
        """The checker's own ledger, once a proposal has had a wrong time."""
        self._samples: list[_Sample] = []
        self._requests: dict[GroupId, list[tuple[ResourceId, int, int]]] = defaultdict(list)
        """Each change of a resource's wanted state, with the times of its arrival and its commit."""
        self._slowest = replace(LAN, lease_ms=0)
        """The slowest timing so far. A node may use it for a while after a change."""
        self._undated_start_ms = 0
        """At level 4, the slowest start that was injected. Its reports have no ages."""
        self._slow_stop_ms = 0
        """The slowest stop that was injected, if it is longer than WIDTH_MS allows for."""
        self._monitors: list[SimMonitor] = []
        """Those of the last sample. One that is killed may have been replaced by the next."""
        self._pauses: dict[NodeId, list[_Sample]] = defaultdict(list)
        self._reported_ms: dict[NodeId, int] = {}
        """When each node made its latest proposal that was committed."""

    def committed(self, before: Config | None, proposal: Proposal, applied: Applied) -> None:
        """Add the rows of a log entry to the table."""
        if before is None:
            return
        at_ms, outages = WALL_START_MS + self._world.status.proposed_ms(proposal), applied.outages
        self._reported_ms[proposal.proposer] = at_ms
        updates = self._with_true_times(proposal, applied.updates)
        if self._ledger is not None or at_ms != proposal.at_ms or updates != applied.updates:
            earlier = replace(before, outages=self._ledger or before.outages)
            self._ledger, outages, _ = record_outages(earlier, applied.config, replace(proposal, at_ms=at_ms), updates)
        for outage in outages:
            self.rows[outage.id] = outage
            if outage.withdrawn:
                del self.rows[outage.id]
        for key in changed_keys(before.resources, applied.config.resources):
            old, new = before.resources.get(key), applied.config.resources.get(key)
            if old and (not new or (old.persistent_state, old.group) != (new.persistent_state, new.group)):
                for group in {old.group, (new or old).group}:
                    self._requests[group].append((key, at_ms, WALL_START_MS + self._world.now_ms))

    def _with_true_times(self, proposal: Proposal, updates: tuple[Update, ...]) -> tuple[Update, ...]:
        """Return the updates as the proposer would have written them with correct clocks."""
        machine, at_ms = self._world.nodes.get(proposal.proposer), self._world.status.proposed_ms(proposal)
        if machine is None:
            return updates
        true_age = partial(machine.clock.true_age_ms, at_ms=at_ms)
        return tuple(_redated(update, proposal.at_ms, WALL_START_MS + at_ms, true_age) for update in updates)

    def sample(self) -> None:
        """Note what runs now."""
        world = self._world
        sample = _Sample(WALL_START_MS + world.now_ms, world.config, set(), set(), set(), self._has_fault())
        self._samples.append(sample)
        self._slowest = max(self._slowest, world.timing, key=lambda timing: timing.lease_ms)
        self._monitors = [monitor for machine in world.nodes.values() for monitor in machine.monitors.values()]
        if world.behaviour.stop_ms[1] > WIDTH_MS:
            self._slow_stop_ms = max(self._slow_stop_ms, round(world.behaviour.stop_ms[1]))
        if world.level < FACTS_LEVEL:
            self._undated_start_ms = max(self._undated_start_ms, round(world.behaviour.start_ms[1]))
        for machine in world.nodes.values():
            if machine.is_member:
                sample.members.add(machine.id)
            if machine.suspended:
                self._pauses[machine.id].append(sample)
                continue
            self._pauses.pop(machine.id, None)  # A power loss has ended the pause of a machine without a service.
            for monitor in machine.monitors.values():
                if monitor.dead or machine.excused:
                    sample.unknown |= monitor.running.keys()
                elif monitor.running:
                    sample.serving |= monitor.online() - monitor._broken - monitor._undoing
                    sample.unknown |= monitor._undoing

    def pause_ends(self, node: NodeId) -> None:
        """Note whether a pause was long enough to be measured. Level 4 has no report for one within the lease."""
        pause, world = self._pauses.pop(node, None), self._world
        if not pause:
            return
        timing = self._slowest
        shortest_ms = PAUSE_MS_MIN + timing.heartbeat_interval_ms if world.level >= SERVING_LEVEL else timing.lease_ms
        if pause[-1].at_ms - pause[0].at_ms <= shortest_ms:
            _make_unknown(pause, node)

    def service_ends(self, machine: Machine) -> None:
        """Note the time before the end of a service in which faults have kept its reports from the log."""
        self.pause_ends(machine.id)
        from_ms = self._reported_ms.get(machine.id, 0) - WIDTH_MS
        until_ms = WALL_START_MS + self._world.now_ms
        unreported = takewhile(
            lambda sample: sample.at_ms >= from_ms and (sample.has_fault or sample.at_ms >= until_ms - WIDTH_MS),
            reversed(self._samples),
        )
        _make_unknown([sample for sample in unreported if machine.id in sample.members], machine.id)

    def _has_fault(self) -> bool:
        world, network, behaviour = self._world, self._world.network, self._world.behaviour
        if world.leader is None or network.cut or network.closed or network.loss or network.late:
            return True
        if network.slow_ms or network.cut_streams or behaviour.stuck or behaviour.unkillable:
            return True
        if any(monitor.dead for monitor in self._monitors) or self._has_disk_fault():
            return True
        return any(_is_impaired(machine, world.scheduler.now_us) for machine in world.nodes.values())

    def _has_disk_fault(self) -> bool:
        disks, now_us = getattr(self._world.log, "disks", {}).values(), self._world.scheduler.now_us
        return any(
            disk.cut_off or disk.failing or max(disk.stalled_until_us.values(), default=0) > now_us for disk in disks
        )

    def check(self) -> None:
        """Judge every group that has ever existed."""
        by_group = defaultdict(list)
        for row in self.rows.values():
            by_group[row.subject].append(row)
        for group, truth in self._truths().items():
            rows = sorted(by_group[group], key=lambda row: row.began_ms)
            self._check_truth(group, truth, rows)
            for row in rows:
                self._check_width(row)

    def _truths(self) -> dict[GroupId, list[tuple[int, bool]]]:
        """Return the times at which each group was down (True), or served or was not wanted (False).

        A group is neither during a request that changes what is wanted, or while resources start for the first time.
        """
        truths: dict[GroupId, list[tuple[int, bool]]] = defaultdict(list)
        served: dict[GroupId, set[ResourceId]] = {}
        config, wanted_by_group, previous_ms = None, {}, 0
        for sample in self._samples:
            if sample.config is not config:
                config, wanted_by_group = sample.config, _wanted_by_group(sample.config)
                served = {group: served.get(group, set()) for group in wanted_by_group}
            for group, wanted in wanted_by_group.items():
                requests = self._requests.get(group, ())
                changing = {
                    key for key, from_ms, until_ms in requests if from_ms <= sample.at_ms and previous_ms <= until_ms
                }
                served[group] = (served[group] & wanted) - changing
                if changing:
                    continue
                if wanted <= sample.serving:
                    served[group] = wanted
                    truths[group].append((sample.at_ms, False))
                elif served[group] - sample.serving - sample.unknown:
                    truths[group].append((sample.at_ms, True))
            previous_ms = sample.at_ms
        return truths

    def _check_truth(self, group: GroupId, truth: list[tuple[int, bool]], rows: list[Outage]) -> None:
        was_down = False
        for at_ms, is_down in truth:
            if is_down and not any(_may_be_down(row, at_ms) for row in rows):
                raise Violation(RULE, f"group {group} was down at {at_ms - WALL_START_MS} ms; {_describe(rows, at_ms)}")
            if not is_down and any(_is_certainly_down(row, at_ms) for row in rows):
                raise Violation(
                    RULE, f"group {group} was not down at {at_ms - WALL_START_MS} ms; {_describe(rows, at_ms)}"
                )
            self._world.checker.counts["outages"] += is_down and not was_down
            was_down = is_down

    def _check_width(self, row: Outage) -> None:
        for from_ms, until_ms in _uncertain_parts(row, self._samples[-1].at_ms):
            limit_ms = self._width_limit_ms(from_ms, until_ms)
            if until_ms - from_ms > limit_ms:
                what = f"group {row.subject} has a bound of {until_ms - from_ms} ms, and the limit is {limit_ms} ms"
                raise Violation(RULE, f"{what}; {_describe([row], from_ms)}")

    def _width_limit_ms(self, from_ms: int, until_ms: int) -> int:
        """A fault adds its own length, the time to detect it, and the interval of the signs of life."""
        first = bisect_left(self._samples, from_ms, key=lambda sample: sample.at_ms)
        last = bisect_right(self._samples, until_ms + self._slowest.down_after_ms(), key=lambda sample: sample.at_ms)
        faults = sum(sample.has_fault for sample in self._samples[first:last])
        return (
            WIDTH_MS
            + self._undated_start_ms
            + self._slow_stop_ms
            + (faults * RESOLUTION_MS + self._slowest.down_after_ms() + SIGN_OF_LIFE_MS if faults else 0)
        )


def _make_unknown(samples: list[_Sample], node: NodeId) -> None:
    for sample in samples:
        for group in sample.config.groups_owned_by(node):
            sample.unknown.update(resource.id for resource in sample.config.resources_of(group.id))


def _is_impaired(machine: Machine, now_us: int) -> bool:
    disk = machine.disk
    if machine.wiped:
        return False
    if not (machine.awake and machine.is_member) or max(machine.stalled_until_us, disk.stalled_until_us) > now_us:
        return True
    return disk.full or any(
        monitor.frozen or monitor.dead or monitor.hangs or monitor._undoing for monitor in machine.monitors.values()
    )


def _redated(update: Update, shown_ms: int, true_ms: int, true_age: Callable[[int], int]) -> Update:
    match update:
        case ReportNodeOutage():
            return replace(update, began_ms=true_ms - true_age(shown_ms - update.began_ms))
        case GroupReleased():
            stopped_ago_ms = update.stopped_ago_ms and true_age(update.stopped_ago_ms)
            return replace(update, runs=_with_true_ages(update.runs, true_age), stopped_ago_ms=stopped_ago_ms)
        case ReportServing():
            return replace(update, gaps=_with_true_ages(update.gaps, true_age))
        case ReportStates():
            return replace(
                update,
                ages_ms={key: true_age(age_ms) for key, age_ms in update.ages_ms.items()},
                failures=_with_true_ages(update.failures, true_age),
                runs=_with_true_ages(update.runs, true_age),
            )
        case _:
            return update


def _with_true_ages(parts: tuple, true_age: Callable[[int], int]) -> tuple:
    corrected = []
    for part in parts:
        ages_ms = {field.name: getattr(part, field.name) for field in fields(part) if field.name.endswith("ago_ms")}
        corrected.append(replace(part, **{name: age_ms and true_age(age_ms) for name, age_ms in ages_ms.items()}))
    return tuple(corrected)


def _wanted_by_group(config: Config) -> dict[GroupId, set[ResourceId]]:
    wanted: dict[GroupId, set[ResourceId]] = {key: set() for key, group in config.groups.items() if not group.parallel}
    for resource in config.resources.values():
        if resource.persistent_state and resource.group in wanted:
            wanted[resource.group].add(resource.id)
    return wanted


def _may_be_down(row: Outage, at_ms: int) -> bool:
    return row.earliest_ms - RESOLUTION_MS <= at_ms and (row.ended_ms is None or at_ms <= row.ended_ms + RESOLUTION_MS)


def _is_certainly_down(row: Outage, at_ms: int) -> bool:
    if not row.certain or at_ms <= row.latest_ms + RESOLUTION_MS:
        return False
    if any(from_ms - RESOLUTION_MS <= at_ms <= until_ms + RESOLUTION_MS for from_ms, until_ms in row.doubts):
        return False
    return row.earliest_end_ms is None or at_ms < row.earliest_end_ms - RESOLUTION_MS


def _uncertain_parts(row: Outage, now_ms: int) -> Iterator[tuple[int, int]]:
    yield row.earliest_ms, row.latest_ms if row.certain else row.ended_ms or now_ms
    yield from row.doubts
    if row.earliest_end_ms is not None and row.ended_ms is not None:
        yield row.earliest_end_ms, row.ended_ms


def _describe(rows: list[Outage], at_ms: int) -> str:
    """Describe the rows before and after that time."""
    position = sum(row.began_ms <= at_ms for row in rows)
    descriptions = []
    for row in rows[max(0, position - 1) : position + 1]:
        times = row.earliest_ms, row.began_ms, row.latest_ms, row.earliest_end_ms, row.ended_ms
        shown = [time_ms and time_ms - WALL_START_MS for time_ms in times]
        doubts = [(from_ms - WALL_START_MS, until_ms - WALL_START_MS) for from_ms, until_ms in row.doubts]
        descriptions.append(f"{shown} {doubts or ''} {row.cause}")
    return f"recorded: {'; '.join(descriptions) or 'nothing'}"
