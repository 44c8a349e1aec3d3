"""The steps of a simulation, made from the events that it causes."""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.facts.changes.objects import MaintenanceSet
from clussvc.model.facts.fact import Fact
from clussvc.model.facts.groups.events import FailoverDenied, GroupEvent, GroupMoved, GroupPlaced, GroupStopping
from clussvc.model.facts.groups.simulation import (
    GroupWouldBePlaced,
    GroupWouldMove,
    GroupWouldStay,
    GroupWouldStop,
    MaintenanceWouldChange,
    NodeWouldBePaused,
    NodeWouldBeResumed,
    NodeWouldGoDown,
    NodeWouldJoin,
    QuorumWouldChange,
    WitnessCredentialWouldChange,
    WitnessWouldChange,
)
from clussvc.model.records import Record
from clussvc.model.voting.witness_url import is_store_url


def step_of(record: Record, before: Config, after: Config) -> Fact | None:
    """Return the step for an event of the update that led to ``after``, or None if the event is intermediate."""
    event = record.message
    if isinstance(event, GroupEvent):
        return _group_step(record, event)
    if isinstance(event, MaintenanceSet):
        return MaintenanceWouldChange(kind=event.kind, object=event.object, until_ms=event.until_ms)
    match record.name:
        case "node.down":
            return NodeWouldGoDown(node=record.object, because=record.because)
        case "node.up":
            return NodeWouldJoin(node=record.object)
        case "node.paused":
            is_drained = any(node.drained for node in after.nodes.values() if node.name == record.object)
            return NodeWouldBePaused(node=record.object, keeps_groups=not is_drained)
        case "node.resumed":
            return NodeWouldBeResumed(node=record.object)
        case "cluster.quorum":
            quorum = after.quorum
            is_same = (quorum.kind, quorum.device) == (before.quorum.kind, before.quorum.device)
            device = quorum.device if quorum.on_disk else ""
            return QuorumWouldChange(cluster=after.name, kind=quorum.kind.value, device=device, is_same_kind=is_same)
        case "cluster.witness" if after.voters_version == before.voters_version:
            return WitnessCredentialWouldChange(witness=after.witness.path)
        case "cluster.witness":
            path = after.witness.path
            return WitnessWouldChange(cluster=after.name, witness=path, is_file_share=not is_store_url(path))
    return None


def _group_step(record: Record, event: GroupEvent) -> Fact | None:
    """Unlike the event, the step has the details of the reason."""
    group = event.group
    parent = event.instance_of
    if isinstance(event, GroupMoved):
        return GroupWouldMove(
            group=group, instance_of=parent, source=event.source, target=event.target, because=record.because
        )
    if isinstance(event, GroupPlaced) and not event.stays:
        return GroupWouldBePlaced(group=group, instance_of=parent, node=event.node, because=record.because)
    if isinstance(event, GroupPlaced | FailoverDenied):
        return GroupWouldStay(group=group, instance_of=parent, node=event.node, because=event.because)
    if isinstance(event, GroupStopping):
        return GroupWouldStop(group=group, instance_of=parent, node=event.node, because=event.because)
    return None
