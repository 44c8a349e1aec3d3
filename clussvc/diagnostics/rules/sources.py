"""The list of rules. To report a new kind of problem, write a rule and add it here."""

from __future__ import annotations

from typing import Final

from clussvc.diagnostics.data.problems import local_data_problems
from clussvc.diagnostics.observed import is_current
from clussvc.diagnostics.rules import (
    client_networks,
    constraint_problems,
    disk_problems,
    duty_problems,
    fencing_problems,
    group_problems,
    lease_problems,
    link_problems,
    listener_problems,
    monitor_problems,
    node_problems,
    operation_problems,
    overlap_problems,
    recovery_problems,
    type_problems,
)
from clussvc.diagnostics.rules import patching as patching
from clussvc.diagnostics.rules.databases import replication
from clussvc.diagnostics.rules.databases.restore_tests import unproven_backups
from clussvc.diagnostics.rules.farms import autonomy_problems, load_balancing
from clussvc.diagnostics.rules.serving import with_serving_problems
from clussvc.diagnostics.snapshot import Rule, Snapshot
from clussvc.model.problems import Problem

RULES: Final[tuple[Rule, ...]] = (
    node_problems.quorum_problems,
    group_problems.second_copy_problems,
    disk_problems.disk_problems,
    link_problems.clone_problems,
    link_problems.link_problems,
    patching.patch_problems,
    node_problems.node_problems,
    lease_problems.missing_leases,
    lease_problems.unstable_members,
    lease_problems.unstable_quorum,
    monitor_problems.monitor_crashes,
    node_problems.quorum_device_problems,
    fencing_problems.fencing_problems,
    fencing_problems.self_fencing_problems,
    type_problems.unusable_types,
    group_problems.availability_problems,
    group_problems.suspension_problems,
    overlap_problems.overlap_problems,
    overlap_problems.unprotected_disk_problems,
    autonomy_problems.unrecorded_failures,
    autonomy_problems.stopped_hosts,
    client_networks.client_network_problems,
    node_problems.network_problems,
    type_problems.reported_problems,
    replication.replication_problems,
    unproven_backups,
    load_balancing.farm_problems,
    constraint_problems.constraint_problems,
    constraint_problems.ineffective_constraints,
    group_problems.warning_problems,
    local_data_problems,
    group_problems.restart_problems,
    group_problems.readiness_problems,
    duty_problems.duty_problems,
    listener_problems.listener_problems,
    operation_problems.operation_problems,
    operation_problems.stalled_operations,
    node_problems.deletion_problems,
    node_problems.unit_problems,
    node_problems.installation_problems,
    node_problems.maintenance_problems,
    recovery_problems.recovery_problems,
)
"""Among problems of the same health, those of an earlier rule come first."""
_WITHOUT_QUORUM: Final = {
    node_problems.quorum_problems,
    node_problems.quorum_device_problems,
    node_problems.maintenance_problems,
    disk_problems.disk_problems,
    link_problems.clone_problems,
    link_problems.link_problems,
    patching.patch_problems,
    replication.replication_problems,
    group_problems.second_copy_problems,
    group_problems.suspension_problems,
    autonomy_problems.unrecorded_failures,
    autonomy_problems.stopped_hosts,
    group_problems.readiness_problems,
    operation_problems.operation_problems,
}
"""The rules that also run on a node that does not follow the log. The others would report outdated states."""


def find_problems(snapshot: Snapshot) -> list[Problem]:
    """Return all problems, worst first. Without a coordinator, unknown states are only a consequence, and come last."""
    rules = RULES if is_current(snapshot.view) else [rule for rule in RULES if rule in _WITHOUT_QUORUM]

    def order(problem: Problem) -> tuple[bool, int]:
        return snapshot.view.leaderless and problem.code == "owner-unreachable", -problem.health.rank

    problems = [problem for rule in rules for problem in rule(snapshot)]
    if is_current(snapshot.view):
        problems = with_serving_problems(snapshot.config, problems)
    return sorted(problems, key=order)
