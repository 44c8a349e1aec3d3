"""What an administrator should know about a change to a group that runs without quorum."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.groups.autonomy.permits import own_instances
from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.state.constraints.dependencies import is_wanted


def autonomy_notes(before: Config, after: Config) -> Iterator[str]:
    """Name the groups that the change interrupts, and the instances that may miss it."""
    for former in before.parallel_groups:
        group = after.groups.get(former.id)
        if not former.autonomous or group is None or group.autonomous:
            continue
        if any(is_wanted(before, instance) for instance in before.instances_of(group.id)):
            yield f"{group.name} now needs quorum. All its instances restart at once, which interrupts its clients."
    for node in before.nodes.values():
        for instance in () if node.up else own_instances(before, node.id):
            if is_wanted(before, instance) and _has_changed(before, after, instance, node):
                yield (
                    f"{node.name} is down. If it is only cut off, it may go on running {instance.name} without this "
                    "change. To rule that out, stop its cluster service or power it off."
                )


def _has_changed(before: Config, after: Config, instance: Group, node: Node) -> bool:
    if all(own.id != instance.id for own in own_instances(after, node.id)):
        return True
    return _settings(before, instance) != _settings(after, instance)


def _settings(config: Config, instance: Group) -> list[object]:
    return [(resource.id, resource.private, resource.persistent_state) for resource in config.resources_of(instance.id)]
