"""The order in which the instances of a parallel group are restarted: one at a time, unless they must agree."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain
from typing import Any

from clussvc.groups.replica_users import replicas_used_by
from clussvc.groups.resources.check_policy import is_check
from clussvc.model.config import Config
from clussvc.model.facts.fact import Text
from clussvc.model.facts.replicas.statuses import NotCaughtUp, NotStreaming
from clussvc.model.facts.resources.details import Waiting
from clussvc.model.facts.resources.failures import cause_of
from clussvc.model.facts.resources.reports import ResourceError
from clussvc.model.ids import GroupId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.operations import find_operation
from clussvc.model.resources.conditions import FAILED_ATTEMPT, NOT_READY, code_in
from clussvc.model.resources.deployments import DrainedHost
from clussvc.model.resources.failures import IGNORED_FAILURE
from clussvc.model.states import ResourceState
from clussvc.nlb.balancers import (
    has_balancer,
    master_problem,
    outdated_settings,
    team_members,
)
from clussvc.nlb.config.properties import MASTER_REMEDY
from clussvc.state.constraints.dependencies import providers
from clussvc.state.farm_state import Farm, FarmHost, farms
from clussvc.state.instances import primary_resources_of, resource_instances
from clussvc.state.replication.sync_set import keeps_up
from clussvc.state.resources.alternatives import without_spares
from clussvc.state.resources.known_types import type_of


@dataclass(frozen=True, slots=True, kw_only=True)
class JointRestart:
    """Resources that must restart at once, because old and new settings cannot serve side by side."""

    resources: dict[str, str]
    """The group of each resource, by name."""
    properties: tuple[str, ...]
    obstacle: str
    """Why they would not serve afterwards, with the remedy, or an empty string."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RestartStep:
    """The restart of one instance. Field names are JSON keys."""

    group: str
    node: str
    move_first: tuple[str, ...]
    """The groups on that node that would fail without the instance, such as the primary of a database."""
    online: bool
    """Whether all resources of the instance that should be online are online."""
    in_sync: bool
    """Whether the instance has a replica that is in a synchronous set."""
    connected: bool
    """False if the current primary has reported the replica as disconnected, or has not seen it since its promotion.
    A replica stays in the synchronous set through a quick restart or a switchover, so ``in_sync`` does not show that.
    """
    together: tuple[JointRestart, ...]
    """The joint restarts that resources of the instance are waiting for."""
    last_host_of: tuple[str, ...]
    """The farms that have no other serving host, for all ports or for one rule."""
    failed_ms: int
    """When a resource of the instance last failed on that node, or 0. A quick restart hides that from ``online``."""
    failure: Text
    """The name of that resource and the cause."""
    fault: Text
    """The same for a resource that stays failed, is no longer ready, or has failed in maintenance mode."""
    rejected: dict[str, str]
    """Why resources could not reload their new values, by name."""
    failed_check: Text
    """The same for a failed health check without dependencies. It may only mean that the server is still starting."""
    doubt: str
    """A failed attempt of a check, or a failing probe on a host that was drained for the instance."""
    ready: bool
    """Like ``online``, but without load balancers."""
    stopping: bool
    """Whether a restart or a move is still to stop a resource."""
    moving: bool
    serves: bool
    """Whether it is online, and the load balancers in front of it send it clients."""
    can_serve: bool
    """Whether they would if it were online."""
    farms: tuple[str, ...]
    """Those load balancers."""
    has_servers: bool
    """Whether it has anything but load balancers."""
    drained: tuple[DrainedHost, ...]
    min_healthy_s: int
    outdated: bool
    """Whether it has pinned values."""
    needs_restart: bool
    """Whether one of them cannot be reloaded."""
    reloads: tuple[str, ...]
    """The resources with pinned values that are expected to apply the configured ones without a restart."""
    restart_pending: tuple[str, ...]
    unproven: bool
    """Whether an operation has started or restarted it, and has ended incomplete without releasing it."""
    facts: Mapping[str, Any] = field(default_factory=dict, compare=False)
    """In JSON, the codes and the fields of its texts."""


def restart_steps(config: Config, group: Group, *, failover: bool = False) -> list[RestartStep]:
    """Return a step for each started instance of the group, or for the given instance or ``failover`` group.

    An instance that is not online comes first, so that no working one stops if it still fails. The primary's is last.
    Likewise, those that serve no clients or have failed lately come before the others.
    """
    return restart_steps_of(config, [group], failover=failover)[0]


def restart_steps_of(config: Config, groups: Iterable[Group], *, failover: bool = False) -> list[list[RestartStep]]:
    """Return :func:`restart_steps` for each group. This reads the whole configuration only once."""
    users: dict[GroupId, list[Resource]] = {}
    for resource in config.resources.values():
        if resource.persistent_state:
            for instance in {replica.group for replica in replicas_used_by(config, resource)}:
                users.setdefault(instance, []).append(resource)
    return [_ordered_steps(config, group, users, failover) for group in groups]


