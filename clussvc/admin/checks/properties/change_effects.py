"""Notes on what a change of private properties does to a running resource, and on what must change with it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from clussvc.admin.access import ClusterAccess
from clussvc.model.config import Config
from clussvc.model.index import changed_keys
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report, bad_argument
from clussvc.model.resources.config_check import Remark
from clussvc.model.resources.resource_type import TypeDeclaration, complete_private
from clussvc.model.resources.traits import Capability
from clussvc.model.states import ResourceState
from clussvc.model.suggestions import command
from clussvc.model.user_input.programs import RELOAD_REQUEST, RELOAD_SIGNAL, RELOADED_ON_REQUEST
from clussvc.state.hooks.problems import HOOK_FAILED, UNFINISHED, type_problems
from clussvc.state.hooks.views import restart_advice
from clussvc.state.instances import resource_instances, with_replica_groups
from clussvc.state.resources.known_types import find_type, type_of


def needs_restart(config: Config, desired: Resource, remarks: Mapping[Remark, str]) -> bool:
    """Return whether it is known that the running resource cannot reload its new values."""
    info = type_of(config, desired)
    cannot = not _decides_when_running(info) and info.needing_restart(_changed(config, desired))
    return Remark.CANNOT_RELOAD in remarks or bool(cannot)


def effect_notes(
    config: Config, desired: Resource, remarks: Mapping[Remark, str], own: Sequence[str] = ()
) -> Iterator[str]:
    """Yield notes on when the new values of a resource take effect.

    ``remarks`` are those of its checker. ``own`` are the notes with which its type replaces the standard one.
    """
    for kind in (Remark.WARNING, Remark.UNSAFE):
        if kind in remarks:
            yield f"Resource {desired.name!r}: {remarks[kind]}."
    resource, info = config.resources.get(desired.id), type_of(config, desired)
    if resource is None:
        return
    running = [each for each in (resource, *resource_instances(config, resource)) if each.state is ResourceState.ONLINE]
    changed = _changed(config, desired)
    if not running or not changed or changed == [RELOAD_REQUEST]:
        return
    subject, names = f"Resource {resource.name!r}", ", ".join(changed)
    restart = restart_advice("", resource)
    has_signal = info.property_named(RELOAD_REQUEST) and desired.private.get(RELOAD_SIGNAL)
    if own:
        yield from filter(None, own)
    elif has_signal and set(changed) <= set(RELOADED_ON_REQUEST):
        yield f"{subject} needs a reload to apply {names}: {command('resource', 'reload', resource.name)}"
    elif needs_restart(config, desired, remarks):
        undone = all(any(each.awaits_restart_for(name) for each in running) for name in changed)
        unless = " No restart is needed if you have changed it back to the value in use." if undone else ""
        step = "" if Remark.WARNING in remarks else f" To restart it: {restart}"
        if step and _is_application(info):
            unless += " 'cluster deploy' would make such a change and restart, and revert it if it fails."
        yield f"{subject} needs a restart to apply {names}.{unless}{step}"
    elif _decides_when_running(info) and Remark.RELOADS not in remarks:
        yield (
            f"{subject} applies {names} now if it accepts the reload. If status shows 'restart pending' instead, "
            f"run: {restart}"
        )
    else:
        yield f"{subject} applies {names} now, without a restart."


def problem_notes(access: ClusterAccess, before: Config, after: Config) -> list[str]:
    """Return a warning for each problem that the types of the changed groups find after the change, but not before."""
    changed = (after.resources.get(key) for key in changed_keys(before.resources, after.resources))
    groups = [*{resource.group for resource in changed if resource is not None}]
    if not groups:
        return []

    def problems_in(config: Config) -> dict[str, str]:
        resources = (
            resource for group in with_replica_groups(config, groups) for resource in config.resources_of(group)
        )
        problems = type_problems(access.call_hook, config, resources, "")
        # An operation is meant to be unfinished while it makes its changes.
        return {one.sentence: one.next_step for one in problems if one.code not in (HOOK_FAILED, UNFINISHED)}

    problems = problems_in(after)
    known = problems_in(before) if problems else {}
    return [f"After this change, {text} {remedy}" for text, remedy in problems.items() if text not in known]


def reload_refusal(config: Config, resource: Resource) -> Report | None:
    """Refuse a reload that would do nothing."""
    info = find_type(config, resource.type)
    members = resource_instances(config, resource) or (resource,)
    has_changed_files = any(member.awaits_restart_for(name) for member in members for name in RELOADED_ON_REQUEST)
    if info is None or not info.property_named(RELOAD_REQUEST):
        problem = "is not a program or container. Other types reload changed properties by themselves, if they can"
    elif resource.instance_of is not None:
        problem = (
            f"is one instance, and all reload together. Give the name {config.resources[resource.instance_of].name!r}"
        )
    elif not (has_changed_files or any(resource.private.get(name) for name in RELOADED_ON_REQUEST)):
        problem = f"has no {RELOAD_SIGNAL}. Set the one that its program expects, such as SIGHUP, or restart it"
    elif not any(member.state in (ResourceState.ONLINE, ResourceState.ONLINE_PENDING) for member in members):
        problem = "is not running. Start it instead"
    else:
        return None
    return bad_argument("Resource {name!r} cannot be reloaded: it {problem}.", name=resource.name, problem=problem)


def _changed(config: Config, desired: Resource) -> list[str]:
    info, stored = type_of(config, desired), config.resources.get(desired.id, desired)
    old, new = complete_private(info, stored.private), complete_private(info, desired.private)
    return [name for name in {**old, **new} if old.get(name) != new.get(name)]


def _decides_when_running(info: TypeDeclaration) -> bool:
    """Return whether the declaration cannot tell what is reloaded: the properties go to an administrator's program, or
    its package does not say.
    """
    passes_on = info.extensible and Capability.RUNS_ANY_PROGRAM in info.capabilities
    return passes_on or (bool(info.package) and not info.declares_reloading)


def _is_application(info: TypeDeclaration) -> bool:
    """Return whether the type runs a program of the user's choice, for which there are releases."""
    return any(info.property_named(name) for name in ("CommandLine", "Image", "ServiceName"))
