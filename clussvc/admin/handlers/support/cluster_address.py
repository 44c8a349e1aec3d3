"""The changes that set, rename and remove the cluster's own address and network name."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from clussvc import api
from clussvc.admin.handlers.base import BadArgument
from clussvc.api.requests import Change, plain
from clussvc.api.support.arguments import assigned
from clussvc.model.config import Config
from clussvc.model.messages import Suggestion
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.resources import Resource
from clussvc.model.resources import cluster_address as own


def group_name(config: Config) -> str:
    """Return the current name of the Cluster Group."""
    return config.groups[config.default_group].name if config.default_group else ""


def setting(config: Config, address: own.Interface, interface: str, name: str) -> Iterator[Change]:
    """Yield the changes that create or update both resources, and start them."""
    present = next(iter(own.address_resources(config)), None)
    named = own.name_resource(config)
    type_ = own.ADDRESS_TYPES[address.version]
    values = own.address_values(address, interface)
    provider = present.name if present else own.ADDRESS_RESOURCE
    is_linked = present is not None and named is not None and present.id in named.depends_on
    if present is not None and present.type != type_:
        template = "The cluster has an address of the other IP version. First run: {command}"
        raise BadArgument(template, command=Suggestion("address remove"))
    if present is None:
        yield _creation(config, provider, type_, values)
    else:
        yield from _update(config, present, {**values, "Network": interface})
    if named is None:
        yield _creation(config, own.NAME_RESOURCE, own.NAME_TYPE, {"Name": name or own.host_name_of(config.name)})
    elif name:
        yield from _update(config, named, {"Name": name})
    if not is_linked:
        yield api.resource.add_dependency(own.NAME_RESOURCE, provider)
    yield api.resource.online(own.NAME_RESOURCE)


def renaming(config: Config, new_name: str) -> Iterator[Change]:
    """Yield the changes with which the network name follows the cluster's, unless it was chosen separately."""
    named = own.name_resource(config)
    if named is not None and named.private.get("Name") == own.host_name_of(config.name):
        yield from _update(config, named, {"Name": own.host_name_of(new_name)})


def removal(config: Config) -> Iterator[Change]:
    """Yield the changes that delete the name and the addresses."""
    for resource in filter(None, (own.name_resource(config), *own.address_resources(config))):
        yield api.resource.delete(resource.name)


def _creation(config: Config, name: str, type_: str, values: Mapping[str, PropertyValue]) -> Change:
    private = [assigned(key, value) for key, value in values.items()]
    return api.resource.create(name, type_, group_name(config), private=plain(private))


def _update(config: Config, resource: Resource, values: Mapping[str, PropertyValue]) -> Iterator[Change]:
    changed = [assigned(key, value) for key, value in values.items() if resource.private.get(key, "") != value]
    if not changed:
        return
    yield api.resource.set_private(resource.name, plain(changed), [])
    group = config.groups[resource.group]
    if resource.persistent_state and group.owned is not None and not group.halted:
        yield api.resource.restart(resource.name)