def _ordered_steps(
    config: Config, group: Group, users: Mapping[GroupId, list[Resource]], failover: bool
) -> list[RestartStep]:
    is_single = group.instance_of is not None or (failover and not group.parallel)
    instances = [group] if is_single else config.instances_of(group.id)
    running = [each for each in instances if each.owned is not None and _is_wanted(config, each)]
    in_front = farms_in_front_of(config, group) if running else []
    ranked = []
    for instance in running:
        own = users.get(instance.id, [])
        local = [user for user in own if config.groups[user.group].owned == instance.owned]
        step = _step(config, instance, own, local, in_front)
        rank = any(user.term for user in local), step.online, step.serves, bool(local), not step.failed_ms
        ranked.append((rank, step))
    return [step for _, step in sorted(ranked, key=lambda each: each[0])]


def _step(
    config: Config, instance: Group, users: list[Resource], local: list[Resource], in_front: list[Farm]
) -> RestartStep:
    node = config.node_name(instance.owned)
    members = list(config.resources_of(instance.id))
    wanted = [each for each in without_spares(members) if each.persistent_state]
    checks = [each for each in wanted if _is_independent_check(config, each)]
    others = [each for each in wanted if each not in checks]
    failed_ms, failure = _last_failure(instance, others)
    fault = _fault(instance, others)
    stopping = instance.move is not None or any(each.restarting for each in members)
    if instance.rollout is not None:
        running = (ResourceState.ONLINE, ResourceState.OFFLINE_PENDING)
        stopping = stopping or any(member.state in running and not member.persistent_state for member in members)
    late = [each for each in wanted if each.state is not ResourceState.ONLINE]
    hosts = [(farm, host) for farm in in_front for host in farm.hosts if host.node.casefold() == node.casefold()]
    drained = instance.rollout.hosts if instance.rollout else ()
    marks = config.active_rollouts() if hosts else []
    by_operations = (host for mark in marks for host in mark.hosts)
    was_drained = {host.farm for host in (*drained, *by_operations) if host.node.casefold() == node.casefold()}
    started = [
        farm.resource.name in was_drained or farm.properties.desired_state_of(node).is_started for farm, _ in hosts
    ]
    return RestartStep(
        group=instance.name,
        node=node,
        move_first=_group_names(config, local),
        online=not late and not stopping,
        in_sync=any(keeps_up(config, user, instance.owned) for user in users),
        connected=not any(_is_disconnected(user, node) for user in users),
        together=tuple(_joint_restart(config, each) for each in members if outdated_settings(each)),
        last_host_of=tuple(farm.resource.name for farm in in_front if _is_last_host(farm, node)),
        failed_ms=failed_ms,
        failure=failure,
        fault=fault,
        rejected={each.name: each.reload_failure.summary for each in wanted if each.reload_failure},
        failed_check=_fault(instance, checks),
        doubt=next(chain(_failed_attempts(wanted), _awaited(late), _probe_failures(hosts, drained)), ""),
        ready=not stopping and all(has_balancer([each]) for each in late),
        stopping=stopping,
        moving=instance.move is not None or instance.failover is not None,
        serves=not (late or stopping or fault) and (not in_front or any(host.serving for _, host in hosts)),
        can_serve=not in_front or any(started),
        farms=tuple(farm.resource.name for farm, _ in hosts),
        has_servers=not all(has_balancer([each]) for each in wanted),
        drained=drained,
        min_healthy_s=instance.min_healthy_s,
        outdated=any(each.pinned for each in wanted),
        needs_restart=any(needs_restart(config, resource) for resource in wanted),
        reloads=tuple(each.name for each in wanted if each.pinned and not needs_restart(config, each)),
        restart_pending=tuple(each.name for each in wanted if each.restart_pending),
        unproven=_is_unproven(config, instance),
    )


def _is_unproven(config: Config, instance: Group) -> bool:
    mark = instance.rollout or config.groups[instance.instance_of or instance.id].rollout
    operation = find_operation(config.operations, mark.operation) if mark else None
    return operation is not None and operation.needs_attention


def _awaited(resources: Iterable[Resource]) -> Iterator[str]:
    """Yield what the starting resources are waiting for, such as a readiness check with its last answer."""
    for resource in resources:
        if resource.state is ResourceState.ONLINE_PENDING and isinstance(resource.detail, Waiting):
            yield f"{resource.name} is {resource.detail}"


