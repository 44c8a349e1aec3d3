"""The groups and nodes at the end of the events. Events have only names, and the outage table needs ids."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from clussvc.diagnostics.history.availability import present_state
from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.outages.outage import ServiceState
from clussvc.model.states import ResourceState
from clussvc.state.resources.alternatives import is_idle
from clussvc.state.resources.client_networks import client_network_of


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupSubject:
    """A group, or an instance of the parallel group with the id ``parent``."""

    id: str
    name: str
    parent: str = ""
    instance: int = 0
    is_parallel: bool = False
    resources: tuple[str, ...]
    addresses: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The names of its address resources, by the name of their client network."""
    state: ServiceState
    is_settled: bool
    """All its resources that are meant to be online are."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Subjects:
    """What the conversion needs of the configuration, which may change before the conversion has finished."""

    cluster: str
    nodes: Mapping[str, str]
    """Their names by id."""
    groups: tuple[GroupSubject, ...]


def subjects_of(config: Config) -> Subjects:
    """Return the subjects in a configuration."""
    nodes = {str(node.id): node.name for node in config.nodes.values()}
    groups = tuple(_subject(config, group) for group in config.groups.values())
    return Subjects(cluster=config.name, nodes=nodes, groups=groups)


def _subject(config: Config, group: Group) -> GroupSubject:
    resources = list(config.resources_of(group.id))
    addresses: dict[str, tuple[str, ...]] = {}
    for resource in resources:
        network = client_network_of(config, resource)
        if network is not None:
            addresses[network.name] = (*addresses.get(network.name, ()), resource.name)
    states = {resource.state for resource in resources if resource.persistent_state and not is_idle(resource)}
    return GroupSubject(
        id=group.id,
        name=group.name,
        parent=group.instance_of or "",
        instance=group.instance,
        is_parallel=bool(group.parallel),
        resources=tuple(resource.name for resource in resources),
        addresses=addresses,
        state=present_state(config, group),
        is_settled=states <= {ResourceState.ONLINE} and (group.owned is not None or not states),
    )
