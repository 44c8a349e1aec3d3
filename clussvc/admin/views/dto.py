"""Data transfer objects: the JSON-compatible mappings that the API returns.

There is one function per kind of object. It builds a mapping with stable keys from the configuration and the node's
live view. Reports and errors keep their code, status, severity and force code.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Final

from clussvc.api.requests import Plain, encoded, plain
from clussvc.api.support.row_facts import with_row_facts
from clussvc.diagnostics.observed import node_state
from clussvc.diagnostics.rules.link_problems import is_excluded
from clussvc.diagnostics.rules.two_nodes import tie_warnings
from clussvc.diagnostics.status.inactive import describe_inactive_node
from clussvc.diagnostics.status.suspended import SUSPENDED, SUSPENDED_NUMBER
from clussvc.groups.reporting.status import GroupSummary, detail_of, single_group_summary
from clussvc.groups.switchover import last_reports, open_comparison
from clussvc.model.aliases import aliases_of
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.facts.changes.audit import Signed, undone_change, unsigned
from clussvc.model.facts.texts import facts_of
from clussvc.model.ids import NodeId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.maintenance_mode import describe_all_maintenance
from clussvc.model.properties.common import PropertyDef
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.model.records import HistoryEntry
from clussvc.model.reports import Report
from clussvc.model.resources.resource_type import PropertyInfo, TypeDeclaration
from clussvc.model.resources.traits import DISK_KIND
from clussvc.model.security.secrets import masked_text
from clussvc.model.settings import base_timing, disk_timing
from clussvc.model.sites import displayed_site
from clussvc.model.states import NodePhase
from clussvc.model.view import LiveView
from clussvc.model.win32 import Win32
from clussvc.quorum.membership.links.description import find_cuts
from clussvc.state.nodes.fence_levels import verified_levels
from clussvc.state.object_values import alternatives_of
from clussvc.state.paths.implied import (
    implied_reasons,
)
from clussvc.state.resources.data_risks import durability_risks
from clussvc.state.resources.known_types import find_type
from clussvc.state.secret_values import shown_quorum_path

if TYPE_CHECKING:
    from clussvc.api.results.cluster import ClusterRow, QuorumStatus
    from clussvc.api.results.history import EventRow
    from clussvc.api.results.objects import (
        DeclaredProperty,
        GroupRow,
        NodeRow,
        PropertyRow,
        ResourceRow,
        TypeRow,
    )


def error_of(error: ClusterError) -> Plain:
    """Convert an external failure: status 1 (the function failed) with the error's own code."""
    report = Report(code=error.code, status=Win32.INVALID_FUNCTION, message=error.message)
    return {**report.to_plain(), "retryable": error.retryable, "remote": error.remote}


def notes_of(view: LiveView, config: Config) -> list[str]:
    """Return the notes that accompany the answer to every query.

    An active member with quorum lists what is in maintenance mode. Any other node reports its own state, and without
    quorum warns that the answer may be stale.
    """
    if view.phase is NodePhase.MEMBER and view.holds_quorum:
        return describe_all_maintenance(config)[:10]
    if view.read_only_switch:
        return [f"Node {config.node_name(view.node)} is read-only: {view.note}. This output may be out of date."]
    return [describe_inactive_node(config, view) + ("" if view.holds_quorum else " This output may be out of date.")]


