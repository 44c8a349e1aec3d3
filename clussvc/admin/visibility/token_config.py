"""The configuration as a deploy token sees it."""

from __future__ import annotations

import functools
import json
from collections.abc import Iterator
from dataclasses import fields, replace
from typing import Final

from clussvc.admin.checks.deploy_tokens import cancel_refusal, locked_groups
from clussvc.admin.roles import Caller
from clussvc.admin.visibility.output import stored_text_without_output
from clussvc.admin.visibility.scope import Scope
from clussvc.groups.reporting.waits import PartialConfig, Wait, planned_waits
from clussvc.model.config import Config
from clussvc.model.facts.texts import with_texts
from clussvc.model.ids import GroupId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.operations import WHOLE_CLUSTER, Operation, find_operation
from clussvc.model.outages.ledger import EMPTY_LEDGER
from clussvc.model.outages.maintenance_mode import maintenance_target
from clussvc.model.security.deploy_role import DEPLOY_ROLE
from clussvc.model.security.quoted_output import without_output

WITHHELD: Final = "A deploy token sees these details only for its own groups."
_FOREIGN_OPERATION: Final = "operation that involves other groups"


@functools.lru_cache(maxsize=2)
def config_for_token(scope: Scope, caller: Caller) -> Config:
    """Return the configuration with only the token's groups and their providers."""
    config = scope.config
    groups = {key: _group(scope, caller, group) for key, group in config.groups.items() if key in scope.visible}
    resources = {key: resource for key, resource in config.resources.items() if resource.group in scope.visible}
    for key in resources.keys() - scope.own_resources:
        resources[key] = with_texts(resources[key], stored_text_without_output)
    holds = [key for key in config.holds if _is_visible_hold(scope, key)]
    values = {field.name: getattr(config, field.name) for field in fields(Config)}
    return replace(
        PartialConfig(**values, planned_waits=functools.partial(_waits, scope)),
        groups=groups,
        resources=resources,
        nodes={key: _node(scope, node) for key, node in config.nodes.items()},
        default_group=config.default_group if config.default_group in groups else None,
        checkpoints={key: saved for key, saved in config.checkpoints.items() if saved.resource in resources},
        deleted={key: deleted for key, deleted in config.deleted.items() if deleted.group in groups},
        holds={key: config.holds[key] for key in holds},
        kills=tuple(kill for kill in config.kills if scope.own_names.issuperset(kill.objects)),
        operations=tuple(_operations(scope, caller)),
        private={},
        fence_devices={key: replace(device, private={}) for key, device in config.fence_devices.items()},
        recent={},
        token_groups={},
        outages=EMPTY_LEDGER,
    )


def _waits(scope: Scope, now_ms: int) -> dict[GroupId, Wait]:
    waits = planned_waits(scope.config, now_ms)
    return {
        key: replace(waits[key], because=scope.concealed(waits[key].because)) for key in waits.keys() & scope.visible
    }


def _is_visible_hold(scope: Scope, key: str) -> bool:
    target = maintenance_target(scope.config, key)
    return not isinstance(target, Group) or target.id in scope.visible


def _node(scope: Scope, node: Node) -> Node:
    resources = scope.config.resources
    with_duties = (lack.resource for lack in node.unmet_duties if lack.resource is not None)
    reported = (key for key in (*node.unready, *node.second_copies, *with_duties) if key in resources)
    visible = {key for key in reported if resources[key].group in scope.visible}

    def shown(key: str, text: str) -> str:
        concealed: str = scope.concealed(text if key in scope.own_resources else without_output(text))
        return concealed

    return replace(
        node,
        unready={key: shown(key, text) for key, text in node.unready.items() if key in visible},
        second_copies={key: shown(key, text) for key, text in node.second_copies.items() if key in visible},
        unmet_duties=tuple(lack for lack in node.unmet_duties if lack.resource in visible),
        drained=tuple(key for key in node.drained if key in scope.visible),
        withheld=tuple(key for key in node.withheld if key in scope.visible),
        down_because=scope.concealed(node.down_because),
    )


def _group(scope: Scope, caller: Caller, group: Group) -> Group:
    if group.id not in scope.own:
        group = with_texts(group, stored_text_without_output)
    if any(revision.error for revision in group.revisions):
        group = _with_own_errors(scope, caller, group)
    concealed: Group = with_texts(group, lambda text, _: scope.concealed(text))
    return concealed


def _with_own_errors(scope: Scope, caller: Caller, group: Group) -> Group:
    """Withhold the errors of deployments that included other groups. All groups of one record the same error."""
    config = scope.config
    others = (other for other in config.groups.values() if other.id not in scope.own)
    shared = {revision.operation for other in others for revision in other.revisions}
    revisions = []
    for revision in group.revisions:
        operation = find_operation(config.operations, revision.operation)
        is_foreign = revision.operation in shared or (operation is not None and not _is_own(scope, caller, operation))
        revisions.append(replace(revision, error=WITHHELD) if revision.error and is_foreign else revision)
    return replace(group, revisions=tuple(revisions))


def _operations(scope: Scope, caller: Caller) -> Iterator[Operation]:
    """Yield the token's operations, and the status of those that can make it wait."""
    for operation in scope.config.operations:
        locks_everything = any(lock.kind == WHOLE_CLUSTER for lock in operation.locks)
        if _is_own(scope, caller, operation):
            yield _own_operation(scope, caller, operation)
        elif locks_everything or not scope.visible.isdisjoint(locked_groups(scope.config, operation)):
            yield _foreign_operation(scope, operation)


def _is_own(scope: Scope, caller: Caller, operation: Operation) -> bool:
    """Return whether the token started the operation, or it concerns only the token's groups."""
    if not operation.locks:  # A deployment without changes has none.
        return _was_started_by(caller, operation)
    own = locked_groups(scope.config, operation) & scope.own
    return len(own) == len(operation.locks) or cancel_refusal(scope.config, caller, operation) is None


def _was_started_by(caller: Caller, operation: Operation) -> bool:
    return operation.role == DEPLOY_ROLE and operation.author.who == caller.who


def _own_operation(scope: Scope, caller: Caller, operation: Operation) -> Operation:
    progress = operation.progress
    error = progress.error and replace(progress.error, message=scope.concealed(progress.error.message))
    progress = replace(
        progress,
        lines=tuple(map(scope.concealed, progress.lines)),
        result=json.dumps(scope.concealed(json.loads(progress.result))),
        error=error,
        left_behind=scope.concealed(progress.left_behind),
    )
    # Somebody else's file may have other groups, even if it changed none of them.
    arguments = operation.arguments if _was_started_by(caller, operation) else "{}"
    return _with_visible_locks(scope, replace(operation, progress=progress, arguments=arguments))


def _foreign_operation(scope: Scope, operation: Operation) -> Operation:
    progress = operation.progress
    error = progress.error and replace(progress.error, message=WITHHELD)
    left_behind = progress.left_behind and WITHHELD
    progress = replace(progress, lines=(), result="{}", error=error, left_behind=left_behind)
    author = replace(operation.author, why="")
    reduced = replace(operation, description=_FOREIGN_OPERATION, arguments="{}", author=author, progress=progress)
    return _with_visible_locks(scope, reduced)


def _with_visible_locks(scope: Scope, operation: Operation) -> Operation:
    locks = (lock for lock in operation.locks if lock.kind != "group" or lock.name in scope.visible_names)
    return replace(operation, locks=tuple(locks))
