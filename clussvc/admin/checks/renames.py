"""Refusals of the renames that references cannot follow. ``apply`` follows all others."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace

from clussvc.admin.access import ClusterAccess
from clussvc.model.config import Config
from clussvc.model.levels import REFERENCES_LEVEL
from clussvc.model.messages import Suggestion
from clussvc.model.objects.networks import Network
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report, bad_name
from clussvc.model.resources import cluster_address
from clussvc.model.resources.references import names_in, references_of_type
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.model.win32 import Win32
from clussvc.state.references import Referent, new_names_of
from clussvc.state.resources.known_types import type_of
from clussvc.state.result import with_resources


def rename_refusal(access: ClusterAccess, config: Config, kind: str, referent: Referent, name: str) -> Report | None:
    """Refuse a rename that would break a reference, or change what one means."""
    if name.casefold() == referent.name.casefold():
        return None
    if isinstance(referent, Resource) and (refusal := _core_resource_refusal(config, referent, name)):
        return refusal
    if isinstance(referent, Network) and (refusal := _interface_refusal(config, referent, name)):
        return refusal
    return _level_refusal(access, config, kind, referent, name) if config.level < REFERENCES_LEVEL else None


def _core_resource_refusal(config: Config, resource: Resource, name: str) -> Report | None:
    """Refuse a name under which the nodes would no longer serve at the cluster's address, or certify its name."""
    after = with_resources(config, [replace(resource, name=name)])
    if resource == cluster_address.name_resource(config):
        rule = f"the cluster recognizes its network name by the name {cluster_address.NAME_RESOURCE!r}"
    elif len(cluster_address.address_resources(after)) < len(cluster_address.address_resources(config)):
        rule = f"the cluster recognizes its address by a name that begins with {cluster_address.ADDRESS_RESOURCE!r}"
    else:
        return None
    return bad_name("resource", name, rule)


def _interface_refusal(config: Config, network: Network, name: str) -> Report | None:
    """Refuse the name by which an address means an interface on another network, because the address would move."""
    interfaces = (interface for node in config.nodes.values() for interface in node.interfaces)
    if not any(interface.adapter == name and interface.position != network.position for interface in interfaces):
        return None
    for resource, _ in _referring(config, (), "network", {name.casefold()}):
        return bad_name("network", name, f"resource {resource.name!r} means an interface on another network by it")
    return None


def _level_refusal(access: ClusterAccess, config: Config, kind: str, referent: Referent, name: str) -> Report | None:
    """Refuse to rename an object that a private property names. Only this node's declarations show which ones do."""
    old_names = new_names_of(config, referent, name).keys()
    for resource, property_name in _referring(config, access.installed_types(), kind, old_names):
        if property_name == type_of(config, resource).leads:
            continue
        return Report.of(
            "rename-needs-level",
            Win32.DEPENDENT_RESOURCE_EXISTS,
            "The {kind} {name!r} cannot be renamed below functional level {level}, because {property} of resource"
            " {resource!r} names it. Upgrade all nodes, then run '{command}'.",
            kind=kind,
            name=referent.name,
            level=REFERENCES_LEVEL,
            property=property_name,
            resource=resource.name,
            command=Suggestion("upgrade finish"),
        )
    return None


def _referring(
    config: Config, installed: Iterable[TypeDeclaration], kind: str, names: Collection[str]
) -> Iterator[tuple[Resource, str]]:
    """Yield each resource and property with one of these case-folded names. ``installed`` overrides the log's types."""
    declarations = {info.name.casefold(): info for info in installed}
    for resource in config.resources.values():
        info = declarations.get(resource.type.casefold()) or type_of(config, resource)
        references = (reference for reference in references_of_type(info) if reference.refers_to == kind)
        for reference in references:
            stored = names_in(resource.private.get(reference.name), reference)
            in_use = names_in(resource.effective_private.get(reference.name), reference)
            if any(name.casefold() in names for name in (*stored, *in_use)):
                yield resource, reference.name