def cluster_of(config: Config, view: LiveView) -> ClusterRow:
    """Describe the cluster as this node sees it."""
    row: ClusterRow = {
        "name": config.name,
        "id": config.cluster,
        "description": config.description,
        "timing_profile": config.timing.setting,
        "lease_ms": config.timing.lease_ms,
        "down_after_ms": config.timing.down_after_ms(),
        "tolerated_pause_ms": config.timing.waits.pause_ms,
        "lease_because": config.lease_because,
        "node": config.node_name(view.node),
        "phase": view.phase.value,
        "note": masked_text(view.note),
        "failed_links": [
            f"{cut.cause(config.nodes)}. {cut.remedy(config.nodes)}" for cut in find_cuts(config.nodes, view.links)
        ],
        "holds_quorum": view.holds_quorum,
        "quorum_lease_ms": view.quorum_lease_ms,
        "votes_held": view.votes_held,
        "votes_needed": view.votes_needed,
        "coordinator": config.node_name(view.coordinator) if view.coordinator is not None else None,
        "index": view.index,
        "nodes": len(config.nodes),
        "groups": sum(group.instance_of is None for group in config.groups.values()),
        "resources": sum(resource.instance_of is None for resource in config.resources.values()),
    }
    return with_row_facts(row)


_QUORUM_TYPES: Final = {
    QuorumKind.MAJORITY: "Majority Node Set",
    QuorumKind.DISK: DISK_KIND,
    QuorumKind.LOCAL: "Local Quorum",
}
"""The MSCS resource type for each kind of quorum."""


def _quorum_type(quorum: Quorum) -> str:
    """Return the resource type of the quorum. A quorum disk may have a third-party type: ``TYPE://ARGUMENT``."""
    scheme, found, _ = quorum.device.partition("://")
    if quorum.on_disk and found and scheme.casefold() != "iscsi":
        return scheme
    return _QUORUM_TYPES[quorum.kind]


def _fencing_state(config: Config) -> str:
    """Return the state of fencing as the tie-breaker; empty if it is turned off."""
    if not config.fencing_tie_breaker:
        return ""
    if not config.fencing_breaks_ties or not (config.has_arbiter or config.witness_open):
        return "not in use"
    if lacking := [node.name for node in config.nodes.values() if not verified_levels(config, node.id)]:
        return f"lacks a usable fence device for {' and '.join(lacking)}"
    return "breaks a tie" if config.witness_open else "waits until both nodes are up and have a vote"


def quorum_of(config: Config, view: LiveView, seen_by: dict[str, str | None]) -> QuorumStatus:
    """Describe the quorum configuration and the current votes."""
    quorum = config.quorum
    row: QuorumStatus = {
        "type": _quorum_type(quorum),
        "device": shown_quorum_path(config),
        "max_log_kb": quorum.max_log_kb,
        "reservations": quorum.reservations,
        "hold_ms": disk_timing(base_timing(config.timing.profile), quorum.hold_ms).hold_ms if quorum.on_disk else 0,
        "hold_is_set": bool(quorum.hold_ms),
        "generation": quorum.generation,
        "voters": [config.node_name(node) for node in sorted(config.voters)],
        "voters_version": config.voters_version,
        "without_vote": [node.name for node in config.nodes.values() if not node.voter],
        "dynamic_votes": config.dynamic_votes,
        "witness": config.witness.path,
        "witness_open": config.witness_open and config.witness.configured,
        "fencing_tie_breaker": _fencing_state(config),
        "warnings": [view.tie] if view.tie else tie_warnings(config),
        "witness_tie": view.witness_tie.value if view.witness_tie else "",
        "witness_trouble": view.witness_problem,
        "read_only_switch": view.read_only_switch,
        "asked_node": config.node_name(view.node),
        "votes_needed": view.votes_needed,
        "votes_held": view.votes_held,
        "holds_quorum": view.holds_quorum,
        "coordinator": config.node_name(view.coordinator) if view.coordinator is not None else None,
        "seen_by": seen_by,
    }
    return with_row_facts(row)


