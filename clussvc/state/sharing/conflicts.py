"""Conflicts over the ports, files and users of a node. Changes and validation share these rules."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import GroupId
from clussvc.model.levels import LOCAL_PORTS_LEVEL
from clussvc.model.objects.resources import Resource
from clussvc.model.programs.system_users import CREATE_USER, GROUP_ID, USER_ID, is_user_name
from clussvc.model.user_input.config_files import ConfigFile
from clussvc.model.user_input.programs import SHARED_PORT
from clussvc.state.constraints.capacity import demand, is_exclusive
from clussvc.state.instances import possible_nodes
from clussvc.state.sharing.files import groups_with_path, node_files, node_paths
from clussvc.state.sharing.group_index import reconfigured_groups
from clussvc.state.sharing.ports import groups_with_port, local_ports
from clussvc.state.sharing.users import UserRequest, created_users, request_of, user_requests

NAMED_MAX: Final = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class Conflict:
    """One conflict, from the side of one group."""

    code: str
    key: tuple[object, ...]
    """Its identity across changes."""
    group: GroupId
    summary: str
    remedy: str
    is_tolerated: bool = False
    """Placement resolves it, so it refuses no change."""


def find_conflicts(config: Config, groups: Collection[GroupId]) -> Iterator[Conflict]:
    """Yield the conflicts of these groups, none of which is an instance."""
    yield from _file_conflicts(config, groups)
    yield from _user_conflicts(config, groups)
    for group in groups:
        yield from _port_conflicts(config, group)


def added_conflicts(before: Config, after: Config) -> list[Conflict]:
    """Return the conflicts that a change adds. A stored one must not block other changes."""
    groups = sorted(reconfigured_groups(before.resources, after.resources))
    conflicts = list(find_conflicts(after, [group for group in groups if group in after.groups]))
    if not conflicts:
        return []
    known = {conflict.key for conflict in find_conflicts(before, [group for group in groups if group in before.groups])}
    return [conflict for conflict in conflicts if conflict.key not in known]


def _port_conflicts(config: Config, group: GroupId) -> Iterator[Conflict]:
    for port in sorted(local_ports(config, group)):
        others = groups_with_port(config, port) - {group}
        nodes = set(possible_nodes(config, group)) if others else set()
        rivals = []
        for other in sorted(others, key=lambda key: config.groups[key].name):
            if not nodes.isdisjoint(possible_nodes(config, other)):
                rivals.append(config.groups[other].name)
            if len(rivals) > NAMED_MAX:
                rivals[-1] = "others"
                break
        if not rivals:
            continue
        effect = "They never start on the same node, so one stays offline if no other node is free."
        if config.level < LOCAL_PORTS_LEVEL:
            effect = f"From functional level {LOCAL_PORTS_LEVEL} on, they never start on the same node."
        yield Conflict(
            code="port-conflict",
            key=("port", port, group),
            group=group,
            summary=f"Group {config.groups[group].name!r} uses the same local port {port} as {', '.join(rivals)}.",
            remedy=f"{effect} Choose another port, or let each listen and be checked on its own floating address. "
            f"If a shared proxy answers the checks, set {SHARED_PORT}=1.",
            is_tolerated=True,
        )


def _file_conflicts(config: Config, groups: Collection[GroupId]) -> Iterator[Conflict]:
    chosen = set(groups)
    paths = {path for group in groups for path in node_paths(config, group)}
    involved = {group for path in paths for group in groups_with_path(config, path)}
    writers: dict[str, dict[ConfigFile, list[Resource]]] = {path: {} for path in sorted(paths)}
    for resource in (resource for group in sorted(involved) for resource in config.resources_of(group)):
        for path, file in node_files(config, resource).items():
            if path in writers:
                writers[path].setdefault(file, []).append(resource)
    for variants in writers.values():
        for file, resources in variants.items() if len(variants) > 1 else ():
            for resource in (resource for resource in resources if resource.group in chosen):
                yield from _file_conflict(config, resource, file, variants)


def _file_conflict(
    config: Config, resource: Resource, file: ConfigFile, variants: dict[ConfigFile, list[Resource]]
) -> Iterator[Conflict]:
    """Yield the first conflict of one resource over one path."""
    for theirs, others in variants.items():
        for other in others if theirs != file else ():
            is_permanent = bool(file.create_only or theirs.create_only)
            if not _can_meet(config, resource.group, other.group, in_turns=is_permanent):
                continue
            yield Conflict(
                code="file-conflict",
                key=("file", file.path, resource.id),
                group=resource.group,
                summary=f"Resources {resource.name!r} and {other.name!r} declare the file {file.path} with a "
                f"different {_difference(file, theirs)}, and can run on the same node.",
                remedy="Declare it identically, and change both in one YAML file, or give each its own path.",
            )
            return


def _difference(file: ConfigFile, other: ConfigFile) -> str:
    names = (name for name in ("content", "owner", "group", "mode") if getattr(file, name) != getattr(other, name))
    return next(names, "create-only")


def _can_meet(config: Config, one: GroupId, other: GroupId, *, in_turns: bool) -> bool:
    """Return whether two groups can be on one node at once, or with ``in_turns`` at all."""
    if one == other:
        return True
    if set(possible_nodes(config, one)).isdisjoint(possible_nodes(config, other)):
        return False
    common = demand(config, config.groups[one]).keys() & demand(config, config.groups[other]).keys()
    return in_turns or not any(map(is_exclusive, common))


def _user_conflicts(config: Config, groups: Collection[GroupId]) -> Iterator[Conflict]:
    problems: dict[UserRequest, tuple[str, str] | None] = {}
    for resource in (resource for group in groups for resource in config.resources_of(group)):
        request = request_of(config, resource)
        if request is None:
            continue
        if request not in problems:
            problems[request] = _user_problem(config, request)
        if problem := problems[request]:
            yield Conflict(
                code="user-conflict",
                key=("user", request, resource.id),
                group=resource.group,
                summary=f"Resource {resource.name!r} cannot create the user {request.name!r}: {problem[0]}.",
                remedy=problem[1],
            )


def _user_problem(config: Config, request: UserRequest) -> tuple[str, str] | None:
    """Return why a request cannot be met, and the remedy."""
    if not is_user_name(request.name):
        remedy = f"Set User to such a name, or unset {CREATE_USER}."
        return (
            "a new name has up to 32 lower-case letters, digits, _ and -, begins with a letter, and is not root",
            remedy,
        )
    for other in user_requests(config) if request.gives_ids else ():
        if other.name == request.name and other.gives_ids and other.user != request.user:
            problem = f"another resource gives it the ids {other.user.uid}:{other.user.gid}"
            return problem, f"Give the same {USER_ID} and {GROUP_ID}, or give them in only one resource."
    users = created_users(config)
    own = users[request.name]
    for user in users.values():
        if user.name != own.name and (user.uid == own.uid or user.gid == own.gid):
            name, number = (USER_ID, own.uid) if user.uid == own.uid else (GROUP_ID, own.gid)
            return f"the cluster gives the id {number} to {user.name!r}", f"Set {name} to another number."
    return None
