"""Resources that were deleted while they ran: their stop order, and the starts that wait for them."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from clussvc.model.config import Config
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.stops import DeletedResource


@dataclass(frozen=True, slots=True, kw_only=True)
class Deletions:
    """What the tombstones of a configuration mean for the sequencers."""

    tombstones: Mapping[ResourceId, DeletedResource] = field(default_factory=dict)
    needed: frozenset[ResourceId] = frozenset()
    """The deleted resources that keep running until their deleted dependents have stopped."""
    successors: frozenset[ResourceId] = frozenset()
    """The resources that must not start yet."""


NO_DELETIONS = Deletions()


def deletions_in(config: Config) -> Deletions:
    """Evaluate the tombstones."""
    if not config.deleted:
        return NO_DELETIONS
    needed = {provider for each in config.deleted.values() for provider in each.depends_on}
    # Only earlier or simultaneous deletions count, because a dependency may have been reversed since.
    needed_since: dict[GroupId, int] = {}
    for each in config.deleted.values():
        for group in each.provider_groups:
            needed_since[group] = min(each.change, needed_since.get(group, each.change))
    needed |= {
        key for key, each in config.deleted.items() if needed_since.get(each.group, each.change + 1) <= each.change
    }
    first = min(each.change for each in config.deleted.values())
    newer = (each for each in config.resources.values() if each.unproven >= first)
    successors = frozenset(each.id for each in newer if predecessor(config, each))
    return Deletions(tombstones=config.deleted, needed=frozenset(needed), successors=successors)


def predecessor(config: Config, resource: Resource) -> DeletedResource | None:
    """Return a deleted resource that is still stopping, and whose service this one may have been set up to run."""
    group_name = config.groups[resource.group].name
    for deleted in config.deleted.values():
        is_alike = resource.type == deleted.type or resource.name == deleted.name or group_name == deleted.group_name
        if is_alike and resource.unproven >= deleted.change:
            return deleted
    return None