def node_of(config: Config, node: Node, view: LiveView) -> NodeRow:
    """Describe a node."""
    peer, state = view.peers.get(node.id), node_state(node, view)
    row: NodeRow = {
        "name": node.name,
        "id": node.id,
        "state": state.value,
        "state_number": state.number,
        "voter": node.voter,
        "weight": node.weight,
        "site": displayed_site(config, node),
        "stopping": node.stopping,
        "drained": len(node.drained) if node.paused else 0,
        "incarnation": node.incarnation,
        "down_because": node.down_because,
        "addresses": list(node.addresses),
        "port": node.port,
        "admin_port": node.admin_port,
        "silent_ms": 0 if node.id == view.node else (peer.silent_ms if peer else None),
    }
    return with_row_facts(row)


def node_problems(config: Config, node: Node, view: LiveView) -> list[str]:
    """Return what keeps a node from acting or being reached, as the answering node sees it."""
    peer = view.peers.get(node.id)
    problems = [peer.problem] if peer is not None and peer.problem else []
    if is_excluded(node, view):
        problems.append(f"{node.name} is running, but is excluded until its links work")
    cuts = [cut for cut in find_cuts(config.nodes, view.links) if node.id in cut.suspects]
    return [*problems, *(f"A link of {node.name} has failed: {cut.cause(config.nodes)}" for cut in cuts)]


def group_of(
    config: Config, group: Group, resources: Iterable[Resource], status: GroupSummary | None = None
) -> GroupRow:
    """Describe a group with its derived state. For a parallel group, ``status`` is the summary of its instances."""
    held = tuple(resources)
    status = status or single_group_summary(config, group, held)
    warnings = [text for resource in status.resources for text in resource.warning_messages]
    move = group.move
    row: GroupRow = {
        "name": group.name,
        "id": group.id,
        "state": status.state.value,
        "state_number": status.state.number,
        "node": status.node,
        "node_id": group.owned,
        "epoch": group.epoch,
        "persistent": group.persistent_state,
        "moving": status.moving,
        "moving_to": config.node_name(move.to) if move and move.to is not None else None,
        "halted": status.halted,
        "because": status.because,
        "wanted": status.wanted,
        "online": status.online,
        "failed": [resource.name for resource in status.failed],
        "pending": len(status.pending),
        "resources": len(held),
        "type": group.group_type,
        "instance_of": config.groups[group.instance_of].name if group.instance_of is not None else None,
        "instances": [],
    }
    if warnings:
        row["warnings"] = warnings
    return with_row_facts(row)


def resource_of(config: Config, resource: Resource, view: LiveView) -> ResourceRow:
    """Describe a resource with the state that its owner reported."""
    group = config.groups[resource.group]
    local = view.resources.get(resource.id)
    suspended = group.id in view.suspended and resource.id in view.suspended[group.id].resources
    row: ResourceRow = {
        "name": resource.name,
        "id": resource.id,
        "group": group.name,
        "node": config.node_name(view.node if suspended else group.owned),
        "type": resource.type,
        "state": SUSPENDED if suspended else resource.state.value,
        "state_number": SUSPENDED_NUMBER if suspended else resource.state.number,
        "detail": detail_of(resource, view),
        "persistent": resource.persistent_state,
        "separate_monitor": resource.separate_monitor,
        "maintenance": resource.maintenance,
        "restarts_in_period": local.restarts_in_period if local else None,
        "instance_of": config.resources[resource.instance_of].name if resource.instance_of is not None else None,
        "instances": [],
        "moving": group.move is not None or group.failover is not None or group.released,
    }
    if resource.alternatives:
        row["alternatives"] = alternatives_of(config, resource)
    implied = implied_reasons(config, resource)
    if implied:
        row["implied_dependencies"] = implied
    if not resource.enabled:
        row["disabled"] = True
    if resource.active_warnings:
        row["warnings"] = list(resource.active_warnings)
        if unsafe := durability_risks(resource):
            row["durability_exceptions"] = unsafe
    if resource.restart_pending:
        row["restart_pending"] = resource.restart_pending
    if resource.reload_failure:
        row["reload_failure"] = resource.reload_failure.summary
    _add_replication(row, config, resource)
    return with_row_facts(row)


