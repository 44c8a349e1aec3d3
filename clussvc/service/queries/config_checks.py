"""Remote configuration checks: runs a server's configuration checker for another node, or on another node."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Hashable, Iterable, Mapping, Sequence
from typing import Any, Final

from clussvc.admin.access import ClusterAccess
from clussvc.groups.config_checks import check_on
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.config_check import CANNOT_CHECK, ConfigCheck, Remark, split_remarks
from clussvc.service.resource_types.inspector import TypeInspector
from clussvc.state.resources.known_types import check_private, find_type
from clussvc.system import codec

TOPIC: Final = "check config"
VALIDATE_TIMEOUT_S: Final = 6.0
"""Time after which a validation starts no further checker, so that the node's reply is not late."""


def check_on_node(access: ClusterAccess, inspector: TypeInspector, check: ConfigCheck, node: str) -> Sequence[str]:
    """Run a checker on a node; see ``ClusterAccess.check_config``."""
    if not inspector.has_checker(check):
        return ()
    answer = access.inquire({"topic": TOPIC, "check": codec.to_plain(check)}, [node]).get(node, {})
    if "problems" not in answer:
        reason = str(answer.get("unchecked") or answer.get("silent") or "it is unknown")
        raise ClusterError(CANNOT_CHECK, reason, retryable=_is_late(answer))
    return [str(each) for each in answer["problems"]]


def _is_late(answer: Mapping[str, Any]) -> bool:
    """Return whether the checker or its node ran out of time, as opposed to replying that there can be no check."""
    if "unchecked" in answer:
        return bool(answer.get("retryable"))
    has_replied = "came_ms" in answer
    return not has_replied or bool(answer.get("busy"))


def answer_check(inspector: TypeInspector, question: Mapping[str, Any]) -> Mapping[str, Any]:
    """Run a checker on behalf of the requesting node."""
    try:
        return {"problems": inspector.check_config(codec.from_plain(ConfigCheck, question["check"]))}
    except ClusterError as error:
        return {"unchecked": error.message, "retryable": error.retryable}


def check_stored(
    inspector: TypeInspector, config: Config, resources: Iterable[Resource], node: NodeId
) -> tuple[dict[str, Sequence[str]], dict[str, str], list[str]]:
    """Check stored values. Returns problems and warnings by resource name, and the names skipped for lack of time."""
    deadline_s = time.monotonic() + VALIDATE_TIMEOUT_S
    found: dict[str, Sequence[str]] = {}
    unsafe = {}
    skipped = []
    passed: set[Hashable] = set()
    for resource in resources:
        inputs = _checker_inputs(inspector, config, resource, node)
        if inputs in passed:
            continue
        info = find_type(config, resource.type)
        if info is None or check_private(info, resource.private):
            continue
        check = check_on(config, resource, node)
        try:
            if not inspector.has_checker(check):
                continue
            if time.monotonic() >= deadline_s:
                skipped.append(resource.name)
                continue
            problems, remarks = split_remarks(
                inspector.problems(check.type, check.values) or inspector.check_config(check)
            )
            if problems:
                found[resource.name] = problems
            warning = remarks.get(Remark.UNSAFE)
            if not problems and not warning:
                passed.add(inputs)
            if warning and warning not in ". ".join(resource.active_warnings):
                unsafe[resource.name] = warning
        except ClusterError as error:
            if error.retryable:  # Otherwise a program is missing, which the entry point "ready" reports.
                skipped.append(resource.name)
    return found, unsafe, skipped


def _checker_inputs(inspector: TypeInspector, config: Config, resource: Resource, node: NodeId) -> Hashable:
    """Return what the result of a checker depends on, so that it runs once for hundreds of similar resources."""
    group = config.groups[resource.group]
    with contextlib.suppress(ClusterError):
        if group.owned != node and not group.parallel and (ignored := inspector.checker_ignores(resource.type)):
            values = frozenset(item for item in resource.private.items() if item[0] not in ignored)
            return resource.type, resource.depends_on, values
    return resource.id
