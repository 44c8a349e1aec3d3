"""The health of replicated services: the role and lag of each replica, and the problems of stopped replication.

It applies to every type that promotes replicas. Problems follow from the configuration alone, so that all nodes agree
on them. The replicas' own figures only add detail.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Final

from clussvc.diagnostics.observed import is_current
from clussvc.diagnostics.rules.link_problems import running_outside
from clussvc.diagnostics.rules.patching import patch_advice
from clussvc.diagnostics.rules.start_advice import start_advice
from clussvc.diagnostics.rules.subjects import of_resource
from clussvc.diagnostics.snapshot import RESTART_PENDING, Snapshot
from clussvc.groups.promotion import lacking_data, not_a_candidate
from clussvc.groups.switchover import broken_replication, running_reports
from clussvc.model.config import Config
from clussvc.model.facts.replicas.exclusions import Spare
from clussvc.model.facts.replicas.statuses import (
    Applying,
    AwaitsPrimary,
    NotCaughtUp,
    NotStreaming,
    SettingsLowered,
    SettingsPending,
)
from clussvc.model.facts.resources.failures import cause_of
from clussvc.model.ids import NodeId
from clussvc.model.index import index_of
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.problems import Health, Problem
from clussvc.model.resources.data.durability import Durability
from clussvc.model.resources.figures import NO_FIGURES, ClusterFigures, Figures
from clussvc.model.resources.resource_type import complete_private
from clussvc.model.resources.server_tls import ReplicationTls
from clussvc.model.resources.switchover import ReplicaReport
from clussvc.model.states import ResourceState
from clussvc.model.suggestions import advice
from clussvc.state.apply.replicas.forced_promotion import uses_scores
from clussvc.state.hooks.problems import REPLICATE
from clussvc.state.hooks.views import restart_advice
from clussvc.state.instances import possible_nodes, replicas_of
from clussvc.state.replication.exclusions import exclusions, has_modes, node_options
from clussvc.state.replication.strictness import durability_of, missing_strict_replicas
from clussvc.state.replication.sync_set import is_spare
from clussvc.state.resources.known_types import find_type

PRIMARY: Final = "primary"
REPLICA: Final = "replica"
CAUSES_MAX: Final = 4


@dataclass(frozen=True, slots=True, kw_only=True)
class Replica:
    """The data of a replicated service on one node."""

    node: Node
    resource: Resource | None
    """The instance of the replica resource that the node owns."""
    role: str
    """``primary``, ``replica``, or empty if nothing runs on the node."""
    in_sync: bool | None
    """Whether it may be promoted without losing commits; None if the service keeps no synchronous set."""
    candidate: bool | None = None
    """Whether its promotion score and its replication permit a promotion; None if neither is known."""
    lag_bytes: int | None
    """How much the primary has written that the replica has not received, or is late to apply; None if unknown."""
    lag_ms: int | None
    """The time from the first to the last of those writes."""
    status: str
    """The primary's description of the replica in this term, or an empty string."""
    exclusion: str = ""
    """Why it is deliberately out of sync, as words that follow "the replica on NODE"."""
    figures: Figures
    replay_lag_bytes: int | None = None
    """How much the primary has written that the replica has not replayed; None unless it is known to stream."""
    replay_lag_ms: int | None = None
    tls: str = ReplicationTls.UNKNOWN.value
    """How it protects its connection to the primary."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Replication:
    """One replicated service."""

    primary: Resource
    """The resource that promotes a replica."""
    replica: Resource
    """The resource whose instances are the replicas."""
    group: Group
    """The parallel group of the replicas."""
    replicas: tuple[Replica, ...]
    """One for each node that has an instance or lacks one that it should have, including the primary's."""
    properties: Mapping[str, PropertyValue]
    """The private properties of the replica resource, with their defaults."""
    durability: Durability
    missing_replicas: int
    """How many more replicas strict mode needs in sync."""
    is_standby_cluster: bool = False
    """Whether all replicas follow an external source. The primary resource then promotes none."""

    @property
    def wanted_in_sync(self) -> int:
        """The number of replicas besides the primary that should be in sync."""
        return max(sum(not each.exclusion for each in self.replicas) - 1, 0)

    @property
    def blocks_commits(self) -> bool:
        """Whether a running primary in strict mode lacks the replicas to acknowledge commits."""
        return any(each.role == PRIMARY for each in self.replicas) and self.missing_replicas > 0

    def has(self, group: Group) -> bool:
        """Return whether this is the group of the primary or of the replicas."""
        return group.id in (self.primary.group, self.group.id)

    def reported(self, figure: str) -> list[int]:
        """Return the values of a figure on the nodes that report it."""
        return [each.figures[figure] for each in self.replicas if figure in each.figures]

    @property
    def sync_replicas(self) -> int | None:
        """The number of running replicas besides the primary that are in sync; None without a synchronous set."""
        if all(each.in_sync is None for each in self.replicas):
            return None
        return sum(bool(each.in_sync) and each.role == REPLICA for each in self.replicas)