def _add_replication(row: ResourceRow, config: Config, resource: Resource) -> None:
    history = resource.history
    if resource.in_step:
        row["in_step"] = names_of(config, resource.in_step)
        unproven = tuple(node for node, report in last_reports(config, resource).items() if report.unproven)
        if unproven:
            row["unproven"] = names_of(config, unproven)
    if resource.term and not leads(config, resource):
        row["copies_files"] = True
    if resource.standings:
        row["copies"] = [*map(encoded, resource.standings)]
    if history and history.position:
        row["position"] = encoded(history.position)
    if history and history.read_quorum > 1:
        row["read_quorum"] = history.read_quorum
    if history and history.awaited:
        row["awaited"] = list(history.awaited)
    if (comparison := open_comparison(config, resource)) is not None:
        row["newest"] = list(comparison.newest)
        if comparison.awaited:
            row["awaited"] = list(comparison.awaited)


def leads(config: Config, resource: Resource) -> bool:
    """Return whether the resource is the primary of replicas."""
    info = find_type(config, resource.type)
    return info is not None and bool(info.leads)


def type_of(info: TypeDeclaration) -> TypeRow:
    """Describe a resource type."""
    row: TypeRow = {
        "name": info.name,
        "description": info.description,
        "class": info.resource_class,
        "looks_alive_interval_ms": info.looks_alive_interval_ms,
        "is_alive_interval_ms": info.is_alive_interval_ms,
        "required_dependencies": list(info.required_dependencies),
        "extensible": info.extensible,
        "quorum_capable": info.quorum_capable,
        "version": info.version,
        "package": info.package,
        "private": [private_info_of(info, known) for known in info.private],
    }
    if aliases := aliases_of(info.name):
        row["aliases"] = list(aliases)
    return row


def private_info_of(info: TypeDeclaration, known: PropertyInfo) -> DeclaredProperty:
    """Describe the declaration of a private property."""
    return {
        "name": known.name,
        "kind": known.kind,
        "required": known.required,
        "default": plain(known.default),
        "secret": known.secret,
        "minimum": known.minimum,
        "maximum": known.maximum,
        "doc": known.doc,
        "unit": info.unit_of(known),
        "words": dict(known.words),
        "label": known.label,
        "state": info.state_of(known.name),
    }


def property_of(definition: PropertyDef, value: PropertyValue) -> PropertyRow:
    """Return one row of a listing of common properties."""
    return {
        "name": definition.name,
        "kind": definition.kind,
        "read_only": definition.read_only,
        "value": plain(value),
    }


def event_of(entry: HistoryEntry) -> EventRow:
    """Describe an event with its cursor."""
    record = entry.record
    row: EventRow = {
        "cursor": entry.cursor,
        "at_ms": entry.at_ms,
        "event_id": record.event_id,
        "severity": record.severity.value,
        "name": record.name,
        "kind": record.kind,
        "object": record.object,
        "node": record.node,
        "message": record.message,
        "because": record.because,
        "who": record.author.who,
        "place": record.author.place,
        "reason": record.author.why,
        "changes": [*map(encoded, record.changes)],
        "undoes": undone_change(record),
    }
    facts = facts_of({"message": unsigned(record.message), "because": record.because})
    if isinstance(record.message, Signed):
        signature = {name: value for name, value in record.message.fields.items() if name != "event"}
        facts["signature"] = {"code": Signed.code, "fields": signature}
    if facts:
        row["facts"] = facts
    return row


def names_of(config: Config, nodes: Iterable[NodeId]) -> list[str]:
    """Return the names of the nodes, in the given order."""
    return [config.node_name(node) for node in nodes]


def admin_addresses(config: Config) -> list[str]:
    """Return HOST:PORT of every node that accepts remote administration."""
    nodes = config.nodes.values()
    return [f"{node.addresses[0]}:{node.admin_port}" for node in nodes if node.admin_port and node.addresses]
