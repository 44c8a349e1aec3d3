"""Pending synchronous set changes and replica status reports of this node, until the replicated log has answered.

A proposal is repeated under the same request id until its outcome is known, because a primary that does not know the
outcome must assume the worse one. Each resource has one request at a time, since a primary waits for the answer.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from clussvc.groups.resources.monitor_session import CommandMonitor
from clussvc.model.config import Config
from clussvc.model.ids import NodeId, RequestId, ResourceId
from clussvc.model.monitor_messages import ReplicaStatusReported, SyncSetAnswered, SyncSetRequested
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.resources.replicas import ReplicaStatus, WalHistory, WalPosition, is_recorded_as
from clussvc.model.states import ResourceState
from clussvc.state.instances import primary_resource_of, replicas_of
from clussvc.state.updates import ReportReplicaStatus, SetSyncSet


@dataclass(frozen=True, slots=True)
class _Request:
    monitor: str
    report: SyncSetRequested
    request: RequestId | None = None


def _are_recorded(statuses: tuple[ReplicaStatus, ...], primary: Resource) -> bool:
    stored = {status.node: status for status in primary.standings}
    return all(status.node in stored and is_recorded_as(status, stored[status.node]) for status in statuses)


class SyncSetProposals:
    """The pending proposals of one node."""

    def __init__(self, node: NodeId) -> None:
        self._node = node
        self._pending: dict[ResourceId, _Request] = {}
        self._statuses: dict[ResourceId, ReplicaStatusReported] = {}

    def add_request(self, monitor: str, report: SyncSetRequested) -> None:
        """Queue a request from a primary. It replaces any earlier request, whose answer is no longer awaited."""
        self._pending[report.resource] = _Request(monitor, report)

    def add_status(self, report: ReplicaStatusReported) -> None:
        """Queue a status report, replacing the previous one of that resource."""
        self._statuses[report.resource] = report

    def status_updates(self, config: Config) -> list[ReportReplicaStatus]:
        """Return updates for the statuses that are not in the configuration. Each is proposed once; the monitor repeats
        them.
        """
        found = []
        while self._statuses:
            resource, report = self._statuses.popitem()
            reporter = config.resources.get(resource)
            if reporter is None:
                continue
            update = ReportReplicaStatus(resource=resource, node=self._node, standings=report.standings)
            if report.position is not None and self._is_wanted(config, reporter, report.position):
                found.append(replace(update, position=report.position, term=report.term))
            elif not _are_recorded(report.standings, primary_resource_of(config, reporter) or reporter):
                found.append(update)
        return found

    def _is_wanted(self, config: Config, reporter: Resource, position: WalPosition) -> bool:
        """Return whether to record a position: a primary's when it has changed, a replica's only after a
        forced start.
        """
        if reporter.instance_of is None:
            return position != (reporter.history or WalHistory()).position
        history = (primary_resource_of(config, reporter) or reporter).history
        return history is not None and config.node_name(self._node) in history.awaited

    @property
    def requests(self) -> list[RequestId]:
        """The ids of the requests in progress."""
        return [pending.request for pending in self._pending.values() if pending.request is not None]

    def clear(self) -> None:
        """Drop all pending requests and reports, because this node no longer runs a primary."""
        self._pending.clear()
        self._statuses.clear()

    @property
    def idle(self) -> bool:
        """Whether there is nothing to propose."""
        return not (self._pending or self._statuses)

    def pending_updates(self, config: Config) -> list[tuple[ResourceId, SetSyncSet, RequestId | None]]:
        """Return the updates to propose, each with the request id of an earlier attempt, if any."""
        found = []
        for resource, pending in list(self._pending.items()):
            if resource not in config.resources:
                del self._pending[resource]
                continue
            report = pending.report
            named = filter(None, map(config.node_named, report.nodes or ()))
            nodes = None if report.nodes is None else tuple(node.id for node in named)
            update = SetSyncSet(resource=resource, node=self._node, epoch=report.epoch, term=report.term, nodes=nodes)
            update = replace(update, timeline=report.timeline, read_quorum=report.read_quorum)
            found.append((resource, update, pending.request))
        return found

    def proposed(self, resource: ResourceId, request: RequestId) -> None:
        """Record the request id under which the update was proposed."""
        self._pending[resource] = replace(self._pending[resource], request=request)

    def settled(self, request: RequestId, refusal: Report | None, config: Config) -> list[CommandMonitor]:
        """Handle the outcome of a request, and return the answer for the monitor that waits for it."""
        resource = next((each for each, pending in self._pending.items() if pending.request == request), None)
        if resource is None:
            return []
        pending = self._pending.pop(resource)
        known = config.resources.get(resource)
        answer = SyncSetAnswered(
            resource=resource,
            ticket=pending.report.ticket,
            refusal=refusal.message if refusal is not None else "" if known is not None else "it was deleted",
            nodes=tuple(config.node_name(node) for node in known.in_step) if known is not None else (),
            term=known.term if known is not None else 0,
            down=_down(config, known) if known is not None else (),
            history=(known.history or WalHistory()) if known is not None else None,
        )
        return [CommandMonitor(monitor=pending.monitor, command=answer)]


def _down(config: Config, primary: Resource) -> tuple[str, ...]:
    """Return the in-sync nodes that are down or whose replica has failed, according to the configuration."""
    failed = {
        config.groups[replica.group].owned
        for replica in replicas_of(config, primary)
        if replica.state is ResourceState.FAILED
    }
    up = {node.id for node in config.nodes.values() if node.up}
    return tuple(config.node_name(node) for node in primary.in_step if node not in up - failed)
