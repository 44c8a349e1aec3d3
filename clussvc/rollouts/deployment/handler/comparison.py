"""Derives the plan of a deployment from the configuration before and after it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from clussvc.admin.document import BadDocument
from clussvc.admin.document.layout import RESOURCES, WISH, Plain
from clussvc.admin.restore.steps import size_of
from clussvc.api.engine.abandoned_revisions import abandoned_revision
from clussvc.api.support.deployments import GroupPlan
from clussvc.model.config import Config
from clussvc.model.facts.replicas.statuses import SettingsPending
from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.suggestions import command
from clussvc.model.user_input.file_digests import files_by_digest, with_digests
from clussvc.nlb.balancers import has_balancer
from clussvc.nlb.config.properties import RESTART_PROPERTIES
from clussvc.rollouts.deployment.handler import revisions
from clussvc.rollouts.deployment.handler.target import Target
from clussvc.state.constraints.dependencies import all_firm_providers, instances_or_self, is_wanted
from clussvc.state.instances import primary_resources_of, resource_instances
from clussvc.state.paths.implied import members_with_implied
from clussvc.state.resources.dependency import dependents_closure, graph_of, providers_closure
from clussvc.state.rollouts import is_proven
from clussvc.state.updates import PinValues
from clussvc.system.codec import PROPOSAL_BYTES_MAX

VALUES_BYTES_MAX: Final = PROPOSAL_BYTES_MAX * 7 // 8
"""The rest of a log entry is left for pins and revisions."""
TOO_LARGE: Final = (
    f"the old or the new values that it changes take more than {VALUES_BYTES_MAX >> 10} KiB; "
    "deploy fewer resources at a time"
)

Pins = dict[str, PropertyValue | None]


def plans_of(stored: Config, running: Config, after: Config, target: Target) -> list[GroupPlan]:
    """Return a plan for each group that differs from what is stored or runs, providers first. Raises BadDocument."""
    groups = [group for name in target.groups if (group := after.group_named(name)) is not None]
    groups.sort(key=lambda group: len(all_firm_providers(after, group)))
    plans = []
    for group in groups:
        if _has_work(stored, after, group) or (running is not stored and _has_work(running, after, group)):
            plans.append(_plan(running, after, group, target))
    if not plans:
        _refuse_pending_restarts(stored, target)
    return plans


def _refuse_pending_restarts(config: Config, target: Target) -> None:
    """Raise BadDocument instead of reporting that a resource is up to date if it still runs with other values."""
    for resource in target.resources(config):
        if any(holder.restart_pending for holder in (resource, *resource_instances(config, resource))):
            raise BadDocument(
                f"resource {resource.name!r} still needs a restart for an earlier change, which a deployment could "
                f"not revert; run '{command('resource', 'restart', resource.name)}'"
            )
        for primary, _ in primary_resources_of(config, resource):
            group = config.groups[primary.group]
            statuses = [replica.words for replica in primary.standings if replica.node == config.node_name(group.owned)]
            if primary.persistent_state and any(map(SettingsPending.occurs_in, statuses)):
                raise BadDocument(
                    f"the server of {primary.name!r} still needs a restart for earlier settings; for the next step, "
                    f"run '{command('status', group.name)}'"
                )


def catch_up_notes(stored: Config, running: Config, target: Target) -> Iterator[str]:
    """Name the stored changes that have not taken effect, and that a revert would therefore discard."""
    for resource in target.resources(stored):
        in_use = running.resources[resource.id].private
        names = [name for name in {**in_use, **resource.private} if in_use.get(name) != resource.private.get(name)]
        if names:
            yield (
                f"Resource '{resource.name}' has not applied an earlier change of {', '.join(names)}. "
                "If this deployment fails, it returns to the values that run now."
            )


def _has_work(before: Config, after: Config, group: Group) -> bool:
    old = before.groups.get(group.id)
    if old is None or revisions.is_being_deployed(before, old):
        return True  # The plan then fails at the lock, although the stored values may be the same.
    if abandoned_revision(before, old) is not None:
        return True
    if any(resource.pinned for resource in _running_resources(before, old)):
        return True
    if _wanted(before, old).keys() != _wanted(after, group).keys():
        return True
    return not revisions.is_same(revisions.content_of(before, old), revisions.content_of(after, group))


def _plan(before: Config, after: Config, group: Group, target: Target) -> GroupPlan:
    old = before.groups.get(group.id)
    was_wanted, wanted = _wanted(before, group), _wanted(after, group)
    kept = [resource for resource in wanted.values() if resource.id in was_wanted]
    for resource in kept:
        _refuse_balancer_restart(before.resources[resource.id], resource)
    changed = [resource.id for resource in kept if any(pins for _, pins in _pins(before, resource))]
    start = [key for key in wanted if key not in was_wanted]
    stop = [resource.name for key, resource in was_wanted.items() if key not in wanted]
    members = members_with_implied(after, group.id)
    servers = [resource.id for resource in kept if not has_balancer([resource])]
    needed = _needed_first(members, servers if stop else changed, changed)
    former = members_with_implied(before, group.id)
    known = revisions.all_revisions(before, old) if old else []
    is_unproven = old is not None and abandoned_revision(before, old) is not None
    was_needed = _names(before, _needed_first(former, servers, changed))
    return GroupPlan(
        name=group.name,
        revision=known[-1].number + 1 if known else 1,
        restores=target.restores,
        first=revisions.is_first(before, old),
        running=bool(was_wanted),
        rolls=bool(was_wanted and wanted and (changed or start or stop or is_unproven)),
        min_healthy_s=group.min_healthy_s,
        pending_timeout_s=max((resource.pending_timeout_ms // 1_000 for resource in members), default=0),
        changed=_names(after, changed),
        added=tuple(resource.name for resource in members if resource.id not in before.resources),
        deleted=tuple(resource.name for resource in former if resource.name in target.deleted),
        start=_names(after, start),
        start_first=_names(after, (key for key in start if key in needed)),
        stop=tuple(stop),
        restore_first=tuple(name for name in stop if name in was_needed),
    )


def stays_untested(before: Config, after: Config, plan: GroupPlan) -> bool:
    """Return whether the group gets values that have never run, and the deployment runs none of them."""
    group = after.group_named(plan.name)
    if group is None or plan.rolls or plan.start:
        return False
    unproven = [resource for resource in after.resources_of(group.id) if not is_proven(after, resource)]
    wanted = _wanted(after, group)
    if not wanted:
        return bool(unproven)
    changed = [resource for resource in unproven if _is_reconfigured(before, resource)]
    if changed:
        return not any(resource.id in wanted for resource in changed)
    return revisions.is_untested(after, group)


def _is_reconfigured(before: Config, resource: Resource) -> bool:
    return resource.id not in before.resources or before.resources[resource.id].private != resource.private


def _needed_first(members: list[Resource], users: list[ResourceId], changed: list[ResourceId]) -> set[ResourceId]:
    """Return the providers of these users that can start before the changed resources have restarted."""
    graph = graph_of(members)
    return set(providers_closure(graph, users)) - set(dependents_closure(graph, changed))


def _wanted(config: Config, group: Group) -> dict[ResourceId, Resource]:
    """Return the resources that are set to online, in a parallel group on any instance."""
    return {
        resource.id: resource
        for resource in config.resources_of(group.id)
        if any(one.persistent_state for one in (resource, *resource_instances(config, resource)))
    }


def _names(config: Config, keys: Iterable[ResourceId]) -> tuple[str, ...]:
    return tuple(config.resources[key].name for key in keys)


def _running_resources(config: Config, group: Group) -> Iterator[Resource]:
    for instance in instances_or_self(config, group):
        yield from (resource for resource in config.resources_of(instance.id) if resource.persistent_state)


def _refuse_balancer_restart(old: Resource, new: Resource) -> None:
    names = [name for name in RESTART_PROPERTIES if old.private.get(name) != new.private.get(name)]
    if names and has_balancer([new]):
        raise BadDocument(
            f"{', '.join(names)} of the load balancer {new.name!r} cannot be rolled out; change that with 'cluster "
            f"resource set', and run '{command('resource', 'restart', new.name)}'"
        )


def _pins(before: Config, new: Resource) -> Iterator[tuple[Resource, Pins]]:
    """Yield each running form of a resource, with the values of it that differ from the new ones."""
    old = before.resources.get(new.id)
    if old is None or has_balancer([new]):
        return
    for holder in resource_instances(before, old) if before.groups[old.group].parallel else [old]:
        values = {**holder.private, **holder.pinned} if holder.persistent_state else new.private
        names = sorted({*values, *new.private})
        yield holder, {name: values.get(name) for name in names if values.get(name) != new.private.get(name)}


def pin_updates(before: Config, after: Config, group: Group) -> Iterator[PinValues]:
    """Yield the updates that keep the group's instances on the values that they had before."""
    for resource in after.resources_of(group.id):
        holders: dict[tuple[tuple[str, PropertyValue | None], ...], list[ResourceId]] = {}
        for holder, pins in _pins(before, resource):
            if pins or holder.pinned:
                holders.setdefault(tuple(pins.items()), []).append(holder.id)
        for pairs, keys in holders.items():
            values = dict(pairs)
            is_recorded = files_by_digest([values]).keys() <= group.revision_files.keys()
            yield PinValues(resources=tuple(keys), values=with_digests(values) if is_recorded else values)


