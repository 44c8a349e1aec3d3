"""Strict mode as it applies: an unset ``Strict`` is on wherever the loss of one node leaves a replica to wait for."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from clussvc.model.config import Config
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.data.durability import STRICT_NODES_MIN, Durability, with_default_strict
from clussvc.model.suggestions import command
from clussvc.state.apply.replicas.forced_promotion import uses_scores
from clussvc.state.instances import possible_nodes, replicas_of
from clussvc.state.replication.exclusions import exclusions, has_modes
from clussvc.state.replication.sync_set import keeps_sync_set
from clussvc.state.resources.known_types import type_of
from clussvc.state.result import with_resources


def data_nodes(config: Config, primary: Resource) -> int:
    """Count the nodes that can hold the primary or a synchronous replica, whether they are up or down."""
    replicas = replicas_of(config, primary)
    if not replicas:
        return 0
    parent = config.groups[replicas[0].group].instance_of
    assert parent is not None
    excluded = exclusions(config, primary).keys() - {config.groups[primary.group].owned}
    return min(len(set(possible_nodes(config, parent)) - excluded), len(replicas))


def with_strictness(
    config: Config, resource: Resource, values: Mapping[str, PropertyValue]
) -> dict[str, PropertyValue]:
    """Return the properties of a resource, with the default of ``Strict`` if it is a primary with a synchronous set."""
    if not has_modes(config, resource) or not keeps_sync_set(config, resource) or uses_scores(config, resource):
        return dict(values)
    return with_default_strict(values, data_nodes(config, resource))


def durability_of(config: Config, primary: Resource) -> Durability:
    """Return the mode that applies to a primary resource."""
    return Durability.of(with_strictness(config, primary, primary.private))


def without_strict_mode(primary: Resource) -> str:
    """Describe the risk of leaving strict mode."""
    return f"{primary.name} would acknowledge commits that only one machine has, while no replica is in sync."


def missing_strict_replicas(config: Config, primary: Resource) -> int:
    """Return how many more replicas must be in sync before an online primary in strict mode acknowledges commits."""
    if not primary.in_step:
        return 0
    return max(durability_of(config, primary).minimum - (len(primary.in_step) - 1), 0)


def creation_notes(config: Config, resource: Resource) -> Iterator[str]:
    """Say that a database with two data nodes is not strict, when the later of its two resources is created."""
    group = config.groups.get(resource.group)
    if resource.id in config.resources or group is None or not (group.parallel or has_modes(config, resource)):
        return
    config = with_resources(config, [resource])
    for primary in config.resources.values():
        if not has_modes(config, primary) or uses_scores(config, primary):
            continue
        replica = config.resource_named(str(primary.private.get(type_of(config, primary).leads, "")))
        mode = Durability.of(primary.private)
        if replica is None or resource.id not in (primary.id, replica.id) or mode.strict or mode.asynchronous:
            continue
        if len(possible_nodes(config, replica.group)) == STRICT_NODES_MIN - 1:
            strict = command("replica", "durability", config.groups[primary.group].name, "--strict")
            yield (
                f"{primary.name} has two data nodes. If one fails, the other commits alone, and those commits are lost"
                f" if its disk is lost too. Add a third node, or block commits instead: {strict}"
            )
