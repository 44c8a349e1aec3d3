"""Handlers for fence devices (STONITH). Only a node can check that an agent exists and accepts its parameters."""

from __future__ import annotations

import re
from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.changes.objects import FenceDevicePropertiesSet
from clussvc.model.facts.nodes.fencing import (
    FenceDeviceCreated,
    FenceDeviceDeleted,
    FencingCancelled,
    NodeWasFenced,
    NoFenceDevice,
    RunsNoResources,
    SelfFencingSet,
    SwitchedOff,
    SwitchedOn,
    SwitchOffFailed,
    SwitchOffRequested,
    SwitchOnFailed,
)
from clussvc.model.ids import FenceDeviceId, NodeId
from clussvc.model.messages import Message
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.objects.nodes import Node
from clussvc.model.properties.changes import common_changes, private_changes
from clussvc.model.reports import Report, Severity, bad_property, fence_device_not_found, limit_reached, object_exists
from clussvc.model.settings import FENCE_DEVICES_MAX
from clussvc.state.checks.names import check_new_name
from clussvc.state.nodes.fence_levels import fence_levels
from clussvc.state.resources.unprotected_disks import groups_awaiting_fence
from clussvc.state.result import Accepted, Result, event_records, find_node, with_groups, with_node
from clussvc.state.updates import (
    CancelFencing,
    CreateFenceDevice,
    DeleteFenceDevice,
    RecordFencing,
    ReportSelfFencing,
    ReportUnfencing,
    SetFenceDeviceProperties,
    SetSelfFencing,
)

_AGENT = re.compile(r"(/[A-Za-z0-9_.+-]+)*/?[A-Za-z0-9_.+-]+", re.ASCII)
_AGENT_LENGTH_MAX = 255
RESERVED = ("action",)
"""Agent parameters that the cluster sets itself."""


