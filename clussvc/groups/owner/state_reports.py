"""What an owner reports of its resources: their states and failures for the log, and restart counts for the status."""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping, Set
from dataclasses import replace

from clussvc.groups.owner.failure_queue import FailureQueue
from clussvc.groups.owner.group_table import GroupTable
from clussvc.groups.owner.runs import GroupRuns
from clussvc.groups.owner.sequencer import Sequencer
from clussvc.groups.owner.start_records import unreported_start
from clussvc.groups.resources.restart_policy import RestartBackoff, count_recent
from clussvc.groups.resources.state_machine import LocalResource
from clussvc.model.config import Config
from clussvc.model.facts.resources.sizes import stored_bytes
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.levels import FACTS_LEVEL
from clussvc.model.objects.resources import Resource
from clussvc.model.states import ResourceState
from clussvc.model.view import LocalResourceView
from clussvc.state.resources.alternatives import without_spares
from clussvc.state.updates import (
    ReportStates,
    ResourceFailure,
    ResourceStatus,
)

LINES_PER_REPORT_MAX = 250
"""Maximum number of state changes and failures in one log entry. The rest follow in the next entry."""
DETAIL_BYTES_MAX = 192 << 10
"""The same for the size of the states' details. With the failures, the entry stays below its size limit."""


