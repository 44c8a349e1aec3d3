"""The health of a load-balanced cluster (farm): which hosts accept new clients for which port rule, and why not.

It is computed from the configuration alone, so all nodes agree on it. Faults that only a host can see arrive as
warnings of its resource; see :mod:`clussvc.nlb.host_warnings`.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from dataclasses import dataclass, replace
from enum import Enum, unique

from clussvc.model.config import Config
from clussvc.model.ids import GroupId
from clussvc.model.index import index_of
from clussvc.model.objects.resources import Resource
from clussvc.model.problems import Health, Problem
from clussvc.model.states import ResourceState
from clussvc.model.suggestions import Action, Advice, advice, in_turn
from clussvc.nlb import host_warnings
from clussvc.nlb.balancers import master_problem, outdated_settings, team_members
from clussvc.nlb.config.parameters import HostParameters
from clussvc.nlb.config.port_rule import FilteringMode, PortRule
from clussvc.nlb.config.properties import MASTER_REMEDY, TYPE_NAME, NlbProperties, read_properties
from clussvc.nlb.control import HostAdminState, RuleAdminState
from clussvc.state.instances import resource_instances


@unique
class FarmHealth(Enum):
    """The health of a farm."""

    OK = "ok"
    DEGRADED = "degraded"
    """It serves, but not on all its hosts or not for all its rules."""
    FAILED = "failed"
    """It should be online, but no host accepts new clients."""
    OFFLINE = "offline"
    """An administrator has taken it offline."""


@unique
class HostCondition(Enum):
    """The state of a host as a whole. Only a started host can accept new clients."""

    STARTED = "started"
    DRAINING = "draining"
    """After ``drainstop``, also once its last connection has ended."""
    STOPPED = "stopped"
    SUSPENDED = "suspended"
    DISCONNECTED = "disconnected"
    PENDING = "pending"
    FAILED = "failed"
    OFFLINE = "offline"
    DOWN = "down"
    SPARE = "spare"
    """The group needs no instance on the node, because all instances run elsewhere."""


def _problem(farm: Resource, code: str, node: str, cause: str, next_step: str) -> Problem:
    """Return one fault of a farm. The cause is a sentence, because the event ``nlb.health`` quotes it."""
    return Problem(
        code=code,
        health=Health.DEGRADED,
        kind="resource",
        object=farm.name,
        node=node,
        cause=cause,
        next_step=next_step,
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class FarmHost:
    """One host of a farm."""

    parameters: HostParameters
    condition: HostCondition
    resource: Resource | None
    """The farm's resource, or its instance, that the node owns."""
    serves: frozenset[str]
    """The titles of the rules for which the host accepts new clients."""
    serving: bool
    problems: tuple[Problem, ...]

    @property
    def node(self) -> str:
        """The name of the host's node."""
        return self.parameters.node

    def probe_failure(self, rule: PortRule) -> str:
        """Return the host's warning about the rule's probe, or an empty string."""
        return _probe_failure(self.resource, rule)


