"""The requests for one instance of a rollout: out of the load balancer, replaced, checked, and back in."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING

from clussvc.admin.access import ClusterAccess
from clussvc.admin.typed_queries import NoAnswer
from clussvc.groups.planning.rolling_restart import checks_to_restart, farms_in_front_of, needs_restart
from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.conditions import FAILED_ATTEMPT, NOT_READY, code_in
from clussvc.model.resources.deployments import DrainedHost, RolloutMark
from clussvc.model.states import ResourceState
from clussvc.nlb.balancers import has_balancer
from clussvc.nlb.config.properties import PLANNED_DRAIN_S
from clussvc.nlb.control import command_host, format_admin_states
from clussvc.plugin.app_backup.application import backup_resource
from clussvc.rollouts.deployment.handler.node_queries import CHECK_NOW, CheckQuestion
from clussvc.state import updates
from clussvc.state.farm_state import farms
from clussvc.state.updates import Update

if TYPE_CHECKING:
    from clussvc.api.results.deployments import CheckResults


def take_out(config: Config, group: Group, operation: int, *, drain: bool) -> list[Update]:
    """Mark the group, and drain the hosts on its node that are started and that another host can replace."""
    node = config.node_name(group.owned)
    hosts = {(host.farm, host.node): host for host in (group.rollout.hosts if group.rollout else ())}
    # The mark is refused if it names a farm in which another operation has drained a host, so that it is tried later.
    busy = {host.farm for mark in config.active_rollouts() if mark.operation != operation for host in mark.hosts}
    drained = []
    for farm in farms_in_front_of(config, group) if drain and group.instance_of else ():
        host = next((host for host in farm.hosts if host.node.casefold() == node.casefold()), None)
        is_started = farm.properties.desired_state_of(node).is_started
        can_drain = is_started and any(other.casefold() != node.casefold() for other in farm.serving())
        if host is None or not (can_drain or farm.resource.name in busy):
            continue
        drain_s = int(str(farm.resource.private.get("DrainSeconds", 0))) or PLANNED_DRAIN_S
        name = farm.resource.name
        drained.append(DrainedHost(farm=name, node=host.node, rules=tuple(sorted(host.serves)), drain_s=drain_s))
        hosts[name, host.node] = drained[-1]
    mark = updates.MarkRollout(group=group.id, mark=RolloutMark(operation=operation, hosts=tuple(hosts.values())))
    return [mark, *_host_commands(config, drained, "drainstop", operation)]


def put_back(config: Config, group: Group, operation: int) -> list[Update]:
    """Start the hosts that were drained for the instance. It stays marked."""
    started = _host_commands(config, group.rollout.hosts if group.rollout else (), "start", operation)
    return [*started, updates.MarkRollout(group=group.id, mark=RolloutMark(operation=operation))]


def release(config: Config, operation: int, broken: Collection[str]) -> list[Update]:
    """Remove the marks of an operation and start their hosts, except for broken instances that are drained."""
    hosts: list[DrainedHost] = []
    unmarked: list[Update] = []
    for group in config.groups.values():
        mark = group.rollout
        if mark is not None and mark.operation == operation and not (mark.hosts and group.name in broken):
            hosts += mark.hosts
            unmarked.append(updates.MarkRollout(group=group.id, mark=None))
    return [*_host_commands(config, hosts, "start", operation), *unmarked]


def _host_commands(config: Config, hosts: Iterable[DrainedHost], command: str, operation: int) -> Iterator[Update]:
    wanted = {(host.farm, host.node) for host in hosts}
    for farm in farms(config):
        before = {host.node: farm.properties.desired_state_of(host.node) for host in farm.hosts}
        after = {
            node: command_host(state, command)[0] if (farm.resource.name, node) in wanted else state
            for node, state in before.items()
        }
        if after != before:
            yield updates.SetResourceProperties(
                resource=farm.resource.id,
                private={"HostStates": format_admin_states(after)},
                expected_private={"HostStates": farm.resource.private.get("HostStates")},
                because=f"operation {operation} restarts a server behind it",
            )


def replacement(config: Config, group: Group, start: Collection[str], stop: Collection[str]) -> list[Update]:
    """Unpin the values of an instance, restart what needs it, and start and stop the named resources."""
    members = list(config.resources_of(group.id))

    def named(names: Collection[str]) -> list[Resource]:
        return [member for member in members if config.resources[member.instance_of or member.id].name in names]

    staying = [member for member in members if member.persistent_state and member not in named(stop)]
    restarted = [member for member in staying if needs_restart(config, member) or member.state is ResourceState.FAILED]
    if start and stop:
        restarted += [member for member in staying if _misses_provider(member) and member not in restarted]
    if restarted:
        restarted += [
            check for check in checks_to_restart(config, members) if check in staying and check not in restarted
        ]
    resumes = backup_resource(config, group) is not None  # The deployment may have stopped its programs.
    return [
        updates.PinValues(resources=tuple(member.id for member in members if member.pinned)),
        *(updates.RestartResources(group=group.id, resource=member.id) for member in restarted),
        *(updates.OfflineResource(resource=member.id) for member in named(stop)),
        *(updates.OnlineResource(resource=member.id, resumes=resumes) for member in named(start)),
    ]


def _misses_provider(member: Resource) -> bool:
    """Return whether a server may have suffered from the gap between a provider and its successor."""
    fails_checks = any(code_in(key) in (FAILED_ATTEMPT, NOT_READY) for key in member.warnings)
    return not has_balancer([member]) and (fails_checks or member.state is ResourceState.ONLINE_PENDING)


def check_now(access: ClusterAccess, groups: Sequence[Group], ticket: str) -> CheckResults:
    """Have the owners run the checks of the online resources. A node that does not answer has not passed."""
    config = access.config()
    owned = [(config.node_name(group.owned), group) for group in groups if group.owned is not None]
    asked: dict[str, list[str]] = {}
    for node, group in owned:
        online = (member.id for member in config.resources_of(group.id) if member.state is ResourceState.ONLINE)
        asked.setdefault(node, []).extend(online)
    answers = CHECK_NOW.ask(access, CheckQuestion(ticket=ticket, resources=asked), [*asked])
    results: CheckResults = {"failures": {}, "pending": []}
    for node, group in owned:
        answer = answers[node]
        if isinstance(answer, NoAnswer):
            results["failures"][group.name] = f"{node} could not be asked: {answer.reason}"
            continue
        failed = next((member for member in config.resources_of(group.id) if member.id in answer.problems), None)
        if failed is not None:
            results["failures"][group.name] = f"{failed.name}: {answer.problems[failed.id]}"
        elif answer.pending:
            results["pending"].append(group.name)
    return results
