"""What the name in an object filter stands for, in the event history and in the outage table.

It is a whole name, in any case. A group includes its instances and resources, and a resource includes its instances.
A resource has no outages of its own, so it stands for those of its group.
"""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.state.instances import resource_instances


def member_names(config: Config, name: str) -> tuple[str, ...]:
    """Return the names of the other objects whose events match."""
    names = []
    if (group := config.group_named(name)) is not None:
        for member in (group, *config.instances_of(group.id)):
            names += [member.name, *(resource.name for resource in config.resources_of(member.id))]
    if (resource := config.resource_named(name)) is not None:
        names += [instance.name for instance in resource_instances(config, resource)]
    return tuple(names)


def matching_groups(config: Config, name: str) -> list[Group]:
    """Return the groups and instances whose outages match."""
    resource = config.resource_named(name)
    holder = None if resource is None else config.groups[resource.group]
    named = filter(None, (config.group_named(name), holder))
    groups = {member.id: member for group in named for member in (group, *config.instances_of(group.id))}
    return [*groups.values()]


def outage_subjects(config: Config, name: str) -> tuple[str, ...]:
    """Return the subjects of the outage table that match: groups, a node, or the cluster."""
    subjects: list[str] = [group.id for group in matching_groups(config, name)]
    if (node := config.node_named(name)) is not None:
        subjects.append(str(node.id))
    if name.casefold() == config.name.casefold():
        subjects.append("")
    return tuple(subjects)
