"""The preparations that a node must have run before it starts a program.

A program needs its own, those of its group, and that of any resource of the same user whose directory it uses.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cached_property

from clussvc.model.config import Config
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.monitor_messages import PreparationSpec
from clussvc.model.objects.resources import Resource
from clussvc.model.user_input import program_hooks
from clussvc.model.user_input.program_hooks import HOOKS_LEVEL, IMAGE, PREPARE_COMMAND, Values
from clussvc.state.instances import possible_nodes
from clussvc.state.resources.known_types import find_type


@dataclass(frozen=True)
class Preparation:
    """The preparation of a resource or an instance, with the values that are in effect for it."""

    resource: Resource

    @cached_property
    def values(self) -> Values:
        """The private properties."""
        return self.resource.effective_private

    @cached_property
    def key(self) -> str:
        """``RESOURCE-RELEASE``, two digests that all instances share."""
        base = self.resource.instance_of or self.resource.id
        return f"{resource_digest(base)}-{program_hooks.release_digest(self.values)[:32]}"


def resource_digest(resource: str) -> str:
    """Return the first part of the keys of a resource's preparations."""
    return hashlib.sha256(resource.encode()).hexdigest()[:16]


def is_program(config: Config, resource: Resource) -> bool:
    """Return whether the resource's type has hooks. A package may use the same property name for something else."""
    info = find_type(config, resource.type)
    declared = info.property_named(PREPARE_COMMAND) if info is not None and not info.package else None
    return declared is not None and declared.level == HOOKS_LEVEL


def all_preparations(config: Config) -> Iterator[Preparation]:
    """Yield the preparation of each resource and instance that has one. Only deployed groups pull images."""
    for resource in config.resources.values():
        if not (PREPARE_COMMAND in resource.private or IMAGE in resource.private or resource.pinned):
            continue
        group = config.groups[resource.group]
        if group.parallel or not resource.enabled or not is_program(config, resource):
            continue
        preparation = Preparation(resource)
        pulls = IMAGE in preparation.values and config.groups[group.instance_of or group.id].revisions
        if pulls or program_hooks.has_command(preparation.values, PREPARE_COMMAND):
            yield preparation


def with_upcoming(preparations: list[Preparation]) -> list[Preparation]:
    """Append the preparations of the revisions that are being rolled out, which other groups may already use."""
    pinned = [preparation.resource for preparation in preparations if preparation.resource.pinned]
    return preparations + [Preparation(replace(resource, pinned={})) for resource in pinned]


class PreparationIndex:
    """Finds the preparations of many resources with one pass over each configuration."""

    def __init__(self) -> None:
        self._resources: Mapping[ResourceId, Resource] | None = None
        self._preparations: list[Preparation] = []

    def needed_by(self, config: Config, resource: Resource, node: NodeId) -> tuple[PreparationSpec, ...]:
        """Return the preparations that a start waits for."""
        if not is_program(config, resource):
            return ()
        if config.resources is not self._resources:
            self._resources = config.resources
            self._preparations = with_upcoming([*all_preparations(config)])
        needed: dict[ResourceId, Preparation] = {}
        for preparation in self._preparations:
            if _needs(config, resource, preparation, node):
                needed.setdefault(preparation.resource.instance_of or preparation.resource.id, preparation)
        return tuple(_spec(preparation, config.resources[base].name) for base, preparation in needed.items())


def _spec(preparation: Preparation, resource_name: str) -> PreparationSpec:
    image = str(preparation.values[IMAGE]) if IMAGE in preparation.values else None
    return PreparationSpec(key=preparation.key, resource=resource_name, image=image)


def _needs(config: Config, resource: Resource, preparation: Preparation, node: NodeId) -> bool:
    other = preparation.resource
    if other.id == resource.id:
        return True
    if not program_hooks.has_command(preparation.values, PREPARE_COMMAND):
        return False
    if other.group == resource.group:
        return bool(other.persistent_state) or _uses_directory(resource.effective_private, preparation.values)
    parent = config.groups[other.group].instance_of
    if parent is not None and parent == config.groups[resource.group].instance_of:
        return False
    is_shared = _uses_directory(resource.effective_private, preparation.values)
    return is_shared and node in possible_nodes(config, other.group)


def _uses_directory(values: Values, prepared: Values) -> bool:
    directory = str(prepared.get("CurrentDirectory", "")).rstrip("/")
    if not directory or values.get("User") != prepared.get("User"):
        return False
    is_inside = f"{values.get('CurrentDirectory', '')}/".startswith(f"{directory}/")
    return is_inside or f"{directory}/" in str(values.get("CommandLine", ""))
