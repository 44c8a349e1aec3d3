"""The API object Group.

Property changes can name the values that they expect, for optimistic concurrency control (compare-and-swap).
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from clussvc import api
from clussvc.admin.checks.constraint_changes import busy_provider_refusal, with_whole_group_name
from clussvc.admin.checks.constraints import anti_affinity_notes, move_refusal, online_on_node
from clussvc.admin.checks.maintenance_mode import online_during_maintenance
from clussvc.admin.checks.paths.implied_requests import keeping_blocked_offline
from clussvc.admin.checks.promotion import target_refusal, with_best_placement
from clussvc.admin.checks.targets import recheck_unready
from clussvc.admin.handlers.base import BadArgument, DeferredUpdate, Handler, Refused, raise_if_refused
from clussvc.admin.handlers.dispatch import answers, makes
from clussvc.admin.handlers.support.properties import (
    common_changes_of,
    common_rows,
    private_changes_of,
    private_rows,
    without_instances,
)
from clussvc.admin.views import dto, instances
from clussvc.admin.views.health import assess, assess_with_history
from clussvc.api.requests import encoded
from clussvc.api.support.arguments import Assigned
from clussvc.diagnostics.data.locations import DataMap
from clussvc.diagnostics.explain.placement import explain_group
from clussvc.diagnostics.observed import is_current, observed
from clussvc.diagnostics.status.constraint_report import dependency_report, firm_dependent_rows
from clussvc.diagnostics.status.report import group_report, problem_rows
from clussvc.diagnostics.status.suspended import suspension_sentence
from clussvc.groups.autonomy.observation import online_instances
from clussvc.groups.impact.failback import failback_despite_request
from clussvc.groups.planning.rebalance import rebalance
from clussvc.groups.planning.rolling_restart import restart_steps, restart_steps_of
from clussvc.model.facts.groups.reasons import MovedBy, Rebalancing
from clussvc.model.ids import GroupId
from clussvc.model.messages import Message
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.reports import Report
from clussvc.model.states import MoveCause
from clussvc.model.win32 import Win32
from clussvc.state import updates
from clussvc.state.constraints.dependencies import KINDS, Kind
from clussvc.state.resources.data_risks import recorded_losses
from clussvc.state.updates import Update
from clussvc.system.syscalls import wall_ms

if TYPE_CHECKING:
    from clussvc.api.results.health import GroupDependencies, GroupLocation, GroupReport
    from clussvc.api.results.objects import (
        GroupRow,
        Placement,
        PropertyRow,
        RebalanceMove,
        RebalancePlan,
        RestartStepRow,
    )

REBALANCE_MOVES_MAX: Final = 200
"""How many moves one rebalance makes, so that they fit into one entry of the Raft log."""


class GroupHandler(Handler):
    """Resource groups."""

    @answers(api.group.status)
    def status(self, name: str | None = None, node: str | None = None) -> list[GroupRow]:
        owner, named = self.node(node).id if node else None, self.group(name) if name else None
        found = assess(self.access, self.config, view := self.access.view())
        config, members = found.config, found.config.resources_by_group()
        groups = [config.groups.get(named.id, named)] if named else without_instances(config.groups.values())
        rows = []
        for group in groups:
            row = instances.group_of(config, group, members.get(group.id, ()), owner, view=view)
            if owner is None or group.owned == owner or row["instances"]:
                row["health"] = found.group_health(group).value
                if problems := problem_rows(list(found.problems_of(group))):
                    row["problems"] = problems
                rows.append(row)
        return rows

    @answers(api.group.health)
    def health(self, name: str) -> GroupReport:
        group = self.group(name)
        return group_report(assess_with_history(self.access, self.config, group), group)

    @answers(api.group.instance)
    def instance(self, name: str, node: str) -> str:
        found = raise_if_refused(instances.instance_on(self.config, self.group(name), self.node(node)))
        return found.name

    @answers(api.group.properties)
    def properties(self, name: str | None = None) -> list[PropertyRow]:
        return common_rows([self.group(name)] if name else without_instances(self.config.groups.values()))

    @answers(api.group.private)
    def private(self, name: str | None = None) -> list[PropertyRow]:
        groups = [self.group(name)] if name else without_instances(self.config.groups.values())
        return [line for group in groups for line in private_rows(self.config, group, group.name)]

    @answers(api.group.owners)
    def owners(self, name: str) -> list[str]:
        return dto.names_of(self.config, self.group(name).preferred_owners)

    @answers(api.group.explain)
    def explain(self, name: str) -> Placement:
        group, view = self.group(name), self.access.view()
        config = recheck_unready(self.access, self.config, group) if is_current(view) else self.config
        found = explain_group(config, group.id, now_ms=wall_ms(), uptimes=view.trials)
        data = DataMap(observed(config, view), is_current=is_current(view)).used_by(group)
        found = replace(found, description=group.description, data=tuple(data))
        suspended = suspension_sentence(self.config, group, view)
        if not is_current(view):
            here = self.config.node_name(view.node)
            stale = f"{here} is not a member with quorum, so it does not run {group.name} and cannot tell who does."
            for instance in online_instances(self.config, view):
                if group.id in (instance.id, instance.instance_of):
                    stale = f"{here} runs {instance.name} without quorum, and cannot tell what other nodes run."
            return encoded(replace(found, owner=suspended or stale, because="", next="", candidates=(), outage=None))
        return encoded(replace(found, owner=suspended, because="") if suspended else found)

    @makes(api.group.create)
    def create(self, name: str, on: str | None = None) -> DeferredUpdate:
        node, stored = self.node(on).id if on else None, self.new_name("group", name)
        return DeferredUpdate(lambda identifier: updates.CreateGroup(group=GroupId(identifier), name=stored, on=node))

    @makes(api.group.delete)
    def delete(self, name: str) -> Update:
        return updates.DeleteGroup(group=self.group(name).id)

    @makes(api.group.rename)
    def rename(self, name: str, new_name: str) -> Update:
        return self.renaming("group", self.group(name), new_name)

    @makes(api.group.move)
    def move(self, name: str, to: str | None = None) -> Update:
        group = self.group(name)
        target = self.node(to).id if to else None
        if target is not None and (refusal := target_refusal(self.config, group, target)) is not None:
            raise Refused(refusal)
        raise_if_refused(move_refusal(self.config, group, target))
        if target is not None:
            self.notes += anti_affinity_notes(self.config, group, target)
        if target is not None and target == group.owned and group.move is None:
            self.notes.append(f"{group.name} is already on {self.config.node_name(target)}, so nothing was changed.")
            self.notes += failback_despite_request(self.config, group)
        because = MovedBy(who=self.caller.who, why=self.reason)
        return updates.MoveGroup(group=group.id, to=target, cause=MoveCause.ADMIN, because=because)

    @makes(api.group.online)
    def online(self, name: str, to: str | None = None) -> Update:
        group, node = self.group(name), self.node(to) if to else None
        online = self._online(group, node)
        return online if group.parallel else keeping_blocked_offline(self.config, group.id, online)

    def _online(self, group: Group, node: Node | None) -> Update:
        raise_if_refused(busy_provider_refusal(self.config, group, self.access.view))
        if group.parallel and node is not None:
            found = raise_if_refused(instances.instance_on(self.config, group, node))
            return updates.OnlineGroup(group=found.id)
        if node is None:
            return online_during_maintenance(
                self.config, group, with_best_placement(self.config, group, updates.OnlineGroup(group=group.id))
            )
        raise_if_refused(target_refusal(self.config, group, node.id, online=True))
        raise_if_refused(move_refusal(self.config, group, node.id))
        self.notes += anti_affinity_notes(self.config, group, node.id)
        if node.id == group.owned and group.move is None:
            self.notes += failback_despite_request(self.config, group)
        return online_on_node(self.config, group, node.id)

    @makes(api.group.offline)
    def offline(self, name: str) -> Update:
        return updates.OfflineGroup(group=self.group(name).id)

    @makes(api.group.restart)
    def restart(self, name: str) -> Update:
        return updates.RestartResources(group=self.group(name).id)

    @answers(api.group.restart_steps)
    def restart_steps(self, name: str, failover: bool = False) -> list[RestartStepRow]:
        return [*map(encoded, restart_steps(self.config, self.group(name), failover=failover))]

    @answers(api.group.restart_steps_of)
    def restart_steps_of(self, names: list[str], failover: bool = False) -> list[list[RestartStepRow]]:
        groups = [self.group(name) for name in names]
        if len({group.id for group in groups}) < len(groups):
            raise BadArgument("Name each group only once.")
        return [[*map(encoded, steps)] for steps in restart_steps_of(self.config, groups, failover=failover)]

    @makes(api.group.clear_failures)
    def clear_failures(self, name: str) -> Update:
        group, node = self.group(name), self.access.view().node
        # Rollouts clear the failures of single instances, and must not acknowledge a loss in passing.
        members = (group, *self.config.instances_of(group.id)) if group.instance_of is None else ()
        clear = updates.ClearFailures(group=group.id, overlaps=any(member.overlap for member in members))
        losses = [
            updates.SetResourceWarning(resource=resource.id, node=node, key=key, text="")
            for member in members
            for resource in self.config.resources_of(member.id)
            for key in recorded_losses(resource)
        ]
        return updates.Batch(updates=(clear, *losses)) if losses else clear

    @answers(api.group.dependencies)
    def dependencies(self, name: str) -> GroupDependencies:
        return dependency_report(observed(self.config, self.access.view()), self.group(name))

    @answers(api.group.firm_dependents)
    def firm_dependents(self, names: list[str]) -> list[GroupLocation]:
        return firm_dependent_rows(observed(self.config, self.access.view()), map(self.group, names))

    @makes(api.group.add_dependency)
    def add_dependency(self, name: str, provider: str, local: bool = False, soft: bool = False) -> Update:
        group, other = self.group(name), self.group(provider).name
        kind = next(each for each in KINDS if (each.local, each.firm) == (local, not soft))
        for each in KINDS:
            if other in getattr(group, each.field):
                self.notes.append(f"{group.name} already depends on {other} ({each.description}), which still applies.")
        return _set_providers(group, {kind: (*getattr(group, kind.field), other)})

    @makes(api.group.remove_dependency)
    def remove_dependency(self, name: str, provider: str) -> Update:
        group, other = self.group(name), self.group(provider).name
        if other not in group.provider_names:
            known = ", ".join(dict.fromkeys(group.provider_names)) or "no group"
            message = Message(
                "Group {group!r} does not depend on {other!r}; it depends on {known}.",
                group=group.name,
                other=other,
                known=known,
            )
            raise Refused(Report(code="dependency-not-found", status=Win32.DEPENDENCY_NOT_FOUND, message=message))
        present = {kind: names for kind in KINDS if other in (names := getattr(group, kind.field))}
        return _set_providers(
            group, {kind: tuple(each for each in names if each != other) for kind, names in present.items()}
        )

    @answers(api.group.rebalance_plan)
    def rebalance_plan(self) -> RebalancePlan:
        moves = [row for row, _ in self._rebalancing()]
        return {"moves": moves[:REBALANCE_MOVES_MAX], "more": len(moves[REBALANCE_MOVES_MAX:])}

    @makes(api.group.rebalance)
    def rebalance(self, targets: dict[str, str]) -> Update:
        moves = self._rebalancing()[:REBALANCE_MOVES_MAX]
        if targets != {row["group"]: row["target"] for row, _ in moves}:
            message = "The cluster has changed since the moves were planned, so nothing was moved. Repeat the command."
            raise Refused(Report(code="plan-changed", status=Win32.INVALID_STATE, message=message))
        return updates.Batch(updates=tuple(move for _, move in moves), whole=True)

    def _rebalancing(self) -> list[tuple[RebalanceMove, updates.MoveGroup]]:
        config = self.config

        def row(move: updates.MoveGroup) -> RebalanceMove:
            group = config.groups[move.group]
            rebalancing = Rebalancing.within(move.because)
            return {
                "group": group.name,
                "source": config.node_name(group.owned),
                "target": config.node_name(move.to),
                "because": rebalancing.because if rebalancing else move.because,
            }

        return [(row(each), each) for each in rebalance(config, now_ms=wall_ms())]

    @makes(api.group.set_owners)
    def set_owners(self, name: str, nodes: list[str]) -> Update:
        found = tuple(self.node(node).id for node in nodes)
        return updates.SetPreferredOwners(group=self.group(name).id, nodes=found)

    @makes(api.group.set_properties)
    def set_properties(
        self,
        name: str,
        assigned: list[Assigned],
        reset: list[str],
        expected: list[Assigned] | None = None,
        expected_default: list[str] | None = None,
    ) -> Update:
        group = self.group(name)
        assigned = [with_whole_group_name(self.config, each) for each in assigned]
        named = {each.casefold() for each in (*(one.name for one in assigned), *reset)}
        return updates.SetGroupProperties(
            group=group.id,
            common=common_changes_of(group, assigned, reset),
            instances=not named.isdisjoint(("grouptype", "maxinstances")),
            expected_common=common_changes_of(group, expected or [], expected_default or []),
        )

    @makes(api.group.set_private)
    def set_private(
        self,
        name: str,
        assigned: list[Assigned],
        reset: list[str],
        expected: list[Assigned] | None = None,
        expected_absent: list[str] | None = None,
    ) -> Update:
        group = self.group(name)
        return updates.SetGroupProperties(
            group=group.id,
            private=private_changes_of(group, assigned, reset),
            expected_private=private_changes_of(group, expected or [], expected_absent or []),
        )


def _set_providers(group: Group, providers: dict[Kind, tuple[str, ...]]) -> Update:
    """Return the update that replaces lists of providers, unless somebody else has changed them first."""
    return updates.SetGroupProperties(
        group=group.id,
        common={kind.property_name: names for kind, names in providers.items()},
        expected_common={kind.property_name: getattr(group, kind.field) for kind in providers},
    )
