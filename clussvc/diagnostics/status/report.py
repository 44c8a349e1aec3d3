"""Health reports: an assessment as the values that ``Insight.health`` and ``Group.health`` return."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from clussvc.api.engine.rows import operation_row
from clussvc.api.requests import encoded
from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.data.locations import worst_locations
from clussvc.diagnostics.rules.databases.restore_tests import restore_test_status
from clussvc.diagnostics.rules.group_problems import is_serving
from clussvc.diagnostics.rules.link_problems import is_excluded, link_rows
from clussvc.diagnostics.rules.operation_problems import problems_of_other_groups
from clussvc.diagnostics.rules.patching import next_window, open_window
from clussvc.diagnostics.snapshot import RESTART_PENDING
from clussvc.diagnostics.status.constraint_report import capacity_rows, constraint_report
from clussvc.diagnostics.status.node_cells import node_cells
from clussvc.diagnostics.status.suspended import SUSPENDED, suspension_of
from clussvc.groups.autonomy.observation import online_instances
from clussvc.groups.reporting.status import group_summary, has_instances, resource_summary
from clussvc.groups.reporting.turns import awaited_turn
from clussvc.model.aliases import display_name
from clussvc.model.config import Config
from clussvc.model.facts.replicas.exclusions import Exclusion
from clussvc.model.facts.replicas.mirrors import Resynchronising, Verifying
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.operations import running
from clussvc.model.outages.interruptions import avoided_series
from clussvc.model.problems import Health, Problem, worst
from clussvc.model.resources.ocf_agents import ADDRESS_PARAMETERS, agent_type
from clussvc.model.resources.resource_type import claimed
from clussvc.model.sites import displayed_site
from clussvc.model.states import GroupState
from clussvc.state.constraints.capacity import Usage
from clussvc.state.instances import resource_instances
from clussvc.state.nodes.lease_policy import describe_lengthened_lease
from clussvc.state.paths.implied import (
    implied_reasons,
)
from clussvc.state.resources.alternatives import is_idle
from clussvc.state.resources.known_types import find_type

if TYPE_CHECKING:
    from clussvc.api.results.health import (
        ClusterReport,
        DatabaseStatus,
        GroupHealth,
        GroupReport,
        InstanceHealth,
        NodeHealth,
        ResourceHealth,
    )
    from clussvc.api.results.objects import ProblemRow

PROBLEMS_MAX: Final = 200


def cluster_report(
    found: Assessment, *, lines_max: int, matching: str, tolerates_node_failure: bool, risk: str = ""
) -> ClusterReport:
    """Describe the cluster, with up to ``lines_max`` groups whose names contain ``matching``, worst first."""
    config, view, matching = found.config, found.view, matching.casefold()
    health = {each.id: found.group_health(each) for each in found.groups}
    shown = [each for each in found.groups if matching in each.name.casefold()]
    shown.sort(key=lambda each: (-health[each.id].rank, not found.is_wanted(each), each.name.casefold()))
    counts = Counter(health.values())
    owned = Counter(each.owned for each in config.groups.values() if next(config.resources_of(each.id), None))
    if not found.is_current:
        owned = Counter({view.node: len(online_instances(config, view))})
    usage = Usage.running(config)
    return {
        "cluster": config.name,
        "answered_by": config.node_name(view.node),
        "at_ms": found.snapshot.now_ms,
        "health": found.health.value,
        "headline": found.headline,
        "quorum": {
            "held": view.holds_quorum,
            "type": config.quorum.kind.value,
            "votes": view.votes_held,
            "total": 1 if config.quorum.on_disk else len(config.voters),
            "needed": view.votes_needed,
            "tolerates_node_failure": tolerates_node_failure,
        },
        "nodes": [_node_row(found, config.nodes[key], owned[key], usage) for key in sorted(config.nodes)],
        "links": link_rows(config, view),
        "groups": [group_row(found, each) for each in shown[:lines_max]],
        "group_count": len(shown),
        "counts": {each.value: counts[each] for each in Health},
        "problems": problem_rows(found.problems),
        "problem_count": len(found.problems),
        "node_failure_risk": risk,
        "lengthened_lease": describe_lengthened_lease(config),
        "operations": [operation_row(operation) for operation in running(config.operations)],
        "next_patch_window": next_window(config, found.snapshot.now_ms),
        "due_patch_window": open_window(config, found.snapshot.now_ms),
    }


def group_report(found: Assessment, group: Group) -> GroupReport:
    """Describe one group with its resources and problems, including those of the cluster that determine its health."""
    unrelated = problems_of_other_groups(found.config, found.config.groups[group.instance_of or group.id].name)
    general = [each for each in found.problems if each.kind == "cluster" and each not in unrelated]
    if found.in_maintenance(group):
        owners = {found.config.node_name(each.owner) for each in (group, *found.config.instances_of(group.id))}
        general += (each for each in found.problems if each.code == "maintenance-mode" and each.kind == "node")
        general = [each for each in general if each.kind == "cluster" or each.node in owners]
    problems = sorted((*general, *found.problems_of(group)), key=lambda each: -each.health.rank)
    resources = [_resource_row(found, each) for each in found.config.resources_of(group.id)]
    row, constraints = group_row(found, group), constraint_report(found.config, group)
    data = [encoded(location) for location in found.data.used_by(group)]
    return {**row, **constraints, "problems": problem_rows(problems), "resources": resources, "data": data}


def problem_rows(problems: list[Problem]) -> list[ProblemRow]:
    """Convert the first PROBLEMS_MAX problems."""
    return [*map(encoded, problems[:PROBLEMS_MAX])]


def _node_row(found: Assessment, node: Node, groups: int, usage: Usage) -> NodeHealth:
    return {
        "name": node.name,
        "state": found.node_state(node).value,
        "health": found.node_health(node).value,
        "excluded": found.is_current and is_excluded(node, found.view),
        "avoided": bool(avoided_series(node.interruptions)),
        "addresses": list(node.addresses),
        "site": displayed_site(found.config, node),
        "groups": groups,
        "capacity": capacity_rows(usage, node.id) if found.is_current else [],
    }


def group_row(found: Assessment, group: Group) -> GroupHealth:
    """Describe a group without its resources and problems."""
    config, view = found.config, found.view
    status, problems = group_summary(config, group), found.problems_of(group)
    suspended = suspension_of(config, group, view) is not None
    known = (each if found.is_current or not each.islower() else "-" for each in node_cells(config, group, status))
    cells = zip(sorted(config.nodes), known, strict=True)
    instances = (list(config.resources_of(each.id)) for each in config.instances_of(group.id))
    addresses, pending_addresses = _addresses(found, group)
    row: GroupHealth = {
        "name": group.name,
        "desired": _desired(found.is_wanted(group)),
        "observed": SUSPENDED if suspended else _combined_state(status.state.value, instances),
        "health": found.group_health(group).value,
        "node": _owner(config, group),
        "since_ms": _since_ms(status.resources) if found.is_current else 0,
        "parallel": has_instances(config, group),
        "depends_on": list(dict.fromkeys(group.provider_names)),
        "disabled_resources": [each.name for each in config.resources_of(group.id) if not each.enabled],
        "addresses": addresses,
        "pending_addresses": pending_addresses,
        "maintenance": found.in_maintenance(group),
        "restart_pending": any(each.code == RESTART_PENDING for each in problems),
        "places": [SUSPENDED if suspended and node == view.node else cell for node, cell in cells],
        "replica_group": next((each.group.name for each in found.replications if each.primary.group == group.id), ""),
        "instances": [_instance_row(found, each) for each in config.instances_of(group.id)],
        "nodes_without_replica": _nodes_without_replica(found, group),
    }
    if group.description:
        row["description"] = group.description
    exposed = [] if row["parallel"] else worst_locations(found.data.used_by(group))
    if exposed:
        kinds = dict.fromkeys(location.kind.value for location in exposed)
        row["crash_loss"] = {"loss": exposed[0].loss.value, "kinds": list(kinds)}
    if found.is_current and awaited_turn(config, group):
        row["awaits_turn"] = True
    if database := _database(found, group):
        row["database"] = database
    else:
        _add_backups(row, found, group)
    tests = next((restore_test_status(service) for service in found.replications if service.has(group)), None)
    if tests:
        row["restore_test"] = tests
    return row


def _add_backups(row: GroupHealth, found: Assessment, group: Group) -> None:
    for service in found.replications:
        if service.has(group) and service.properties.get("BackupStanza"):
            failed = service.reported("backup_failed")
            row["backups"] = {
                "at_ms": found.snapshot.now_ms,
                "backup_failed": any(failed) if failed else None,
                "last_backup_s": max(service.reported("last_backup_s"), default=None),
                "last_full_backup_s": max(service.reported("last_full_backup_s"), default=None),
                "archived_s": max(service.reported("archived_s"), default=None),
            }


def _database(found: Assessment, group: Group) -> DatabaseStatus | None:
    service = next((each for each in found.replications if each.has(group)), None)
    describe = found.database_reports.get(service.primary.type.casefold()) if service else None
    if service is None or describe is None:
        return None
    if not found.is_current:
        unknown = (replace(each, in_sync=None, lag_bytes=None, lag_ms=None) for each in service.replicas)
        service = replace(service, replicas=tuple(unknown))
    return describe(found.config, service, found.snapshot.now_ms)


def _nodes_without_replica(found: Assessment, group: Group) -> list[str]:
    """Return the nodes that should have an instance of this group of replicas, and have none."""
    replicas = (one for each in found.replications if each.group.id == group.id for one in each.replicas)
    return [each.node.name for each in replicas if found.is_current and each.resource is None]


def _instance_row(found: Assessment, instance: Group) -> InstanceHealth:
    suspended = instance.id in found.view.suspended
    replicas = (one for each in found.replications if each.group.id == instance.instance_of for one in each.replicas)
    replica = next((each for each in replicas if found.is_current and each.node.id == instance.owned), None)
    row: InstanceHealth = {
        "name": instance.name,
        "node": _owner(found.config, instance),
        "observed": SUSPENDED if suspended else group_summary(found.config, instance).state.value,
        "health": found.group_health(instance).value,
        "role": replica.role if replica is not None else "",
        "in_sync": replica.in_sync if replica is not None else None,
        "lag_bytes": replica.lag_bytes if replica is not None else None,
        "lag_ms": replica.lag_ms if replica is not None else None,
    }
    last = found.config.nodes.get(instance.owner) if instance.owned is None and instance.owner is not None else None
    if last is not None and not last.up:
        row["down_node"] = last.name
    if replica is not None and replica.candidate is not None:
        row["candidate"] = replica.candidate
    if replica is not None and (exclusion := Exclusion.within(replica.exclusion)):
        row["exclusion"] = exclusion
        row["exclusion_label"] = exclusion.label()
    if replica is not None and (Resynchronising.occurs_in(replica.status) or Verifying.occurs_in(replica.status)):
        row["progress"] = replica.status
    return row


def _resource_row(found: Assessment, resource: Resource) -> ResourceHealth:
    config, view = found.config, found.view
    group, members = config.groups[resource.group], resource_instances(config, resource) or [resource]
    healths = [found.resource_health(each) for each in members]
    serves = any(each in (Health.OK, Health.DEGRADED) for each in healths)
    health = Health.DEGRADED if serves and worst(healths) is not Health.OK else worst(healths)
    names = {resource.name, *(each.name for each in members)}
    suspension = suspension_of(config, group, view)
    suspended = suspension is not None and any(each.id in suspension.resources for each in members)
    state = resource_summary(config, resource, view).state.value
    row: ResourceHealth = {
        "name": resource.name,
        "type": resource.type,
        "type_name": display_name(resource.type),
        "disabled": not resource.enabled,
        "desired": _desired(any(each.persistent_state for each in members)),
        "observed": SUSPENDED if suspended else _combined_state(state, ([each] for each in members)),
        "health": health.value,
        "node": _owner(config, group),
        "restart_pending": any(
            each.code == RESTART_PENDING and each.object in names for each in found.problems_of(group)
        ),
        "depends_on": [config.resources[each].name for each in resource.depends_on],
    }
    if resource.description:
        row["description"] = resource.description
    implied = implied_reasons(config, resource)
    if implied:
        row["implied_dependencies"] = implied
    return row


def _combined_state(state: str, instances: Iterable[Sequence[Resource]]) -> str:
    """Return the observed state of a group or resource. It has not failed while one of its instances serves."""
    if state == GroupState.FAILED.value and any(map(is_serving, instances)):
        return GroupState.PARTIAL_ONLINE.value
    return state


def _desired(wanted: bool) -> str:
    return "Online" if wanted else "Offline"


def _owner(config: Config, group: Group) -> str:
    return "" if group.owned is None else config.node_name(group.owned)


def _since_ms(resources: Iterable[Resource]) -> int:
    """Return when the first wanted resource went down, or else when the last resource came online or went down."""
    known = [each for each in resources if each.since_ms]
    down = [each.since_ms for each in known if each.persistent_state and each.state.value != "Online"]
    return min(down) if down else max((each.since_ms for each in known), default=0)


def _addresses(found: Assessment, group: Group) -> tuple[list[str], list[str]]:
    """Return the group's addresses in use, and those that it gets with a restart. Other subnets are left out."""
    config = found.config
    configured, in_use = [], []
    for resource in config.resources_of(group.id):
        if is_idle(resource):
            continue
        parameter = ADDRESS_PARAMETERS.get(agent_type(resource.private))
        for name in (name for name in resource.private if name.casefold() == parameter):
            configured.append(str(resource.private[name]))
            in_use.append(str(_values_in_use(found, resource, [name])[name]))
        info = find_type(config, resource.type)
        if info is None or not info.claims:
            continue
        configured += [text for claim, text in claimed(info, resource.private) if claim.kind == "address"]
        names = (name for claim in info.claims if claim.kind == "address" for name in claim.properties)
        values = _values_in_use(found, resource, names)
        in_use += [text for claim, text in claimed(info, values) if claim.kind == "address"]
    pending = [each for each in dict.fromkeys(configured) if each not in in_use]
    return list(dict.fromkeys(filter(None, in_use))), pending


def _values_in_use(found: Assessment, resource: Resource, names: Iterable[str]) -> dict[str, Any]:
    """Return the private properties, with the previous value for each of ``names`` that awaits a restart."""
    values, members = dict(resource.private), resource_instances(found.config, resource) or [resource]
    for name in names:
        if waiting := next((each for each in members if each.awaits_restart_for(name)), None):
            values[name] = found.snapshot.history.value_in_use(waiting, name) or ""
    return values
