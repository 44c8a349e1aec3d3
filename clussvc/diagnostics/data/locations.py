"""The data locations of groups, derived from the configuration and from the declarations of the types."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Set
from dataclasses import replace
from typing import Final

from clussvc.diagnostics.data import copies
from clussvc.diagnostics.data.copies import Copies
from clussvc.diagnostics.rules.databases.replication import replication_of
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.claims import normal_path
from clussvc.model.resources.data.locations import DataKind, DataLocation, DataLoss
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.model.user_input.phrases import abbreviated
from clussvc.state.constraints.dependencies import providers
from clussvc.state.instances import primary_resources_of
from clussvc.state.paths.foreign import all_mounts
from clussvc.state.paths.local_data import local_directories, unaccepted_directories, unprovided
from clussvc.state.resources.checkpoints import checkpoints_of
from clussvc.state.resources.data_risks import copied_folder, durability_risks, has_file_copies, move_risks
from clussvc.state.resources.databases import ApplicationDatabase, databases_of
from clussvc.state.resources.known_types import is_disk, type_of

NODES_SHOWN: Final = 5
PATHS_MAX: Final = 4
"""How many unmanaged paths of one resource are named."""

type _Place = tuple[DataKind, str, Copies]


class DataMap:
    """The data locations in one configuration. Each group is examined once, and only on request."""

    def __init__(self, config: Config, *, is_current: bool = True, failed: Set[NodeId] = frozenset()) -> None:
        """``config`` has the observed states, and ``is_current`` is false on a node without quorum.

        The losses are those of a crash of each group's owner, together with the nodes in ``failed``.
        """
        self._config = config
        self._is_current = is_current
        self._failed = failed
        self._by_group: dict[GroupId, list[DataLocation]] = {}
        self._path_properties: dict[str, list[str]] = {}

    def used_by(self, group: Group) -> list[DataLocation]:
        """Return the locations of a group, its declared databases, and those of the groups on which it depends."""
        declared = [self._declared(database) for database in databases_of(self._config, group)]
        servers = {location.resource for location in declared}
        provided = (location for provider, _ in providers(self._config, group) for location in self.owned_by(provider))
        others = [location for location in provided if location.resource not in servers]
        return list(dict.fromkeys((*self.owned_by(group), *declared, *others)))

    def _declared(self, database: ApplicationDatabase) -> DataLocation:
        """Return the location of the database's server, under the name of the database."""
        primary = database.primary
        for location in self.owned_by(self._config.groups[primary.group]) if primary is not None else ():
            if primary is not None and location.resource == primary.name:
                return _described(replace(location, kind=DataKind.DATABASE, place=database.name))
        held = copies.unknown((), f"{database.server} has no replicated server")
        return self._location(database.resource, DataKind.DATABASE, database.name, held)

    def owned_by(self, group: Group) -> list[DataLocation]:
        """Return the locations that the group's own resources have. A group of replicas has those of its primary."""
        key = group.instance_of or group.id
        if key not in self._by_group:
            resources = self._holders(self._config.groups[key])
            self._by_group[key] = [location for resource in resources for location in self._locations(resource)]
        return self._by_group[key]

    def at_risk(self, groups: Iterable[Group]) -> tuple[DataLocation, ...]:
        """Return the locations of these groups of which a crash may lose something."""
        return tuple(location for location in self._of_all(groups) if location.loss is not DataLoss.NOTHING)

    def on_failed_nodes(self) -> tuple[DataLocation, ...]:
        """Return the locations of the groups whose owners are among ``failed``."""
        return tuple(self._of_all(group for group in self._config.groups.values() if group.owned in self._failed))

    def _of_all(self, groups: Iterable[Group]) -> Iterator[DataLocation]:
        for group in groups:
            if not group.parallel and group.instance_of is None:
                yield from self.owned_by(group)

    def _holders(self, group: Group) -> Iterable[Resource]:
        """Return the resources to examine. The instances of a parallel group never move, so they leave nothing."""
        members = self._config.resources_of(group.id)
        if not group.parallel:
            return members
        return [primary for member in members for primary, _ in primary_resources_of(self._config, member)]

    def _locations(self, resource: Resource) -> Iterator[DataLocation]:
        for kind, place, held in self._places(resource):
            known = held if self._is_current else copies.unknown((), "this node has no quorum")
            yield self._location(resource, kind, place, known)

    def _places(self, resource: Resource) -> Iterator[_Place]:
        config = self._config
        declaration = type_of(config, resource)
        storage = self._storage(resource, declaration)
        if storage is not None:
            kind, place, held = storage
            yield kind, place, self._with_warnings(resource, held)
        elif paths := self._unmanaged_paths(resource, declaration):
            reason = "the cluster does not know whether all nodes have the same storage there"
            yield DataKind.UNMANAGED_PATH, abbreviated(paths, PATHS_MAX), copies.unknown((), reason)
        for checkpoint in checkpoints_of(config, resource.id):
            yield (
                DataKind.CHECKPOINT,
                checkpoint.path,
                copies.of_checkpoint(config, checkpoint, self._crashed(resource)),
            )
        if resource.warnings:
            yield from self._reported(resource, has_storage=storage is not None)

    def _storage(self, resource: Resource, declaration: TypeDeclaration) -> _Place | None:
        """Return the storage that the resource provides or replicates."""
        config = self._config
        mount = all_mounts(config).get(resource.id)
        if declaration.leads:
            return self._replicated(resource, mount.path if mount else "")
        if has_file_copies(config, resource):
            held = copies.of_synced_folder(config, resource, self._crashed(resource))
            return DataKind.SYNCED_FOLDER, copied_folder(config, resource) or resource.name, held
        if mount is None:
            return None
        if is_disk(config, resource):
            return DataKind.SHARED_DISK, mount.path, copies.of_shared_disk(config, resource, self._crashed(resource))
        return DataKind.FILE_SYSTEM, mount.path, copies.unknown((), "the cluster does not know its storage")

    def _replicated(self, primary: Resource, mount_point: str) -> _Place | None:
        config = self._config
        service = replication_of(config, primary)
        if service is None:
            return None
        held = copies.of_replicas(config, service, self._crashed(primary), is_disk=is_disk(config, primary))
        if is_disk(config, primary):
            return DataKind.MIRRORED_DISK, mount_point or primary.name, held
        is_database = service.sync_replicas is not None or "Folder" in service.properties
        return DataKind.DATABASE if is_database else DataKind.REPLICATED_DATA, config.groups[primary.group].name, held

    def _with_warnings(self, provider: Resource, held: Copies) -> Copies:
        """Withdraw the promise that nothing is lost if a resource of the group warns that it cannot keep it."""
        if held.loss is not DataLoss.NOTHING:
            return held
        for member in self._config.resources_of(provider.group):
            risks = durability_risks(member)
            if member.id == provider.id:
                risks += move_risks(self._config, member).values()
            if risks:
                return copies.unknown(held.nodes, f"{member.name} warns: {risks[0]}")
        return held

    def _unmanaged_paths(self, resource: Resource, declaration: TypeDeclaration) -> list[str]:
        """Return the absolute paths in the properties that could also name a path on a disk of the group."""
        if resource.type not in self._path_properties:
            names = [known.name for known in declaration.private if known.syntax == "path" and not known.secret]
            self._path_properties[resource.type] = names
        paths: list[str] = []
        for name in self._path_properties[resource.type]:
            value = resource.effective_private.get(name, "")
            texts = value if isinstance(value, tuple) else (str(value),)
            paths += (normal_path(text) for text in texts if text.startswith("/"))
        return unprovided(self._config, resource, dict.fromkeys(paths)) if paths else []

    def _reported(self, resource: Resource, *, has_storage: bool) -> Iterator[_Place]:
        """Yield the data that are known only from the resource's warnings."""
        config = self._config
        unaccepted = unaccepted_directories(config, resource)
        accepted = [directory for directory in local_directories(config, resource) if directory not in unaccepted]
        for directories in filter(None, (unaccepted, accepted)):
            held = copies.of_local_files(config, resource, is_accepted=directories is accepted)
            yield DataKind.LOCAL_FILES, ", ".join(directories), held
        for key, warning in move_risks(config, resource).items():
            if not has_storage and key not in config.checkpoints:
                effect = f"a crash would lose them: {warning.rstrip('.')}"
                held = Copies(copies.last_owner(config, resource), DataLoss.LATEST_WRITES, effect)
                yield DataKind.UNSAVED_DATA, resource.name, held

    def _crashed(self, resource: Resource) -> Set[NodeId]:
        owner = self._config.groups[resource.group].owned
        return self._failed if owner is None else {owner, *self._failed}

    def _location(self, resource: Resource, kind: DataKind, place: str, held: Copies) -> DataLocation:
        location = DataLocation(
            kind=kind,
            group=self._config.groups[resource.group].name,
            resource=resource.name,
            place=place,
            nodes=tuple(map(self._config.node_name, sorted(held.nodes))),
            loss=held.loss,
            effect=held.effect,
            text="",
        )
        return _described(location)


_TITLES: Final = {DataKind.LOCAL_FILES: "Local files in", DataKind.UNSAVED_DATA: "Unsaved data of"}


def _described(location: DataLocation) -> DataLocation:
    """Return the location with the text for its other fields."""
    title = _TITLES.get(location.kind) or location.kind.value.replace("-", " ").capitalize()
    nodes = f", on {abbreviated(list(location.nodes), NODES_SHOWN)}" if location.nodes else ""
    return replace(location, text=f"{title} {location.place}{nodes}: {location.effect}.")


def worst_locations(locations: list[DataLocation]) -> list[DataLocation]:
    """Return the locations that have the greatest loss."""
    losses = {location.loss for location in locations}
    worst = next((loss for loss in reversed(DataLoss) if loss in losses), None)
    return [location for location in locations if location.loss is worst]
