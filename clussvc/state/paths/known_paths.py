"""The paths that the configuration reveals: where a resource mounts a file system, and what its properties name.

Paths are compared as text, so that every node gets the same result. Symbolic links are not resolved.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Container, Iterator
from dataclasses import dataclass
from typing import Final

from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.claims import normal_path
from clussvc.model.resources.ocf_agents import agent_type
from clussvc.model.resources.resource_type import complete_private
from clussvc.model.user_input.config_files import without_content
from clussvc.state.resources.dependency import graph_of, providers_closure
from clussvc.state.resources.known_types import is_disk, type_of

_WORD: Final = re.compile(r"""(?<![^\s"'=<>,;(|&])/[^\s"'=<>,;:()|&]*""")
"""An absolute path in a command or a setting. One after a colon belongs to a URL, another host or a container."""
_QUOTED: Final = re.compile(r"""(?<=["'])/[^"']*(?=["'])""")
_UNIT_ESCAPE: Final = re.compile(r"\\x([0-7][0-9a-f])")
_PROSE: Final = ("Remark", "ExpectText")


@dataclass(frozen=True, slots=True)
class NamedPath:
    """A normalised absolute path, and the property that names it."""

    property: str
    path: str


def is_inside(path: str, directory: str) -> bool:
    """Return whether a path is strictly below a directory. The root directory contains nothing in this sense."""
    return path.startswith(f"{directory}/")


def is_within(path: str, directories: Container[str]) -> bool:
    """Return whether a normalised path is one of the directories, or below one."""
    while path and path not in directories:
        path = path.rpartition("/")[0]
    return bool(path) or "/" in directories


def mount_of(config: Config, resource: Resource) -> NamedPath | None:
    """Return the mount point of a disk, an OCF Filesystem or a systemd mount unit."""
    if is_disk(config, resource):
        name = "MountPoint"
        path = str(complete_private(type_of(config, resource), resource.effective_private).get(name, ""))
    elif "Agent" in resource.private and agent_type(resource.private) == "Filesystem":
        name = next((key for key in resource.private if key.casefold() == "directory"), "")
        path = str(resource.effective_private.get(name, ""))
    elif str(resource.private.get("ServiceName", "")).endswith(".mount"):
        name = "ServiceName"
        escaped = "/" + str(resource.private[name]).removesuffix(".mount").replace("-", "/")
        path = _UNIT_ESCAPE.sub(lambda match: chr(int(match[1], 16)), escaped)
    else:
        return None
    return NamedPath(name, normal_path(path)) if path.startswith("/") else None


def named_paths(config: Config, resource: Resource) -> Iterator[NamedPath]:
    """Yield the paths in a resource's settings, except in secret ones and in the contents of its files."""
    info = type_of(config, resource)
    declared = {known.name: known for known in info.private}
    mount = mount_of(config, resource)
    if mount is not None:
        yield mount
    for name, value in sorted(complete_private(info, without_content(resource.effective_private)).items()):
        known = declared.get(name)
        if isinstance(value, int) or not value or name in _PROSE or (known is not None and known.secret):
            continue
        if info.is_state(name) or (mount is not None and name == mount.property):
            continue
        for text in value if isinstance(value, tuple) else (str(value),):
            if known is not None and known.syntax == "path":
                paths = _resolved(config, resource, text)
            else:
                paths = _paths_in(text)
            yield from (NamedPath(name, path) for path in paths)


def _resolved(config: Config, resource: Resource, path: str) -> tuple[str, ...]:
    """Resolve a declared path. A relative one starts at the nearest disk among the configured dependencies."""
    if path.startswith("/"):
        return (normal_path(path),)
    for key in providers_closure(graph_of(config.resources_of(resource.group)), resource.depends_on):
        provider = config.resources[key]
        mount = mount_of(config, provider)
        if mount is not None and is_disk(config, provider):
            return (normal_path(f"{mount.path}/{path}"),)
    return ()


@functools.lru_cache(maxsize=1024)
def _paths_in(text: str) -> tuple[str, ...]:
    paths = [*_WORD.findall(text), *_QUOTED.findall(text)]
    if text.startswith("/"):
        paths.append(text.partition(":")[0])  # It may be one path with spaces.
    return tuple(dict.fromkeys(map(normal_path, paths)))
