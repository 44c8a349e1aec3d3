"""Rules that keep a promotion from losing data, for every service whose replicas report on their data.

- After a planned demotion, only the old primary and the replicas that have its final position may be promoted.
- A replica with broken replication is not the target of a move.
- A restarted replica yields to those that kept running, unless it has shown that it has their data.
- A replica that may have lost acknowledged commits in a restart is not promoted until it has caught up.
- Without a record of the newest data, all replicas are compared first (:mod:`.data_comparison`).

A replica without a report is not restricted.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Final

from clussvc.groups.data_comparison import comparison_of, data_report, needs_comparison
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.clone_state import member_attribute, primary_attribute
from clussvc.model.resources.node_attributes import attributes_of
from clussvc.model.resources.switchover import (
    FinalPosition,
    PrimaryView,
    ReplicaReport,
    ReplicaView,
    decode_record,
    encode_record,
)
from clussvc.model.states import CONSTRAINT_CAUSES, MoveCause, ResourceState
from clussvc.model.suggestions import advice
from clussvc.state.apply.replicas.forced_promotion import uses_scores
from clussvc.state.checks.eligibility import check_can_own
from clussvc.state.instances import primary_resource_of, replicas_of
from clussvc.state.replication.comparison import Comparison
from clussvc.state.replication.sync_set import last_primary
from clussvc.state.updates import Batch, SetNodeAttributes

_FAILURES: Final = (MoveCause.RESOURCE_FAILURE, MoveCause.NETWORK_FAILURE)
_SERVING: Final = (ResourceState.ONLINE, ResourceState.OFFLINE_PENDING)


def _records[Record: (FinalPosition, ReplicaReport)](
    config: Config, primary: Resource, kind: type[Record]
) -> dict[NodeId, Record]:
    records, name = {}, member_attribute(primary.id)
    for node in config.nodes.values():
        text = attributes_of(node, transient=kind is ReplicaReport).get(name)
        if text and (record := decode_record(text, kind)):
            records[node.id] = record
    return records


def last_reports(config: Config, primary: Resource) -> dict[NodeId, ReplicaReport]:
    """Return the reports of the replicas, including those that have stopped since."""
    return _records(config, primary, ReplicaReport)


def running_reports(config: Config, primary: Resource) -> dict[NodeId, ReplicaReport]:
    """Return the reports of the replicas that are online."""
    reports = _records(config, primary, ReplicaReport)
    replicas = replicas_of(config, primary) if reports else ()
    online = {config.groups[replica.group].owned for replica in replicas if replica.state is ResourceState.ONLINE}
    return {node: report for node, report in reports.items() if node in online}


def _final_position(config: Config, primary: Resource) -> tuple[NodeId | None, FinalPosition]:
    """Return the node that was demoted in this term, if any, and its record."""
    for node, final in _records(config, primary, FinalPosition).items():
        if final.term == primary.term:
            return node, final
    return None, FinalPosition(term=primary.term)


def is_forced(config: Config, primary: Resource, node: NodeId) -> bool:
    """Return whether an administrator has chosen the node for the next promotion. Each kind of service stores that in
    its own way: beside its synchronous set, in place of that set (OCF agents), or as a final position.
    """
    if primary.in_step:
        is_marked = uses_scores(config, primary) or (primary.history is not None and primary.history.forced)
        return is_marked and node in primary.in_step
    if needs_comparison(config, primary):
        return _overruling_node(config, primary) == node
    source, final = _final_position(config, primary)
    return final.forced and source == node


def _overruling_node(config: Config, primary: Resource) -> NodeId | None:
    """Return the node that was forced in place of a comparison. That outlasts a term, until the set is recorded."""
    _, last = last_primary(config, primary)
    finals = _records(config, primary, FinalPosition).items()
    return next((node for node, final in finals if final.forced and final.term >= (last.term if last else 0)), None)


# --- Obstacles --------------------------------------------------------------------------------------------------------


def broken_replication(config: Config, primary: Resource, node: NodeId, subject: str = "") -> str | None:
    """Return the reason if the node's replica reports that it does not replicate, or cannot be reached."""
    report = running_reports(config, primary).get(node)
    if report is None or not (report.problem or report.unreachable):
        return None
    subject = subject or f"the replica on {config.node_name(node)}"
    if not report.problem:
        return f"{subject} accepts no new connection ({report.unreachable})"
    if report.backlog_ms:
        return f"{subject} has yet to apply {report.backlog}, and {report.problem}"
    return f"{subject} does not replicate ({report.problem})"


