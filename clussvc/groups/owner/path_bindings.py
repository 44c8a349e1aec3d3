"""The implied dependencies that a group's owner acts on.

A configured dependency on an offline resource is refused while the dependent runs. An implied one appears as soon as a
disk is created or a path is changed. It therefore binds a running resource only once the disk is online, and adding a
disk stops nothing, even if that disk cannot start.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from clussvc.groups.resources.state_machine import LocalResource
from clussvc.model.config import Config
from clussvc.model.ids import ResourceId
from clussvc.model.objects.resources import Resource
from clussvc.model.states import ResourceState
from clussvc.state.paths.implied import implied_dependencies, path_order


class PathBindings:
    """The disks to which the resources of one group are bound."""

    def __init__(self) -> None:
        self._disks: dict[ResourceId, list[ResourceId]] = {}

    def bind(
        self, config: Config, members: Sequence[Resource], locals_: Mapping[ResourceId, LocalResource]
    ) -> Sequence[Resource]:
        """Return the resources for the next step of the sequencer, with their disks among their dependencies."""
        before = self._disks
        self._disks = {}
        if not members or not path_order(config, members[0].group).by_resource:
            return members
        online = {key for key, local in locals_.items() if local.state is ResourceState.ONLINE}
        bound = []
        for member in members:
            disks = [implied.disk for implied in implied_dependencies(config, member)]
            if member.id in locals_ and not locals_[member.id].stopped:
                disks = [disk for disk in disks if disk in online or disk in before.get(member.id, ())]
            self._disks[member.id] = disks
            bound.append(replace(member, depends_on=(*member.depends_on, *disks)) if disks else member)
        return bound
