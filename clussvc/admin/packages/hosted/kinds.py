"""Stand-ins for the kinds in a package's module ``operations``.

The engine runs in the service, as for any other kind. Each plan, step, undo and clean-up is one call in a host.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any, cast

from clussvc.admin.packages.hosted import remote
from clussvc.admin.packages.hosts import pool
from clussvc.admin.packages.hosts.host import Callbacks
from clussvc.admin.packages.hosts.inside import Parent
from clussvc.admin.packages.manifest import Manifest
from clussvc.api.engine.arguments import redactor_of
from clussvc.api.engine.kind import Kind, Plan, Planner, Step, find_kind, kind_of
from clussvc.api.engine.run import Run
from clussvc.api.requests import DECLARED, Plain, StartType


@dataclass(frozen=True, slots=True, kw_only=True)
class DescribedStep:
    """A step without its functions."""

    name: str
    has_undo: bool
    point_of_no_return: str | None
    """None if a function makes the text."""
    label: str
    on_node: bool


class _Forwarder:
    """Calls the functions of one kind."""

    def __init__(self, manifest: Manifest, declared: StartType[Any]) -> None:
        self._manifest, self._declared = manifest, declared
        self._steps: dict[str, Step] = {}

    def kind(self) -> Kind | None:
        described = self._call(describe_kind)
        if described is None:
            return None
        steps, has_clean_up = described
        self._steps = {step.name: self._step(step) for step in steps}
        clean_up = functools.partial(self._perform, "clean_up", "", parameter=None) if has_clean_up else None
        return Kind(self._declared, self._plan, [*self._steps.values()], clean_up)

    def _call(self, function: Callable[..., Any], *arguments: object, **options: Any) -> Any:
        declared = self._declared
        return pool.call(self._manifest, declared.module, function, declared.name, *arguments, **options)

    def _step(self, step: DescribedStep) -> Step:
        def do(run: Run, parameter: Any) -> None:
            self._perform("do", step.name, run, parameter)

        def remedy(_kind: str, arguments: Mapping[str, Any]) -> str:
            return cast("str", self._call(make_remedy, step.name, arguments))

        do.__name__ = step.name
        undo = functools.partial(self._perform, "undo", step.name) if step.has_undo else None
        point_of_no_return = remedy if step.point_of_no_return is None else step.point_of_no_return
        return Step(do, undo, point_of_no_return, label=step.label, on_node=step.on_node)

    def _plan(self, planner: Planner, /, **arguments: Any) -> Plan:
        callbacks = Callbacks(requests=remote.connection_requests(planner), lookups={"lock": planner.lock})
        plan, steps = self._call(make_plan, arguments, planner.is_preview, planner.assesses, callbacks=callbacks)
        return replace(cast("Plan", plan), steps=[(self._steps[name].do, parameter) for name, parameter in steps])

    def _perform(self, role: str, step: str, run: Run, parameter: Any) -> None:
        driver = run._driver
        callbacks = Callbacks(requests=remote.driver_requests(driver), lookups=remote.driver_lookups(driver))
        self._call(perform, role, step, parameter, run.arguments, run.attempts_left, callbacks=callbacks)


def hosted_kind(manifest: Manifest, declared: StartType[Any]) -> Kind | None:
    """Return a stand-in for the kind that a request starts, or None if the package has none. Raises ClusterError."""
    return _Forwarder(manifest, declared).kind()


# --- in the host -----------------------------------------------------------------------------------------------------


def _declaration(name: str) -> StartType[Any] | None:
    object_, _, method = name.partition(".")
    return cast("StartType[Any] | None", DECLARED.get(object_, {}).get(method))


def _kind(name: str) -> Kind:
    declared = _declaration(name)
    assert declared is not None, f"{name} is no longer declared"
    return kind_of(declared)


def describe_kind(_parent: Parent, name: str) -> tuple[list[DescribedStep], bool] | None:
    """Return the steps of a kind and whether it has a clean-up, or None if there is no such kind."""
    kind = find_kind(_declaration(name))
    if kind is None:
        return None
    steps = []
    for step_name, step in kind.steps.items():
        text = None if callable(step.point_of_no_return) else step.point_of_no_return
        has_undo = step.undo is not None
        steps.append(
            DescribedStep(
                name=step_name, has_undo=has_undo, point_of_no_return=text, label=step.label, on_node=step.on_node
            )
        )
    return steps, kind.clean_up is not None


def make_remedy(_parent: Parent, name: str, step: str, arguments: Mapping[str, Any]) -> str:
    """Return the text of a point of no return."""
    remedy = _kind(name).steps[step].point_of_no_return
    return remedy(name, arguments) if callable(remedy) else remedy


def make_plan(
    parent: Parent, name: str, arguments: Plain, is_preview: bool, assesses: bool
) -> tuple[Plan, list[tuple[str, Any]]]:
    """Return the plan without its steps, and the name and parameter of each step."""
    planner = Planner(
        remote.RemoteConnection(parent),
        lambda lock: parent.ask("lock", lock.kind, lock.name),
        is_preview=is_preview,
        assesses=assesses,
    )
    plan = _kind(name).plan(planner, **arguments)
    steps = [(action.__name__, parameter) for action, parameter in plan.steps]
    return replace(plan, steps=()), steps


def perform(
    parent: Parent, name: str, role: str, step: str, parameter: Any, arguments: Plain, attempts_left: int
) -> None:
    """Run the function that has this role in a step: ``do`` or ``undo``. The ``clean_up`` belongs to no step."""
    kind = _kind(name)
    run = Run(remote.RemoteDriver(parent), arguments, redactor_of(kind.declared, arguments))
    run.attempts_left = attempts_left
    if role != "clean_up":
        getattr(kind.steps[step], role)(run, parameter)
    elif kind.clean_up is not None:
        kind.clean_up(run)
