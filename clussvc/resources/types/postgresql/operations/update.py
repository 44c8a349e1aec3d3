"""The minor update: a rolling restart of the servers that do not run the installed program, with the primary last."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.kind import Action, Kind, Plan, Planner, Step
from clussvc.api.engine.kinds import rolling_restart
from clussvc.api.engine.run import Run
from clussvc.plugin.replica_admin.operations.replica_set import failure
from clussvc.plugin.replica_admin.operations.reports import Findings, set_outcome
from clussvc.resources.types.postgresql import requests
from clussvc.resources.types.postgresql.operations.database import Database, database_of, lock_database

_CURRENT: Final = "All servers run the installed version."


def plan(cluster: Planner, group: str, programs: str = "", step_limit_s: float | None = 300) -> Plan:
    """Compare the running and the installed versions, and check the installed ones."""
    database, findings = lock_database(cluster, group), Findings()
    running, primary = check_replicas(database, findings), database.primary_node
    present = str(database.properties().get("ProgramFolder") or "")
    wanted = programs or present
    rows = _versions(database, running, wanted)
    order = sorted((row["node"] for row in rows if row["outdated"]), key=lambda node: node == primary)
    facts = database.job(primary, "upgrade.inspect_primary") if order else {}
    for node in order:
        findings.ask(node, lambda on: database.job(on, "upgrade.check_programs", programs=wanted, primary=facts))
    if len({row["installed"] for row in rows}) > 1:
        installed = ", ".join(f"{row['node']} has {row['installed']}" for row in rows)
        findings.add(database.group, {"risks": [f"the installed versions differ: {installed}. Update all nodes first"]})
    if primary in order and not set(database.names("in_sync")) - {primary}:
        findings.add(primary, {"problems": ["no replica is in sync to take over. Wait for one, or stop and start all"]})
    if not cluster.is_preview:
        findings.require_passed(force=True)
    steps: list[tuple[Action, Any]] = [(set_programs, present)] if wanted != present else []
    for node in order:
        steps += rolling_restart.plan_group(cluster, database.node(node)["group"], step_limit_s).steps
    restarts = f"{', '.join(order)}, with {'one' if primary in order else 'no'} switchover."
    return findings.report(
        Plan(
            description=f"minor update of {database.group}",
            steps=[*steps, (report_versions, f"Restarted {restarts}" if order else _CURRENT)],
            state={"group": database.group, "programs": wanted, "order": order},
            notes=[f"Would restart {restarts}" if order else _CURRENT],
            details={"nodes": rows, "restarts": order},
        )
    )


def check_replicas(database: Database, findings: Findings) -> list[str]:
    """Return the nodes whose servers run, and add a problem for each other one. Fail if there is no primary."""
    if not database.primary_node:
        raise failure(f"{database.group} has no primary. Bring it online first.", "not-running")
    paused = {node["name"] for node in database.cluster.call(api.node.status()) if node["state"] == "Paused"}
    for node in database.nodes:
        if node["name"] in paused:
            findings.add(node["name"], {"problems": ["the node is paused. Resume it"]})
        elif not node["role"]:
            findings.add(node["name"], {"problems": [f"the {'replica' if node['up'] else 'node'} is down. Start it"]})
    return database.names("role")


def _versions(database: Database, nodes: Sequence[str], programs: str) -> list[dict[str, Any]]:
    return [database.job(node, "upgrade.inspect_versions", programs=programs) for node in nodes]


def set_programs(run: Run, _previous: str) -> None:
    """Choose the programs for the next start of each server."""
    run.change(database_of(run).change_of({"ProgramFolder": run.state["programs"]}))


def reset_programs(run: Run, previous: str) -> None:
    """Choose the previous programs again, unless a server has restarted with the new ones."""
    if "restarted" not in run.state:
        run.change(database_of(run).change_of({"ProgramFolder": previous or None}))


def report_versions(run: Run, summary: str) -> None:
    """Report what the servers run now."""
    database, state = database_of(run), run.state
    rows = _versions(database, database.names("role"), state["programs"])
    set_outcome(run, {"nodes": rows, "restarts": state["order"]}, summary)


_STEPS: Final = (
    Step(set_programs, reset_programs, label="choose the new programs"),
    Step(rolling_restart.restart_instance, on_node=True),
    Step(report_versions),
)
KINDS: Final = (Kind(requests.update, plan, _STEPS),)
