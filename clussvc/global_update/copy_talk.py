"""What this node's leaders of copies have told, until the log has answered each of them.

A proposal is repeated under its request id until its outcome is known, since a leader that does not know it must count
with the worse of both. One at a time for each resource: a leader waits for the answer.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from clussvc.global_update.instances import copies_led_by, leader_of
from clussvc.global_update.update import ReportStandings, SetCopies
from clussvc.model.config import Config, Resource
from clussvc.model.copies import History, Position
from clussvc.model.ids import NodeId, RequestId, ResourceId
from clussvc.model.monitoring import CopiesAnswered, CopiesTold, StandingsTold
from clussvc.model.reports import Report
from clussvc.model.states import ResourceState
from clussvc.resources.monitoring import CommandMonitor


@dataclass(frozen=True, slots=True)
class _Told:
    monitor: str
    report: CopiesTold
    request: RequestId | None = None


class CopyTalk:
    """Of one node."""

    def __init__(self, node: NodeId) -> None:
        self._node = node
        self._told: dict[ResourceId, _Told] = {}
        self._standings: dict[ResourceId, StandingsTold] = {}

    def take(self, monitor: str, report: CopiesTold) -> None:
        """A leader has said something. Of an earlier ticket nobody waits for the answer any more."""
        self._told[report.resource] = _Told(monitor, report)

    def take_standings(self, report: StandingsTold) -> None:
        """Only the newest count."""
        self._standings[report.resource] = report

    def news(self, config: Config) -> list[ReportStandings]:
        """The standings that the log does not have. Each is proposed once: what gets lost is told again."""
        found = []
        while self._standings:
            resource, report = self._standings.popitem()
            teller = config.resources.get(resource)
            if teller is None:
                continue
            update = ReportStandings(resource=resource, node=self._node, standings=report.standings)
            if config.level >= 2 and report.position is not None and self._is_wanted(config, teller, report.position):
                found.append(replace(update, position=report.position, term=report.term))
            elif not set(report.standings) <= set((leader_of(config, teller) or teller).standings):
                found.append(update)
        return found

    def _is_wanted(self, config: Config, teller: Resource, position: Position) -> bool:
        """Whether to record a position: a primary's when it has changed, a replica's only after a forced start."""
        if teller.instance_of is None:
            return position != (teller.history or History()).position
        history = (leader_of(config, teller) or teller).history
        return history is not None and config.node_name(self._node) in history.awaited

    @property
    def requests(self) -> list[RequestId]:
        """What is under way."""
        return [told.request for told in self._told.values() if told.request is not None]

    def forget(self) -> None:
        """Nothing of this node leads any more."""
        self._told.clear()
        self._standings.clear()

    def wishes(self, config: Config) -> list[tuple[ResourceId, SetCopies, RequestId | None]]:
        """What to propose, with the id under which it was proposed before."""
        found = []
        for resource, told in list(self._told.items()):
            if resource not in config.resources:
                del self._told[resource]
                continue
            report = told.report
            ids = {node.name: node.id for node in config.nodes.values()}
            nodes = None if report.nodes is None else tuple(ids[name] for name in report.nodes if name in ids)
            update = SetCopies(resource=resource, node=self._node, epoch=report.epoch, term=report.term, nodes=nodes)
            if config.level >= 2:
                update = replace(update, timeline=report.timeline)
            found.append((resource, update, told.request))
        return found

    def proposed(self, resource: ResourceId, request: RequestId) -> None:
        """It is under way under this id."""
        self._told[resource] = replace(self._told[resource], request=request)

    def settled(self, request: RequestId, refusal: Report | None, config: Config) -> list[CommandMonitor]:
        """The log has decided what was proposed under this id; the answer for whoever waits for it."""
        resource = next((each for each, told in self._told.items() if told.request == request), None)
        if resource is None:
            return []
        told = self._told.pop(resource)
        known = config.resources.get(resource)
        answer = CopiesAnswered(
            resource=resource,
            ticket=told.report.ticket,
            refusal=refusal.message if refusal is not None else "" if known is not None else "it was deleted",
            nodes=tuple(config.node_name(node) for node in known.in_step) if known is not None else (),
            term=known.term if known is not None else 0,
            down=_down(config, known) if known is not None else (),
            history=(known.history or History()) if known is not None and config.level >= 2 else None,
        )
        return [CommandMonitor(monitor=told.monitor, command=answer)]


def _down(config: Config, leader: Resource) -> tuple[str, ...]:
    """Of those in step: whose node or copy does not run, as far as the log knows."""
    failed = {
        config.groups[copy.group].owned for copy in copies_led_by(config, leader) if copy.state is ResourceState.FAILED
    }
    up = {node.id for node in config.nodes.values() if node.up}
    return tuple(config.node_name(node) for node in leader.in_step if node not in up - failed)
