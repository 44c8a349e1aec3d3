"""Rules that ask replicas whether they could take over now (docs/decisions/primary-election.md).

- An optional switchover stops the primary only after a new connection to its target has worked. Otherwise it is
  cancelled.
- A delayed promotion yields to a node that is in sync and has nothing left to apply.

They only choose among the nodes that :mod:`.switchover` and the synchronous set permit.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from clussvc.groups.promotion import is_leadership
from clussvc.groups.switchover import last_reports, running_reports
from clussvc.model.config import Config
from clussvc.model.facts.groups.promotion import ReplicaNotReady
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.data.durability import Durability
from clussvc.model.resources.switchover import ReplicaView
from clussvc.model.states import MoveCause, ResourceState
from clussvc.state.checks.eligibility import check_can_own
from clussvc.state.instances import replicas_of
from clussvc.state.replication.sync_set import last_primary
from clussvc.state.replication.takeover import MOUNT_MISSING, delay_key

_OPTIONAL: Final = (MoveCause.ADMIN, MoveCause.FAILBACK)


def current_test(config: Config, primary: Resource) -> str:
    """Return the name of a test that is requested now. The result of an earlier one does not count."""
    group = config.groups[primary.group]
    purpose = "move" if primary.state is ResourceState.ONLINE else "delay"
    return f"{purpose} {group.epoch}.{primary.term}"


def with_test(config: Config, primary: Resource, node: NodeId, view: ReplicaView) -> ReplicaView:
    """Add the request for a test to the view of the node's replica, if a decision depends on one."""
    is_delayed = promotion_delay(config, primary) is not None
    if is_delayed or node in _targets(config, primary):
        return replace(view, test=current_test(config, primary), is_promotion_delayed=is_delayed)
    return view


# --- Switchovers ------------------------------------------------------------------------------------------------------


def awaits_test(config: Config, group: Group) -> bool:
    """Return whether a moving group must keep running, because its target has not passed the test."""
    for primary in _moving_primaries(config, group):
        reports = running_reports(config, primary)
        for node in _targets(config, primary):
            report = reports.get(node)
            is_tested = report is not None and report.is_testable and not report.unreachable
            if is_tested and reports[node].passed_test != current_test(config, primary):
                return True
    return failed_test(config, group) is not None


def failed_test(config: Config, group: Group) -> str | None:
    """Return why the group's move is to be cancelled: none of its possible targets could take over."""
    for primary in _moving_primaries(config, group):
        failures = [_failure(config, primary, node) for node in _targets(config, primary)]
        if failures and all(failures):
            return "; ".join(failures)
    return None


def _moving_primaries(config: Config, group: Group) -> list[Resource]:
    if group.move is None:
        return []
    return [resource for resource in config.resources_of(group.id) if is_leadership(config, resource)]


def _targets(config: Config, primary: Resource) -> list[NodeId]:
    """Return the nodes to which an optional move of the running primary may lead."""
    group = config.groups[primary.group]
    move = group.move
    if move is None or move.cause not in _OPTIONAL or group.owned is None:
        return []
    if primary.state is not ResourceState.ONLINE or not primary.persistent_state or config.nodes[group.owned].stopping:
        return []
    others = [node for node in config.nodes if node != group.owned]
    if move.to is not None:
        return [node for node in others if node == move.to]
    return [node for node in others if check_can_own(config, group, node) is None]


def _failure(config: Config, primary: Resource, node: NodeId) -> str:
    report = last_reports(config, primary).get(node)
    if report is None or not report.is_testable or report.passed_test == current_test(config, primary):
        return ""
    name = config.node_name(node)
    if node in running_reports(config, primary):
        return report.unreachable and ReplicaNotReady(node=name, state="unreachable", error=report.unreachable)
    # The planner would repeat a failback at once.
    return ReplicaNotReady(node=name, state="not-running") if config.groups[primary.group].moved_by_hand else ""


# --- Delayed promotions -----------------------------------------------------------------------------------------------


def promotion_delay(config: Config, primary: Resource) -> str | None:
    """Return why the promotion on the group's owner is not about to finish."""
    owner = config.groups[primary.group].owned
    if owner is None or primary.state is not ResourceState.ONLINE_PENDING or not primary.persistent_state:
        return None
    name = config.node_name(owner)
    if delay_key(name) in primary.warnings:
        return ReplicaNotReady(node=name, state="replaying")
    for replica in replicas_of(config, primary):
        if config.groups[replica.group].owned != owner:
            continue
        if not replica.persistent_state:
            return ReplicaNotReady(node=name, state="stopped")
        if MOUNT_MISSING in replica.warnings:
            return ReplicaNotReady(node=name, state="no-mount")
    report = running_reports(config, primary).get(owner)
    if report is not None and report.unreachable:
        return ReplicaNotReady(node=name, state="unreachable")
    return None


def ready_successors(config: Config, primary: Resource) -> set[NodeId]:
    """Return the nodes that could serve at once in place of a delayed promotion, with every acknowledged commit."""
    group = config.groups[primary.group]
    if group.moved_by_hand and group.released_cause is MoveCause.ADMIN:
        return set()  # After a restore or a forced quorum, the administrator knows the data better than the log does.
    complete = _complete_nodes(config, primary)
    return {
        node
        for node, report in running_reports(config, primary).items()
        if node in complete and node != group.owned and report.passed_test == current_test(config, primary)
        if not (report.backlog or report.unreachable or report.unproven)
    }


def _complete_nodes(config: Config, primary: Resource) -> set[NodeId]:
    """Return the nodes whose promotion loses nothing. An asynchronous replica may lack what the owner is applying."""
    if not Durability.of(primary.private).asynchronous:
        return set(primary.in_step)
    last_node, _ = last_primary(config, primary)
    return {node for node in primary.in_step if node == last_node}
