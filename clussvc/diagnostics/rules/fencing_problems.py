"""Problems of fencing: a pending or failed fence, failed unfencing, and devices that cannot work."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.diagnostics.observed import unreachable_nodes
from clussvc.diagnostics.rules.subjects import of_node
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.model.config import Config
from clussvc.model.objects.nodes import Node
from clussvc.model.problems import Problem
from clussvc.model.service_log.lines import format_duration
from clussvc.model.suggestions import advice
from clussvc.quorum.recovery.fencing import patience_ms
from clussvc.state.nodes.fence_levels import device_defect, fence_levels


def fencing_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report them for each node. ``node_problems`` reports the failed fence of a node that is still up."""
    config, view = snapshot.config, snapshot.view
    if not config.fence_devices:
        return
    awaited = unreachable_nodes(config, view) if config.fencing_required and not view.tie else set()
    for node in config.nodes.values():
        name = node.name
        problem = of_node(name)
        if node.fence_pending or (node.id in awaited and not node.fence_failure and fence_levels(config, node.id)):
            yield problem(
                code="fencing-failed" if node.fence_failure else "fencing-pending",
                summary=f"{name} {'could not be fenced' if node.fence_failure else 'will be fenced unless it returns'}",
                cause=node.fence_failure or _describe_wait(config, node),
                since_ms=node.down_ms,
                next_step=(
                    advice(
                        "If it is powered off, end the attempts with:", "node confirm-down", {"force": True}, node=name
                    )
                ),
            )
        if failure := view.unfence_failure if node.id == view.node else node.unfence_failure:
            yield problem(
                code="unfencing-failed",
                summary=f"{name} could not be unfenced, and cannot take groups",
                cause=failure,
                next_step=f"Restore its access to the device, or reconnect {name} by hand and disable the device.",
            )
        for device in config.fence_devices_of(node.id):
            if device.enabled and (defect := device_defect(config, device)):
                yield problem(
                    code="fence-device-unusable",
                    summary=f"fence device {device.name} cannot fence {name}",
                    cause=defect,
                    next_step=advice("Correct the device, or delete it:", "fence delete", device=device.name),
                )


def self_fencing_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report the members that cannot self-fence although the cluster should, or that have lost a method."""
    if not snapshot.config.self_fencing:
        return
    for node in snapshot.config.nodes.values():
        if node.up and node.self_fence_detail and not node.self_fence_methods:
            yield of_node(node.name)(
                code="self-fencing-unavailable",
                summary=f"{node.name} cannot self-fence",
                cause=node.self_fence_detail,
                next_step=advice("Fix that, and check the result:", "self-fence test"),
            )
        elif node.up and node.self_fence_lost:
            yield of_node(node.name)(
                code="self-fencing-reduced",
                summary=f"{node.name} can no longer self-fence by {' or '.join(node.self_fence_lost)}",
                cause=node.self_fence_detail,
                next_step=advice("Fix that, or accept the remaining methods:", "self-fence enable"),
            )


def _describe_wait(config: Config, node: Node) -> str:
    wait = f"fencing begins after {format_duration(patience_ms(config, node.id))} without a heartbeat"
    return f"{wait}, and the groups of {node.name} fail over only after that" if node.up else wait