def replications(config: Config, figures: ClusterFigures = NO_FIGURES) -> list[Replication]:
    """Return all replicated services."""
    used = index_of(config.resources).types
    promoting = {each.name for each in config.types.values() if each.declaration.leads and each.name in used}
    primaries = (resource for resource in config.resources.values() if resource.type in promoting) if promoting else ()
    services = (replication_of(config, primary, figures) for primary in primaries)
    return [service for service in services if service is not None]


def replication_of(config: Config, primary: Resource, figures: ClusterFigures = NO_FIGURES) -> Replication | None:
    """Return the service of a primary resource, or None if it has no replicas."""
    instances = replicas_of(config, primary)
    return _service(config, primary, instances, figures) if instances else None


def reporting_nodes(config: Config, group: Group | None = None) -> list[Node]:
    """Return the nodes that may have figures for the service of this group, or for any service."""
    nodes: dict[NodeId, Node] = {}
    for service in replications(config):
        has_figures = has_modes(config, service.primary) and not uses_scores(config, service.primary)
        if has_figures and (group is None or service.has(group)):
            nodes |= {replica.node.id: replica.node for replica in service.replicas if replica.resource}
    return [*nodes.values()]


def _service(config: Config, primary: Resource, instances: list[Resource], figures: ClusterFigures) -> Replication:
    assert instances[0].instance_of is not None
    base, excluded = config.resources[instances[0].instance_of], exclusions(config, primary)
    info = find_type(config, base.type)
    is_standby = bool(info and info.property_named("Standby") and base.private.get("Standby"))
    # The primary resource of a standby cluster only watches a replica, which gives that replica no role.
    acting = replace(primary, state=ResourceState.OFFLINE, in_step=(), standings=()) if is_standby else primary
    owners = {config.groups[each.group].owned: each for each in instances}
    nodes = [each for each in possible_nodes(config, base.group) if each in owners or None in owners]
    replicas = (_replica(config, acting, config.nodes[key], owners.get(key), excluded.get(key, "")) for key in nodes)
    reports = running_reports(config, primary)
    replicas = (_with_backlog(replica, reports.get(replica.node.id)) for replica in replicas)
    replicas = (_with_tls(replica, reports.get(replica.node.id)) for replica in replicas)
    return Replication(
        primary=primary,
        replica=base,
        group=config.groups[base.group],
        replicas=tuple(_with_figures(each, figures) for each in replicas),
        properties=complete_private(info, base.private) if info else base.private,
        durability=durability_of(config, primary),
        missing_replicas=missing_strict_replicas(config, primary),
        is_standby_cluster=is_standby,
    )


def _data_problem(config: Config, primary: Resource, node: Node) -> str | None:
    """Return why the replica's data rule out its promotion. During a move they are still being compared."""
    is_stopped = primary.state is ResourceState.OFFLINE and config.groups[primary.group].move is None
    lacking = lacking_data(config, primary, node.id) if is_stopped else None
    return broken_replication(config, primary, node.id) or lacking


