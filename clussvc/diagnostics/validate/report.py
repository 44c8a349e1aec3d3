"""Validation (``cluster validate``): the problems that status reports, followed by the rules of this package."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.rules.databases.restore_tests import untested_backups
from clussvc.diagnostics.rules.recovery_problems import wait_findings
from clussvc.diagnostics.snapshot import Snapshot, listed_name
from clussvc.diagnostics.validate import groups, machines, nlb_findings, redundancy
from clussvc.diagnostics.validate.claims import claim_findings, sharing_findings
from clussvc.diagnostics.validate.host.link_timers import link_timer_findings
from clussvc.diagnostics.validate.host.report import host_findings
from clussvc.diagnostics.validate.mount_points import mount_findings
from clussvc.diagnostics.validate.network_paths import path_findings
from clussvc.diagnostics.validate.resource_findings import property_findings, root_findings, verdict_findings
from clussvc.diagnostics.validate.rows import worst_first
from clussvc.diagnostics.validate.suspension_findings import suspension_findings
from clussvc.diagnostics.validate.switchovers import switchover_findings
from clussvc.diagnostics.validate.timing_findings import timing_findings
from clussvc.model.problems import Level, Problem
from clussvc.state.instances import with_replica_groups

_REFUTED_BY: Final = {
    "node-ready": ("resource-failed", "second-copy", "firewall"),
    "network-works": ("link-failed", "query-failed"),
    "paths-measured": ("query-failed",),
    "failure-tolerated": ("node-indispensable",),
}
"""The checks that do not pass beside one of these problems. For a check of a node, it must be on that node."""


def validate(assessment: Assessment) -> list[Problem]:
    """Return all results for the groups that the snapshot's probes name, or for the whole cluster, worst first."""
    snapshot = assessment.snapshot
    config, wanted = snapshot.config, snapshot.probes.groups
    chosen = with_replica_groups(config, wanted)
    names = {listed_name(config, group) for group in config.groups.values() if group.id in chosen}
    results = [
        problem
        for problem in (*assessment.problems, *assessment.latent)
        if not wanted or problem.group in names or problem.kind == "cluster"
    ]
    results += _check_groups(snapshot)
    if not wanted:
        results += _check_cluster(snapshot)
    results += host_findings(snapshot.probes.hosts, [node.name for node in config.nodes.values() if node.up])
    faults = [problem for problem in results if problem.level is not Level.PASS]
    return worst_first(problem for problem in results if not _is_refuted(problem, faults))


def _check_groups(snapshot: Snapshot) -> Iterator[Problem]:
    config, probes = snapshot.config, snapshot.probes
    yield from groups.readiness_findings(config, probes.ready)
    yield from groups.probe_findings(snapshot)
    yield from property_findings(config, probes.groups)
    yield from root_findings(config, probes.groups)
    yield from switchover_findings(config, probes.groups)
    yield from mount_findings(config, probes.groups)
    yield from claim_findings(config, probes)
    yield from sharing_findings(config, probes.groups)
    yield from verdict_findings(config, probes.verdicts)
    yield from verdict_findings(config, probes.violations)
    yield from suspension_findings(config, probes.groups, probes.suspension)
    yield from wait_findings(snapshot)
    yield from untested_backups(snapshot)
    for resource, statuses in probes.farms.items():
        if resource in config.resources:
            yield from nlb_findings.farm_findings(config, config.resources[resource], statuses)
            yield from nlb_findings.quorum_findings(config, config.resources[resource])


def _check_cluster(snapshot: Snapshot) -> Iterator[Problem]:
    config, probes = snapshot.config, snapshot.probes
    yield from machines.node_findings(config, probes.machines)
    yield from machines.certificate_findings(config, probes.certificates, snapshot.now_ms)
    yield from machines.token_findings(config, snapshot.now_ms)
    yield from timing_findings(config, probes.machines)
    yield from link_timer_findings(config, probes.machines)
    yield from redundancy.fencing_findings(config, probes.machines)
    yield from redundancy.quorum_findings(config, probes)
    yield from redundancy.network_findings(config, probes.hosts)
    yield from redundancy.failure_findings(snapshot)
    yield from redundancy.site_findings(config)
    yield from path_findings(probes.paths, config.timing.lease_ms)


def _is_refuted(check: Problem, faults: Sequence[Problem]) -> bool:
    codes = _REFUTED_BY.get(check.code)
    return codes is not None and any(fault.code in codes and check.node in ("", *_nodes(fault)) for fault in faults)


def _nodes(problem: Problem) -> list[str]:
    """Return the nodes of a problem. A host finding lists all that share it."""
    return problem.node.split(", ")
