"""The configuration files that resources declare for the paths of their nodes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import GroupId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.resources import Resource
from clussvc.model.user_input.config_files import FILES, SECRET_FILES, ConfigFile, files_in, without_content
from clussvc.model.user_input.program_hooks import IMAGE
from clussvc.model.user_input.program_values import DEFAULT_MODES, account_of, in_directory
from clussvc.state.resources.known_types import type_of
from clussvc.state.sharing.group_index import GroupIndex


def node_files(config: Config, resource: Resource) -> dict[str, ConfigFile]:
    """Return the resource's files by their full paths, with the defaults filled in. A container has none."""
    return dict(_files(resource.private)) if _writes_files(config, resource) else {}


def node_paths(config: Config, group: GroupId) -> frozenset[str]:
    """Return the paths that the group's resources write."""
    writers = (resource for resource in config.resources_of(group) if _writes_files(config, resource))
    return frozenset(path for writer in writers for path, _ in _files(without_content(writer.private)))


_INDEX: Final = GroupIndex(node_paths)


def groups_with_path(config: Config, path: str) -> frozenset[GroupId]:
    """Return the groups that write a path, without instances."""
    return _INDEX.groups(config).get(path, frozenset())


def _writes_files(config: Config, resource: Resource) -> bool:
    if not resource.enabled or not (FILES in resource.private or SECRET_FILES in resource.private):
        return False
    info = type_of(config, resource)
    return not info.package and info.property_named(FILES) is not None and info.property_named(IMAGE) is None


def _files(values: Mapping[str, PropertyValue]) -> Iterator[tuple[str, ConfigFile]]:
    user, group = account_of(values)
    try:
        declared = list(files_in(values))
    except ValueError:
        return  # The type's own check reports it.
    for name, file in declared:
        path = in_directory(values, file.path)
        owner = file.owner or user or "root"
        owning_group = file.group or ("" if file.owner else group) or owner
        yield path, replace(file, path=path, owner=owner, group=owning_group, mode=file.mode or DEFAULT_MODES[name])