def _replica(config: Config, primary: Resource, node: Node, resource: Resource | None, exclusion: str) -> Replica:
    owner = config.groups[primary.group].owned if primary.state is ResourceState.ONLINE else None
    running = resource is not None and resource.state is ResourceState.ONLINE
    statuses = {each.node: each for each in primary.standings}
    own, newest = statuses.get(node.name), statuses.get(config.node_name(owner))
    current = own is not None and not NotCaughtUp.occurs_in(own.words)
    in_sync = node.id in primary.in_step if primary.in_step and not uses_scores(config, primary) else None
    candidate = None
    if uses_scores(config, primary):
        ruled_out = not_a_candidate(config, primary, node.id) is not None
        candidate = running and not ruled_out if ruled_out or own is not None else None
    if node.id != owner and _data_problem(config, primary, node):
        candidate = False
    is_spare_now = in_sync is False and running and is_spare(config, primary, node.id)
    lag_bytes = lag_ms = None
    if (
        node.up
        and own
        and own.until_ms
        and newest
        and newest.until_ms
        and not NotCaughtUp.occurs_in(newest.words)
        and (current or not in_sync)
    ):
        lag_bytes = max(newest.fitness - own.fitness, 0)
        if current:
            lag_ms = max(newest.until_ms - own.until_ms, 0) if lag_bytes else 0
    status = own.words if own is not None and current else ""
    if status and owner is None and own is not None and own.until_ms:
        status = AwaitsPrimary()  # The stored status is that of the last primary.
    return Replica(
        node=node,
        resource=resource,
        role=PRIMARY if node.id == owner else REPLICA if running else "",
        in_sync=in_sync,
        candidate=candidate,
        lag_bytes=lag_bytes,
        lag_ms=lag_ms,
        status=status,
        exclusion="" if node.id == owner else exclusion or (Spare() if is_spare_now else ""),
        figures={},
    )


def _with_backlog(replica: Replica, report: ReplicaReport | None) -> Replica:
    """Add what the replica has received but not applied. It also reports that while there is no primary."""
    if report is None or not report.backlog or replica.role != REPLICA:
        return replica
    lag_bytes = max(replica.lag_bytes or 0, report.backlog_bytes)
    lag_ms = max(replica.lag_ms or 0, report.backlog_ms)
    status = Applying(status=replica.status, backlog=report.backlog, backlog_bytes=report.backlog_bytes)
    return replace(replica, replay_lag_bytes=lag_bytes, replay_lag_ms=lag_ms, status=status)


def _with_tls(replica: Replica, report: ReplicaReport | None) -> Replica:
    return replace(replica, tls=report.tls) if report is not None and report.tls else replica


def _with_figures(replica: Replica, known: ClusterFigures) -> Replica:
    resource = replica.resource
    if resource is None or resource.state not in (ResourceState.ONLINE, ResourceState.ONLINE_PENDING):
        return replica
    figures = known.get((replica.node.id, resource.id), {})
    if replica.role != REPLICA or "replay_lag_bytes" not in figures:
        return replace(replica, figures=figures)
    lag = figures.get("receive_lag_bytes", replica.lag_bytes or 0), figures.get("receive_lag_ms", replica.lag_ms or 0)
    if replica.in_sync is False and not replica.exclusion and replica.status:
        # The primary notices a stalled connection seconds before the replica does.
        lag = max(lag, (replica.lag_bytes or 0, replica.lag_ms or 0))
    return replace(
        replica,
        figures=figures,
        lag_bytes=lag[0],
        lag_ms=lag[1],
        replay_lag_bytes=max(figures["replay_lag_bytes"], lag[0]),
        replay_lag_ms=max(figures.get("replay_lag_ms", 0), lag[1]),
    )


def replication_problems(situation: Snapshot) -> Iterator[Problem]:
    """Report the running replicas that are out of sync, and the redundancy that their primary has lost."""
    config = situation.config
    if not is_current(situation.view):
        return
    for service in replications(config):
        is_online = service.primary.state is ResourceState.ONLINE
        if not is_online or service.is_standby_cluster:
            continue
        yield from _blocked_commits(config, service)
        yield from _disconnected_exclusions(situation, service)
        yield from _pending_restart(config, service)
        behind = [each for each in service.replicas if _is_behind(each)]
        if behind:
            yield _lost_redundancy(situation, service, behind)
        for each in behind:
            if each.resource is not None and each.role == REPLICA:
                state = "not a candidate for promotion" if each.in_sync is None else "out of sync"
                yield of_resource(config, each.resource)(
                    code="replica-out-of-sync",
                    summary=f"{service.replica.name} on {each.node.name} is {state}",
                    cause=_cause(situation, service, each),
                    next_step=_next_step(situation, service, each),
                )


