"""For each way of keeping data: the nodes that have them, and what the failure of some nodes would lose.

A loss is ``NOTHING`` only if the configuration shows that another node has every acknowledged write.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Set
from dataclasses import dataclass
from typing import Final

from clussvc.diagnostics.rules.databases.replication import Replica, Replication
from clussvc.groups.readiness import unready_nodes
from clussvc.groups.switchover import running_reports
from clussvc.model.config import Config
from clussvc.model.facts.replicas.statuses import FileCopy, IsPrimary
from clussvc.model.ids import NodeId
from clussvc.model.objects.resources import Checkpoint, Resource
from clussvc.model.resources.data.locations import DataLoss
from clussvc.model.service_log.lines import format_time
from clussvc.model.states import ResourceState
from clussvc.model.user_input import units
from clussvc.state.instances import possible_owners
from clussvc.state.paths.local_data import writing_node
from clussvc.state.resources.data_risks import durability_risks, move_risks

_NO_SYNCED_WRITE: Final = "a crash would lose no synced write"


@dataclass(frozen=True, slots=True)
class Copies:
    """The nodes that have some data, and the loss with its explanation."""

    nodes: Collection[NodeId]
    loss: DataLoss
    effect: str


def unknown(nodes: Collection[NodeId], reason: str) -> Copies:
    """Return copies whose loss the cluster cannot tell."""
    return Copies(nodes, DataLoss.UNKNOWN, f"the loss in a crash is unknown, because {reason.rstrip('.')}")


def last_owner(config: Config, resource: Resource) -> list[NodeId]:
    """Return the node that owns the resource or did so last, if it is still a member."""
    owner = config.groups[resource.group].owner
    return [owner] if owner is not None and owner in config.nodes else []


def _only_copy(nodes: Collection[NodeId], reason: str) -> Copies:
    effect = f"after a crash the group would wait for its node, and a lost disk would lose data, because {reason}"
    return Copies(nodes, DataLoss.NO_OTHER_COPY, effect.rstrip("."))


def _survives(nodes: Collection[NodeId], failed: Set[NodeId], needed: int = 1) -> bool:
    """Return whether enough of the nodes remain. While a group has no owner, any one of them may be the next."""
    remaining = len(set(nodes) - failed) if failed else len(nodes) - 1
    return remaining >= needed


def of_shared_disk(config: Config, disk: Resource, failed: Set[NodeId]) -> Copies:
    """Judge a disk that several nodes are attached to."""
    unready = unready_nodes(config, [disk])
    nodes = [node for node in possible_owners(config, disk) if node not in unready]
    if not _survives(nodes, failed):
        return _only_copy(nodes, "no other node can mount it")
    return Copies(nodes, DataLoss.NOTHING, _NO_SYNCED_WRITE)


def of_replicas(config: Config, service: Replication, failed: Set[NodeId], *, is_disk: bool) -> Copies:
    """Judge a database, a mirrored disk, or any other service with a primary."""
    primary = service.primary
    if service.sync_replicas is None:
        running = [replica.node.id for replica in service.replicas if replica.role]
        if service.is_standby_cluster:
            return unknown(running, "it follows an external primary")
        return unknown(running, "no replica is recorded as in sync")
    current = _current_replicas(config, service)
    nodes = [replica.node.id for replica in current]
    read_quorum = primary.history.read_quorum if primary.history is not None else 1
    if not _survives(nodes, failed, read_quorum):
        too_few = "too few other nodes are" if _survives(nodes, failed) else "no other node is"
        return _only_copy(nodes, f"{too_few} in sync")
    if _is_asynchronous(service):
        lag = _describe_lag(replica for replica in current if replica.node.id not in failed)
        return Copies(nodes, DataLoss.LATEST_WRITES, f"a crash would lose the latest commits (asynchronous{lag})")
    for resource in filter(None, (replica.resource for replica in service.replicas)):
        for warning in durability_risks(resource):
            return unknown(nodes, f"{resource.name} warns: {warning}")
    return Copies(nodes, DataLoss.NOTHING, _NO_SYNCED_WRITE if is_disk else "a crash would lose no commit")


def _current_replicas(config: Config, service: Replication) -> list[Replica]:
    """Return the replicas that are in sync and could take over, with that of the primary."""
    is_stopped = service.primary.state is ResourceState.OFFLINE
    unproven = {node for node, report in running_reports(config, service.primary).items() if report.unproven}
    return [
        replica
        for replica in service.replicas
        if replica.in_sync and replica.node.up and (replica.role or is_stopped)
        if replica.candidate is not False and not replica.exclusion and replica.node.id not in unproven
    ]


def _is_asynchronous(service: Replication) -> bool:
    """Return whether that mode is configured, or is still in effect by the primary's last report."""
    reports = (IsPrimary.within(replica.status) for replica in service.replicas)
    return service.durability.asynchronous or any(report is not None and report.asynchronous for report in reports)


def _describe_lag(replicas: Iterable[Replica]) -> str:
    lag_bytes = min((replica.lag_bytes for replica in replicas if replica.lag_bytes is not None), default=0)
    return f", last reported lag {units.rounded(lag_bytes, 'B')}" if lag_bytes else ""


def of_synced_folder(config: Config, folder: Resource, failed: Set[NodeId]) -> Copies:
    """Judge a directory that its owner copies to the other nodes from time to time."""
    nodes = [node for node in folder.in_step if node in config.nodes and config.nodes[node].up]
    if not _survives(nodes, failed):
        return _only_copy(nodes, "no other node has its last copy")
    others = {config.node_name(node) for node in nodes if node not in failed}
    ages = (FileCopy.within(status.words) for status in folder.standings if status.node in others)
    copied_ms = min((age.copied_ms for age in ages if age is not None), default=0)
    since = f"the copy of {format_time(copied_ms)}" if copied_ms else "the last copy"
    return Copies(nodes, DataLoss.LATEST_WRITES, f"a crash would lose the changes since {since}")


def of_local_files(config: Config, program: Resource, *, is_accepted: bool) -> Copies:
    """Judge files that nothing copies."""
    writer = config.node_named(writing_node(program))
    nodes = [] if writer is None else [writer.id]
    effect = "after a crash or a move the group would run without them"
    if is_accepted:
        return Copies(nodes, DataLoss.ACCEPTED, f"{effect}, which LocalDirectories accepts")
    return Copies(nodes, DataLoss.EVERYTHING, effect)


def of_checkpoint(config: Config, checkpoint: Checkpoint, failed: Set[NodeId]) -> Copies:
    """Judge files that are saved in the cluster's configuration."""
    resource = config.resources[checkpoint.resource]
    own = last_owner(config, resource)
    if checkpoint.id in move_risks(config, resource):
        return _only_copy(own, "its latest changes could not be saved")
    if not checkpoint.content:
        return unknown(own, "it has not been saved yet")
    nodes = [node.id for node in config.nodes.values() if node.up]
    if not _survives(nodes, failed):
        return _only_copy(nodes, "no other node is up")
    return Copies(nodes, DataLoss.LATEST_WRITES, "a crash would lose the changes of about the last second")
