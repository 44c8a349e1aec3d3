"""Advice on evicting and replacing nodes."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from clussvc.groups.impact.losses import listed
from clussvc.model.config import Config
from clussvc.model.messages import Message, Suggestion
from clussvc.model.reports import Report, object_exists
from clussvc.state.updates import EvictNode, Update


def eviction_notes(config: Config, update: Update) -> Iterator[str]:
    """Yield a note that names the owner lists and fence devices of a node that is about to be evicted."""
    node = config.nodes.get(update.node) if isinstance(update, EvictNode) else None
    if node is None or node.up:
        return
    if isinstance(update, EvictNode) and update.replace:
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


def down_node_refusal(config: Config, name: str) -> Report | None:
    """Refuse to add a node under the name of one that is down, and name the command that frees it."""
    node = config.node_named(name)
    if node is None or node.up or node.vacant:
        return None
    message = Message(
        "Node {node} already exists, and is down. To give its name to a new machine, run: {command}",
        node=node.name,
        command=Suggestion("node replace", node.name),
    )
    return replace(object_exists("node", name), message=message)