def _blocked_commits(config: Config, service: Replication) -> Iterator[Problem]:
    if service.blocks_commits:
        group = config.groups[service.primary.group]
        yield of_resource(config, service.primary)(
            code="commits-blocked",
            health=Health.FAILED,
            summary=f"{group.name} acknowledges no commits",
            cause="too few replicas are in sync for strict mode",
            next_step=advice(
                "Start a replica, or accept unreplicated commits:",
                "replica durability",
                {"no-strict": True, "force": True},
                group=group.name,
            ),
        )


def _disconnected_exclusions(situation: Snapshot, service: Replication) -> Iterator[Problem]:
    """Report replicas that need not be in sync, but should stream. A delayed one may not stream for its whole delay."""
    config = situation.config
    for each in service.replicas:
        disconnected = each.exclusion and each.role == REPLICA and NotStreaming.occurs_in(each.status)
        if disconnected and each.resource and not node_options(config, service.primary, each.node.id).delay_s:
            yield of_resource(config, each.resource)(
                code="replica-not-streaming",
                summary=f"{service.replica.name} on {each.node.name} does not replicate",
                cause=f"the replica on {each.node.name} {each.status}",
                next_step=_next_step(situation, service, each),
            )


def _stopped_by(snapshot: Snapshot, service: Replication) -> Problem | None:
    """Return what the type has found that keeps all replicas from replicating."""
    problems = (problem for problem in snapshot.view.type_problems if problem.operation == REPLICATE)
    return next((problem for problem in problems if problem.object == service.primary.name), None)


def _is_behind(replica: Replica) -> bool:
    if replica.role == PRIMARY or replica.exclusion:
        return False
    if replica.in_sync is None:
        return replica.role == REPLICA and replica.candidate is False
    return not replica.in_sync


def _lost_redundancy(situation: Snapshot, service: Replication, behind: list[Replica]) -> Problem:
    config = situation.config
    group = config.groups[service.primary.group]
    others = service.wanted_in_sync
    alone = len(behind) >= others
    ready = "to promote" if service.sync_replicas is None else "in sync"
    causes = dict.fromkeys(_cause(situation, service, each) for each in behind[:CAUSES_MAX])
    return of_resource(config, service.primary)(
        code="no-sync-replica" if alone else "replication-degraded",
        summary=f"{group.name} has no replica {ready} and cannot fail over"
        if alone
        else f"{group.name} has only {others - len(behind)} of {others} replicas {ready}",
        cause="; ".join([*causes, *([f"and {len(behind) - CAUSES_MAX} more"] if behind[CAUSES_MAX:] else [])]),
        next_step=_next_step(situation, service, behind[0]),
    )


def stale_replicas(situation: Snapshot, group: Group) -> dict[NodeId, tuple[str, str]]:
    """Return the nodes that are up but whose replica cannot become the group's primary, with cause and next step."""
    config, found = situation.config, {}
    for service in (each for each in replications(config) if each.primary.group == group.id):
        for each in service.replicas:
            if not each.node.up or each.in_sync is not False or each.role == PRIMARY:
                continue
            if each.exclusion:
                step = advice("See the options of each node:", "replica status", group=group.name)
                found[each.node.id] = f"the replica on {each.node.name} {each.exclusion}", step
            elif each.role == REPLICA and service.primary.state is not ResourceState.ONLINE:
                cause = f"the replica on {each.node.name} is out of sync and may lack commits"
                found[each.node.id] = cause, f"The replica on {each.node.name} can catch up only when a primary runs."
            else:
                subject = f"the replica on {each.node.name} is out of sync, because it"
                cause = _cause(situation, service, each, subject)
                found[each.node.id] = cause, _next_step(situation, service, each)
    return found