def data_obstacle(
    config: Config, primary: Resource, node: NodeId, is_candidate: Callable[[NodeId], bool], *, promoting: bool = False
) -> str | None:
    """Return why a promotion on the node could lose data. ``is_candidate`` applies the promotion scores.

    A replica that is not online yet may get the group. It is judged when its node is ``promoting``.
    """
    group = config.groups[primary.group]
    if primary.state in _SERVING and not promoting:
        return broken_replication(config, primary, node) if node != group.owned and not _has_failed(group) else None
    if (comparison := comparison_of(config, primary)) is not None:
        if (chosen := _overruling_node(config, primary)) is None:
            return comparison.obstacle(config.node_name(node)) or None
        return None if chosen == node else f"an administrator forced {config.node_name(chosen)} to become the primary"
    report = _records(config, primary, ReplicaReport).get(node)
    if report is not None and report.unproven and not report.starting and not is_forced(config, primary, node):
        return f"the replica on {config.node_name(node)} was restarted, and may lack commits that it had acknowledged"
    if primary.in_step == (node,):
        return None  # It was forced, or is the only node in sync.
    is_judged = report is not None and (group.move is not None or node in running_reports(config, primary))
    if not (is_judged or promoting):
        return None
    report = report or ReplicaReport()
    return _missing_position(config, primary, node, report) or _outranked(config, primary, node, report, is_candidate)


def _missing_position(config: Config, primary: Resource, node: NodeId, report: ReplicaReport) -> str | None:
    source, final = _final_position(config, primary)
    if source is None or source == node:
        return None
    group, reports = config.groups[primary.group], running_reports(config, primary)
    move, old = group.move, config.node_name(source)
    survives = source in reports and (reports[source].current or not reports[source].restarted or bool(primary.in_step))
    may_stay = move is not None and move.cause not in CONSTRAINT_CAUSES
    can_return = may_stay and survives and check_can_own(config, group, source, allow_paused=True) is None
    if report.reached_term == final.term:
        target = reports.get(move.to) if move and move.to and move.to != source else None
        is_refused = target is not None and target.reached_term != final.term
        if can_return and is_refused and move is not None and move.cause is MoveCause.ADMIN:
            return f"the switchover from {old} was cancelled"
        return None
    proven = (other for other in reports if reports[other].reached_term == final.term)
    has_successor = move is not None and any(check_can_own(config, group, other) is None for other in proven)
    if not (final.binding or can_return or has_successor):
        return None
    if final.forced:
        return f"an administrator forced {old} to become the primary"
    if not final.position:
        return f"the final position of the primary on {old} is unknown"
    return f"the replica on {config.node_name(node)} has not received the last writes of the primary on {old}"


def _outranked(
    config: Config, primary: Resource, node: NodeId, report: ReplicaReport, is_candidate: Callable[[NodeId], bool]
) -> str | None:
    """Apply the rule for restarts. A service with a synchronous set checks its data against that instead."""
    source, final = _final_position(config, primary)
    if primary.in_step or report.current or not report.restarted or (final.forced and source == node):
        return None
    for other, survivor in running_reports(config, primary).items():
        name = config.node_name(other)
        if not survivor.current or name in report.covers:
            continue
        can_take_over = is_candidate(other) and check_can_own(config, config.groups[primary.group], other) is None
        # Data that are known to be newer are worth waiting for.
        if survivor.position or (can_take_over and not _missing_position(config, primary, other, survivor)):
            return f"the replica on {config.node_name(node)} was restarted, and may lack data that {name} has"
    return None


def forced_position(config: Config, primary: Resource, forced: NodeId) -> Batch:
    """Return the update after which only this node may be promoted, whatever its data are."""
    record = encode_record(FinalPosition(term=primary.term, binding=True, forced=True))
    name = member_attribute(primary.id)
    values = dict.fromkeys(_records(config, primary, FinalPosition)) | {forced: record}
    updates = (SetNodeAttributes(node=node, values={name: value}) for node, value in values.items())
    return Batch(updates=tuple(updates), whole=True)


def open_comparison(config: Config, primary: Resource) -> Comparison | None:
    """Return the comparison on which the next promotion depends. An administrator's choice overrules it."""
    comparison = comparison_of(config, primary)
    return comparison if comparison is not None and _overruling_node(config, primary) is None else None


def stalled_comparison(config: Config, group: Group) -> tuple[str, str] | None:
    """Return the cause and the next step if the group's primary waits for a comparison that cannot end by itself."""
    if group.owned is None or group.move is not None:
        return None
    owner = config.node_name(group.owned)
    for primary in config.resources_of(group.id):
        comparison = open_comparison(config, primary) if primary.state is ResourceState.ONLINE_PENDING else None
        if comparison is not None and comparison.delay(owner) and (comparison.is_stalled or not comparison.awaited):
            return f"{primary.name} waits for {comparison.delay(owner)}", _next_step(group, primary, comparison, owner)
    return None


