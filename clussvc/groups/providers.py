"""Provider properties passed to a dependent resource, so that an address or mount point is configured only once."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from clussvc.groups.networks import client_address, properties_on_node
from clussvc.model.config import Config
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.index import index_of
from clussvc.model.monitor_messages import PropertyValue, ProviderSpec
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.config_check import ABSENT_PATHS, SYSTEM_USERS
from clussvc.model.resources.traits import DISK_KIND, Capability
from clussvc.model.states import ResourceState
from clussvc.model.user_input.config_files import without_content
from clussvc.state.constraints.dependencies import named
from clussvc.state.instances import replicas_of, resource_instances
from clussvc.state.paths.implied import (
    members_with_implied,
    mounts_among,
    state_folders,
    with_implied,
)
from clussvc.state.paths.server_state import STATE_FOLDER
from clussvc.state.resources.dependency import graph_of, is_optional, providers_closure
from clussvc.state.resources.known_types import find_type, has_capability, is_disk, type_of
from clussvc.state.sharing.users import users_needed_by

PROVIDERS_MAX: Final = 64
"""Maximum number of providers that are passed on, nearest first. Real dependency trees are much smaller."""
BYTES_MAX: Final = 131_072
"""Size limit for the properties of all providers together. Properties that do not fit are left out."""

MULTI_SUBNET_TTL_S: Final = 20
"""The default HostRecordTTL of a name whose address changes with its owner."""

IsOnline = Callable[[ResourceId], bool]


def readiness_values(config: Config, resource: Resource, node: NodeId) -> dict[str, PropertyValue]:
    """Return the properties for the entry point ``ready``, which is not given the providers.

    Paths are resolved against the disk, since AppArmor may refuse one. The inspector takes the keys
    ABSENT_PATHS and SYSTEM_USERS out.
    """
    values = without_content(properties_on_node(config, resource, node))
    values[ABSENT_PATHS] = absent_paths(config, resource, node)
    if users := users_needed_by(config, resource):
        values[SYSTEM_USERS] = tuple(user.text for user in users)
    info = type_of(config, resource)
    paths = [known for known in info.private if known.syntax == "path" and known.kind == "S"]
    point = mount_point_of(config, resource, node).rstrip("/") if paths else ""
    for known in paths if point else ():
        path = str(values.get(known.name, known.default or ""))
        if path and not path.startswith("/"):
            values[known.name] = f"{point}/{path}"
    return values


def absent_paths(config: Config, resource: Resource, node: NodeId) -> tuple[str, ...]:
    """Return the mount points and checkpoints that the node gets only with the resource's group.

    ``/`` means that a provider which is not online there may mount anything.
    """
    group = config.groups[resource.group]
    local = named(config, group.firm_local_dependencies + group.soft_local_dependencies)
    paths = []
    one_of_each_type = (config.resources[key] for key in index_of(config.resources).types.values())
    if config.checkpoints or any(is_disk(config, example) for example in one_of_each_type):
        members = {member.id: member for home in (group, *local) for member in config.resources_of(home.id)}
        disks = (member for member in members.values() if is_disk(config, member))
        sources = [(disk, str(disk.private.get("MountPoint", ""))) for disk in disks]
        sources += [(members[one.resource], one.path) for one in config.checkpoints.values() if one.resource in members]
        paths = [path.rstrip("/") for source, path in sources if path and not _is_online_on(config, source, node)]
    below = [member for home in local for member in config.resources_of(home.id)]
    direct = with_implied(config, resource).depends_on
    if direct:
        closure = providers_closure(graph_of(members_with_implied(config, group.id)), direct)
        below += [config.resources[key] for key in closure]
    may_mount = any(_may_mount(config, member) and not _is_online_on(config, member, node) for member in below)
    return (*paths, "/") if may_mount else tuple(paths)


def _is_online_on(config: Config, resource: Resource, node: NodeId) -> bool:
    forms = (resource, *resource_instances(config, resource))
    return any(form.state is ResourceState.ONLINE and config.groups[form.group].owned == node for form in forms)


def _may_mount(config: Config, resource: Resource) -> bool:
    info = find_type(config, resource.type)
    return (
        info is None or Capability.RUNS_ANY_PROGRAM in info.capabilities or bool(info.package and not info.api_version)
    )


def mount_point_of(config: Config, resource: Resource, node: NodeId) -> str:
    """Return the mount point of the nearest disk on which the resource depends, or an empty string."""
    disks = (each for each in providers_of(config, resource, node) if DISK_KIND in (each.type, each.stands_for))
    return str(next((each.private.get("MountPoint", "") for each in disks), ""))


def providers_of(
    config: Config, resource: Resource, node: NodeId, runs: IsOnline = lambda _: True
) -> tuple[ProviderSpec, ...]:
    """Return the resource's direct and indirect providers, nearest first, with their properties on the node.

    An alternative provider is included only if ``runs`` is true for it, or for a name that publishes all addresses.
    """
    is_name = has_capability(config, resource, Capability.PUBLISHES_ADDRESSES)
    if is_name and resource.effective_private.get("RegisterAllProvidersIP") == 1:
        runs = config.resources.__contains__
    specs: list[ProviderSpec] = []
    bytes_left = BYTES_MAX
    for provider in _walk_providers(config, resource, node, runs):
        private: dict[str, PropertyValue] = {}
        for name, value in _public_values(config, provider, node).items():
            size = len(name) + 4 * len(value if isinstance(value, str) else "".join(map(str, _items(value))))
            if size <= bytes_left:
                private[name] = value
                bytes_left -= size
        substitute = type_of(config, provider).provider_kind
        specs.append(ProviderSpec(name=provider.name, type=provider.type, private=private, stands_for=substitute))
    return tuple(specs)


def with_short_ttl(config: Config, resource: Resource, defaults: dict[str, PropertyValue]) -> dict[str, PropertyValue]:
    """Return the defaults of a resource's properties, with a short TTL for a name whose address can change."""
    if not has_capability(config, resource, Capability.PUBLISHES_ADDRESSES):
        return defaults
    closure = providers_closure(graph_of(config.resources_of(resource.group)), (resource.id,))
    below = (config.resources[key] for key in closure)
    changes = any(lower.alternatives or has_capability(config, lower, Capability.OWNER_ADDRESS) for lower in below)
    return {**defaults, "HostRecordTTL": MULTI_SUBNET_TTL_S} if changes else defaults


