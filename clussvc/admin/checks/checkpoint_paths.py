"""Validation of the paths that an administrator adds as checkpoints, before the change is proposed."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from clussvc.admin.access import ClusterAccess
from clussvc.admin.many import DryRun
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report, bad_argument
from clussvc.model.security.risks import Risk, RiskKind
from clussvc.model.states import MoveCause, ResourceState
from clussvc.state.checks.eligibility import check_can_own
from clussvc.state.instances import possible_owners
from clussvc.state.resources.checkpoints import FORMER_TOPIC, PATHS_TOPIC, checkpoint_id, path_problem
from clussvc.state.updates import MoveGroup


def path_refusal(
    access: ClusterAccess, resource: Resource, paths: Sequence[str], notes: list[str], *, secret: bool
) -> Report | None:
    """Return a refusal if one of the paths cannot be added. A restore only gets warnings."""
    config = access.config()
    known = {path: config.checkpoints.get(checkpoint_id(resource.id, path)) for path in paths if not path_problem(path)}
    new = [path for path, old in known.items() if old is None]
    found = _inspect_on_owner(access, config, resource, new) if new else {}
    problems = [reason for path in new if (reason := _problem_with(path, found))]
    for path, old in known.items():
        if old is None or old.secret == secret or not old.content or resource.state is ResourceState.ONLINE:
            continue
        if secret:
            notes.append(f"The saved version of {path} stays unencrypted until resource {resource.name!r} is online.")
    if isinstance(access, DryRun) and access.restoring:
        notes += problems
        return None
    return bad_argument("{problems}{unchanged}", problems=problems[0]) if problems else None


def move_to_newest_files(
    access: ClusterAccess, resource: Resource, paths: Sequence[str], notes: list[str], risks: list[Risk]
) -> MoveGroup | None:
    """Return the move of an idle group to the node with the newest files, if new paths were checkpoints before.

    A resource that was deleted and created again has no saved version, so its first node's files replace all others.
    A possible owner that does not answer is added to ``risks``.
    """
    config = access.config()
    group = config.groups[resource.group]
    newest = _newest_node(access, config, resource, paths, risks)
    if newest is None or newest == group.owned:
        return None
    because = f"{config.node_name(newest)} has the newest files of the checkpoints of {resource.name}"
    is_idle = all(member.state is ResourceState.OFFLINE for member in config.resources_of(group.id))
    is_free = group.owned is None or group.move is None
    if is_idle and is_free and check_can_own(config, group, newest) is None:
        notes.append(f"Group {group.name} goes to {config.node_name(newest)}, because {because}.")
        return MoveGroup(group=group.id, to=newest, cause=MoveCause.ADMIN, because=because)
    notes.append(f"{because}. To use them, copy them to the group's node before the group next moves.")
    return None


def _newest_node(
    access: ClusterAccess, config: Config, resource: Resource, paths: Sequence[str], risks: list[Risk]
) -> NodeId | None:
    ids = {path: checkpoint_id(resource.id, path) for path in paths if not path_problem(path)}
    new = {path: key for path, key in ids.items() if key not in config.checkpoints}
    if not new:
        return None
    nodes = {node.name: node.id for node in config.nodes.values() if node.up}
    try:
        answers = access.inquire({"topic": FORMER_TOPIC, "ids": new}, list(nodes))
    except ClusterError:
        answers = {}
    owners = map(config.node_name, possible_owners(config, resource))
    silent = [name for name in owners if name not in answers or "silent" in answers[name]]
    # The files of a running resource are the ones in use, whatever the other nodes have.
    if silent and resource.state is not ResourceState.ONLINE:
        text = (
            f"The files of the new checkpoints of {resource.name} cannot be compared with those on "
            f"{', '.join(silent)}, so older files could replace newer ones. Wait until all possible owners answer."
        )
        risks.append(Risk.of(RiskKind.LOSES_DATA, "checkpoints-not-compared", text))
    changes = {name: max(answer["changes"].values()) for name, answer in answers.items() if answer.get("changes")}
    return nodes[max(changes, key=changes.__getitem__)] if changes else None


def _inspect_on_owner(
    access: ClusterAccess, config: Config, resource: Resource, paths: Sequence[str]
) -> Mapping[str, Any]:
    """Have the owner describe the paths (``archives.describe``).

    The result is empty if the owner cannot be queried; its resource monitor then warns when it tries to save.
    """
    owner = config.groups[resource.group].owned
    name = config.node_name(access.node_id() if owner is None else owner)
    try:
        answer = access.inquire({"topic": PATHS_TOPIC, "paths": list(paths)}, [name])
    except ClusterError:
        return {}
    return dict(answer.get(name, {}).get("paths", {}))


def _problem_with(path: str, found: Mapping[str, Any]) -> str:
    if path in found:
        return f"{found[path]}." if found[path] else ""
    if any(sign in path for sign in "*?["):
        return f"{path} is a pattern, and checkpoints do not expand patterns. Name each file, or their directory."
    return ""
