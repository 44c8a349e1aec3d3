"""Advice on evicting and replacing nodes."""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from clussvc.admin.access import ClusterAccess
from clussvc.admin.many import DryRun
from clussvc.diagnostics.observed import is_current, is_unheard_member
from clussvc.groups.impact.losses import listed
from clussvc.model.config import Config
from clussvc.model.messages import Message, Suggestion
from clussvc.model.objects.nodes import Node
from clussvc.model.reports import Report, object_exists
from clussvc.model.win32 import Win32
from clussvc.state.updates import EvictNode

DOWN_WAIT_S: Final = 30.0
"""How long an eviction waits for a silent node to be declared down. Clients wait longer for their answer."""
DOWN_POLL_S: Final = 0.1


def await_declared_down(access: ClusterAccess, node: Node) -> Report | None:
    """Wait while a node counts as up although nobody hears it, as after a forced quorum. Refuse if that lasts."""
    deadline_s = time.monotonic() + (0 if isinstance(access, DryRun) else DOWN_WAIT_S)
    while is_current(view := access.view()) and is_unheard_member(access.config().nodes.get(node.id, node), view):
        if time.monotonic() >= deadline_s:
            return Report.of(
                "node-up",
                Win32.NODE_UP,
                "Node {node} is unreachable, but has not been declared down yet. Repeat the command when it is Down.",
                node=node.name,
            )
        time.sleep(DOWN_POLL_S)
    return None


def eviction_notes(config: Config, update: EvictNode) -> Iterator[str]:
    """Yield a note that names the owner lists and fence devices of a node that is about to be evicted."""
    node = config.nodes.get(update.node)
    if node is None or node.up:
        return
    if update.replace:
        devices = [device.name for device in config.fence_devices.values() if device.node == node.id]
        if devices:
            yield f"Before the new machine joins, make sure that these fence devices control it: {listed(devices)}."
        return
    groups = [group for group in config.groups.values() if group.instance_of is None]
    resources = [resource for resource in config.resources.values() if resource.instance_of is None]
    settings = {
        "preferred owner of": [group.name for group in groups if node.id in group.preferred_owners],
        "possible owner of": [resource.name for resource in resources if node.id in (resource.possible_owners or ())],
        "fence devices": [device.name for device in config.fence_devices.values() if device.node == node.id],
    }
    lost = "; ".join(f"{label} {listed(names)}" for label, names in settings.items() if names)
    if lost:
        yield f"The eviction deletes these settings of {node.name}: {lost}. If you add the node back, set them again."


def taken_name_refusal(config: Config, name: str) -> Report | None:
    """Refuse to add a node under the name of another. If that one is down, name the command that frees the name."""
    node = config.node_named(name)
    if node is None or node.vacant:
        return None
    if node.up:
        return object_exists("node", name)
    message = Message(
        "Node {node} already exists, and is down. To give its name to a new machine, run: {command}",
        node=node.name,
        command=Suggestion("node replace", node.name),
    )
    return replace(object_exists("node", name), message=message)
