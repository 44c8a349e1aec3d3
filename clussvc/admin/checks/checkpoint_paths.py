"""Validation of the paths that an administrator adds as checkpoints, before the change is proposed."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from clussvc.admin.many import DryRun
from clussvc.model.config import Config, Resource
from clussvc.model.errors import ClusterError
from clussvc.model.reports import Report, bad_argument
from clussvc.model.states import ResourceState
from clussvc.ports import ClusterAccess
from clussvc.resource_manager.checkpoints import PATHS_TOPIC, checkpoint_id, path_problem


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
        if config.level < 2:
            problems.append(
                f"{path} would lose its saved version, because below functional level 2 only an online resource can"
                f" switch between plain and encrypted checkpoints. Bring resource {resource.name!r} online first."
            )
        elif secret:
            notes.append(f"The saved version of {path} stays unencrypted until resource {resource.name!r} is online.")
    if isinstance(access, DryRun) and access.restoring:
        notes += problems
        return None
    return bad_argument("{problems} Nothing was changed.", problems=problems[0]) if problems else None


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
