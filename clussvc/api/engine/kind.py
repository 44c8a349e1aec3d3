"""What defines a kind of operation: its plan, its steps and its clean-up."""

from __future__ import annotations

import contextlib
import importlib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Concatenate

from clussvc import api
from clussvc.api.engine.cluster import Cluster, Connection, Failed
from clussvc.api.engine.run import Run
from clussvc.api.requests import Change, Declaration, StartType
from clussvc.model.operations import Lock
from clussvc.model.security.risks import Risk

Action = Callable[[Run, Any], None]
"""A step or its undo, which gets the step's parameter. After an interruption it runs again from its start."""


@dataclass(frozen=True, slots=True)
class Step:
    """One step of a kind. Records name it by its function, so that name must not change after a release."""

    do: Action
    undo: Action | None = None
    """Reverts the step, which may have been done wholly, partly or not at all. None if it needs no reverting."""
    point_of_no_return: str | Callable[[str, Mapping[str, Any]], str] = ""
    """From the start of this step on, nothing is undone. The text tells the user what to do after a failure.

    A function makes that text from the kind's name and the public arguments.
    """
    label: str = field(default="", kw_only=True)
    """What users see, such as "stop the replica". By default it is the function's name with spaces."""
    on_node: bool = field(default=False, kw_only=True)
    """It works on one node: its parameter, or else the key ``node`` of its parameter or of the plan's state."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """What an operation will do."""

    description: str
    """A noun phrase, such as "rolling restart of group 'WEB'"."""
    steps: Sequence[tuple[Action, Any]]
    """The function of each step, with a JSON value as its parameter."""
    state: Mapping[str, Any] = field(default_factory=dict)
    """The initial state."""
    risks: Sequence[str | Risk] = ()
    """Consequences that the caller must accept. A sentence gets the first kind that the request declares."""
    warnings: Sequence[str] = ()
    """Consequences that a front end prints before the start."""
    notes: Sequence[str] = ()
    """Sentences for a preview. Every front end shows them, so they have no layout and name no option."""
    changes: Sequence[Change] = ()
    """The expected changes, for a preview of their impact."""
    details: Mapping[str, Any] = field(default_factory=dict)
    """Further JSON values for a preview."""
    stored_arguments: Mapping[str, Any] = field(default_factory=dict)
    """JSON values that replace arguments of the request in the record, from which the steps read them."""


class Planner(Cluster):
    """The cluster as a plan sees it."""

    def __init__(
        self, connection: Connection, require_free: Callable[[Lock], None], *, is_preview: bool, assesses: bool = True
    ) -> None:
        super().__init__(connection)
        self._require_free = require_free
        self.locks: list[Lock] = []
        self.is_preview = is_preview
        """False for a start, which uses only the description, the steps, the state and the risks of the plan."""
        self.assesses = assesses
        """False if the caller accepts all risks, so that the plan need not look for any."""

    def risks_of(self, changes: Sequence[Change]) -> list[Risk]:
        """Return the risks that these changes would have now."""
        return [Risk.from_plain(risk) for risk in self.impact_of(changes).get("risks", ())]

    def impact_of(self, changes: Sequence[Change]) -> Mapping[str, Any]:
        """Return the impact of these changes. It is empty if they would be refused, which their step then reports."""
        if self.assesses and changes:
            with contextlib.suppress(Failed):
                return self.call(api.configuration.suppose([*changes]))["impact"]
        return {}

    def lock(self, kind: str, name: str) -> None:
        """Lock an object by its stored name. Raises Failed if another operation has it.

        Call this before checking the object's state, so that a conflict is reported rather than its symptoms.
        """
        lock = Lock(kind, name)
        self._require_free(lock)
        if lock not in self.locks:
            self.locks.append(lock)


class Kind:
    """A kind of operation: its request, the function that makes its plan, and all steps that a plan may use.

    ``clean_up(run)`` reverts temporary changes. It runs last, however the operation ends.
    """

    def __init__[**P](
        self,
        declared: StartType[P],
        plan: Callable[Concatenate[Planner, P], Plan],
        steps: Sequence[Step],
        clean_up: Callable[[Run], None] | None = None,
    ) -> None:
        self.declared: StartType[Any] = declared
        self.plan: Callable[..., Plan] = plan
        self.steps = {step.do.__name__: step for step in steps}
        self.clean_up = clean_up


def find_kind(declared: Declaration | None, default_module: str = "") -> Kind | None:
    """Return the kind that a request starts, and import its module. ``default_module`` is the one of its handler."""
    if not isinstance(declared, StartType):
        return None
    kinds: Sequence[Kind] = getattr(importlib.import_module(declared.module or default_module), "KINDS", ())
    return next((kind for kind in kinds if kind.declared is declared), None)


def kind_of(declared: StartType[Any], default_module: str = "") -> Kind:
    """Like :func:`find_kind`, for a request that must have a kind."""
    kind = find_kind(declared, default_module)
    assert kind is not None, f"{declared.name} is not in the KINDS of {declared.module or default_module}"
    return kind
