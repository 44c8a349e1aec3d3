"""Data that exist only on a group's last owner, as its resources' warnings report them.

| the group leaves its owner | a type's ``move-loses-data`` | a checkpoint that is not saved |
|---|---|---|
| by a command, which needs ``--force`` | it moves | it moves |
| by failback or rebalancing | it stays | it stays |
| by a move that began before the warning | it returns | it returns |
| by a failure, or the stop of the node | it moves | it waits for that node |

Whenever it does move, the warning becomes a ``data-lost`` warning
(:mod:`clussvc.state.apply.replicas.data_risks`).
"""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.claims import normal_path
from clussvc.model.resources.conditions import DURABILITY, code_in
from clussvc.model.resources.data.data_risks import DATA_LOST, RISK_CODES, STOP_LOSES_DATA
from clussvc.model.states import MoveCause
from clussvc.state.resources.known_types import type_of


def is_move_risk(config: Config, key: str) -> bool:
    """Return whether the warning with this key says that a move would lose data."""
    return key in config.checkpoints or code_in(key) in RISK_CODES


def move_risks(config: Config, resource: Resource) -> dict[str, str]:
    """Return the warnings about data that a move would lose, by key. They also hold while the resource is offline."""
    return {key: text for key, text in resource.warnings.items() if is_move_risk(config, key)}


def stop_risks(resource: Resource) -> dict[str, str]:
    """Return the warnings about data that a stop would lose, by key."""
    return {key: text for key, text in resource.warnings.items() if code_in(key) == STOP_LOSES_DATA}


def durability_risks(resource: Resource) -> list[str]:
    """Return the warnings about settings with which a crash can lose acknowledged writes."""
    return [text for key, text in resource.warnings.items() if code_in(key) == DURABILITY]


def recorded_losses(resource: Resource) -> dict[str, str]:
    """Return the warnings about lost data that no administrator has cleared yet, by key."""
    return {key: text for key, text in resource.warnings.items() if code_in(key) == DATA_LOST}


def has_file_copies(config: Config, resource: Resource) -> bool:
    """Return whether the resource itself copies files to other nodes: it has a synchronous set, but no replicas."""
    return bool(resource.in_step) and not type_of(config, resource).leads


def copied_folder(config: Config, resource: Resource) -> str:
    """Return the directory that the resource copies to other nodes, or an empty string."""
    folder = str(resource.effective_private.get("Folder", "")) if has_file_copies(config, resource) else ""
    return normal_path(folder) if folder.startswith("/") else ""


def copy_status(resource: Resource, node: str) -> str:
    """Return the last report on a node's copy as a remark in parentheses, or nothing."""
    return next((f" (it {status.words})" for status in resource.standings if status.node == node and status.words), "")


def move_loss(config: Config, resource: Resource) -> str | None:
    """Return why an optional move of the resource's group is not made, or None if it would lose nothing."""
    for text in move_risks(config, resource).values():
        return f"a move would lose data of {resource.name}: {text.rstrip('.')}"
    return None


def stranded_data(config: Config, resource: Resource, node: NodeId) -> str | None:
    """Return why a group that needs an owner must not go to the node, because its last owner has newer data."""
    if not resource.warnings:
        return None
    group = config.groups[resource.group]
    if group.owner == node or group.owner not in config.nodes:
        return None
    if not (group.released or group.failover) or _is_commanded(config, group):
        return None
    is_optional = group.move is not None and group.move.cause is MoveCause.FAILBACK
    for key, text in move_risks(config, resource).items():
        if is_optional or key in config.checkpoints:
            return f"only {config.node_name(group.owner)} has the newest data of {resource.name}: {text.rstrip('.')}"
    return None


def _is_commanded(config: Config, group: Group) -> bool:
    """Return whether the pending move was ordered by ``group move`` or ``node drain``, which report the loss first."""
    if group.move is None or group.owner is None:
        return False
    is_drain = group.move.cause is MoveCause.NODE_STOPPING and group.move.to is not None
    return group.move.cause is MoveCause.ADMIN or (is_drain and config.nodes[group.owner].paused)