@dataclass(frozen=True, slots=True, kw_only=True)
class Farm:
    """One farm."""

    resource: Resource
    properties: NlbProperties
    wanted: bool
    """Whether it should be online on any node."""
    hosts: tuple[FarmHost, ...]

    @property
    def rules(self) -> list[PortRule]:
        """The rules that should have a host. The others block their ports."""
        return _open_rules(self.properties)

    def serving(self, rule: PortRule | None = None) -> list[str]:
        """Return the nodes that accept new clients for the rule, or for any rule."""
        return [each.node for each in self.hosts if (each.serving if rule is None else rule.title in each.serves)]

    @property
    def health(self) -> FarmHealth:
        """The health of the whole farm."""
        if not self.wanted:
            return FarmHealth.OFFLINE
        if not self.serving():
            return FarmHealth.FAILED
        return FarmHealth.DEGRADED if self.problems else FarmHealth.OK

    @property
    def headline(self) -> str:
        """One sentence on the whole farm."""
        name, serving = self.resource.name, len(self.serving())
        if not self.wanted:
            return f"{name} is set to offline."
        if not serving:
            return f"{name} accepts no new clients on any host."
        hosts = sum(each.condition is not HostCondition.SPARE for each in self.hosts)
        return f"{name} serves on {serving} of {hosts} host{'s' if hosts > 1 else ''}."

    @property
    def problems(self) -> list[Problem]:
        """All problems, beginning with those that turn clients away."""
        if not self.wanted:
            return []
        of_hosts = [problem for each in self.hosts for problem in each.problems]
        name = self.resource.name
        if not self.serving():
            can_start = {host.node for host in self.hosts if host.condition is not HostCondition.SUSPENDED}
            stopped = all(each.code == "nlb-host-stopped" and each.node in can_start for each in of_hosts)
            step = advice("Start the hosts:", "nlb start", farm=name) if of_hosts and stopped else _see_hosts(name)
            return [_problem(self.resource, "nlb-serves-nobody", "", self.headline, step), *of_hosts]
        unserved = []
        for rule in self.rules:
            if not self.serving(rule):
                cause = f"No host of {self.resource.name} accepts new clients for port rule '{rule.title}'."
                unserved.append(_problem(self.resource, "nlb-rule-unserved", "", cause, _see_hosts(name)))
        return [*unserved, *of_hosts]


def _see_hosts(name: str) -> str:
    return advice("See the reason for each host:", "nlb status", farm=name)


def farms(config: Config) -> list[Farm]:
    """Return all farms whose properties are valid, in order of creation."""
    if TYPE_NAME not in index_of(config.resources).types:
        return []
    found = (
        farm_of(config, each)
        for each in config.resources.values()
        if each.type == TYPE_NAME and each.instance_of is None
    )
    return [each for each in found if each is not None]


def farms_in(config: Config, group: GroupId) -> list[Farm]:
    """Return the farms of one group whose properties are valid."""
    balancers = (resource for resource in config.resources_of(group) if resource.type == TYPE_NAME)
    candidates = (farm_of(config, resource) for resource in balancers)
    return [farm for farm in candidates if farm is not None]


def farm_of(config: Config, resource: Resource) -> Farm | None:
    """Return the farm of a load-balancing resource, or None if its properties are invalid."""
    farm = farm_alone(config, resource)
    if farm is None:
        return None
    others = (farm_alone(config, each) for each in team_members(config, resource) if each.id != resource.id)
    mates = [mate for mate in others if mate is not None]
    # Until it has restarted, a team runs with other members or roles than the configured ones.
    changing = any(host.resource and outdated_settings(host.resource) for each in (farm, *mates) for host in each.hosts)
    masters = "" if changing else master_problem(config, resource)
    return replace(farm, hosts=tuple(_among_others(farm, host, mates, masters) for host in farm.hosts))


def _among_others(farm: Farm, host: FarmHost, mates: list[Farm], masters: str) -> FarmHost:
    """Return the host without what it cannot serve because of the other hosts' settings or its team."""
    if host.resource is None or host.condition is not HostCondition.STARTED:
        return host
    name, warnings = shlex.quote(farm.resource.name), host.resource.warnings
    subject = f"The host {host.node} of {farm.resource.name} accepts no new clients"

    def excluded(code: str, reason: str, step: str) -> FarmHost:
        problem = _problem(farm.resource, code, host.node, f"{subject}{reason}", step)
        return replace(host, serves=frozenset(), serving=False, problems=(problem,))

    if host_warnings.SETTINGS in warnings:
        step = f"Restart all hosts: cluster resource restart {name}"
        return excluded("nlb-settings-differ", ", because the serving hosts run with other settings.", step)
    if masters:
        return excluded("nlb-team-incomplete", f". {masters}", MASTER_REMEDY)
    for mate in mates:
        other = next((each for each in mate.hosts if each.node.casefold() == host.node.casefold()), None)
        reason = f", because its team member {mate.resource.name} does not serve there."
        step = other.problems[0].next_step if other and other.problems else _see_hosts(shlex.quote(mate.resource.name))
        if other is None or not other.serving or (other.resource and host_warnings.SETTINGS in other.resource.warnings):
            return excluded("nlb-team-incomplete", reason, step)
        if lost := host.serves & {rule.title for rule in mate.rules} - other.serves:
            problems = excluded("nlb-team-incomplete", f" for {', '.join(sorted(lost))}{reason}", step).problems
            serves = host.serves - lost
            host = replace(host, serves=serves, serving=bool(serves), problems=host.problems + problems)
    if host_warnings.TEAM in warnings:
        reason = ", because another member of its team does not answer there."
        return excluded("nlb-team-incomplete", reason, advice("See which one:", "nlb status"))
    return host


