"""Checks for fencing as the tie-breaker of two nodes, and for the commands of a survivor without quorum."""

from __future__ import annotations

from collections.abc import Iterable

from clussvc.admin.access import ClusterAccess
from clussvc.diagnostics.rules.two_nodes import lost_peer, survivor_advice
from clussvc.model.config import Config
from clussvc.model.facts.nodes.fencing import TieUnbroken
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.objects.nodes import Node
from clussvc.model.reports import Report, bad_property
from clussvc.model.view import LiveView
from clussvc.model.win32 import Win32


def power_refusal(access: ClusterAccess, devices: Iterable[FenceDevice]) -> Report | None:
    """Refuse a device that leaves its machine running, because that machine could fence back and continue too.

    Raises ClusterError if an agent is not installed on this node.
    """
    for device in devices:
        if access.fence_agent(device.agent).leaves_running:
            reason = (
                f"{device.agent} does not cut the power, so it cannot be used with FencingTieBreaker=1; use a "
                "management board, a power strip or a hypervisor, or a witness as the tie-breaker"
            )
            return bad_property(f"fence device {device.name!r}", "Agent", reason)
    return None


def survivor_refusal(config: Config, view: LiveView, node: Node, *, confirming: bool) -> Report | None:
    """Refuse to fence or confirm the lost one of two nodes where that cannot restore quorum, and name what can."""
    if (peer := lost_peer(config, view)) is None or peer.id != node.id or (confirming and view.tie):
        return None
    name = config.node_name(view.node)
    if view.tie:
        cause = f"it is already breaking the tie: {view.tie}"
    elif config.fencing_breaks_ties:
        cause = f"it may not break the tie, because {peer.name} may have made changes while this node was away"
    else:
        cause = f"neither fencing nor a confirmation can replace the vote of {peer.name}"
    advice = "" if TieUnbroken.occurs_in(view.tie) else f" {survivor_advice(config, view, peer)}"
    return Report.of(
        "no-quorum",
        Win32.NODE_DOWN,
        "Nothing was changed. {name} has no quorum; {cause}.{advice}",
        name=name,
        cause=cause,
        advice=advice,
    )