def _failure(resource: Resource) -> str:
    """Return the root cause of a failure from which a replica has not recovered, or an empty string."""
    details = [each.detail for each in resource.failures if not each.recovered]
    if resource.state is ResourceState.FAILED and not details:
        details = [resource.detail]
    return cause_of(details[-1]) if details else ""


def _cause(situation: Snapshot, service: Replication, replica: Replica, subject: str = "") -> str:
    """Return why a replica is out of sync. ``subject`` begins a sentence about the replica itself."""
    config, node = situation.config, replica.node.name
    subject = subject or f"the replica on {node}"
    if outside := running_outside(replica.node, situation.view):
        return outside[0]
    if not replica.node.up:
        return f"{node} is down"
    if replica.resource is None:
        return f"{node} runs no replica"
    if not replica.resource.persistent_state:
        by = situation.history.stopped_by([replica.resource])
        return f"{subject} {f'was stopped {by}' if by else 'is set to offline'}"
    if replica.role != REPLICA and (failure := _failure(replica.resource)):
        return f"{subject} has failed ({failure})"
    if replica.role != REPLICA:
        return f"{subject} {replica.resource.state.phrase}"
    if replica.in_sync is None:
        broken = _data_problem(config, service.primary, replica.node)
        return broken or not_a_candidate(config, service.primary, replica.node.id) or ""
    if problem := _stopped_by(situation, service):
        return problem.cause
    broken = broken_replication(config, service.primary, replica.node.id, subject)
    return broken or f"{subject} {replica.status or NotStreaming()}"


def _next_step(situation: Snapshot, service: Replication, replica: Replica) -> str:
    config, node, resource = situation.config, replica.node.name, replica.resource
    if outside := running_outside(replica.node, situation.view):
        return f"{outside[1]}. Its replica then catches up by itself."
    if patching := patch_advice(config, replica.node):
        return patching
    if not replica.node.up:
        return f"Start {node}. Its replica then catches up by itself."
    if resource is not None and replica.role != REPLICA:
        group = config.groups[resource.group]
        if not resource.persistent_state:
            return start_advice(f"Start the replica on {node}:", config, group)
        if _failure(resource):
            return start_advice(f"Fix the cause on {node}, then run:", config, group)
    if resource is None or replica.role != REPLICA:
        return advice(f"See what the replica on {node} is waiting for:", "explain", name=service.group.name)
    if problem := _stopped_by(situation, service):
        return problem.next_step
    if replica.in_sync is False and broken_replication(config, service.primary, replica.node.id):
        intro = f"Remove that cause. If the data on {node} are at fault, copy them anew:"
        return advice(intro, "replica rebuild", group=config.groups[service.primary.group].name, node=node)
    return advice(
        f"If it does not catch up, check {_channel(config, service, node)}, and the server and the disk of {node}, or"
        " restart the replica:",
        "resource restart",
        resource=resource.name,
    )


def _channel(config: Config, service: Replication, node: str) -> str:
    """Describe the connection through which the replica on a node replicates."""
    owner = config.groups[service.primary.group].owned
    port = service.properties.get("Port")
    target = "the primary" if owner is None else config.node_name(owner)
    detail = f"TCP port {port}, " if port else ""
    return f"the replication connection from {node} to {target} ({detail}both directions, large packets too)"


def pending_settings(replica: Replica) -> str:
    """Return the settings for which a primary needs a restart, or an empty string."""
    pending = SettingsPending.within(replica.status) if replica.role == PRIMARY else None
    return ", ".join(pending.settings) if pending else ""


def _pending_restart(config: Config, service: Replication) -> Iterator[Problem]:
    for each in service.replicas:
        if pending := pending_settings(each):
            group = config.groups[service.primary.group].name
            cause, step = f"the server cannot reload {pending}", advice("Switch over:", "group move", group=group)
            lowered = SettingsLowered.within(each.status)
            if lowered:
                cause += f", and a switchover cannot lower {', '.join(lowered.settings)}"
                step = restart_advice("Restart the primary on its node:", service.primary)
            yield of_resource(config, service.primary)(
                code=RESTART_PENDING,
                summary=f"{service.primary.name} has a restart pending",
                cause=cause,
                next_step=step,
            )
