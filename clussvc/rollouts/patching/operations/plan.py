"""The plan of a patch run: the order of the nodes, and the reasons to refuse it."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final

from clussvc import api
from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.kind import Plan, Planner
from clussvc.api.engine.typed_state import from_json
from clussvc.model.operations import WHOLE_CLUSTER
from clussvc.model.patching.jobs import HostFacts
from clussvc.model.patching.sentences import joined, listed
from clussvc.model.patching.stored_report import OpenTurn
from clussvc.model.patching.upgrades import UNFINISHED_UPGRADE, upgrades_clussvc
from clussvc.model.security.risks import Risk, kind_of_caution
from clussvc.model.suggestions import command
from clussvc.model.win32 import Win32
from clussvc.rollouts.patching.operations import steps, stored_state
from clussvc.rollouts.patching.operations.state import Limits, PatchState, RebootPolicy, obstacle_key

if TYPE_CHECKING:
    from clussvc.api.results.patching import PatchContinuation, PlannedNode

_IF_NODE_IS_DOWN: Final = "Start it, or choose only the other nodes."


@dataclass(frozen=True, kw_only=True)
class _Host(HostFacts):
    """The facts about a machine, or why there are none."""

    silent: str | None = None


def plan_run(cluster: Planner, nodes: list[str] | None = None, continues: int | None = None) -> Plan:
    """Plan a run with the stored settings."""
    if continues is None:
        return _plan(cluster, {}, nodes, if_down=_IF_NODE_IS_DOWN)
    left = cluster.call(api.patch.continuation(continues))
    if left["settings"] != {}:
        problem = f"Patch run {continues} had settings of its own. An administrator can continue it with run_with."
        raise Failed(Win32.ACCESS_DENIED, problem, "access-denied")
    nodes = _nodes_to_continue(left, nodes)
    return replace(_plan(cluster, {}, nodes, if_down=_IF_NODE_IS_DOWN), stored_arguments={"nodes": nodes})


def plan_run_with(
    cluster: Planner,
    settings: dict[str, str],
    nodes: list[str] | None = None,
    force: bool = False,
    continues: int | None = None,
) -> Plan:
    """Plan a run. A node that cannot be spared is a risk, which ``force`` accepts."""
    del force  # The start has added it to what the caller accepts.
    if continues is not None:
        left = cluster.call(api.patch.continuation(continues))
        settings = _settings_to_continue(left, settings)
        nodes = _nodes_to_continue(left, nodes)
    plan = _plan(cluster, settings, nodes, if_down=_IF_NODE_IS_DOWN)
    # A coordinator of 0.5.0 advises --force if the record has this argument, so store it only if the run needs it.
    return replace(plan, stored_arguments={"settings": settings, "nodes": nodes, "force": bool(plan.risks)})


def _settings_to_continue(left: PatchContinuation, given: dict[str, str]) -> dict[str, str]:
    if left["settings"] is None and not given:
        problem = f"The settings of patch run {left['operation']} were not kept: they are too long, or hold a secret."
        line = command("patch", "continue", str(left["operation"]))
        raise Failed(Win32.INVALID_PARAMETER, f"{problem} Add its options again to: {line}", "bad-argument")
    return (left["settings"] or {}) | given


def _nodes_to_continue(left: PatchContinuation, named: list[str] | None) -> list[str]:
    if named is None:
        return left["nodes"]
    unfinished = {node.casefold() for node in left["nodes"]}
    for name in named:
        if name.casefold() not in unfinished:
            problem = f"{name} is not among the nodes that patch run {left['operation']} has left unfinished."
            raise Failed(Win32.INVALID_PARAMETER, f"{problem} Choose from {listed(left['nodes'])}.", "bad-argument")
    return named


def _plan(cluster: Planner, settings: dict[str, str], nodes: list[str] | None, *, if_down: str) -> Plan:
    cluster.lock(WHOLE_CLUSTER, cluster.call(api.cluster.version())["cluster"])
    outlook = cluster.call(api.patch.outlook(settings, nodes, cluster.is_preview))
    rows = outlook["nodes"]
    limits = from_json(Limits, outlook["limits"])
    for row in rows:
        _require_able(row, limits, if_down)
    # Until a node that is left over from an earlier run is back, the others would only seem indispensable.
    judged = [row for row in rows if row["left_over"]] or rows
    order = [row["node"] for row in rows]
    obstacles = {obstacle_key(obstacle["code"], obstacle["group"]) for row in judged for obstacle in row["obstacles"]}
    state = PatchState(
        order=tuple(order),
        limits=limits,
        accepted=tuple(sorted(obstacles)),
        excused=tuple(outlook["not_online"]),
        retry=tuple((group, node) for group, node in outlook["failed_before"]),
        continued={turn["node"]: from_json(OpenTurn, turn) for turn in outlook["open_turns"]},
    )
    subject = ", ".join(order) if len(order) <= 5 else f"{len(order)} nodes"
    turns = [(step, node) for node in order for step in steps.OF_EACH_NODE]
    return Plan(
        description=f"patching of {subject}",
        steps=[*turns, (steps.confirm_groups, None)],
        state=stored_state.encode(state, {}),
        risks=_risks(judged),
        warnings=[*_warnings(rows, limits), *outlook["task_warnings"]],
        notes=[*_notes(rows, outlook["groups"])],
        details={
            "nodes": rows,
            "groups": outlook["groups"],
            "reboot": limits.reboot.value,
            "commands": outlook["commands"],
        },
    )


def plan_scheduled(cluster: Planner, start_ms: int, end_ms: int, missed: str = "") -> Plan:
    """Plan the one run of a window."""
    window = cluster.call(api.patch.status())["due_window"]
    if window is None or (window["start_ms"], window["end_ms"]) != (start_ms, end_ms):
        raise Failed(Win32.INVALID_STATE, "That window is not due, or has already had its run.", "window-not-due")
    if missed:
        problem = f"The patch window of {window['start']} was missed. {missed}"
        state = stored_state.encode(PatchState(), {})
        return Plan(description="scheduled patching", steps=[(steps.miss_window, problem)], state=state)
    plan = _plan(cluster, {}, None, if_down="A scheduled run needs every node.")
    if plan.risks:
        texts = [risk.text for risk in plan.risks if isinstance(risk, Risk)]
        raise Failed(Win32.INVALID_STATE, f"{joined(texts)} Nothing was changed.", "cannot-spare-node")
    return Plan(description=f"scheduled {plan.description}", steps=plan.steps, state=plan.state)


def _require_able(row: PlannedNode, limits: Limits, if_down: str) -> None:
    node = row["node"]
    host = from_json(_Host, row["host"])
    if host.silent is not None or row["state"] not in ("Up", "Paused"):
        problem = f"{node} cannot be patched: {host.silent or 'it is not up'}."
        raise Failed(Win32.INVALID_STATE, f"{problem} {if_down}", "node-is-down")
    if host.unmanaged and not (limits.has_command and limits.reboot is RebootPolicy.NEVER):
        problem = f"{node} refuses to update packages and to reboot, because {host.unmanaged}."
        remedy = "Set an update command (PatchCommand), and set the reboot policy (PatchReboot) to never."
        raise Failed(Win32.NOT_SUPPORTED, f"{problem} {remedy}", "not-supported")
    if not host.manager and not limits.has_command:
        raise Failed(
            Win32.NOT_SUPPORTED,
            f"{node} has none of apt, dnf and zypper. Set an update command (PatchCommand).",
            "not-supported",
        )
    if host.upgrade_unfinished and upgrades_clussvc(host.pending):
        raise Failed(Win32.INVALID_STATE, f"{node} cannot be patched: {UNFINISHED_UPGRADE}.", "upgrade-incomplete")


def _risks(rows: Sequence[PlannedNode]) -> list[Risk]:
    nodes_by_obstacle: dict[tuple[str, str], list[str]] = {}
    for row in rows:
        for obstacle in row["obstacles"]:
            nodes_by_obstacle.setdefault((obstacle["code"], obstacle["text"]), []).append(row["node"])
    return [
        Risk.of(kind_of_caution(code), "cannot-spare-node", f"The cluster cannot spare {' or '.join(nodes)}. {text}")
        for (code, text), nodes in nodes_by_obstacle.items()
    ]


def _notes(rows: Sequence[PlannedNode], final_nodes: Mapping[str, str]) -> Iterator[str]:
    for row in rows:
        reason = row["host"].get("reboot_reason")
        if reason:
            yield f"{row['node']} already needs a reboot, because {reason}."
    if any(row["host"].get("pending") is not None for row in rows):
        yield "The package lists were not refreshed. A node that turns out to be up to date is not drained."
    if final_nodes:
        yield "Each target is chosen just before the move, so it can differ."


def _warnings(rows: Sequence[PlannedNode], limits: Limits) -> Iterator[str]:
    skipped = [row["node"] for row in rows if not row["simulated"]]
    if skipped:
        yield f"There was no time to simulate the drain of {listed(skipped)}. Each node is checked in its turn."
    nodes_by_unit: dict[str, list[str]] = {}
    for row in rows:
        for unit in row["host"].get("enabled_units", ()):
            nodes_by_unit.setdefault(unit, []).append(row["node"])
    for unit, nodes in nodes_by_unit.items():
        yield (
            f"{unit} is enabled on {', '.join(nodes)}, so an update or a reboot starts it outside the cluster. "
            f"Unless those machines need a server of their own, run there: systemctl disable {shlex.quote(unit)}"
        )
    for row in rows:
        if limits.reboot is not RebootPolicy.NEVER and not row["host"]["starts_at_boot"]:
            yield f"The cluster service on {row['node']} does not start at boot. Run there: systemctl enable clussvc"
        if row["state"] == "Paused" and not row["left_over"]:
            yield f"{row['node']} is paused. It is patched too, and stays paused."
