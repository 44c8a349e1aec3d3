"""Calls of a type's hooks as values, so that they can be answered in the service or in the inspector process."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final, Literal

from clussvc.model.config import Config
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.resources import Resource
from clussvc.model.operations import Operation
from clussvc.model.resources.config_check import Remark
from clussvc.model.resources.duties import Duty
from clussvc.model.service_log.resource_logs import ExternalLog
from clussvc.state.hooks.results import HostNeeds, ResourceProblem, Verdict, Violation
from clussvc.state.resources.known_types import type_of

Hook = Literal[
    "check_change", "initial_values", "find_problems", "find_violations", "host_needs", "node_warnings", "external_log",
    "optional_duties",
]  # fmt: skip

_NODE_FIELDS: Final = ("id", "name", "addresses", "port", "interfaces")
_GROUP_FIELDS: Final = ("id", "name", "group_type", "instance_of", "instance")
_RESOURCE_FIELDS: Final = (
    *("id", "name", "type", "group", "instance_of", "depends_on", "possible_owners"),
    *("persistent_state", "state", "private", "warnings"),
)


@dataclass(frozen=True, slots=True, kw_only=True)
class HookCall:
    """A call of one hook for each of some resources of one type."""

    hook: Hook
    resources: tuple[Resource, ...]
    """They may differ from those in the configuration, or not exist yet."""
    node: str = ""
    """The name of the node, for ``host_needs``."""
    names: tuple[str, ...] = ()
    """This and the following fields are those of ``Change``."""
    remarks: Mapping[Remark, str] = field(default_factory=dict)
    needs_restart: bool = False

    @property
    def type(self) -> str:
        """The name of the type."""
        return self.resources[0].type


@dataclass(frozen=True, slots=True, kw_only=True)
class Answer:
    """The result of a hook for one resource. The defaults are the answer of a type without that hook."""

    verdicts: tuple[Verdict, ...] = ()
    values: Mapping[str, PropertyValue] = field(default_factory=dict)
    problems: tuple[ResourceProblem, ...] = ()
    violations: tuple[Violation, ...] = ()
    needs: HostNeeds = field(default_factory=HostNeeds)
    log: ExternalLog | None = None
    duties: tuple[Duty, ...] = ()
    error: str = ""
    """Why the hook gave no usable result, as a clause that names it."""


class NoAnswer(Answer):
    """Stands for the answer of a hook whose process did not respond. Another call may succeed."""


CallHook = Callable[[Config, HookCall], Sequence[Answer]]
"""Returns one answer for each resource, and raises nothing; see ``ClusterAccess.call_hook``."""


def call_for_each(
    call_hook: CallHook, config: Config, hook: Hook, resources: Iterable[Resource], node: str = ""
) -> Iterator[tuple[Resource, Answer]]:
    """Call a hook for resources of any types, with one call for each type."""
    by_type: dict[str, list[Resource]] = {}
    for resource in resources:
        by_type.setdefault(resource.type, []).append(resource)
    for members in by_type.values():
        answers = call_hook(config, HookCall(hook=hook, resources=tuple(members), node=node))
        yield from zip(members, answers, strict=True)


def visible_part(config: Config, package: str) -> Config:
    """Return what the views show to the types of a package. It has no secrets but those of their own resources."""
    resources = {key: _visible_resource(config, resource, package) for key, resource in config.resources.items()}
    return Config(
        cluster=config.cluster,
        name=config.name,
        level=config.level,
        types=config.types,
        networks={key: replace(network, private={}) for key, network in config.networks.items()},
        nodes={key: _only(node, _NODE_FIELDS) for key, node in config.nodes.items()},
        groups={key: _only(group, _GROUP_FIELDS) for key, group in config.groups.items()},
        resources=resources,
        operations=tuple(map(_visible_operation, config.operations)),
    )


def _visible_resource(config: Config, resource: Resource, package: str) -> Resource:
    info, visible = type_of(config, resource), _only(resource, _RESOURCE_FIELDS)
    if info.package == package:
        return visible
    # Undeclared properties, such as those of a script, may hold passwords.
    public = {known.name.casefold() for known in info.private if not known.secret}
    public -= {name.casefold() for name in (*config.secret_properties, *resource.secret_properties)}
    private = {name: value for name, value in resource.private.items() if name.casefold() in public}
    return replace(visible, private=private)


def _visible_operation(operation: Operation) -> Operation:
    steps = tuple(replace(step, parameter="null") for step in operation.steps)
    return replace(operation, packed_arguments=b"", steps=steps, progress=replace(operation.progress, state="{}"))


def _only[T](value: T, names: Sequence[str]) -> T:
    fields: dict[str, Any] = {name: getattr(value, name) for name in names}
    return type(value)(**fields)
