"""Runs the hooks of a type: in the service for a built-in one, and in the inspector process for that of a package."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import assert_never

from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.plugin.sdk.catalogue import defines
from clussvc.plugin.sdk.duties import WithDuties
from clussvc.plugin.sdk.errors import describe_error
from clussvc.plugin.types.base import ResourceType
from clussvc.state.hooks.calls import Answer, HookCall
from clussvc.state.hooks.results import Verdict
from clussvc.state.hooks.views import Change, ClusterView, ResourceView
from clussvc.state.result import with_resources


def run_hook(of_type: type[ResourceType], config: Config, call: HookCall) -> list[Answer]:
    """Return the answer for each resource of the call. A defect in the hook becomes the answer's ``error``."""
    if not defines(of_type, call.hook):
        return [Answer()] * len(call.resources)
    cluster, answers = ClusterView(config), []
    for resource in call.resources:
        try:
            answers.append(_answer(of_type, config, cluster, call, resource))
        except (Exception, SystemExit) as error:  # noqa: BLE001 -- it must not keep anyone from managing the cluster
            answers.append(Answer(error=f"{call.hook} failed: {describe_error(error)}"))
    return answers


def _answer(
    of_type: type[ResourceType], config: Config, cluster: ClusterView, call: HookCall, resource: Resource
) -> Answer:
    view = ResourceView(cluster, resource)
    match call.hook:
        case "check_change":
            return Answer(verdicts=tuple(_verdicts(of_type, config, cluster, call, resource)))
        case "initial_values":
            return Answer(values=of_type.initial_values(view) or {})
        case "find_problems":
            return Answer(problems=tuple(of_type.find_problems(view) or ()))
        case "find_violations":
            return Answer(violations=tuple(of_type.find_violations(view) or ()))
        case "host_needs":
            return Answer(needs=of_type.host_needs(view, cluster.node(call.node)))
        case "node_warnings":
            return Answer(verdicts=tuple(Verdict.warning(*pair) for pair in of_type.node_warnings(view.values) or ()))
        case "external_log":
            return Answer(log=of_type.external_log(view.values))
        case "optional_duties":
            return Answer(duties=tuple(of_type.optional_duties(view.values)) if issubclass(of_type, WithDuties) else ())
        case _:
            assert_never(call.hook)


def _verdicts(
    of_type: type[ResourceType], config: Config, cluster: ClusterView, call: HookCall, desired: Resource
) -> Iterator[Verdict]:
    """Yield the verdicts on a change, apart from the mistakes that are stored already and that it leaves alone."""
    stored = config.resources.get(desired.id)
    old = None if stored is None else ResourceView(cluster, stored)
    new = old if old and not call.names else ResourceView(ClusterView(with_resources(config, [desired])), desired)
    change = Change(new=new, old=old, names=call.names, remarks=call.remarks, needs_restart=call.needs_restart)
    verdicts = list(of_type.check_change(change) or ())
    if not all(isinstance(verdict, Verdict) for verdict in verdicts):
        raise TypeError("it must return Verdict objects")
    mistakes = [verdict for verdict in verdicts if verdict.kind in ("refusal", "warning")]
    if old is None or change.is_validation or not mistakes:
        yield from mistakes if change.is_validation else verdicts
        return
    known = list(of_type.check_change(Change(new=old, old=old)) or ())
    for verdict in verdicts:
        if (
            verdict not in mistakes
            or verdict not in known
            or old.items(verdict.property) != new.items(verdict.property)
        ):
            yield verdict
        elif change.sets(verdict.property):
            yield replace(verdict, kind="warning")  # Scripts may rely on setting a stored value again.
