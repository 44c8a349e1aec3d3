"""What ``apply`` does with warnings about data that a move would lose (:mod:`clussvc.state.resources.data_risks`)."""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.replicas.events import DataLost, MovedWithLoss
from clussvc.model.ids import NodeId
from clussvc.model.monitor_messages import NOTICE_LENGTH_MAX
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.records import Record
from clussvc.model.reports import Severity
from clussvc.model.resources.clone_state import newest_attribute
from clussvc.model.resources.data.data_risks import DATA_LOST, DATA_LOST_LEVEL
from clussvc.model.states import MoveCause
from clussvc.state.instances import replicas_of
from clussvc.state.resources.data_risks import has_file_copies, move_risks, recorded_losses
from clussvc.state.result import Accepted, event_records, with_groups, with_node, with_resources

_PLANNED = (MoveCause.ADMIN, MoveCause.NODE_STOPPING)


def lasting_warnings(config: Config, resource: Resource) -> dict[str, str]:
    """Return the warnings that a start does not clear: recorded losses, and checkpoints that are still not saved."""
    if config.level < DATA_LOST_LEVEL:
        return {}
    unsaved = {key: text for key, text in resource.warnings.items() if key in config.checkpoints}
    return {**unsaved, **recorded_losses(resource)}


def with_optional_move(config: Config, group: Group) -> Config:
    """Make a planned move optional, because it would lose data of which nobody knew when it was ordered.

    Like a failback, it then ends on the old owner unless its target has all data.
    """
    if config.level < DATA_LOST_LEVEL or group.move is None or group.move.cause not in _PLANNED:
        return config
    move = replace(group.move, cause=MoveCause.FAILBACK)
    return with_groups(config, [replace(group, move=move, moved_by_hand=False)])


def with_checked_target(config: Config, group: Group) -> Config:
    """Make a planned move optional if the last copy of a directory has not reached its target."""
    target = group.move.to if group.move is not None else None
    copied = (resource for resource in config.resources_of(group.id) if has_file_copies(config, resource))
    if target is not None and any(target not in resource.in_step for resource in copied):
        return with_optional_move(config, group)
    return config


def with_newest_replicas(config: Config, deleted: Resource) -> Config:
    """Mark the synchronous set of a primary resource on its nodes, so that they are not removed unnoticed later."""
    replicas = replicas_of(config, deleted)
    if config.level < DATA_LOST_LEVEL or not (replicas and deleted.in_step):
        return config
    assert replicas[0].instance_of is not None
    name = newest_attribute(replicas[0].instance_of)
    for node in config.nodes.values():
        attributes = {key: value for key, value in node.attributes.items() if key != name}
        if node.id in deleted.in_step:
            attributes[name] = deleted.name
        config = with_node(config, replace(node, attributes=dict(sorted(attributes.items()))))
    return config


def record_losses(config: Config, group: Group, target: NodeId) -> Accepted:
    """Turn the warnings about data that stay behind on the group's last owner into lasting ones."""
    if config.level < DATA_LOST_LEVEL or group.owner in (None, target):
        return Accepted(config=config)
    source = config.node_name(group.owner)
    changed = []
    records: list[Record] = []
    for resource in config.resources_of(group.id):
        risks = move_risks(config, resource)
        if not risks:
            continue
        warnings = {key: text for key, text in resource.warnings.items() if key not in risks}
        for key, text in risks.items():
            moved = MovedWithLoss(source=source, target=config.node_name(target), warning=text)
            loss = moved.with_text(moved[:NOTICE_LENGTH_MAX])
            warnings[f"{DATA_LOST}:{key}"] = loss
            records += _loss_records(resource, source, loss)
        changed.append(replace(resource, warnings=warnings))
    return Accepted(config=with_resources(config, changed) if changed else config, records=tuple(records))


def _loss_records(resource: Resource, node: str, loss: str) -> tuple[Record, ...]:
    return event_records(
        "resource.warning",
        DataLost(resource=resource.name, loss=loss),
        kind="resource",
        subject=resource.name,
        because=loss,
        severity=Severity.ERROR,
        node=node,
    )
