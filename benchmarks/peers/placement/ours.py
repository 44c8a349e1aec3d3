"""An imported configuration in memory: the real API handlers, ``apply`` and planner, with owners that never fail."""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from types import SimpleNamespace
from typing import Final, cast

from benchmarks.peers.placement.situation import PROMOTED, Placement
from clussvc.admin.access import ClusterAccess
from clussvc.admin.roles import Caller, Role
from clussvc.api.requests import Change
from clussvc.groups.planning.planner import plan
from clussvc.model.config import Config
from clussvc.model.ids import ClusterId, NodeId, RequestId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.resources.resource_type import RegisteredType
from clussvc.model.security.redaction import Redactor
from clussvc.model.states import ResourceState
from clussvc.resources.catalogue import built_in_declarations
from clussvc.service.features import HANDLERS
from clussvc.state import updates
from clussvc.state.apply.entry import apply
from clussvc.state.constraints.availability import stopping_dependents
from clussvc.state.hooks.calls import Answer, HookCall
from clussvc.state.instances import replicas_of

ROUNDS_MAX: Final = 500


class Stuck(Exception):
    """The cluster refused a change, or never settled."""


class Cluster:
    """A cluster that always has quorum. It implements the part of ClusterAccess that an import uses."""

    def __init__(self, config: Config, now_ms: int) -> None:
        self._config = config
        self._now_ms = now_ms

    def copy(self) -> Cluster:
        """Return an independent cluster in the same state."""
        return Cluster(self._config, self._now_ms)

    @classmethod
    def with_nodes(cls, names: Iterable[str], level: int = LEVEL_MAX) -> Cluster:
        """Return an empty cluster whose nodes are up."""
        nodes = {
            NodeId(n): Node(
                id=NodeId(n), name=name, addresses=(f"192.0.2.{n}",), port=1, voter=True, up=True, incarnation=1
            )
            for n, name in enumerate(names, 1)
        }
        types = {each.name.casefold(): RegisteredType(declaration=each) for each in built_in_declarations()}
        config = Config(cluster=ClusterId("import"), name="IMPORT", nodes=nodes, types=types, level=level)
        return cls(config, time.time_ns() // 1_000_000)

    def config(self) -> Config:
        """Return the current configuration."""
        return self._config

    def node_id(self) -> NodeId:
        """Return the node that answers requests."""
        return NodeId(1)

    def redactor(self) -> Redactor:
        """Return a redactor that knows no secrets."""
        return Redactor()

    def value_problems(self, *_: object) -> Sequence[str]:
        """Accept all parameters, because the agents need not be installed."""
        return ()

    check_config = value_problems

    def view(self) -> SimpleNamespace:
        """Return a live view without problems."""
        return SimpleNamespace(type_problems=())

    def call_hook(self, _config: object, call: HookCall) -> Sequence[Answer]:
        return [Answer()] * len(call.resources)

    def execute(self, update: updates.Update, **_: object) -> Report | None:
        """Apply an update."""
        self._now_ms += 1
        proposal = updates.Proposal(request=RequestId("x"), proposer=NodeId(1), at_ms=self._now_ms, update=update)
        applied = apply(self._config, proposal)
        self._config = replace(applied.config, recent={})
        return applied.refusal

    def change(self, changes: Iterable[Change]) -> None:
        """Make changes as an administrator. Raises Stuck."""
        access = cast("ClusterAccess", self)
        handler = HANDLERS["Cluster"](access, Caller(who="root", role=Role.ADMINISTRATOR, local=True), HANDLERS)
        for number, (kind, method, arguments, keywords) in enumerate(changes):
            answer = handler.change_method(access, kind, method)(f"change-{number}", *arguments, **keywords)
            if "report" in answer:
                raise Stuck(answer["report"]["message"])

    def set_nodes(self, down: str | None, attributes: Mapping[str, Mapping[str, str]]) -> None:
        """Take one node down, bring all others up, and set their transient attributes."""
        for node in [*self._config.nodes.values()]:
            if node.name == down:
                version = self._config.voters_version
                self.execute(
                    updates.NodeDown(node=node.id, incarnation=node.incarnation, voters_version=version, because="lost")
                )
                continue
            if not node.up:
                self.execute(updates.NodeUp(node=node.id, incarnation=node.incarnation, boot=node.boot + 1, attempt=1))
            if values := attributes[node.name]:
                self.execute(updates.SetNodeAttributes(node=node.id, values=values, transient=True))

    def settle(self, slow: str = "") -> set[str]:
        """Run the planner and the owners to the end, and return what started. A start of ``slow`` never finishes."""
        started = set()
        for _ in range(ROUNDS_MAX):
            before = self._config
            planned = plan(before, now_ms=self._now_ms)
            for update in planned.updates:
                self.execute(update)
            active = self.placement()
            for report in [*self._owner_reports(slow)]:
                self.execute(report)
            started |= {name for name, _ in self.placement() - active}
            if (self._config.groups, self._config.resources) == (before.groups, before.resources):
                if slow or planned.next_ms is None:
                    return started
                self._now_ms = max(self._now_ms, planned.next_ms)
        raise Stuck(f"the groups still move after {ROUNDS_MAX} rounds")

    def _owner_reports(self, slow: str) -> Iterator[updates.Update]:
        config = self._config
        for group in config.groups.values():
            if (node := group.owned) is None or stopping_dependents(config, group):
                continue
            lines = tuple(
                updates.ResourceStatus(resource=each.id, state=state)
                for each in config.resources_of(group.id)
                if (state := self._next_state(each, slow)) is not each.state
            )
            if lines:
                yield updates.ReportStates(node=node, incarnation=config.nodes[node].incarnation, lines=lines)
            elif group.move is not None:
                yield updates.GroupReleased(group=group.id, epoch=group.epoch, node=node, because=group.move.because)

    def _next_state(self, resource: Resource, slow: str) -> ResourceState:
        config, online = self._config, ResourceState.ONLINE
        group = config.groups[resource.group]
        unsupported = any(config.resources[each].state is not online for each in resource.depends_on)
        if group.move is not None or group.waiting or not resource.persistent_state or unsupported:
            return ResourceState.OFFLINE
        replicas = [config.groups[each.group].owned for each in replicas_of(config, resource) if each.state is online]
        if resource.type == "Leadership" and group.owned not in replicas:
            return ResourceState.ONLINE_PENDING
        return ResourceState.ONLINE_PENDING if slow in _names(resource) and resource.state is not online else online

    def placement(self) -> Placement:
        """Return what is online, by Pacemaker's names."""
        config = self._config
        return frozenset(
            (name, config.node_name(node))
            for each in config.resources.values()
            if each.state is ResourceState.ONLINE and (node := config.groups[each.group].owned) is not None
            for name in _names(each)
        )


def _names(resource: Resource) -> list[str]:
    if resource.type == "Leadership":
        return [f"{resource.private['Of']!s}{PROMOTED}"]
    name = resource.name.partition("#")[0]
    return [name, name + PROMOTED] if "promoted-max" in str(resource.private.get("MetaAttributes")) else [name]
