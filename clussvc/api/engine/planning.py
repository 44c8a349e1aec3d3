"""Turns a start request into a new record or a preview."""

from __future__ import annotations

import functools
import json
from collections.abc import Callable, Collection, Mapping
from typing import TYPE_CHECKING, Any, Final

from clussvc.api.engine.arguments import pack, pack_for_log, public, redactor_of, require_size
from clussvc.api.engine.cluster import Connection, Failed
from clussvc.api.engine.kind import Kind, Plan, Planner
from clussvc.api.engine.outline import Outline
from clussvc.api.engine.run import SENTENCE_LENGTH_MAX, STATE_BYTES_MAX
from clussvc.api.requests import Plain, StartType, encoded, plain
from clussvc.model.messages import Message
from clussvc.model.operations import Lock, Operation, PlannedStep, Progress
from clussvc.model.security.risks import ALL, Risk, RiskKind, risk_refusal

if TYPE_CHECKING:
    from clussvc.api.results.operations import OperationPreview

STEPS_BYTES_MAX: Final = 128 * 1024
"""The limit for the names and parameters of all steps."""
_LOCATING_FIELDS: Final = ("change", "subject", "keys", "name", "known", "shell_advice")
"""The fields of a refusal that a client needs to relate it to its file. Others may hold a part of a secret."""


def new_operation(
    connection: Connection,
    kind: Kind,
    arguments: Plain,
    require_free: Callable[[Lock], None],
    *,
    accepted: Collection[str],
    in_client: bool = False,
) -> Operation:
    """Plan an operation, and return its record without a number or an author.

    Raises Failed, also if one of its risks is not ``accepted``.
    """
    declared = kind.declared
    pack_arguments = pack if in_client else functools.partial(pack_for_log, declared)
    packed = pack_arguments(arguments)  # Refuse oversized arguments before planning with them.
    planner = Planner(connection, require_free, is_preview=False, assesses=ALL not in accepted)
    plan = _plan(planner, kind, arguments)
    if refusal := risk_refusal(_risks(plan, declared, arguments), accepted):
        raise Failed(refusal.status, refusal.message, refusal.code)
    if plan.stored_arguments:
        arguments = {**arguments, **plan.stored_arguments}
        packed = pack_arguments(arguments)
    known, steps = kind.steps, []
    shown = public(declared, arguments)
    for action, parameter in plan.steps:
        step = known[action.__name__]
        remedy = step.point_of_no_return
        steps.append(
            PlannedStep(
                name=action.__name__,
                parameter=json.dumps(parameter),
                has_undo=step.undo is not None,
                remedy=remedy(declared.name, json.loads(shown)) if callable(remedy) else remedy,
            )
        )
    state = json.dumps({**plan.state, **_outline(kind, plan).as_state()})
    require_size("steps", sum(len(step.name + step.parameter + step.remedy) for step in steps), STEPS_BYTES_MAX)
    require_size("state", len(state), STATE_BYTES_MAX)
    return Operation(
        kind=declared.name,
        description=redactor_of(declared, arguments).redact(plan.description)[:SENTENCE_LENGTH_MAX],
        arguments=shown,
        packed_arguments=packed,
        locks=tuple(planner.locks),
        steps=tuple(steps),
        progress=Progress(state=state),
    )


def preview(
    connection: Connection, kind: Kind, arguments: Plain, require_free: Callable[[Lock], None]
) -> OperationPreview:
    """Plan an operation, and describe it. Raises Failed."""
    declared = kind.declared
    pack_for_log(declared, arguments)
    planner = Planner(connection, require_free, is_preview=True)
    plan = _plan(planner, kind, arguments)
    redact = redactor_of(declared, arguments).redact_nested
    risks = _risks(plan, declared, arguments)
    names = [action.__name__ for action, _ in plan.steps]
    return {
        "description": redact(plan.description),
        "steps": names,
        "step_details": _outline(kind, plan).planned_rows(names),
        "locks": [str(lock) for lock in planner.locks],
        "risks": [risk.text for risk in risks],
        "risk_details": [*map(encoded, risks)],
        "warnings": redact(plan.warnings),
        "notes": redact(plan.notes),
        "changes": plain(plan.changes),
        "details": redact(plan.details),
    }


def _outline(kind: Kind, plan: Plan) -> Outline:
    labels: dict[str, str] = {}
    nodes: dict[str, list[int]] = {}
    for position, (action, parameter) in enumerate(plan.steps):
        step = kind.steps[action.__name__]
        if step.label:
            labels[action.__name__] = step.label
        node = _node_of(parameter, plan) if step.on_node else ""
        if node:
            nodes.setdefault(node, []).append(position)
    return Outline(labels=labels, nodes=nodes)


def _node_of(parameter: Any, plan: Plan) -> str:
    own = parameter.get("node") if isinstance(parameter, Mapping) else parameter
    return str(own or plan.state.get("node") or "")


def _risks(plan: Plan, declared: StartType[Any], arguments: Plain) -> list[Risk]:
    """Return the plan's risks with their kinds, and without the secrets among the arguments."""
    redact = redactor_of(declared, arguments).redact
    kind = declared.risks[0] if declared.risks else RiskKind.LOSES_DATA
    code = declared.method.replace("_", "-")
    risks = (Risk.of(kind, code, risk) if isinstance(risk, str) else risk for risk in plan.risks)
    return [*dict.fromkeys(Risk.of(risk.kind, risk.code, redact(risk.text)) for risk in risks)]


def _plan(planner: Planner, kind: Kind, arguments: Plain) -> Plan:
    declared = kind.declared
    try:
        return kind.plan(planner, **arguments)
    except Failed as failed:
        if not declared.secret:
            raise
        redact = redactor_of(declared, arguments).redact_nested
        fields = {name: value for name, value in failed.report.fields.items() if name in _LOCATING_FIELDS}
        message = Message.of_parts([redact(failed.message)], redact(fields))
        raise Failed(failed.status, message, failed.code) from None
