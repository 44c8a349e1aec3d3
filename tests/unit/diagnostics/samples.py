"""Incidents for the tests of health, built from the updates that a running cluster would apply."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.status.report import cluster_report
from clussvc.model.config import Config
from clussvc.model.facts.resources.causes import ExceptionRaised, ScriptFailed
from clussvc.model.facts.resources.details import StartFailed
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.states import NodePhase, ResourceState
from clussvc.model.view import LiveView
from clussvc.state.apply.handlers import handle
from clussvc.state.result import Accepted
from clussvc.state.updates import ReportStates, ResourceFailure, ResourceStatus, Update
from tests.unit.groups.samples import N1, NOW_MS, SITE, cluster, group, resource

MEMBER = LiveView(
    node=N1,
    phase=NodePhase.MEMBER,
    incarnation=1,
    holds_quorum=True,
    quorum_lease_ms=500,
    votes_held=3,
    votes_needed=2,
    coordinator=N1,
    index=1,
)
ISOLATED = replace(MEMBER, phase=NodePhase.ASKING, holds_quorum=False, quorum_lease_ms=0, votes_held=1)
PORT_TAKEN = StartFailed(
    failure=ScriptFailed(
        function="online",
        error=ExceptionRaised(exception="RuntimeError", message="port 80 is taken by nginx (pid 812)"),
    )
)


def healthy() -> Config:
    """Return three nodes, with WEB online on NODE1 and SQL on NODE2."""
    return cluster(group("WEB", 1), resource("SITE", "WEB"), group("SQL", 2), resource("APP", "SQL"))


def after(config: Config, *updates: Update, at_ms: int = NOW_MS) -> Config:
    """Apply updates that must be accepted."""
    for update in updates:
        result = handle(config, update, at_ms)
        assert isinstance(result, Accepted), result
        config = result.config
    return config


def reported(
    node: NodeId, state: ResourceState, detail: str = "", count: int = 1, of: ResourceId = SITE
) -> ReportStates:
    """Return an owner's report of a state, with ``count`` failures if there is a detail."""
    line = ResourceStatus(resource=of, state=state, detail=detail if state is ResourceState.FAILED else "")
    failures = (ResourceFailure(resource=of, detail=detail, count=count),) if detail else ()
    return ReportStates(node=node, incarnation=1, lines=(line,), failures=failures)


def report(config: Config, view: LiveView = MEMBER, now_ms: int = NOW_MS) -> dict[str, Any]:
    """Return the cluster's health report."""
    return cluster_report(Assessment(config, view, now_ms), lines_max=200, matching="", tolerates_node_failure=False)
