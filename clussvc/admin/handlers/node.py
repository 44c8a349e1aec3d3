"""The API object Node."""

from __future__ import annotations

from typing import TYPE_CHECKING, cast

from clussvc import api
from clussvc.admin import fencing
from clussvc.admin.checks.eviction import await_declared_down, eviction_notes
from clussvc.admin.checks.quorum.tie_fencing import survivor_refusal
from clussvc.admin.checks.removals import missing_attribute_refusal
from clussvc.admin.checks.targets import check_others, nodes_to_avoid, ready_target
from clussvc.admin.handlers.base import BadArgument, Handler, Refused, raise_if_refused
from clussvc.admin.handlers.dispatch import answers, makes
from clussvc.admin.handlers.support.properties import common_changes_of, common_rows, private_changes_of, private_rows
from clussvc.admin.many import WhatIfRun
from clussvc.admin.views import dto
from clussvc.api.support.arguments import Assigned
from clussvc.diagnostics.rules.two_nodes import tie_warnings
from clussvc.diagnostics.status.constraint_report import capacity_rows
from clussvc.groups.planning import drain
from clussvc.groups.planning.drain import Avoided
from clussvc.groups.reporting.status import is_unused_default_group
from clussvc.model import reports
from clussvc.model.errors import ClusterError
from clussvc.model.ids import RequestId
from clussvc.model.messages import Message
from clussvc.model.reports import Report
from clussvc.model.resources.node_attributes import INTERNAL_PREFIX, attributes_of
from clussvc.model.security.risks import ALL, Risk, RiskKind
from clussvc.quorum.membership.fencing import fenced_update
from clussvc.state import updates
from clussvc.state.constraints.capacity import Usage
from clussvc.state.updates import Update
from clussvc.system.syscalls import wall_ms

if TYPE_CHECKING:
    from clussvc.api.results.health import CapacityRow
    from clussvc.api.results.objects import (
        DrainPlan,
        NodeAttribute,
        NodeRow,
        NodeSamples,
        PropertyRow,
        StuckGroup,
    )


