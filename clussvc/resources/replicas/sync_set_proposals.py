"""What this node's leaders of copies have told, until the log has answered each of them.

A proposal is repeated under its request id until its outcome is known, since a leader that does not know it must count
with the worse of both. One at a time for each resource: a leader waits for the answer.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from clussvc.global_update.instances import primary_resource_of, replicas_of
from clussvc.global_update.updates import ReportReplicaStatus, SetSyncSet
from clussvc.model.config import Config, Resource
from clussvc.model.ids import NodeId, RequestId, ResourceId
from clussvc.model.monitor_messages import ReplicaStatusReported, SyncSetAnswered, SyncSetRequested
from clussvc.model.reports import Report
from clussvc.model.resources.replicas import WalHistory, WalPosition
from clussvc.model.states import ResourceState
from clussvc.resources.monitor_session import CommandMonitor


@dataclass(frozen=True, slots=True)
class _Request:
    monitor: str
    report: SyncSetRequested
    request: RequestId | None = None


class SyncSetProposals:
    """Of one node."""

    def __init__(self, node: NodeId) -> None:
        self._node = node
        self._pending: dict[ResourceId, _Request] = {}
        self._statuses: dict[ResourceId, ReplicaStatusReported] = {}

    def add_request(self, monitor: str, report: SyncSetRequested) -> None:
        """A leader has said something. Of an earlier ticket nobody waits for the answer any more."""
        self._pending[report.resource] = _Request(monitor, report)

    def add_status(self, report: ReplicaStatusReported) -> None:
        """Only the newest count."""
        self._statuses[report.resource] = report

    def status_updates(self, config: Config) -> list[ReportReplicaStatus]:
        """The standings that the log does not have. Each is proposed once: what gets lost is told again."""
        found = []
        while self._statuses:
            resource, report = self._statuses.popitem()
            reporter = config.resources.get(resource)
            if reporter is None:
                continue
            update = ReportReplicaStatus(resource=resource, node=self._node, standings=report.standings)
            if config.level >= 2 and report.position is not None and self._is_wanted(config, reporter, report.position):
                found.append(replace(update, position=report.position, term=report.term))
            elif not set(report.standings) <= set((primary_resource_of(config, reporter) or reporter).standings):
                found.append(update)
        return found

    def _is_wanted(self, config: Config, reporter: Resource, position: WalPosition) -> bool:
        """Whether to record a position: a primary's when it has changed, a replica's only after a forced start."""
        if reporter.instance_of is None:
            return position != (reporter.history or WalHistory()).position
        history = (primary_resource_of(config, reporter) or reporter).history
        return history is not None and config.node_name(self._node) in history.awaited

    @property
    def requests(self) -> list[RequestId]:
        """What is under way."""
        return [pending.request for pending in self._pending.values() if pending.request is not None]

    def clear(self) -> None:
        """Nothing of this node leads any more."""
        self._pending.clear()
        self._statuses.clear()

    def pending_updates(self, config: Config) -> list[tuple[ResourceId, SetSyncSet, RequestId | None]]:
        """What to propose, with the id under which it was proposed before."""
        found = []
        for resource, pending in list(self._pending.items()):
            if resource not in config.resources:
                del self._pending[resource]
                continue
            report = pending.report
            ids = {node.name: node.id for node in config.nodes.values()}
            nodes = None if report.nodes is None else tuple(ids[name] for name in report.nodes if name in ids)
            update = SetSyncSet(resource=resource, node=self._node, epoch=report.epoch, term=report.term, nodes=nodes)
            if config.level >= 2:
                update = replace(update, timeline=report.timeline)
            found.append((resource, update, pending.request))
        return found

    def proposed(self, resource: ResourceId, request: RequestId) -> None:
        """It is under way under this id."""
        self._pending[resource] = replace(self._pending[resource], request=request)

    def settled(self, request: RequestId, refusal: Report | None, config: Config) -> list[CommandMonitor]:
        """The log has decided what was proposed under this id; the answer for whoever waits for it."""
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
            history=(known.history or WalHistory()) if known is not None and config.level >= 2 else None,
        )
        return [CommandMonitor(monitor=pending.monitor, command=answer)]


def _down(config: Config, primary: Resource) -> tuple[str, ...]:
    """Of those in step: whose node or copy does not run, as far as the log knows."""
    failed = {
        config.groups[replica.group].owned
        for replica in replicas_of(config, primary)
        if replica.state is ResourceState.FAILED
    }
    up = {node.id for node in config.nodes.values() if node.up}
    return tuple(config.node_name(node) for node in primary.in_step if node not in up - failed)