def _next_step(group: Group, primary: Resource, comparison: Comparison, owner: str) -> str:
    """Return the remedy for a stalled comparison. It never suggests data that are known to be old."""
    node = owner if owner in comparison.newest else next(iter(comparison.newest), "NODE")
    if comparison.awaited:
        nodes = ", ".join(comparison.awaited)
        intro = f"Bring up the replica on {nodes}. Only if that is impossible, give up any newer data there:"
    elif not comparison.newest:
        intro = "Choose the node whose data are to continue. Those of the others are kept:"
    else:
        return advice(f"Let the group run on {node}, and move it there:", "group move", group=group.name, node=node)
    return advice(intro, "resource promote", {"force": True}, resource=primary.name, node=node)


# --- Demotion ---------------------------------------------------------------------------------------------------------


def _has_failed(group: Group) -> bool:
    """Return whether a failure moves the group. A node condition counts, since it usually stands for connectivity."""
    cause = group.move.cause if group.move else None
    return bool(group.failover or cause in _FAILURES or (cause is MoveCause.DEPENDENCY and group.node_conditions))


def _stops_as_planned(config: Config, primary: Resource) -> bool:
    group = config.groups[primary.group]
    if group.owned is None or _has_failed(group):
        return False
    return group.move is not None or config.nodes[group.owned].stopping or not primary.persistent_state


def awaits_demotion(config: Config, group: Group) -> bool:
    """Return whether the group has a replica that must keep running until its primary resource has stopped."""
    if group.instance_of is None:
        return False
    primaries = filter(None, (primary_resource_of(config, replica) for replica in config.resources_of(group.id)))
    return any(
        primary.state in _SERVING
        and config.groups[primary.group].owned == group.owned
        and _stops_as_planned(config, primary)
        for primary in primaries
    )


# --- Views for the resource monitor -----------------------------------------------------------------------------------


def primary_view(
    config: Config, primary: Resource, node: NodeId, is_candidate: Callable[[NodeId], bool]
) -> PrimaryView:
    """Return the view of the primary resource on the node."""
    group, reports = config.groups[primary.group], running_reports(config, primary)
    awaited = {
        other
        for other, report in reports.items()
        if other != node and not report.problem and primary.term not in (report.reached_term, report.missed_term)
        if check_can_own(config, group, other) is None
    }
    target = group.move.to if group.move else None
    is_proven = target is not None and target in reports and reports[target].reached_term == primary.term
    comparison = open_comparison(config, primary)
    _, last = last_primary(config, primary)
    running = {config.node_name(other) for other in reports if other != node}
    return PrimaryView(
        attribute=member_attribute(primary.id),
        term=primary.term,
        obstacle=data_obstacle(config, primary, node, is_candidate, promoting=True) or "",
        planned=_stops_as_planned(config, primary),
        awaited=bool(awaited) and not is_proven,
        forced=is_forced(config, primary, node),
        record_attribute=primary_attribute(primary.id),
        successor=config.node_name(target) if is_proven and target not in primary.in_step else "",
        has_sync_set=bool(primary.in_step) and not uses_scores(config, primary),
        delay=comparison.delay(config.node_name(node)) if comparison else "",
        spares=tuple(name for name in last.spares if name in running) if last else (),
    )


def replica_view(config: Config, primary: Resource, node: NodeId) -> ReplicaView:
    """Return the view of the replica on the node."""
    source, final = _final_position(config, primary)
    reports = _records(config, primary, ReplicaReport)
    own = reports.pop(node, None)
    comparison = comparison_of(config, primary)
    last_node, last = last_primary(config, primary) if comparison is None else (None, None)
    demoted = _records(config, primary, FinalPosition).get(node) if last_node == node else None
    if last is not None and demoted is not None and demoted.term == last.term and demoted.position:
        last = replace(last, position=demoted.position)
    unproven = tuple(report.unproven for report in reports.values() if report.unproven)
    proofs = {start: report.proof for report in reports.values() for start in report.proof_for}
    if primary.in_step or not primary.term:
        reports = {}  # The rule for restarts does not apply.
    starting = own.starting if own else ""
    running = {other: reports[other] for other in running_reports(config, primary) if starting and other in reports}
    return ReplicaView(
        attribute=member_attribute(primary.id),
        term=primary.term,
        recorded=own,
        final_position="" if source == node else final.position,
        starts={config.node_name(other): report.starting for other, report in reports.items() if report.starting},
        awaited=any(not report.starting and starting not in report.seen_starts for report in running.values()),
        positions={config.node_name(other): report.position for other, report in running.items() if report.position},
        in_sync=node in primary.in_step,
        last_primary=last,
        was_primary=last_node == node,
        unproven=unproven,
        proofs=proofs,
        is_serving=primary.state in _SERVING and config.groups[primary.group].owned == node,
        is_compared=comparison is not None,
        data_attribute=primary_attribute(primary.id),
        data_report=data_report(primary, config.nodes[node]),
        compared_positions=tuple(comparison.positions.values()) if comparison else (),
    )
