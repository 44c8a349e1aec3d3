"""Read-only views of the configuration, as the hooks of a type see it. All public members are part of the interface.

Resource monitors import this module with every type but never use it, so it imports the configuration model late.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property, partial
from ipaddress import IPv4Network, IPv6Network
from typing import TYPE_CHECKING

from clussvc.model.aliases import resolve_alias
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.config_check import Remark
from clussvc.model.resources.resource_type import claimed, complete_private, stands_for
from clussvc.model.resources.traits import DISK_KIND
from clussvc.model.states import ResourceState
from clussvc.model.suggestions import advice

if TYPE_CHECKING:
    from clussvc.model.config import Config
    from clussvc.model.objects.nodes import Node
    from clussvc.model.objects.resources import Resource
    from clussvc.model.operations import Operation

Values = Mapping[str, PropertyValue]
Subnet = IPv4Network | IPv6Network


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeView:
    """A member of the cluster, whether it is up or down."""

    name: str
    addresses: tuple[str, ...]
    """Its own addresses, the preferred one first."""
    subnets: tuple[Subnet, ...]
    """The subnets of those addresses, as far as it has reported them."""


class ClusterView:
    """The cluster around a resource. A resource of a parallel group appears once, and not once for each instance."""

    def __init__(self, config: Config) -> None:
        from clussvc.state.resources.known_types import find_type

        self._config, self._types = config, config.types
        self._find_type = partial(find_type, config)
        self._substitutes: dict[str, set[str]] = {}

    @property
    def level(self) -> int:
        """The functional level."""
        return self._config.level

    @property
    def time_zone(self) -> str:
        """The cluster's property TimeZone, which may be empty."""
        return self._config.time_zone

    @cached_property
    def nodes(self) -> tuple[NodeView, ...]:
        """All members."""
        return tuple(map(_node_view, self._config.nodes.values()))

    @cached_property
    def networks(self) -> tuple[frozenset[Subnet], ...]:
        """The reported subnets of each network. A network with several is routed."""
        from clussvc.state.nodes.connectivity import subnets

        return tuple(frozenset(subnets(self._config, network)) for network in self._config.all_networks)

    def node(self, name: str) -> NodeView:
        """Return the member with this case-insensitive name. Raises KeyError."""
        return {node.name.casefold(): node for node in self.nodes}[name.casefold()]

    def resource(self, name: str) -> ResourceView | None:
        """Return the resource with this case-insensitive name, or None."""
        resource = self._config.resource_named(name)
        return None if resource is None else ResourceView(self, resource)

    def resources(self, type_name: str = "", *, group: str = "") -> list[ResourceView]:
        """Return all resources, or those that have this type or stand for it, or those of this group."""
        config = self._config
        members: Iterable[Resource] = config.resources.values()
        if group:
            named = config.group_named(group)
            members = config.resources_of(named.id) if named else ()
        types = self._standing_for(type_name)
        chosen = (member for member in members if member.type in types and member.instance_of is None)
        return [ResourceView(self, resource) for resource in chosen]

    def operations(self, group: str) -> list[Operation]:
        """Return the recorded operations that lock this group, newest first.

        Each has ``number``, ``kind``, ``status`` and ``ended``.
        """
        from clussvc.model.operations import Lock

        return [operation for operation in reversed(self._config.operations) if Lock("group", group) in operation.locks]

    def _standing_for(self, type_name: str) -> set[str]:
        """Return the names of the types that have this name or stand for it; all for an empty name."""
        if type_name not in self._substitutes:
            wanted, infos = resolve_alias(type_name, self._types), filter(None, map(self._find_type, self._types))
            self._substitutes[type_name] = {info.name for info in infos if not wanted or stands_for(info, wanted)}
        return self._substitutes[type_name]