def farm_alone(config: Config, resource: Resource) -> Farm | None:
    """Return the farm as if no host depended on its team or on the other hosts' settings."""
    properties, _ = read_properties(resource.private)
    if properties is None:
        return None
    instances = resource_instances(config, resource) if config.groups[resource.group].parallel else [resource]
    hosts = tuple(_host(config, resource, properties, instances, each) for each in properties.hosts)
    wanted = any(each.persistent_state for each in instances)
    return Farm(resource=resource, properties=properties, wanted=wanted, hosts=hosts)


def _open_rules(properties: NlbProperties) -> list[PortRule]:
    return [rule for rule in properties.cluster.rules if rule.mode is not FilteringMode.DISABLED]


def _host(
    config: Config, base: Resource, properties: NlbProperties, instances: list[Resource], host: HostParameters
) -> FarmHost:
    node = config.node_named(host.node)
    owners = {config.groups[each.group].owned: each for each in instances}
    here = owners.get(node.id) if node is not None else None
    if here is not None:
        condition = _condition(here, properties.desired_state_of(host.node).host)
    elif None not in owners:
        condition = HostCondition.SPARE
    else:
        condition = HostCondition.OFFLINE if node is not None and node.up else HostCondition.DOWN
    rules, serves = _open_rules(properties), set()
    problems = list(_host_problems(config, base, host.node, condition, here))
    if here is not None and condition is HostCondition.STARTED:
        for rule in rules:
            if problem := _rule_problem(config, base, properties, here, rule):
                problems.append(problem)
            elif (rule.mode is FilteringMode.SINGLE or host.weight(rule)) and _has_server(config, here, rule):
                serves.add(rule.title)
    return FarmHost(
        parameters=host,
        condition=condition,
        resource=here,
        serves=frozenset(serves),
        # Without rules, the default host takes all traffic.
        serving=bool(serves) or (condition is HostCondition.STARTED and not rules),
        problems=tuple(problems),
    )


def _condition(here: Resource, desired: HostAdminState) -> HostCondition:
    if here.state is ResourceState.FAILED:
        return HostCondition.FAILED
    if not here.persistent_state:
        return HostCondition.OFFLINE
    if here.state is not ResourceState.ONLINE:
        return HostCondition.PENDING
    if desired is not HostAdminState.STARTED:
        return HostCondition[desired.name]
    cut_off = host_warnings.LINK in here.warnings or host_warnings.HEARTBEATS in here.warnings
    return HostCondition.DISCONNECTED if cut_off else HostCondition.STARTED