class StateReports:
    """The states that the log may lack, and the failures that the resources have had on this node."""

    def __init__(self, table: GroupTable, failures: FailureQueue) -> None:
        self._table = table
        self._failures = failures
        self._unreported: set[GroupId] = set()
        """Groups whose current resource states may not be in the replicated log yet."""
        self._ever_failed: dict[ResourceId, LocalResource] = {}
        """The local state of resources that have failed at some time. An entry may belong to an earlier epoch."""
        self.streaks: dict[ResourceId, RestartBackoff] = {}
        """The consecutive failures of each resource on this node, across epochs. The sequencers read them."""
        self._recorded: dict[ResourceId, str] = {}
        """The details of the latest recorded reports. Level 4 stores them in other words."""
        self.runs = GroupRuns()
        self._complete: tuple[ReportStates, int] | None = None
        """The latest report with its time, if the log will have all runs of its groups once it has accepted it."""

    def inherit(self, former: StateReports, kept: Container[ResourceId]) -> None:
        """Take over the failures of the resources that keep running from the previous incarnation."""
        self._ever_failed = {key: local for key, local in former._ever_failed.items() if key in kept}

    def restore(self, saved: Iterable[Mapping[ResourceId, LocalResource]]) -> None:
        """Take over the failures in the states of groups that continue after an in-place restart or a suspension."""
        for resources in saved:
            self._ever_failed |= {key: local for key, local in resources.items() if local.last_failure}
        self.streaks.update({key: local.streak for key, local in self._ever_failed.items()})

    def forget_deleted(self, config: Config) -> None:
        """Drop the consecutive failures of resources that no longer exist."""
        for deleted in [key for key in self.streaks if key not in config.resources]:
            del self.streaks[deleted]
        for deleted in [key for key in self._recorded if key not in config.resources]:
            del self._recorded[deleted]

    def recorded(self, report: ReportStates) -> None:
        """Note that the log has accepted the report."""
        if self._complete is not None and self._complete[0] is report:
            groups = [*self._groups_of(report), *(run.group for run in report.runs)]
            self.runs.settle(groups, self._complete[1])
        for line in report.lines:
            self._recorded.pop(line.resource, None)
            # A report with failures may repeat a request, whose first version is then the one that was recorded.
            if line.detail and not report.failures:
                self._recorded[line.resource] = line.detail

    def note_step(self, group: GroupId) -> None:
        """Record that the states of the group's resources may have changed."""
        self._unreported.add(group)

    def note_run(self, sequencer: Sequencer, at_ms: int, *, has_started: bool = False) -> None:
        """Record whether all wanted resources of the group are online. Level 4 has no report for that."""
        config, locals_ = self._table.config, sequencer.locals
        if config is None or config.level < FACTS_LEVEL:
            return
        members = self._table.members(sequencer.group)
        if sequencer.has_alternatives:
            idle = {key for key, local in locals_.items() if local.idle}
            members = [resource for resource in without_spares(members) if resource.id not in idle]
        wanted = {
            resource.id: locals_[resource.id]
            for resource in members
            if resource.persistent_state and resource.id in locals_
        }
        self.runs.follow(sequencer.group, wanted, at_ms, has_started=has_started)

    def note_failures(self, sequencer: Sequencer, resources: Iterable[ResourceId]) -> None:
        """Move new failures to the failure queue, which keeps them until they are in the event history."""
        for resource in resources:
            local = sequencer.locals.get(resource)
            if local is None or not local.untold:
                continue
            self._ever_failed[resource] = local
            self.streaks[resource] = local.streak
            for failure in local.untold:
                queued = ResourceFailure(resource=resource, detail=failure.detail, because=failure.because)
                self._failures.add(queued, failure.at_ms)
            local.untold.clear()

    def report(
        self, incarnation: int, now_ms: int, *, dirty: Set[GroupId], detached: Set[GroupId]
    ) -> ReportStates | None:
        """Return the resource states that differ from the replicated ones, and the new failures, or None.

        ``dirty`` groups have changed since their last step. The states of ``detached`` groups are left out.
        """
        config = self._table.config
        if config is None:
            return None
        failures = self._failures.batch(now_ms)
        lines = []
        # States must not overtake the failures that explain them, or the history would date an outage too late.
        if not self._failures.is_behind:
            changed = (self._unreported | dirty) - detached
            lines = self._changed_states(config, changed, LINES_PER_REPORT_MAX - len(failures))
        lines += self._restarts(config, failures)
        starts = {}
        for line in lines:
            if record := unreported_start(config.resources[line.resource], self._table.local(line.resource)):
                starts[line.resource] = record
        if not lines and not failures and not self.runs.has_hidden(now_ms):
            self.runs.settle_all(now_ms)
            return None
        report = ReportStates(
            node=self._table.node, incarnation=incarnation, lines=tuple(lines), failures=failures, starts=starts
        )
        return self._with_times(config, report, now_ms) if config.level >= FACTS_LEVEL else report

    def _with_times(self, config: Config, report: ReportStates, now_ms: int) -> ReportStates:
        """Add what dates outages. Runs must not overtake the failures that ended them."""
        until_ms = self._failures.waiting_since_ms
        runs = self.runs.unreported(now_ms, changed=self._groups_of(report), until_ms=until_ms)
        report = replace(report, ages_ms=self._ages_ms(config, report.lines, now_ms), runs=runs)
        # The log may have accepted an earlier version of a request that is repeated.
        is_complete = until_ms is None and self._failures.request is None
        self._complete = (report, now_ms) if is_complete else None
        return report

    def _groups_of(self, report: ReportStates) -> set[GroupId]:
        keys = [*(line.resource for line in report.lines), *(failure.resource for failure in report.failures)]
        resources = map(self._table.resource, keys)
        return {resource.group for resource in resources if resource is not None}

    def _ages_ms(self, config: Config, lines: Iterable[ResourceStatus], now_ms: int) -> dict[ResourceId, int]:
        """Return how long ago the resources came online or ceased to be.

        The group's latest start dates one that is online, because its dependents may have restarted without a report.
        """
        ages_ms = {}
        latest_start_ms: dict[GroupId, int] = {}
        for line in lines:
            known = config.resources[line.resource]
            if ResourceState.ONLINE not in (line.state, known.state) or known.group not in self._table.sequencers:
                continue
            locals_ = self._table.sequencers[known.group].locals
            if line.state is ResourceState.ONLINE:
                if known.group not in latest_start_ms:
                    latest_start_ms[known.group] = max([0] + [local.started_ms or 0 for local in locals_.values()])
                changed_ms = latest_start_ms[known.group] or None
            else:
                changed_ms = locals_[line.resource].stopped_ms if line.resource in locals_ else None
            if changed_ms is not None:
                ages_ms[line.resource] = now_ms - changed_ms
        return ages_ms

    def _restarts(self, config: Config, failures: Iterable[ResourceFailure]) -> list[ResourceStatus]:
        """Return the states of failed resources that were restarted before their failure could be reported.

        The log still shows them as online, so the history would otherwise have no event that ends their outage.
        """
        lines = []
        for failure in failures:
            resource = config.resources.get(failure.resource)
            if resource and resource.state is ResourceState.ONLINE and self._table.is_online(resource.id):
                lines.append(ResourceStatus(resource=resource.id, state=ResourceState.ONLINE_PENDING))
                lines.append(ResourceStatus(resource=resource.id, state=ResourceState.ONLINE))
        return lines

    def _changed_states(self, config: Config, changed: Set[GroupId], limit: int) -> list[ResourceStatus]:
        lines: list[ResourceStatus] = []
        total_bytes = 0
        for sequencer in self._table.sequencers.values():
            if sequencer.released or sequencer.group not in changed:
                continue
            count_before = len(lines)
            for resource_id, local in sequencer.locals.items():
                known = config.resources.get(resource_id)
                if known is None or known.group != sequencer.group:
                    continue
                state, detail = local.reported_state
                if (
                    known.state is not state
                    or not self._has_detail(config, known, detail)
                    or unreported_start(known, local)
                ):
                    lines.append(ResourceStatus(resource=resource_id, state=state, detail=detail))
                    total_bytes += stored_bytes(detail)
                    if len(lines) >= limit or total_bytes >= DETAIL_BYTES_MAX:
                        return lines
            if len(lines) == count_before:
                self._unreported.discard(sequencer.group)
        return lines

    def _has_detail(self, config: Config, known: Resource, detail: str) -> bool:
        if known.detail == detail:
            return True
        return config.level < FACTS_LEVEL and bool(known.detail) and self._recorded.get(known.id) == detail

    def views(self, now_ms: int) -> dict[ResourceId, LocalResourceView]:
        """Return the restart counts and last failures of the local resources, for status commands."""
        views = {}
        for resource_id, local in self._ever_failed.items():
            resource = self._table.resource(resource_id)
            sequencer = self._table.sequencers.get(resource.group) if resource else None
            if resource is None or sequencer is None or sequencer.locals.get(resource_id) is not local:
                continue
            if local.restarts_ms or local.last_failure:
                views[resource_id] = LocalResourceView(
                    restarts_in_period=count_recent(
                        local.restarts_ms, period_ms=resource.restart_period_ms, now_ms=now_ms
                    ),
                    last_failure=local.last_failure,
                )
        return views