def create_fence_device(config: Config, update: CreateFenceDevice) -> Result:
    """Create a fence device for a member node."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    if update.device in config.fence_devices:
        return object_exists("fence device", update.name)
    bad = check_new_name(config, "fence device", update.name)
    if bad is not None:
        return bad
    if len(config.fence_devices) >= FENCE_DEVICES_MAX:
        return limit_reached("fence devices", FENCE_DEVICES_MAX)
    if len(update.agent) > _AGENT_LENGTH_MAX or not _AGENT.fullmatch(update.agent):
        reason = Message("{agent!r} is neither a program name nor an absolute path", agent=update.agent[:80])
        return bad_property(f"fence device {update.name!r}", "Agent", reason)
    blank = FenceDevice(id=update.device, name=update.name, node=node.id, agent=update.agent)
    device = _changed(blank, update, level=config.level)
    if isinstance(device, Report):
        return device
    message = FenceDeviceCreated(device=device.name, agent=device.agent, node=node.name)
    return Accepted(
        config=_with_possible_fence(_with_device(config, device), device),
        records=event_records("fence.created", message, kind="fence", subject=device.name, node=node.name),
    )


def delete_fence_device(config: Config, update: DeleteFenceDevice) -> Result:
    """Delete a fence device. A fencing operation that is in progress continues."""
    device = config.fence_devices.get(update.device)
    if device is None:
        return fence_device_not_found(update.device)
    left = {known: other for known, other in config.fence_devices.items() if known != device.id}
    message = FenceDeviceDeleted(device=device.name, node=config.node_name(device.node))
    return Accepted(
        config=_with_possible_fence(replace(config, fence_devices=left), device),
        records=event_records(
            "fence.deleted", message, kind="fence", subject=device.name, node=config.node_name(device.node)
        ),
    )


def set_fence_device_properties(config: Config, update: SetFenceDeviceProperties) -> Result:
    """Set properties of a fence device atomically."""
    device = config.fence_devices.get(update.device)
    if device is None:
        return fence_device_not_found(update.device)
    changed = _changed(device, update, level=config.level)
    if isinstance(changed, Report):
        return changed
    message = FenceDevicePropertiesSet(object=device.name, names=(*update.common, *update.private))
    return Accepted(
        config=_with_possible_fence(_with_device(config, changed), device),
        records=event_records(
            "fence.properties", message, kind="fence", subject=device.name, node=config.node_name(device.node)
        ),
    )


def record_fencing(config: Config, update: RecordFencing) -> Result:
    """Add a fencing event to the history, even if the node or the device no longer exists."""
    node = config.node_name(update.node)
    name, severity, step = {
        "requested": ("fence.requested", Severity.WARNING, SwitchOffRequested),
        "off": ("fence.switched-off", Severity.WARNING, SwitchedOff),
        "off-failed": ("fence.switch-failed", Severity.ERROR, SwitchOffFailed),
        "on": ("fence.switched-on", Severity.INFORMATION, SwitchedOn),
        "on-failed": ("fence.switch-failed", Severity.ERROR, SwitchOnFailed),
    }[update.step]
    message = step(device=update.device, node=node, because=update.because)
    return Accepted(
        config=config,
        records=event_records(
            name, message, kind="node", subject=node, because=update.because, severity=severity, node=node
        ),
    )


def cancel_fencing(config: Config, update: CancelFencing) -> Result:
    """Cancel the pending fence of an incarnation, and the waits for it, if there are any."""
    node = config.nodes.get(update.node)
    if node is None or node.incarnation != update.incarnation:
        return Accepted(config=config)
    return end_pending_fence(without_fence_waits(config, node.id), node, RunsNoResources())


def end_pending_fence(config: Config, node: Node, because: str, *, fenced: bool = False) -> Accepted:
    """Record that a node that is down no longer has to be fenced. Does nothing unless its fence is pending."""
    if not node.fence_pending:
        return Accepted(config=config)
    outcome = NodeWasFenced if fenced else FencingCancelled
    message = outcome(node=node.name, because=because)
    return Accepted(
        config=with_node(config, replace(node, fence_pending=False, fence_failure="")),
        records=event_records(message.code, message, kind="node", subject=node.name, because=because, node=node.name),
    )


def without_fence_waits(config: Config, node: NodeId) -> Config:
    """Let the groups fail over that wait for a node which is now known to run nothing."""
    waiting = [group for group in config.groups.values() if group.awaits_fence and group.owner == node]
    return with_groups(config, [replace(group, awaits_fence=False) for group in waiting]) if waiting else config


def _with_possible_fence(config: Config, device: FenceDevice) -> Config:
    """Cancel the pending fence of the device's node if it has no usable level, or begin one that groups wait for.

    The groups go on waiting without a device.
    """
    node = config.nodes.get(device.node)
    if node is None:
        return config
    if not fence_levels(config, node.id):
        return end_pending_fence(config, node, NoFenceDevice()).config
    return with_node(config, replace(node, fence_pending=True)) if groups_awaiting_fence(config, node.id) else config


def report_unfencing(config: Config, update: ReportUnfencing) -> Result:
    """Store why a member cannot unfence itself. Does nothing if that incarnation has ended."""
    node = config.nodes.get(update.node)
    if node is None or not node.up or node.incarnation != update.incarnation:
        return Accepted(config=config)
    return Accepted(config=with_node(config, replace(node, unfence_failure=update.failure)))


def set_self_fencing(config: Config, update: SetSelfFencing) -> Result:
    """Store the setting. The nodes report their methods anew, so none of them counts as lost any more."""
    nodes = {
        node.id: replace(node, self_fence_methods=(), self_fence_lost=(), self_fence_detail="")
        for node in config.nodes.values()
    }
    message = SelfFencingSet(method=update.setting)
    records = event_records("cluster.self-fencing", message, kind="cluster", subject=config.name)
    return Accepted(config=replace(config, self_fencing=update.setting, nodes=nodes), records=records)


def report_self_fencing(config: Config, update: ReportSelfFencing) -> Result:
    """Store a node's methods, unless the setting has changed since."""
    node = config.nodes.get(update.node)
    if node is None or update.setting != config.self_fencing:
        return Accepted(config=config)
    lost = {*node.self_fence_methods, *node.self_fence_lost}.difference(update.methods)
    node = replace(
        node, self_fence_methods=update.methods, self_fence_lost=tuple(sorted(lost)), self_fence_detail=update.detail
    )
    return Accepted(config=with_node(config, node))


def _changed(
    device: FenceDevice, update: CreateFenceDevice | SetFenceDeviceProperties, *, level: int
) -> FenceDevice | Report:
    owner = f"fence device {device.name!r}"
    common = common_changes("fence", owner, update.common, level=level)
    if isinstance(common, Report):
        return common
    for name, value in update.private.items():
        if name.casefold() in RESERVED:
            return bad_property(
                owner,
                name,
                Message(
                    "the cluster sets this parameter itself",
                ),
            )
        if "=" in name or _has_line_break(name) or _has_line_break(value):
            return bad_property(
                owner,
                name[:255],
                Message(
                    "an agent parameter must be a single line, and its name must not contain '='",
                ),
            )
    private = private_changes(owner, device.private, update.private)
    if isinstance(private, Report):
        return private
    return replace(device, private=private, **common)  # type: ignore[arg-type]  # the table pairs fields and types


def _has_line_break(value: object) -> bool:
    """Return whether the value would break the agent's input format of one parameter per line."""
    return isinstance(value, tuple) or any(mark in str(value) for mark in ("\n", "\r", "\0"))


def _with_device(config: Config, device: FenceDevice) -> Config:
    return replace(config, fence_devices={**config.fence_devices, FenceDeviceId(device.id): device})
