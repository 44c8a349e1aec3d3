"""The list of problem sources. To report a new kind of problem, write a source function and add it here."""

from __future__ import annotations

from typing import Final

from clussvc.diagnostics.rules import (
    client_networks,
    constraint_problems,
    disk_problems,
    fencing_problems,
    group_problems,
    link_problems,
    load_balancing,
    node_problems,
    operation_problems,
    patching,
    replication,
)
from clussvc.diagnostics.snapshot import Rule, Snapshot
from clussvc.model.problems import Problem

SOURCES: Final[tuple[Rule, ...]] = (
    node_problems.quorum_problems,
    group_problems.second_copy_problems,
    disk_problems.disk_problems,
    link_problems.clone_problems,
    link_problems.link_problems,
    patching.patch_problems,
    node_problems.node_problems,
    fencing_problems.fencing_problems,
    group_problems.availability_problems,
    group_problems.suspension_problems,
    client_networks.client_network_problems,
    node_problems.network_problems,
    replication.replication_problems,
    load_balancing.farm_problems,
    constraint_problems.constraint_problems,
    constraint_problems.ineffective_constraints,
    group_problems.warning_problems,
    group_problems.restart_problems,
    group_problems.readiness_problems,
    operation_problems.operation_problems,
    node_problems.deletion_problems,
    node_problems.maintenance_problems,
)
"""Among problems of the same health, those of an earlier source come first."""


def find_problems(snapshot: Snapshot) -> list[Problem]:
    """Return all problems, worst first."""
    return sorted((each for source in SOURCES for each in source(snapshot)), key=lambda each: -each.health.rank)
