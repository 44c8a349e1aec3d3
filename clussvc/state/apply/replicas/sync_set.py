"""Handlers for the synchronous set: the replicas that may be promoted (docs/decisions/primary-election.md).

An update from the primary is accepted only while it owns the group, and only in its current *term*. An update from an
earlier term may arrive late, when it is no longer true.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.replicas.events import (
    CaughtUp,
    ForcedToPrimary,
    NoLongerAwaited,
    PromotionForced,
    SyncSetChanged,
)
from clussvc.model.facts.replicas.statuses import NotCaughtUp
from clussvc.model.ids import NodeId
from clussvc.model.messages import Message
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report, Severity, bad_argument, stale
from clussvc.model.resources.replicas import WalHistory
from clussvc.model.resources.traits import Capability
from clussvc.model.states import MoveCause, ResourceState
from clussvc.state.apply.ownership import with_pending_move
from clussvc.state.apply.replicas.forced_promotion import force_promotion, uses_scores
from clussvc.state.apply.replicas.outdated_history import with_report, without_waiting
from clussvc.state.instances import primary_resource_of, replicas_of
from clussvc.state.resources.known_types import has_capability
from clussvc.state.result import (
    BY_ADMINISTRATOR,
    Accepted,
    Result,
    event_records,
    find_node,
    find_resource,
    with_groups,
    with_resources,
)
from clussvc.state.updates import ForcePrimary, ReportReplicaStatus, SetSyncSet


def set_sync_set(config: Config, update: SetSyncSet) -> Result:
    """Start a new term of the primary, or record which replicas are in sync with it."""
    resource = find_resource(config, update.resource)
    if isinstance(resource, Report):
        return resource
    group = config.groups[resource.group]
    if group.owned != update.node or group.epoch != update.epoch:
        return stale(f"{config.node_name(update.node)} does not own group {group.name!r} under epoch {update.epoch}")
    if update.nodes is None:
        outdated = tuple(replace(each, words=NotCaughtUp()) if each.words else each for each in resource.standings)
        return Accepted(config=with_resources(config, [replace(resource, term=resource.term + 1, standings=outdated)]))
    if update.term != resource.term:
        return stale(f"term {update.term} of {resource.name!r} is over")
    if not update.nodes and uses_scores(config, resource):
        return Accepted(
            config=with_resources(config, [replace(resource, in_step=())])
        )  # The forced promotion has been used.
    nodes = tuple(sorted(set(update.nodes) & config.nodes.keys()))
    if update.node not in nodes:
        return bad_argument(
            "The synchronous set of {resource!r} must contain the primary.",
            resource=resource.name,
        )
    if update.timeline or update.read_quorum:
        history = resource.history or WalHistory()
        history = replace(history, read_quorum=update.read_quorum or history.read_quorum)
        resource = replace(resource, history=replace(history, allotted=max(history.allotted, update.timeline)))
        config = with_resources(config, [resource])
    if _compares_copies(config, resource) and resource.history is not None:
        resource = replace(resource, history=None)  # The forced promotion has been used.
        config = with_resources(config, [resource])
    elif resource.history is not None and resource.history.forced:
        history = replace(resource.history, forced=False)
        resource = replace(resource, history=None if history == WalHistory() else history)
        config = with_resources(config, [resource])
    if nodes == resource.in_step:
        return Accepted(config=config)
    lost = _names(config, (node for node in resource.in_step if node not in nodes))
    added = _names(config, (node for node in nodes if node not in resource.in_step))
    message = SyncSetChanged(resource=resource.name, in_sync=_names(config, nodes), lost=lost)
    return Accepted(
        config=with_resources(config, [replace(resource, in_step=nodes)]),
        records=event_records(
            "copies.in-step",
            message,
            kind="resource",
            subject=resource.name,
            because=NoLongerAwaited(nodes=lost) if lost else CaughtUp(nodes=added),
            severity=Severity.WARNING if lost else Severity.INFORMATION,
            node=config.node_name(update.node),
        ),
    )


def report_replica_status(config: Config, update: ReportReplicaStatus) -> Result:
    """Store the replica status on the primary resource, so that it remains known for nodes that are down."""
    reporter = find_resource(config, update.resource)
    if isinstance(reporter, Report):
        return reporter
    leader = reporter if reporter.instance_of is None else primary_resource_of(config, reporter)
    if leader is None or config.groups[reporter.group].owned != update.node:
        return stale(
            Message(
                "{node} cannot report the status of the replicas of {reporter!r}",
                node=config.node_name(update.node),
                reporter=reporter.name,
            )
        )
    known = {each.node: each for each in (*leader.standings, *update.standings)}
    statuses = tuple(known[node.name] for node in config.nodes.values() if node.name in known)
    if reporter is leader:
        history = _advanced(leader, update)
    else:
        history = with_report(leader.history, config.node_name(update.node), update.position)
    return Accepted(config=with_resources(config, [replace(leader, standings=statuses, history=history)]))


def _advanced(leader: Resource, update: ReportReplicaStatus) -> WalHistory | None:
    """Return the history with the reported position. A late report never moves the position back."""
    history, new = leader.history or WalHistory(), update.position
    if new is None or update.term != leader.term:
        return leader.history
    if (old := history.position) is not None and (new.timeline, new.offset) <= (old.timeline, old.offset):
        return leader.history
    return replace(
        history,
        awaited=(),
        position=new,
        allotted=max(history.allotted, new.timeline),
        started=max(history.started, new.timeline),
    )


def force_primary(config: Config, update: ForcePrimary) -> Result:
    """Force the promotion of a replica that may lack commits.

    This is allowed only while there is no primary, because two primaries would diverge (split brain).
    """
    resource = find_resource(config, update.resource)
    if isinstance(resource, Report):
        return resource
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    if uses_scores(config, resource):
        return force_promotion(config, resource, node)
    awaits_first_set = config.level >= 5 and resource.term > 0 and not replicas_of(config, resource)
    if not resource.in_step and not awaits_first_set and not _compares_copies(config, resource):
        return bad_argument(
            "Resource {resource!r} has never had a primary, so any node may become one.",
            resource=resource.name,
        )
    group = config.groups[resource.group]
    leader = group.owned
    if leader is not None and not _is_idle(config, resource, node.id):
        return bad_argument(
            "{resource!r} is on {node}. Move the group to change the primary, or take it offline first to force one.",
            resource=resource.name,
            node=config.node_name(leader),
        )
    if leader not in (None, node.id):
        because = ForcedToPrimary(node=node.name)
        config = with_groups(config, [with_pending_move(group, node.id, MoveCause.ADMIN, because)])
    resource = replace(resource, history=without_waiting(resource.history))
    # An in-sync node that has not been tried yet loses no commits unless its data was reverted, so its position is
    # still checked.
    if resource.history is not None and (leader is not None or node.id not in resource.in_step):
        resource = replace(resource, history=replace(resource.history, position=None))
    if _compares_copies(config, resource):
        resource = replace(resource, history=WalHistory(forced=True))
    else:
        resource = replace(resource, history=replace(resource.history or WalHistory(), forced=True))
    message = PromotionForced(node=node.name, resource=resource.name)
    return Accepted(
        config=with_resources(config, [replace(resource, in_step=(node.id,), term=resource.term + 1)]),
        records=event_records(
            "copies.forced",
            message,
            kind="resource",
            subject=resource.name,
            because=BY_ADMINISTRATOR,
            severity=Severity.WARNING,
            node=node.name,
        ),
    )


def _compares_copies(config: Config, resource: Resource) -> bool:
    return has_capability(config, resource, Capability.COMPARES_COPIES)


def _is_idle(config: Config, resource: Resource, forced: NodeId) -> bool:
    """Return whether the group's owner is not a primary and is not about to become one instead of ``forced``."""
    group = config.groups[resource.group]
    if group.owned == forced:
        return resource.state is not ResourceState.ONLINE
    wanted = group.persistent_state and resource.persistent_state
    return not wanted and resource.state in (ResourceState.OFFLINE, ResourceState.FAILED)


def _names(config: Config, nodes: Iterable[NodeId]) -> tuple[str, ...]:
    return tuple(map(config.node_name, nodes))