class ResourceView:
    """A read-only view of one resource, with its ``name``, ``type`` and ``id``, and the ClusterView ``cluster``.

    Of the resources of other packages and of built-in types, only the declared properties that are not secret are
    visible. Two views are equal if they show the same resource, whatever its values.
    """

    def __init__(self, cluster: ClusterView, resource: Resource) -> None:
        self.cluster = cluster
        self.id, self.name, self.type = resource.id, resource.name, resource.type
        self._config, self._resource = cluster._config, resource
        self._info = cluster._find_type(resource.type)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, ResourceView) and other.id == self.id

    def __hash__(self) -> int:
        return hash(self.id)

    @property
    def group(self) -> str:
        """The name of its group; empty while that is being created together with the resource."""
        group = self._config.groups.get(self._resource.group)
        return group.name if group else ""

    @property
    def parallel(self) -> bool:
        """Whether its group has an instance on each of several nodes."""
        group = self._config.groups.get(self._resource.group)
        return group is not None and group.parallel

    @property
    def wanted(self) -> bool:
        """Whether it is set to be online."""
        return self._resource.persistent_state

    @property
    def online(self) -> bool:
        """Whether it, or one of its instances, is online."""
        return any(form.state is ResourceState.ONLINE for form in self._forms())

    @property
    def possible_owners(self) -> list[NodeView]:
        """The nodes that may run it."""
        owners = self._resource.possible_owners
        nodes = zip(self._config.nodes, self.cluster.nodes, strict=True)
        return [node for key, node in nodes if owners is None or key in owners]

    @property
    def stored(self) -> Values:
        """The private properties that are set."""
        return self._resource.private

    @cached_property
    def values(self) -> Values:
        """The private properties with the defaults filled in. A required one may still be missing."""
        return complete_private(self._info, self.stored) if self._info else self.stored

    def items(self, name: str) -> tuple[str, ...]:
        """Return a property as stripped texts, without empty ones. The name is case-insensitive."""
        value = self.stored.get(name)
        if value is None:
            value = next((value for key, value in self.values.items() if key.casefold() == name.casefold()), ())
        texts = (str(item).strip() for item in (value if isinstance(value, tuple) else (value,)))
        return tuple(filter(None, texts))

    def text(self, name: str) -> str:
        """Return a property as stripped text; empty if it is not set."""
        return ",".join(self.items(name))

    def number(self, name: str) -> int:
        """Return a property as a number; 0 if it is not set or not a number."""
        text = self.text(name)
        return int(text) if text.isdecimal() else 0

    def claimed(self, kind: str) -> list[str]:
        """Return what its declaration claims of this kind, such as ``address``, in normalised form."""
        claims = claimed(self._info, self.stored) if self._info and self._info.claims else ()
        return [text for claim, text in claims if claim.kind == kind]

    def awaits_restart(self, name: str) -> bool:
        """Return whether it still runs with an earlier value of this property."""
        return any(form.awaits_restart_for(name) for form in self._forms())

    def depends_on(self, other: ResourceView) -> bool:
        """Return whether it depends directly on that resource."""
        return other.id in self._resource.depends_on

    def providers(self, type_name: str = "") -> list[ResourceView]:
        """Return its direct and indirect dependencies, nearest first: all, or those that have or stand for a type."""
        closure = [self._resource]
        for dependent in closure:
            direct = (self._config.resources[key] for key in dependent.depends_on)
            closure += [provider for provider in direct if all(provider is not known for known in closure)]
        types = self.cluster._standing_for(type_name) if closure[1:] else ()
        return [ResourceView(self.cluster, provider) for provider in closure[1:] if provider.type in types]

    def dependents(self, type_name: str = "") -> list[ResourceView]:
        """Return the resources that depend directly on it: all, or those that have or stand for a type."""
        return [other for other in self.cluster.resources(type_name, group=self.group) if other.depends_on(self)]

    def primaries(self) -> list[ResourceView]:
        """For a replica resource: return the resources that promote one of its instances."""
        from clussvc.state.instances import primary_resources_of

        primaries = primary_resources_of(self._config, self._resource)
        return [ResourceView(self.cluster, primary) for primary, _ in primaries]

    def path(self, path: str) -> str:
        """Resolve a path against the mount point of its nearest disk. Empty if it is relative and there is none."""
        if path and not path.startswith("/"):
            point = next((disk.text("MountPoint") for disk in self.providers(DISK_KIND)), "")
            path = point and f"{point}/{path}"
        return path and posixpath.normpath(f"/{path.lstrip('/')}")

    @property
    def state_folder(self) -> str:
        """For a built-in file server or share: its resolved StateFolder. Empty if that is not known yet."""
        from clussvc.state.paths.implied import state_folders

        if path := self.path(self.text("StateFolder")):
            return path
        return next((folder.path for folder in state_folders(self._config, self._resource)), "")

    def restart_advice(self, intro: str = "") -> str:
        """Return these words, followed by the command that restarts it."""
        return restart_advice(intro, self._resource)

    def _forms(self) -> tuple[Resource, ...]:
        from clussvc.state.instances import resource_instances

        return (self._resource, *resource_instances(self._config, self._resource))


@dataclass(frozen=True, slots=True, kw_only=True)
class Change:
    """The argument of ``check_change``: new private properties of one resource, or the stored ones in a validation."""

    new: ResourceView
    """The resource after the change. ``new.cluster`` includes the change too."""
    old: ResourceView | None
    """None for a resource that is being created. In a validation it has the values of ``new``."""
    names: tuple[str, ...] = ()
    """The properties that are being set or removed; empty in a validation."""
    remarks: Mapping[Remark, str] = field(default_factory=dict)
    """What ``check_config`` has reported with ``trial.remark``."""
    needs_restart: bool = False
    """Whether the cluster already knows that the running resource cannot reload these values."""

    @property
    def is_validation(self) -> bool:
        """Whether the stored values are being checked."""
        return self.old is not None and not self.names

    @property
    def old_stored(self) -> Values:
        """The private properties that were set before; empty for a new resource."""
        return self.old.stored if self.old else {}

    @property
    def changed(self) -> list[str]:
        """The properties that get another value than before, counting defaults."""
        old, new = self.old.values if self.old else {}, self.new.values
        return [name for name in {**old, **new} if old.get(name) != new.get(name)]

    def concerns(self, *names: str) -> bool:
        """Return whether one of these properties is being set or validated."""
        return self.is_validation or self.sets(*names)

    def sets(self, *names: str) -> bool:
        """Return whether one of these properties is being set or removed, also if that leaves it as it is."""
        return not {*map(str.casefold, names)}.isdisjoint(map(str.casefold, self.names))


def restart_advice(intro: str, resource: Resource) -> str:
    """Return the intro with the command that restarts a resource."""
    return advice(intro, "resource restart", resource=resource.name)


def _node_view(node: Node) -> NodeView:
    from clussvc.state.nodes.connectivity import subnet_of

    reported = (subnet_of(interface.address, interface.prefix) for interface in node.interfaces if interface.prefix)
    return NodeView(name=node.name, addresses=node.addresses, subnets=tuple(filter(None, reported)))
