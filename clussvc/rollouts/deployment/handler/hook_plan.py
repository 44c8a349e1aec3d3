"""Decides which hooks a deployment runs, and what must be online before a release step."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from clussvc.api.engine.abandoned_revisions import abandoned_revision
from clussvc.api.support.deployments import GroupPlan
from clussvc.groups.preparations import is_program
from clussvc.model.config import Config
from clussvc.model.ids import ResourceId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.programs.hooks import Hook
from clussvc.model.user_input import program_hooks
from clussvc.model.user_input.program_hooks import IMAGE, PREPARE_COMMAND, RELEASE_COMMAND, has_command, release_digest
from clussvc.nlb.balancers import has_balancer
from clussvc.plugin.app_backup.application import application_of, backup_resource
from clussvc.plugin.app_backup.settings import BEFORE_DEPLOYMENTS
from clussvc.rollouts.deployment.handler.command_queries import lease_s
from clussvc.state.constraints.dependencies import all_firm_providers, named
from clussvc.state.instances import possible_nodes, resource_instances
from clussvc.state.paths.implied import members_with_implied
from clussvc.state.resources.dependency import graph_of, providers_closure


def hooks_of(before: Config, after: Config, plans: Sequence[GroupPlan]) -> list[Hook]:
    """Return the preparations and then the release steps, those of providers first."""
    preparations = []
    releases = []
    starting = {name for plan in plans for name in plan.start}
    for plan in plans:
        for resource in _with_hooks(after, plan):
            values = resource.private
            hook = Hook(
                purpose="prepare",
                resource=resource.name,
                group=plan.name,
                nodes=tuple(map(after.node_name, possible_nodes(after, resource.group))),
                summary=_preparation_summary(resource),
                lease_s=lease_s(after),
            )
            is_new = _is_new_release(before, resource, plan)
            if hook.summary and is_new:
                preparations.append(hook)
            is_due = is_new or before.resources[resource.id].private.get(RELEASE_COMMAND) != values.get(RELEASE_COMMAND)
            if is_due and has_command(values, RELEASE_COMMAND) and not plan.restores:
                release = replace(
                    hook,
                    purpose="release",
                    summary=f"run {RELEASE_COMMAND}",
                    repeatable=values.get(program_hooks.RELEASE_REPEATABLE) == 1,
                    providers=_providers(after, resource, starting),
                )
                releases.append(release)
    return preparations + releases


def groups_to_back_up(after: Config, plans: Sequence[GroupPlan], hooks: Sequence[Hook]) -> list[str]:
    """Return the running groups that ask for a backup, and in which a server changes or a release step runs."""
    names = []
    for plan in plans:
        group = after.group_named(plan.name)
        resource = backup_resource(after, group) if group is not None and plan.rolls else None
        if resource is None or not resource.private.get(BEFORE_DEPLOYMENTS):
            continue
        application = application_of(after, resource)
        servers = set(application.programs) - set(application.tasks)
        migrates = any(hook.purpose == "release" and hook.group == plan.name for hook in hooks)
        if migrates or not servers.isdisjoint((*plan.changed, *plan.start)):
            names.append(plan.name)
    return names


def _with_hooks(config: Config, plan: GroupPlan) -> list[Resource]:
    group = config.group_named(plan.name)
    members = config.resources_of(group.id) if group is not None else ()
    declaring = [member for member in members if member.private.keys() & {IMAGE, PREPARE_COMMAND, RELEASE_COMMAND}]
    programs = [member for member in declaring if member.enabled and is_program(config, member)]
    return sorted(programs, key=lambda program: len(_providers_in_group(config, program)))


def _preparation_summary(resource: Resource) -> str:
    actions = []
    if resource.private.get(IMAGE):
        actions.append("pull the image if it is missing")
    if has_command(resource.private, PREPARE_COMMAND):
        actions.append(f"run {PREPARE_COMMAND}")
    return " and ".join(actions)


def _is_new_release(before: Config, resource: Resource, plan: GroupPlan) -> bool:
    old = before.resources.get(resource.id)
    if old is None or plan.first or resource.name in plan.start:
        return True
    if abandoned_revision(before, before.groups[old.group]) is not None:
        return True
    digest = release_digest(resource.private)
    forms = (old, *resource_instances(before, old))
    return any(release_digest(form.effective_private) != digest for form in forms)


def _providers_in_group(config: Config, resource: Resource) -> set[ResourceId]:
    graph = graph_of(members_with_implied(config, resource.group))
    return set(providers_closure(graph, [resource.id])) - {resource.id}


def _providers(config: Config, resource: Resource, starting: set[str]) -> tuple[str, ...]:
    """Return the starting resources that a release step may need: its providers, and groups of servers."""
    home = config.groups[resource.group]
    declared = [
        *all_firm_providers(config, home),
        *named(config, home.soft_dependencies + home.soft_local_dependencies),
    ]
    candidates = [other for other in config.resources.values() if other.name in starting]
    groups = {group.id for group in declared}
    for key in {other.group for other in candidates}:
        if _has_only_servers(config, config.groups[key]):
            groups.add(key)
    in_group = _providers_in_group(config, resource)
    return tuple(other.name for other in candidates if other.id in in_group or other.group in groups)


def _has_only_servers(config: Config, group: Group) -> bool:
    """Return whether a group, such as a database, can start without any program that awaits the release step."""
    groups = (group, *all_firm_providers(config, group))
    members = [member for needed in groups for member in config.resources_of(needed.id)]
    return not has_balancer(members) and not any(is_program(config, member) for member in members)