def require_room(before: Config, after: Config) -> None:
    """Raise BadDocument unless the new values fit into a log entry, and so do the old ones, which a revert stores."""
    for config, other in ((after, before), (before, after)):
        size = 0
        for resource in config.resources.values():
            counterpart = other.resources.get(resource.id)
            if resource.instance_of is None and resource is not counterpart and resource.id in after.resources:
                same = counterpart.private if counterpart else {}
                size += size_of([value for name, value in resource.private.items() if value != same.get(name)])
        if size > VALUES_BYTES_MAX:
            raise BadDocument(TOO_LARGE)


def unpin_idle(config: Config, group: Group) -> PinValues:
    """Return the update that lets the instances that do not run start with the stored values."""
    idle = [
        resource.id
        for instance in instances_or_self(config, group)
        for resource in config.resources_of(instance.id)
        if resource.pinned and (instance.owned is None or not resource.persistent_state)
    ]
    return PinValues(resources=tuple(idle))


def notes_of(before: Config, running: Config, after: Config, target: Target, *, lists_resources: bool) -> Iterator[str]:
    """Say what the deployment leaves as it is, although the user may expect otherwise, and what it deletes."""
    if target.deleted:
        yield f"These resources are deleted once all instances have passed: {', '.join(target.deleted)}."
    for name, entry in target.groups.items():
        group = after.group_named(name)
        if group is None:
            continue
        listed = {member.casefold() for member in entry.get(RESOURCES, {})}
        others = [one.name for one in after.resources_of(group.id) if one.name.casefold() not in listed]
        if lists_resources and listed and others:
            remedy = f"To delete a resource: {command('resource', 'delete', others[0])}"
            if not target.restores:
                remedy = "To delete what the file lacks, deploy it with --prune."
            yield (
                f"Group '{group.name}' keeps {', '.join(others)}, which the {'revision' if target.restores else 'file'}"
                f" does not have. {remedy}"
            )
        if any(after.resources_of(group.id)) and not is_wanted(after, group):
            yield f"Group '{group.name}' is set to offline. To start it: {command('group', 'start', group.name)}"
        yield from _offline_notes(after, group, entry, target)
        for resource in before.resources_of(group.id):
            is_pending = any(one.restart_pending for one in (resource, *resource_instances(before, resource)))
            if (
                is_pending
                and resource.id in after.resources
                and running.resources[resource.id] is resource
                and after.resources[resource.id].private == resource.private
            ):
                restart = command("resource", "restart", resource.name)
                yield f"Resource '{resource.name}' still needs a restart for an earlier change: {restart}"


def _offline_notes(config: Config, group: Group, entry: Plain, target: Target) -> Iterator[str]:
    """Name the stopped resources of a running group, and other groups whose first deployment has failed."""
    wanted = _wanted(config, group)
    decided = {name.casefold() for name, values in entry.get(RESOURCES, {}).items() if WISH in values}
    members = (resource for resource in config.resources_of(group.id) if resource.enabled)
    stopped = [one.name for one in members if one.id not in wanted and one.name.casefold() not in decided]
    if wanted and stopped:
        start = command("resource", "start", stopped[0])
        yield f"These resources of group '{group.name}' stay offline: {', '.join(stopped)}. To start one: {start}"
    deployed = {name.casefold() for name in target.groups}
    for other in config.groups.values() if revisions.has_only_failed(group) else ():
        has_failed_too = revisions.has_only_failed(other) and not is_wanted(config, other)
        if has_failed_too and other.name.casefold() not in deployed:
            start = command("group", "start", other.name)
            yield f"Group '{other.name}' stays offline after its failed deployment. To start it: {start}"
