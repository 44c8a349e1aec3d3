"""What a backup needs to know about a group: where its data are, and which resources may write to them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.programs.task_runs import RUNS
from clussvc.model.resources.resource_type import claimed
from clussvc.model.resources.traits import ADDRESS_KIND, Capability
from clussvc.model.states import ResourceState
from clussvc.plugin.app_backup.logins import enabled_databases, engine_of
from clussvc.plugin.app_backup.settings import BACKUPS
from clussvc.state.paths.implied import members_with_implied
from clussvc.state.paths.known_paths import is_inside, mount_of
from clussvc.state.resources.dependency import blocked_by, graph_of, providers_closure
from clussvc.state.resources.known_types import find_type, has_capability, type_of


@dataclass(frozen=True, slots=True, kw_only=True)
class Application:
    """A group with a backup resource. The lists have names of resources, unless they say otherwise."""

    group: str
    resource: str
    """The backup resource."""
    node: str
    """The owner; empty if there is none, or while the group moves."""
    epoch: int
    wanted: bool
    """Whether the group is set to online."""
    directories: tuple[str, ...]
    """The mount points of its disks."""
    databases: Mapping[str, str]
    """The kind of each of its databases, by name."""
    addresses: tuple[str, ...]
    """Its floating addresses."""
    storage: tuple[str, ...]
    """The disks and databases."""
    offline_storage: tuple[str, ...]
    programs: tuple[str, ...]
    """What is set to online, and has to stop for a backup: all that may write, and what depends on that."""
    tasks: tuple[str, ...]
    """Those of the programs whose stop waits for a run."""
    active: tuple[str, ...]
    """What may write now, or is set to online and soon may."""
    defect: str
    """Why the group cannot have backups, as a sentence with the remedy; otherwise empty."""


def backup_resource(config: Config, group: Group) -> Resource | None:
    """Return the enabled resource with the settings of the group's backups."""
    members = config.resources_of(group.id)
    return next((member for member in members if member.enabled and is_backup_resource(config, member)), None)


def is_backup_resource(config: Config, resource: Resource) -> bool:
    """Return whether the resource has the settings of backups. A package may use the property for something else."""
    info = find_type(config, resource.type)
    return info is not None and not info.package and info.property_named(BACKUPS) is not None


def mount_points(config: Config, group: Group) -> list[tuple[Resource, str]]:
    """Return the enabled disks of the group, each with its mount point."""
    mounts = ((member, mount_of(config, member)) for member in config.resources_of(group.id) if member.enabled)
    return [(disk, mount.path) for disk, mount in mounts if mount is not None]


def application_of(config: Config, resource: Resource) -> Application:
    """Describe the group of a backup resource."""
    group = config.groups[resource.group]
    members = members_with_implied(config, group.id)
    disks = mount_points(config, group)
    databases = enabled_databases(config, group)
    storage = [*(disk for disk, _ in disks), *(database.resource for database in databases)]
    needed = providers_closure(graph_of(members), [resource.id, *(holder.id for holder in storage)])
    writers = [member for member in members if member.id not in needed and not _only_attracts(config, member)]
    writer_ids = {writer.id for writer in writers}
    stopping = writer_ids | blocked_by(writer_ids, members)
    programs = [member for member in members if member.id in stopping and member.persistent_state]
    directories = sorted(path for _, path in disks)
    return Application(
        group=group.name,
        resource=resource.name,
        node=config.node_name(group.owned) if group.owned is not None and group.move is None else "",
        epoch=group.epoch,
        wanted=group.persistent_state,
        directories=tuple(directories),
        databases={database.name: engine_of(database) for database in databases},
        addresses=tuple(sorted({*_addresses(config, members)})),
        storage=tuple(holder.name for holder in storage),
        offline_storage=tuple(holder.name for holder in storage if holder.state is not ResourceState.ONLINE),
        programs=tuple(program.name for program in programs),
        tasks=tuple(program.name for program in programs if type_of(config, program).property_named(RUNS)),
        active=tuple(writer.name for writer in writers if _is_active(writer)),
        defect=_defect(group, resource, directories) if storage else _nothing_to_back_up(group),
    )


def _only_attracts(config: Config, resource: Resource) -> bool:
    """Return whether it is an address, a name or a route. Those stay online, since they hold no data."""
    info = type_of(config, resource)
    harmless = (Capability.PUBLISHES_ADDRESSES, Capability.ATTRACTS_CLIENTS, Capability.OWNER_ADDRESS)
    is_address = ADDRESS_KIND in (info.name, info.provider_kind)
    return is_address or any(capability in info.capabilities for capability in harmless)


def _addresses(config: Config, members: Sequence[Resource]) -> Iterator[str]:
    for member in members:
        if has_capability(config, member, Capability.FLOATING_ADDRESS):
            for values in (member.private, member.effective_private):
                claims = claimed(type_of(config, member), values)
                yield from (address for claim, address in claims if claim.kind == "address")


def _is_active(resource: Resource) -> bool:
    return resource.persistent_state or resource.state is ResourceState.ONLINE or resource.state.pending


def _nothing_to_back_up(group: Group) -> str:
    return f"Group '{group.name}' has neither a disk nor a database. Add Volumes or Databases to its file."


def _defect(group: Group, resource: Resource, directories: Sequence[str]) -> str:
    for directory in directories:
        for name in ("Repository", "ScratchDirectory"):
            path = str(resource.private.get(name, "")).removeprefix("local:").rstrip("/")
            if path == directory or is_inside(path, directory):
                return f"{name} of '{resource.name}' is on {directory}, which a restore replaces. Choose another disk."
        if any(is_inside(other, directory) for other in directories):
            return f"Group '{group.name}' has a disk inside {directory}. Backups need disks that are side by side."
    return ""