def _host_problems(
    config: Config, base: Resource, node: str, condition: HostCondition, here: Resource | None
) -> Iterator[Problem]:
    group = config.groups[base.group].name
    warnings = here.warnings if here is not None else {}
    start = advice("Start it:", "nlb start", farm=base.name, node=node)
    line = shlex.join(("nlb", "resume", f"{base.name}:{node}"))  # Only the program nlb has this command.
    resume = Advice.of(
        Action(intro="Resume it:", line=line, command="nlb resume", values={"farm": base.name, "node": node})
    )
    member = config.node_named(node)
    online = advice("Bring it online:", "group start", group=group)
    if member is not None and member.paused:
        online = advice("Resume its node:", "node resume", node=node)
    known = {
        HostCondition.DRAINING: ("nlb-host-stopped", "accepts no new clients since a drainstop", start),
        HostCondition.STOPPED: ("nlb-host-stopped", "is stopped", start),
        HostCondition.SUSPENDED: ("nlb-host-stopped", "is suspended", in_turn(resume, start)),
        HostCondition.OFFLINE: ("nlb-host-offline", "is offline", online),
        HostCondition.DOWN: (
            "nlb-host-down",
            "does not run, because its node is down",
            advice(f"Start the node {node}, or see why it is down:", "status"),
        ),
        HostCondition.PENDING: (
            "nlb-host-pending",
            "is not online yet",
            advice("If this lasts, run:", "explain", name=group),
        ),
        HostCondition.FAILED: (
            "nlb-host-failed",
            f"has failed: {here.detail.rstrip('.') if here is not None else ''}",
            advice("Fix the cause, then retry:", "group start", group=group),
        ),
        HostCondition.DISCONNECTED: (
            "nlb-host-disconnected",
            "is cut off. " + warnings.get(host_warnings.LINK, warnings.get(host_warnings.HEARTBEATS, "")).rstrip("."),
            f"Check the interface of {node} and its switch port.",
        ),
    }
    drained = ((host.farm, host.node) for mark in config.active_rollouts() for host in mark.hosts)
    if condition is HostCondition.DRAINING and (base.name, node) in drained:
        return  # An operation is replacing its server, and starts the host again.
    if condition in known:
        code, what, step = known[condition]
        cause = f"The host {node} of {base.name} {what}."
        yield _problem(base, code, node, cause, step)
    elif cause := warnings.get(host_warnings.CONVERGENCE, ""):
        step = advice("Compare the hosts:", "nlb diagnose", farm=base.name)
        yield _problem(base, "nlb-not-converged", node, cause, step)
    elif cause := warnings.get(host_warnings.RELAYED, ""):
        step = "Check the switches and filters between these nodes. They must pass EtherType 0x886F."
        yield _problem(base, "nlb-link-broken", node, cause, step)


def _probe_failure(here: Resource | None, rule: PortRule) -> str:
    if here is None or rule.probe is None:
        return ""
    return here.warnings.get(host_warnings.PROBE_PREFIX + rule.title, "")


def _has_server(config: Config, here: Resource, rule: PortRule) -> bool:
    """Return whether the resource that the rule follows, if any, is online on the host's node."""
    if not rule.resource:
        return True
    server, owner = config.resource_named(rule.resource), config.groups[here.group].owned
    servers = () if server is None else (server, *resource_instances(config, server))
    return any(each.state is ResourceState.ONLINE and config.groups[each.group].owned == owner for each in servers)


def _rule_problem(
    config: Config, base: Resource, properties: NlbProperties, here: Resource, rule: PortRule
) -> Problem | None:
    """Return why a started host accepts no new clients for a rule."""
    node = config.node_name(config.groups[here.group].owned)
    subject = f"Port rule '{rule.title}' of {base.name}"
    desired = properties.desired_state_of(node).of(rule)
    if desired is not RuleAdminState.ENABLED:
        vip = "all" if rule.vip is None else f"[{rule.vip}]" if rule.vip.version == 6 else str(rule.vip)
        command = shlex.join(["nlb", "enable", f"{vip}:{rule.start_port}", f"{base.name}:{node}"])
        cause = f"{subject} is {desired.name.lower()} on {node}."
        return _problem(base, "nlb-rule-stopped", node, cause, f"Enable it: {command}")
    if failure := _probe_failure(here, rule):
        step = f"Check the server on {node}. The host takes clients again once the probe succeeds."
        return _problem(base, "nlb-probe-failed", node, failure, step)
    server = config.resource_named(rule.resource) if rule.resource else None
    # The server of a failover group runs on one node, and the rule is meant to follow it.
    elsewhere = server is not None and not config.groups[server.group].parallel and server.state is ResourceState.ONLINE
    if elsewhere or _has_server(config, here, rule):
        return None
    cause = f"{subject} follows {rule.resource}, which is not online on {node}."
    step = f"See why: cluster explain {shlex.quote(rule.resource)}"
    return _problem(base, "nlb-server-offline", node, cause, step)
