"""When the replicas of a service must be compared, and who takes part.

:mod:`clussvc.state.replication.comparison` has the comparison itself.
"""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.clone_state import member_attribute, primary_attribute
from clussvc.model.resources.node_attributes import attributes_of
from clussvc.model.resources.switchover import DataReport, ReplicaReport, decode_record
from clussvc.model.resources.traits import Capability
from clussvc.model.states import ResourceState
from clussvc.state.apply.replicas.forced_promotion import uses_scores
from clussvc.state.instances import possible_nodes, replicas_of
from clussvc.state.replication.comparison import Comparison, compare
from clussvc.state.replication.sync_set import keeps_sync_set
from clussvc.state.resources.known_types import has_capability


def needs_comparison(config: Config, primary: Resource) -> bool:
    """Return whether no record shows which replica has the newest data.

    OCF agents and DRBD compare their data themselves. A standby cluster promotes nothing, and replicas without
    positions cannot be compared.
    """
    if primary.in_step or (primary.term and not keeps_sync_set(config, primary)):
        return False
    replicas = replicas_of(config, primary)
    if not replicas or replicas[0].private.get("Standby") == 1 or uses_scores(config, primary):
        return False
    if has_capability(config, primary, Capability.COMPARES_COPIES):
        return False
    return not any(_lacks_positions(config, primary, replica) for replica in replicas)


def _lacks_positions(config: Config, primary: Resource, replica: Resource) -> bool:
    owner = config.groups[replica.group].owned
    if owner is None or replica.state is not ResourceState.ONLINE:
        return False
    report = _replica_report(primary, config.nodes[owner])
    return report is not None and not report.starting and not report.has_positions


def _replica_report(primary: Resource, node: Node) -> ReplicaReport | None:
    return decode_record(attributes_of(node, transient=True).get(member_attribute(primary.id), ""), ReplicaReport)


def data_report(primary: Resource, node: Node) -> DataReport | None:
    """Return what the replica on a node has last reported about its data."""
    return decode_record(attributes_of(node, transient=True).get(primary_attribute(primary.id), ""), DataReport)


def comparison_of(config: Config, primary: Resource) -> Comparison | None:
    """Return the state of the comparison, or None if none is needed."""
    if not needs_comparison(config, primary):
        return None
    replicas = replicas_of(config, primary)
    parent = config.groups[replicas[0].group].instance_of
    assert parent is not None
    by_node = {config.groups[replica.group].owned: replica for replica in replicas}
    nodes = [config.nodes[key] for key in possible_nodes(config, parent)]
    reports, absent, unused = {}, {}, []
    for node in nodes:
        report, replica = data_report(primary, node), by_node.get(node.id)
        if report is not None and _is_current(report, replica):
            reports[node.name] = report
        elif not node.vacant:
            absent[node.name] = _absence(primary, node, replica)
            if replica is None and None not in by_node:
                unused.append(node.name)
    if all(report.is_empty for report in reports.values()):
        # MaxInstances leaves these nodes without a replica, so they would keep every new service from starting.
        absent = {name: cause for name, cause in absent.items() if name not in unused}
    is_stalled = any(_cannot_report(primary, node, by_node.get(node.id)) for node in nodes if node.name in absent)
    return replace(compare(reports, absent), is_stalled=is_stalled or any(name in absent for name in unused))


def _cannot_report(primary: Resource, node: Node, replica: Resource | None) -> bool:
    if replica is None:
        return not node.up or node.paused
    is_stopped = not replica.persistent_state or replica.state is ResourceState.FAILED
    return not node.up or is_stopped or _runs_earlier_release(primary, node, replica)


def _runs_earlier_release(primary: Resource, node: Node, replica: Resource) -> bool:
    """Return whether a running replica's monitor is of release 0.5.0. A later monitor sends its DataReport first."""
    if data_report(primary, node) is not None:
        return False
    return replica.state is ResourceState.ONLINE and _replica_report(primary, node) is not None


def _is_current(report: DataReport, replica: Resource | None) -> bool:
    """Return whether a report still holds. An empty replica waits in its start, or has failed there."""
    is_online = replica is not None and replica.state is ResourceState.ONLINE
    if report.is_empty:
        return not is_online and (replica is None or replica.persistent_state)
    return is_online


def _absence(primary: Resource, node: Node, replica: Resource | None) -> str:
    if not node.up:
        return f"{node.name} is down"
    if replica is None:
        return f"{node.name} is paused" if node.paused else f"{node.name} runs no replica"
    if _runs_earlier_release(primary, node, replica):
        return f"the replica on {node.name} runs under release 0.5.0, and reports only after an upgrade and a restart"
    if replica.state is ResourceState.ONLINE:
        return f"the replica on {node.name} has not reported yet"
    if replica.state is ResourceState.ONLINE_PENDING and data_report(primary, node) is None:
        return f"the replica on {node.name} is starting; if it is empty, it reports only from release 0.6.0 on"
    return f"the replica on {node.name} {replica.state.phrase}"
