"""Full data directories in the core (docs/decisions/partial-faults.md).

A node that cannot write normally leaves its groups to the others. In a *space shortage* too few others can write, so it
keeps working on its reserved space, and that space is kept for failovers.
"""

from __future__ import annotations

from collections.abc import Set

from clussvc.core.context import NodeContext
from clussvc.core.events import CommandArrived
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.messages import Message
from clussvc.model.quorum import slowest_silence_ms
from clussvc.model.records import NOBODY
from clussvc.model.reports import Report
from clussvc.model.states import HealthFault
from clussvc.model.user_input.phrases import joined
from clussvc.model.view import DisksView
from clussvc.model.win32 import Win32
from clussvc.state import updates
from clussvc.state.nodes.majority import is_majority

_OPERATIONS = (
    *(updates.MoveGroup, updates.OnlineGroup, updates.OfflineGroup, updates.ClearFailures),
    *(updates.OnlineResource, updates.OfflineResource, updates.RestartResources, updates.SetMaintenanceMode),
    *(updates.PauseNode, updates.ResumeNode, updates.StopNode, updates.ClearQuarantine),
    *(updates.ConfirmNodeDown, updates.NodeFenced, updates.RecordFencing),
    *(updates.SaveOperation, updates.CancelOperation, updates.WithholdGroups, updates.ExpectValue),
)
"""The small updates that an administrator needs in an incident. They may use the reserved space."""


def disk_faults(context: NodeContext, own: HealthFault) -> dict[NodeId, HealthFault]:
    """Return the disk fault that each node has last reported, if any. ``own`` is this node's fault."""
    faults = {context.node: own}
    for peer in context.table.peers:
        if (heartbeat := context.table.last(peer)) is not None:
            faults[peer] = heartbeat.fault
    return {node: fault for node, fault in faults.items() if fault.is_disk_fault}


def space_shortage(context: NodeContext, own: HealthFault) -> frozenset[NodeId]:
    """Return the reachable nodes that cannot write if the cluster cannot do without them, and otherwise none."""
    config, faults = context.config, disk_faults(context, own)
    if config is None or not faults:
        return frozenset()
    heard = {peer for peer in context.table.peers if _is_heard(context, config, peer)} | {context.node}
    enough = are_enough_writers(config, heard - faults.keys(), context.coordinator)
    return frozenset(() if enough else (node for node in heard if faults.get(node, HealthFault.NONE).is_write_failure))


def _is_heard(context: NodeContext, config: Config, peer: NodeId) -> bool:
    heartbeat = context.table.last(peer)
    silent_ms = context.table.silent_ms(peer, context.now_ms)
    if heartbeat is None or silent_ms is None:
        return False
    if heartbeat.voters_version < config.timing_version:
        # The peer may still send at the interval of a slower profile.
        return silent_ms <= slowest_silence_ms(config.quorum, config.longest_lease_ms)
    return silent_ms <= context.timing.lease_ms


def are_enough_writers(config: Config, writable: Set[NodeId], coordinator: NodeId | None) -> bool:
    """Return whether the cluster can continue if only these nodes can write."""
    if config.quorum.on_disk:
        return coordinator in writable
    if config.witness.configured or config.fencing_breaks_ties:
        return 2 * len(writable & config.voters) >= len(config.voters)
    return is_majority(writable, config.voters)


def disks_view(context: NodeContext, own: HealthFault, own_error: str) -> DisksView:
    """Return what the status shows about the data directories."""
    return DisksView(
        faults=disk_faults(context, own),
        own_error=own_error,
        shortage=space_shortage(context, own),
        slow_ms=context.leader.slow_disks,
    )


def refusal_for_space(context: NodeContext, own: HealthFault, command: CommandArrived) -> Report | None:
    """Refuse an administrator's change of the configuration during a space shortage."""
    config, faults = context.config, disk_faults(context, own)
    full = [node for node in space_shortage(context, own) if faults[node] is HealthFault.UNWRITABLE]
    if config is None or not full or config.quorum.on_disk:
        return None
    # Without a leader the reserve is probably used up, and nothing could be committed.
    if context.coordinator is not None and (command.author == NOBODY or _is_operation(command.update)):
        return None
    names = joined([config.node_name(node) for node in sorted(full)])
    message = Message(
        "The data directory is full or read-only on {names}. Nothing was changed. Free disk space and try again.",
        names=names,
    )
    return Report(code="disk-full", status=Win32.DISK_FULL, message=message)


def _is_operation(update: updates.Update) -> bool:
    if isinstance(update, updates.Batch):
        return all(map(_is_operation, update.updates))
    return isinstance(update, _OPERATIONS)
