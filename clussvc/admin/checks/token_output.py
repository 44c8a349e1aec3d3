"""Withholds from a deploy token the texts of operations and revisions that may quote other groups' programs."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from clussvc.admin.checks.deploy_tokens import cancel_refusal, locked_groups
from clussvc.admin.roles import Caller, Role
from clussvc.model.config import Config, Group
from clussvc.model.operations import Operation, find_operation
from clussvc.model.security.deploy_role import DEPLOY_ROLE

WITHHELD: Final = "A deploy token sees these details only for its own groups."


def visible_operation(config: Config, caller: Caller, operation: Operation) -> Operation:
    """Return the operation as the caller may see it. Its status and its error code are always visible."""
    if not _is_limited(caller) or _is_own(config, caller, operation):
        return operation
    progress = operation.progress
    error = replace(progress.error, message=WITHHELD) if progress.error else None
    left_behind = WITHHELD if progress.left_behind else ""
    return replace(operation, progress=replace(progress, lines=(), result="{}", error=error, left_behind=left_behind))


def visible_revisions(config: Config, caller: Caller, group: Group) -> Group:
    """Return the group with the errors that the caller may see. All groups of a deployment record the same error."""
    if not _is_limited(caller):
        return group
    others = (other for other in config.groups.values() if other.id not in (caller.deploys or ()))
    shared = {revision.operation for other in others for revision in other.revisions}
    revisions = []
    for revision in group.revisions:
        operation = find_operation(config.operations, revision.operation)
        is_foreign = revision.operation in shared or (operation is not None and not _is_own(config, caller, operation))
        revisions.append(replace(revision, error=WITHHELD) if revision.error and is_foreign else revision)
    return replace(group, revisions=tuple(revisions))


def _is_limited(caller: Caller) -> bool:
    return caller.deploys is not None and caller.role is not Role.ADMINISTRATOR


def _is_own(config: Config, caller: Caller, operation: Operation) -> bool:
    """Return whether the token started the operation, or it concerns only the token's groups."""
    if not operation.locks:  # A deployment without changes has none.
        return operation.role == DEPLOY_ROLE and operation.author.who == caller.who
    own = locked_groups(config, operation).intersection(caller.deploys or ())
    return len(own) == len(operation.locks) or cancel_refusal(config, caller, operation) is None