def _local_replica(config: Config, resource: Resource, node: NodeId) -> Resource | None:
    """Return the replica on the node that this Leadership resource promotes."""
    copies = replicas_of(config, resource)
    return next((each for each in copies if config.groups[each.group].owned == node), None)


def _walk_providers(config: Config, resource: Resource, node: NodeId, runs: IsOnline) -> Iterator[Resource]:
    replica = _local_replica(config, resource, node)
    if replica is not None:
        yield replica
    needs_replicas = has_capability(config, resource, Capability.NEEDS_REPLICAS)
    visited = {resource.id}
    # A disk verifies that the disk below it is mounted. For others, an implied disk would change their relative paths.
    level = [with_implied(config, resource) if is_disk(config, resource) else resource]
    count = 0
    while level:
        following: list[Resource] = []
        for upper in level:
            for lower_id in upper.depends_on:
                lower = config.resources.get(lower_id)
                if lower is None or lower_id in visited or (is_optional(upper, lower_id) and not runs(lower_id)):
                    continue
                if count >= PROVIDERS_MAX:
                    return
                visited.add(lower_id)
                count += 1
                following.append(lower)
                yield lower
                if needs_replicas and (replica := _local_replica(config, lower, node)):
                    yield replica
        level = following


def _public_values(config: Config, provider: Resource, node: NodeId) -> dict[str, PropertyValue]:
    """Return the non-secret properties that the type declares. Undeclared ones, set by a script, may hold passwords."""
    info = find_type(config, provider.type)
    if info is None:
        return {}
    declared = {known.name.casefold(): known for known in info.private if not known.secret}
    defaults = {known.name: known.default for known in declared.values() if known.default is not None}
    own = properties_on_node(config, provider, node)
    if Capability.OWNER_ADDRESS in info.capabilities and node in config.nodes:
        return {"Address": client_address(config, config.nodes[node])}
    values = {**defaults, **{name: value for name, value in own.items() if name.casefold() in declared}}
    # A share on another disk would resolve a relative path against its own.
    if STATE_FOLDER in values and (folders := state_folders(config, provider)):
        values[STATE_FOLDER] = folders[0].path
    return values


def _items(value: PropertyValue) -> tuple[object, ...]:
    return value if isinstance(value, tuple) else (value,)


def host_mounts(config: Config, resource: Resource) -> list[str]:
    """Return the RequiredMounts that a standby node must have: those that no disk of the cluster provides."""
    if not resource.required_mounts:
        return []
    managed = {str(mount.path) for mount in mounts_among(config, list(config.resources.values())).values()}
    return [point for point in resource.required_mounts if point.rstrip("/") not in managed]