class NodeHandler(Handler):
    """Cluster nodes."""

    @answers(api.node.status)
    def status(self, name: str | None = None) -> list[NodeRow]:
        view = self.access.view()
        nodes = [self.node(name)] if name else [self.config.nodes[key] for key in sorted(self.config.nodes)]
        rows = []
        for node in nodes:
            row = dto.node_of(self.config, node, view)
            row["notes"] = [
                *fencing.node_notes(self.config, node, wall_ms()),
                *dto.node_problems(self.config, node, view),
            ]
            if node.id == view.node:
                row["shortcomings"] = list(self.access.shortcomings())
                if warnings := [view.tie] if view.tie else tie_warnings(self.config):
                    row["quorum_warnings"] = warnings
            rows.append(row)
        return rows

    @answers(api.node.local)
    def local(self) -> NodeRow:
        return dto.node_of(self.config, self.node(None), self.access.view())

    @answers(api.node.capacity)
    def capacity(self, name: str | None = None) -> list[CapacityRow]:
        node = self.node(name).id
        return capacity_rows(Usage.running(self.config, node), node)

    @answers(api.node.samples)
    def samples(self, name: str | None = None) -> list[NodeSamples]:
        answers = self.access.inquire({"topic": "samples"}, [self.node(name).name] if name else ())
        return [cast("NodeSamples", {**answer, "node": node}) for node, answer in answers.items()]

    @answers(api.node.properties)
    def properties(self, name: str | None = None) -> list[PropertyRow]:
        nodes = [self.node(name)] if name else self.config.nodes.values()
        return common_rows(nodes)

    @answers(api.node.private)
    def private(self, name: str | None = None) -> list[PropertyRow]:
        nodes = [self.node(name)] if name else self.config.nodes.values()
        return [line for node in nodes for line in private_rows(self.config, node, node.name)]

    @makes(api.node.set_properties)
    def set_properties(self, name: str, assigned: list[Assigned], reset: list[str]) -> Update:
        node = self.node(name)
        return updates.SetNodeProperties(node=node.id, common=common_changes_of(node, assigned, reset))

    @makes(api.node.set_private)
    def set_private(self, name: str, assigned: list[Assigned], reset: list[str]) -> Update:
        node = self.node(name)
        return updates.SetNodeProperties(node=node.id, private=private_changes_of(node, assigned, reset))

    @answers(api.node.attributes)
    def attributes(self, name: str | None = None) -> list[NodeAttribute]:
        return [
            {"node": node.name, "name": key, "value": value, "lifetime": lifetime}
            for node in ([self.node(name)] if name else self.config.nodes.values())
            for lifetime in ("permanent", "transient")
            for key, value in attributes_of(node, transient=lifetime == "transient").items()
            if not key.startswith(INTERNAL_PREFIX)
        ]

    @makes(api.node.set_attributes)
    def set_attributes(self, name: str, values: dict[str, str | None], transient: bool = False) -> Update:
        if any(key.startswith(INTERNAL_PREFIX) and value is not None for key, value in values.items()):
            message = Message(
                "Attribute names that start with {prefix} are reserved; choose another name.", prefix=INTERNAL_PREFIX
            )
            raise BadArgument(message)
        node = self.node(name)
        deleted = [key for key, value in values.items() if value is None]
        raise_if_refused(missing_attribute_refusal(node, deleted, transient=transient))
        return updates.SetNodeAttributes(node=node.id, values=values, transient=transient)

    @makes(api.node.pause)
    def pause(self, name: str | None = None) -> Update:
        return updates.PauseNode(node=self.node(name).id)

    @makes(api.node.drain)
    def drain(self, name: str | None = None) -> Update:
        return drain.drain(self.config, self.node(name)).update

    @answers(api.node.stuck)
    def stuck(self, name: str | None = None) -> list[StuckGroup]:
        node = self.node(name)
        return [
            {"group": self.config.groups[group].name, "because": because}
            for group, because in drain.drain(self.config, node).stay
        ]

    @answers(api.node.drain_plan)
    def drain_plan(self, name: str | None = None) -> DrainPlan:
        node = self.node(name)
        checked = check_others(self.access, self.config, node)
        config = checked.config
        avoid = nodes_to_avoid(config, config.groups_owned_by(node.id))
        planned, always = drain.drain(config, node, avoid), dict(drain.drain(config, node).stay)
        moved = (each.group for each in planned.update.updates if isinstance(each, updates.MoveGroup) and each.to)
        left = (each for each in node.drained if each in config.groups and config.groups[each].owned != node.id)
        every = dict.fromkeys((*moved, *left))
        wanted = (each for each in every if any(one.persistent_state for one in config.resources_of(each)))
        return {
            "avoid": {config.groups[group].name: [*map(config.node_name, nodes)] for group, nodes in avoid.items()},
            "stay": [
                {"group": config.groups[group].name, "because": because, "not_ready": group not in always}
                for group, because in planned.stay
                if not is_unused_default_group(config, group)
            ],
            "moves": [config.groups[each].name for each in wanted],
            "unchecked": list(checked.unchecked),
        }

    @makes(api.node.drain_avoiding)
    def drain_avoiding(self, name: str, avoid: dict[str, list[str]]) -> Update:
        return drain.drain(self.config, self.node(name), self._avoided(avoid)).update

    @makes(api.node.stop_avoiding)
    def stop_avoiding(self, name: str, avoid: dict[str, list[str]]) -> Update:
        return drain.stop(self.config, self.node(name), self._avoided(avoid))

    def _avoided(self, avoid: dict[str, list[str]]) -> Avoided:
        return {
            self.group(group).id: {self.node(node).id: f"{node} is not ready for it" for node in nodes}
            for group, nodes in avoid.items()
        }

    @answers(api.node.best_target)
    def best_target(self, group: str) -> str:
        node = ready_target(self.access, self.config, self.group(group))
        return "" if node is None else self.config.node_name(node)

    @makes(api.node.resume)
    def resume(self, name: str | None = None) -> Update:
        config, node, now_ms = self.config, self.node(name), wall_ms()
        self.notes += drain.describe_delayed_returns(config, node, now_ms)
        return drain.resume(config, node, now_ms)

    @makes(api.node.stop)
    def stop(self, name: str | None = None) -> Update:
        return updates.StopNode(node=self.node(name).id)

    @makes(api.node.confirm_down)
    def confirm_down(self, name: str) -> Update:
        node = self.node(name)
        raise_if_refused(survivor_refusal(self.config, self.access.view(), node, confirming=True))
        text = f"If node '{node.name}' is still running, its groups would run twice and may corrupt their data."
        self.risks.append(Risk.of(RiskKind.LOSES_DATA, "may-run-twice", text))
        return updates.ConfirmNodeDown(node=node.id)

    @makes(api.node.fence)
    def fence(self, name: str) -> Update | fencing.Fenced:
        node = self.node(name)
        if node.id == self.access.node_id():
            raise BadArgument("Node {node} cannot fence itself; run the command on another node.", node=node.name)
        raise_if_refused(survivor_refusal(self.config, self.access.view(), node, confirming=False))
        if not self.config.fence_devices_of(node.id):
            raise Refused(reports.no_fence_device(node.name))
        text = f"Node '{node.name}' would be powered off at once, without moving its groups first."
        self.risks.append(Risk.of(RiskKind.STOPS_SERVICE, "powers-off", text))
        expected = fenced_update(node, "it was powered off", 0)
        if isinstance(self.access, WhatIfRun):
            return expected
        if self.in_batch:
            message = f"Fencing {node.name} cannot be undone, so request it on its own; nothing was done."
            raise ClusterError("cannot-suppose", message)
        raise_if_refused(self.guard_refusal(expected))
        self.accepted = frozenset([ALL])  # Once the machine is off, nothing may keep the cluster from recording that.
        return raise_if_refused(fencing.fence_manually(self.access, self.config, node, self.author))

    def execute(self, update: object, request: RequestId | None) -> Report | None:
        """Execute an update. If a node was already powered off, the refusal says so."""
        if not isinstance(update, fencing.Fenced):
            return super().execute(update, request)
        refusal = super().execute(update.update, request)
        return None if refusal is None else update.unconfirmed(refusal.code)

    @makes(api.node.clear_quarantine)
    def clear_quarantine(self, name: str) -> Update:
        return updates.ClearQuarantine(node=self.node(name).id)

    @makes(api.node.clear_failures)
    def clear_failures(self, name: str) -> Update:
        return updates.ClearInterruptions(node=self.node(name).id)

    @makes(api.node.evict)
    def evict(self, name: str) -> Update:
        return self._eviction(name, is_replaced=False)

    @makes(api.node.replace)
    def replace(self, name: str) -> Update:
        return self._eviction(name, is_replaced=True)

    def _eviction(self, name: str, *, is_replaced: bool) -> Update:
        node = self.node(name)
        raise_if_refused(await_declared_down(self.access, node))
        update = updates.EvictNode(node=node.id, replace=is_replaced)
        self.notes += eviction_notes(self.config, update)
        return update