def farms_in_front_of(config: Config, group: Group) -> list[Farm]:
    """Return the farms whose clients reach the instances of a parallel group.

    These are in the same group, have a rule that follows one of its resources, or are linked to it by a dependency
    between groups. A group without any such link is assumed to be behind the farms that name no server at all.
    """
    parent = config.groups[group.instance_of or group.id]
    known = [farm for farm in farms(config) if farm.wanted] if parent.parallel else []
    members = list(config.resources_of(parent.id))
    names = {each.name.casefold() for each in members}

    def is_linked(farm: Farm) -> bool:
        home = config.groups[farm.resource.group]
        if home.id == parent.id or parent.name in home.provider_names or home.name in parent.provider_names:
            return True
        return any(rule.resource.casefold() in names for rule in farm.rules)

    linked = [farm for farm in known if is_linked(farm)]
    if linked or not known or any(any(primary_resources_of(config, each)) for each in members):
        return linked
    return [farm for farm in known if not _names_a_server(config, farm)]


def _names_a_server(config: Config, farm: Farm) -> bool:
    home = config.groups[farm.resource.group]
    servers = [each for each in config.resources_of(home.id) if not (has_balancer([each]) or is_check(config, each))]
    if servers or any(provider.parallel for provider, _ in providers(config, home)):
        return True
    followed = [config.resource_named(rule.resource) if rule.resource else None for rule in farm.rules]
    return bool(followed) and all(each is not None and not is_check(config, each) for each in followed)


def needs_restart(config: Config, resource: Resource) -> bool:
    """Return whether a resource with pinned values needs a restart to apply the configured ones."""
    is_running = resource.state is ResourceState.ONLINE
    return bool(type_of(config, resource).needing_restart(resource.pinned) if is_running else resource.pinned)


def checks_to_restart(config: Config, members: Sequence[Resource]) -> list[Resource]:
    """Return the health checks that would report on the old server for a while, and that no server depends on."""
    needed = {provider for each in members if not has_balancer([each]) for provider in each.depends_on}
    return [each for each in members if _is_independent_check(config, each) and each.id not in needed]


def _is_independent_check(config: Config, resource: Resource) -> bool:
    return is_check(config, resource) and not resource.depends_on


def _fault(instance: Group, resources: Iterable[Resource]) -> str:
    for resource in resources:
        # A restart clears the failures, but the state remains until the owner has acted.
        failure = next((each for each in resource.failures if each.node == instance.owned), None)
        if resource.state is ResourceState.FAILED and failure is not None:
            return ResourceError(resource=resource.name, error=cause_of(failure.detail))
        for key in (IGNORED_FAILURE, NOT_READY):
            if key in resource.warnings and resource.state is ResourceState.ONLINE and not resource.restarting:
                return ResourceError(resource=resource.name, error=cause_of(resource.warnings[key]))
    return ""


def _failed_attempts(resources: Iterable[Resource]) -> Iterator[str]:
    for resource in resources:
        texts = (text for key, text in resource.warnings.items() if code_in(key) == FAILED_ATTEMPT)
        yield from (f"{resource.name}: {text}" for text in texts)


def _probe_failures(hosts: Iterable[tuple[Farm, FarmHost]], drained: Iterable[DrainedHost]) -> Iterator[str]:
    served = {(host.farm, title) for host in drained for title in host.rules}
    for farm, host in hosts:
        rules = (rule for rule in farm.rules if (farm.resource.name, rule.title) in served)
        yield from filter(None, map(host.probe_failure, rules))


def _joint_restart(config: Config, host: Resource) -> JointRestart:
    """Return the restart of all hosts of a farm, and of the rest of its team, which cannot serve without it."""
    farm = config.resources[host.instance_of or host.id]
    hosts = [each for member in team_members(config, farm) or [farm] for each in resource_instances(config, member)]
    started = [each for each in hosts if each.persistent_state and config.groups[each.group].owned is not None]
    problem = master_problem(config, farm)
    return JointRestart(
        resources={each.name: config.groups[each.group].name for each in started},
        properties=tuple(outdated_settings(host)),
        obstacle=problem and f"{problem} {MASTER_REMEDY}",
    )


def _last_failure(instance: Group, resources: Iterable[Resource]) -> tuple[int, str]:
    failures = [
        (failure.last_ms, ResourceError(resource=resource.name, error=cause_of(failure.detail)))
        for resource in resources
        for failure in resource.failures
        if failure.node == instance.owned
    ]
    return max(failures, default=(0, ""))


def _is_last_host(farm: Farm, node: str) -> bool:
    return any(farm.serving(rule) == [node] for rule in (None, *farm.rules))


def _is_disconnected(primary: Resource, node: str) -> bool:
    statuses = [replica.words for replica in primary.standings if replica.node == node]
    return any(NotStreaming.occurs_in(status) or NotCaughtUp.occurs_in(status) for status in statuses)


def _is_wanted(config: Config, instance: Group) -> bool:
    return any(each.persistent_state for each in config.resources_of(instance.id))


def _group_names(config: Config, resources: list[Resource]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(config.groups[each.group].name for each in resources))
