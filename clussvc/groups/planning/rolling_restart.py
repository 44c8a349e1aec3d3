"""The order in which the instances of a parallel group are restarted: one at a time, unless they must agree."""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.global_update.instances import resource_instances
from clussvc.global_update.stored_reasons import NOT_CAUGHT_UP
from clussvc.groups.replica_users import replicas_used_by
from clussvc.model.config import Config, Group, Resource
from clussvc.model.resources.replicas import NOT_STREAMING
from clussvc.model.states import ResourceState
from clussvc.resources.alternatives import without_spares
from clussvc.resources.farm_state import Farm, farms
from clussvc.resources.load_balancing import MASTER_REMEDY, master_problem, outdated_settings, team_members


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
    failure: str
    """The name of that resource and the cause."""


def restart_steps(config: Config, group: Group) -> list[RestartStep]:
    """Return a step for each started instance of the group, or for the given instance.

    An instance that is not online comes first, so that no working one stops if it still fails. The primary's is last.
    Likewise, a farm's hosts that serve no clients come before the others.
    """
    instances = [group] if group.instance_of is not None else config.instances_of(group.id)
    running = [each for each in instances if each.owned is not None and _is_wanted(config, each)]
    wanted = (each for each in config.resources.values() if each.persistent_state) if running else ()
    users = [(each, replicas) for each in wanted if (replicas := replicas_used_by(config, each))]
    own_farms = [farm for farm in farms(config) if farm.resource.group == (group.instance_of or group.id)]
    ranked = []
    for instance in running:
        node = config.node_name(instance.owned)
        own = [user for user, replicas in users if any(each.group == instance.id for each in replicas)]
        local = [user for user in own if config.groups[user.group].owned == instance.owned]
        failed_ms, failure = _last_failure(config, instance)
        step = RestartStep(
            group=instance.name,
            node=node,
            move_first=_group_names(config, local),
            online=_is_online(config, instance),
            in_sync=any(instance.owned in user.in_step for user in own),
            connected=not any(_is_disconnected(config, user, node) for user in own),
            together=tuple(
                _joint_restart(config, each) for each in config.resources_of(instance.id) if outdated_settings(each)
            ),
            last_host_of=tuple(farm.resource.name for farm in own_farms if _is_last_host(farm, node)),
            failed_ms=failed_ms,
            failure=failure,
        )
        serves = any(node in farm.serving() for farm in own_farms)
        ranked.append(((any(user.term for user in local), step.online, serves, bool(local)), step))
    return [step for _, step in sorted(ranked, key=lambda each: each[0])]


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


def _last_failure(config: Config, instance: Group) -> tuple[int, str]:
    failures = [
        (failure.last_ms, f"{resource.name}: {failure.detail}")
        for resource in config.resources_of(instance.id)
        for failure in resource.failures
        if failure.node == instance.owned
    ]
    return max(failures, default=(0, ""))


def _is_last_host(farm: Farm, node: str) -> bool:
    return any(farm.serving(rule) == [node] for rule in (None, *farm.rules))


def _is_disconnected(config: Config, primary: Resource, node: str) -> bool:
    texts = (NOT_STREAMING, NOT_CAUGHT_UP.at_level(config.level))
    return any(each.node == node and each.words.startswith(texts) for each in primary.standings)


def _is_wanted(config: Config, instance: Group) -> bool:
    return any(each.persistent_state for each in config.resources_of(instance.id))


def _is_online(config: Config, instance: Group) -> bool:
    members = without_spares(config, config.resources_of(instance.id))
    return all(each.state is ResourceState.ONLINE for each in members if each.persistent_state)


def _group_names(config: Config, resources: list[Resource]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(config.groups[each.group].name for each in resources))
