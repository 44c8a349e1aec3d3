"""The directories to which a program writes, and which stay behind when its group moves."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from clussvc.model.config import Config
from clussvc.model.facts.resources.local_writes import WritesLocally
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.claims import normal_path
from clussvc.model.resources.data.local_writes import LOCAL_WRITES
from clussvc.state.constraints.dependencies import providers
from clussvc.state.paths.foreign import all_mount_points
from clussvc.state.paths.known_paths import is_within
from clussvc.state.resources.checkpoints import checkpoints_of
from clussvc.state.resources.data_risks import copied_folder


def local_directories(config: Config, resource: Resource) -> list[str]:
    """Return the directories to which the resource has written in its latest run, and which no resource provides."""
    note = WritesLocally.within(resource.warnings.get(LOCAL_WRITES, ""))
    return unprovided(config, resource, note.directories) if note is not None else []


def writing_node(resource: Resource) -> str:
    """Return the name of the node that has the local directories. A stopped group may have moved since."""
    note = WritesLocally.within(resource.warnings.get(LOCAL_WRITES, ""))
    return note.node if note is not None else ""


def unaccepted_directories(config: Config, resource: Resource) -> list[str]:
    """Return the local directories that are not in the property LocalDirectories."""
    accepted = [normal_path(path) for path in resource.local_directories]
    return [directory for directory in local_directories(config, resource) if not is_within(directory, accepted)]


def unprovided(config: Config, resource: Resource, paths: Iterable[str]) -> list[str]:
    """Return the paths of a resource that are on no disk of the cluster, and in no synced folder or checkpoint."""
    points = all_mount_points(config)
    outside = [path for path in paths if not is_within(path, points)]
    copied = list(_copied_paths(config, resource)) if outside else []
    return [path for path in outside if not is_within(path, copied)]


def _copied_paths(config: Config, resource: Resource) -> Iterator[str]:
    own = config.groups[resource.group]
    for group in (own, *(provider for provider, _ in providers(config, own))):
        for member in config.resources_of(group.id):
            yield from (checkpoint.path for checkpoint in checkpoints_of(config, member.id))
            folder = copied_folder(config, member)
            if folder:
                yield folder
