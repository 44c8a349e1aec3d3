"""The API object Patch. The commands of a run never pass through a request: each node reads them from the log."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from typing import TYPE_CHECKING, Final, cast

from clussvc import api
from clussvc.admin.checks.targets import check_others, nodes_to_avoid
from clussvc.admin.handlers.base import BadArgument, Handler, Refused
from clussvc.admin.handlers.dispatch import answers, makes
from clussvc.admin.impact import consequences
from clussvc.admin.typed_queries import NoAnswer, NodeTopic
from clussvc.api.engine.typed_state import to_json
from clussvc.api.requests import encoded
from clussvc.diagnostics.rules.patching import next_window, patch_report, window_obstacle, window_row
from clussvc.diagnostics.validate.host.needs import node_needs
from clussvc.groups.impact.task_runs import running_tasks, stop_caution
from clussvc.groups.patching import abandoned, batches, continuation, failures, moves, versions
from clussvc.groups.patching.checks import Obstacle, recovery_problem, service_obstacles
from clussvc.groups.planning.drain import Avoided
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group, configured_name
from clussvc.model.objects.nodes import Node
from clussvc.model.operations import Operation
from clussvc.model.patching.inventory import Inventory, InventoryQuestion
from clussvc.model.patching.jobs import Action, HostFacts, HostQuestion, JobQuestion, JobStatus, without_nulls
from clussvc.model.patching.runs import PATCH_TOPIC, due_window, failed_before, patch_runs
from clussvc.model.patching.settings import PatchSettings, patch_settings, shown_settings
from clussvc.model.reports import Report
from clussvc.model.states import ResourceState
from clussvc.model.win32 import Win32
from clussvc.state.constraints.dependencies import is_wanted
from clussvc.state.hooks.calls import CallHook
from clussvc.state.resources.alternatives import without_spares
from clussvc.state.updates import MoveGroup, StopNode, Update
from clussvc.system.syscalls import wall_ms

if TYPE_CHECKING:
    from clussvc.api.results.patching import (
        PatchCommand,
        PatchContinuation,
        PatchDifference,
        PatchFailure,
        PatchHost,
        PatchJob,
        PatchLimits,
        PatchMove,
        PatchNodeState,
        PatchObstacle,
        PatchOutlook,
        PatchReadiness,
        PatchReport,
        PatchStatus,
        PlannedNode,
    )

SIMULATION_S: Final = 15.0
"""How long an outlook simulates turns. All turns of the largest cluster could take longer than a client waits."""
_HOSTS: Final = NodeTopic(PATCH_TOPIC, HostQuestion, HostFacts)
_INVENTORIES: Final = NodeTopic(PATCH_TOPIC, InventoryQuestion, Inventory)
_JOBS: Final = NodeTopic(PATCH_TOPIC, JobQuestion, JobStatus)


class PatchHandler(Handler):
    """Patching of the nodes."""

    operations_module = "clussvc.rollouts.patching.operations"

    @answers(api.patch.status)
    def status(self) -> PatchStatus:
        config = self.config
        now_ms = wall_ms()
        runs = patch_runs(config)
        return {
            "settings": self.access.redactor().redact_nested(shown_settings(config)),
            "next_window": next_window(config, now_ms),
            "due_window": window_row(config, due_window(config, now_ms)),
            "obstacle": window_obstacle(config, now_ms),
            "last_run": self._report(runs[-1]) if runs else None,
            "continuation": self._latest_continuation(),
        }

    @answers(api.patch.continuation)
    def continuation(self, number: int | None = None) -> PatchContinuation:
        left = self._latest_continuation() if number is None else self._continuation(self._run(number))
        if left is not None:
            return left
        if any(not run.ended for run in patch_runs(self.config)):
            message = "A patch run is still running. Follow it with 'cluster patch wait'."
            raise Refused(Report.of("operation-conflict", Win32.BUSY, message))
        template = "{subject} left no node unfinished. Start a new run with 'cluster patch'."
        subject = "The earlier patch runs have" if number is None else f"Patch run {number} has"
        raise Refused(Report.of("operation-ended", Win32.INVALID_STATE, template, subject=subject))

    def _latest_continuation(self) -> PatchContinuation | None:
        return next(filter(None, map(self._continuation, reversed(patch_runs(self.config)))), None)

    def _continuation(self, run: Operation) -> PatchContinuation | None:
        is_patching = any(not other.ended for other in patch_runs(self.config))
        nodes = [] if is_patching else continuation.unfinished_nodes(self.config, run)
        if not nodes:
            return None
        settings = json.loads(run.arguments).get("settings", {})
        is_whole = isinstance(settings, dict) and self.access.redactor().redact_nested(settings) == settings
        return {"operation": run.number, "nodes": nodes, "settings": settings if is_whole else None}

    @answers(api.patch.report)
    def report(self, number: int | None = None) -> PatchReport:
        return self._report(self._run(number))

    def _run(self, number: int | None) -> Operation:
        runs = [run for run in patch_runs(self.config) if number in (None, run.number)]
        if runs:
            return runs[-1]
        if number is None:
            raise Refused(Report.of("operation-not-found", Win32.NOT_FOUND, "The nodes have not been patched yet."))
        template = "Operation {number} is not a patch run that is still kept. See 'cluster operation list'."
        raise Refused(Report.of("operation-not-found", Win32.NOT_FOUND, template, number=number))

    def _report(self, run: Operation) -> PatchReport:
        report = patch_report(run)
        report["remedy"] = abandoned.leftovers(self.config, run) or report["remedy"]
        if continuation.is_finished_by_others(self.config, run):
            report["remedy"] = "A later run has finished its nodes."
        return report

    @answers(api.patch.outlook)
    def outlook(self, settings: dict[str, str], nodes: list[str] | None = None, details: bool = False) -> PatchOutlook:
        config = self.config
        try:
            chosen = patch_settings(config, settings)
        except ValueError as error:
            raise BadArgument("{problem}.", problem=str(error)) from None
        named = config.nodes if nodes is None else {node.id: node for node in map(self.node, nodes)}
        if not named:
            raise BadArgument("The list of nodes is empty. Name at least one, or leave the list out.")
        order = moves.patch_order(config, named.values(), self.access.view().coordinator)
        units = _server_units(self.access.call_hook, config, order) if details else []
        question = HostQuestion(pending=details and not chosen.command, details=details, units=tuple(units))
        hosts = _HOSTS.ask(self.access, question, [node.name for node in order])
        until_s = time.monotonic() + SIMULATION_S
        rows: list[PlannedNode] = []
        for node in order:
            simulates = not rows or time.monotonic() < until_s
            rows.append(self._planned(node, hosts[node.name], reboots=chosen.reboot != "never", simulates=simulates))
        groups = _add_moves(config, order, rows, until_s) if details else {}
        wanted = (group for node in config.nodes.values() for group in moves.wanted_groups(config, node))
        turns = (continuation.open_turn(config, node) for node in order)
        tasks = [task for task in running_tasks(config) if config.groups[task.group].owned in named]
        cautions = [stop_caution(task, wall_ms()) for task in tasks]
        return {
            "limits": _limits(chosen),
            "task_warnings": [caution.text for caution in cautions if not caution.risky],  # The others are obstacles.
            "not_online": [group.name for group in wanted if not _is_online(config, group)],
            "failed_before": failed_before(config),
            "open_turns": [encoded(turn) for turn in turns if turn is not None],
            "nodes": rows,
            "commands": self.access.redactor().redact_nested(_commands(chosen, rows)) if details else [],
            "groups": groups,
        }

    def _planned(self, node: Node, host: HostFacts | NoAnswer, *, reboots: bool, simulates: bool) -> PlannedNode:
        facts: PatchHost = {"silent": host.reason} if isinstance(host, NoAnswer) else cast("PatchHost", to_json(host))
        instances = [group for group in moves.wanted_groups(self.config, node) if group.instance_of is not None]
        return {
            "node": node.name,
            "state": node.state.value,
            "left_over": moves.is_left_over(node),
            "host": facts,
            "obstacles": [*map(encoded, self._obstacles(node, reboots=reboots, simulates=simulates))],
            "simulated": simulates,
            "moves": [],
            "stops": [configured_name(group.name) for group in instances],
        }

    @answers(api.patch.obstacles)
    def obstacles(self, name: str, reboots: bool = True) -> list[PatchObstacle]:
        return [*map(encoded, self._obstacles(self.node(name), reboots=reboots))]

    def _obstacles(self, node: Node, *, reboots: bool, simulates: bool = True) -> Iterator[Obstacle]:
        if not node.up or node.stopping:
            yield Obstacle(code="node-down", text=f"{node.name} is not up.")
            return
        if not simulates:
            yield from service_obstacles(self.config, node, {})
            return
        config, unready = self._checked(node)
        own = [*service_obstacles(config, node, unready)]
        yield from own
        # The impact analysis adds quorum, and what follows from dependencies between groups.
        updates = list(moves.hand_over(config, node, unready, ()).updates)
        moved = {update.group for update in updates if isinstance(update, MoveGroup)}
        for update in moves.stop_rest(config, node, unready, (), ()).updates:
            if not isinstance(update, MoveGroup) or update.group not in moved:
                updates.append(update)
        if reboots:
            updates.append(StopNode(node=node.id))
        _, impact = consequences(self.access, config, updates)
        for warning in impact.warnings:
            if warning.code in ("quorum-lost", "no-quorum") or (warning.risky and not own):
                yield Obstacle(code=warning.code, text=warning.text)

    def _checked(self, node: Node) -> tuple[Config, Avoided]:
        """Ask the other nodes whether they are ready for the node's groups."""
        config = check_others(self.access, self.config, node).config
        return config, nodes_to_avoid(config, config.groups_owned_by(node.id))

    @answers(api.patch.node_state)
    def node_state(self, name: str, groups: list[str] | None = None) -> PatchNodeState:
        config = self.config
        node = self.node(name)
        wanted = moves.wanted_groups(config, node)
        awaited = [group for group in map(config.group_named, groups or ()) if group and is_wanted(config, group)]
        withheld = (config.groups[key] for key in node.withheld if key in config.groups)
        peer = self.access.view().peers.get(node.id)
        fault = f"{node.name} is not healthy: {peer.problem}" if peer and peer.problem else ""
        return {
            "at_ms": wall_ms(),
            "failed_ms": failures.latest_failure_ms(config),
            "may_fail_back": [group.name for group in failures.may_fail_back(config, node)],
            "paused": node.paused,
            "paused_by_patch": node.paused_by_patch,
            "left_over": moves.is_left_over(node),
            "failover_groups": [group.name for group in wanted if group.instance_of is None],
            "instances": [group.name for group in wanted if group.instance_of is not None],
            "online": [group.name for group in wanted if _is_online(config, group)],
            "withheld": [group.name for group in withheld if is_wanted(config, group)],
            "owners": _owners(config),
            "problem": recovery_problem(config, node, awaited) or fault,
            "batches": batches.batch_count(config, node),
        }

    @answers(api.patch.readiness)
    def readiness(self, name: str) -> PatchReadiness:
        node = self.node(name).name
        answer = self.access.inquire({"topic": "ready", "groups": []}, [node])[node]
        unready = {resource: "; ".join(problems) for resource, problems in answer.get("problems", {}).items()}
        return {"silent": answer.get("silent", ""), "unready": unready}

    @answers(api.patch.differences)
    def differences(self, nodes: list[str], planned: bool = False) -> list[PatchDifference]:
        named = list(dict.fromkeys(self.node(name).name for name in nodes))
        others = [node.name for node in self.config.nodes.values() if node.up and node.name not in named]
        replies = _INVENTORIES.ask(self.access, InventoryQuestion(), named if planned else named + others)
        inventories = {node: reply for node, reply in replies.items() if not isinstance(reply, NoAnswer)}
        compare = versions.planned_differences if planned else versions.installed_differences
        return [encoded(difference) for difference in compare(inventories) if difference.other in named]

    @answers(api.patch.failures)
    def failures(self, since_ms: int = 0) -> list[PatchFailure]:
        return [*map(encoded, failures.failures_since(self.config, since_ms))]

    @answers(api.patch.failbacks)
    def failbacks(self, name: str, groups: list[str] | None = None, wait_s: int = 0) -> list[str]:
        config = self.config
        due = failures.failing_back(config, self.node(name), wall_ms(), wait_s * 1_000)
        named = (group for group in map(config.group_named, groups or ()) if group and is_wanted(config, group))
        moving = (group for group in named if group.move or group.postponed_move or group.owned is None)
        return [*dict.fromkeys(group.name for group in (*due, *moving))]

    @makes(api.patch.hand_over)
    def hand_over(self, name: str, later: list[str]) -> Update:
        self._require_run()
        node = self.node(name)
        config, unready = self._checked(node)
        return batches.first_batch(config, node, moves.hand_over(config, node, unready, self._ids(later)))

    @makes(api.patch.stop_rest)
    def stop_rest(self, name: str, later: list[str], groups: list[str]) -> Update:
        self._require_run()
        node = self.node(name)
        config, unready = self._checked(node)
        stop = {self.group(group).id for group in groups}
        return batches.first_batch(config, node, moves.stop_rest(config, node, unready, self._ids(later), stop))

    @makes(api.patch.bring_back)
    def bring_back(self, name: str, hosts: bool) -> Update:
        self._require_run()
        return moves.bring_back(self.config, self.node(name), hosts=hosts)

    @answers(api.patch.job)
    def job(self, name: str, action: str) -> PatchJob:
        self._require_run()
        node = self.node(name).name
        question = JobQuestion(operation=self.caller.operation, action=Action(action))
        job = _JOBS.ask(self.access, question, [node])[node]
        if isinstance(job, NoAnswer):
            return {"silent": job.reason}
        return cast("PatchJob", without_nulls(to_json(job)))

    def _require_run(self) -> None:
        if not any(run.number == self.caller.operation for run in patch_runs(self.config)):
            message = "Only a running patch operation may make this request. Start one with 'cluster patch'."
            raise Refused(Report.of("access-denied", Win32.ACCESS_DENIED, message))

    def _ids(self, names: Sequence[str]) -> list[NodeId]:
        return [node.id for node in self.config.nodes.values() if node.name in names]


def _add_moves(config: Config, order: Sequence[Node], rows: Sequence[PlannedNode], until_s: float) -> dict[str, str]:
    """Add the expected moves to the rows until that time, and return where the moved groups end up if that is known."""
    turns = pairwise(moves.rehearse(config, order, wall_ms()))
    resumed = config
    for row in rows:
        if time.monotonic() >= until_s:
            row["simulated"] = False
            continue
        (before, emptied), (resumed, _) = next(turns)
        row["moves"] = _moves_between(_owners(before), _owners(emptied))
        row["moves"] += _moves_between(_owners(emptied), _owners(resumed))
    if not rows[-1]["simulated"]:
        return {}
    moved = {move["group"] for row in rows for move in row["moves"]}
    return {group: node for group, node in _owners(resumed).items() if group in moved}


def _commands(settings: PatchSettings, rows: Sequence[PlannedNode]) -> list[PatchCommand]:
    """Return the hooks and the update commands in their order. Nodes can have different package managers."""
    nodes = [row["node"] for row in rows]
    nodes_by_update: dict[str, list[str]] = {}
    for row in rows:
        update = settings.command or row["host"].get("update_command") or row["host"].get("manager", "")
        nodes_by_update.setdefault(update, []).append(row["node"])
    commands: list[PatchCommand] = [{"purpose": "before", "command": settings.before, "nodes": nodes}]
    for update, updated in nodes_by_update.items():
        commands.append({"purpose": "update", "command": update, "nodes": updated})
    commands.append({"purpose": "after", "command": settings.after, "nodes": nodes})
    return [entry for entry in commands if entry["command"]]


def _server_units(call_hook: CallHook, config: Config, nodes: Sequence[Node]) -> list[str]:
    """Return the units that would start a clustered server outside the cluster. Validation checks the same ones."""
    units: set[str] = set()
    for node in nodes:
        needs = node_needs(config, node, call_hook)
        units.update(needs.units, *(server.units for server in needs.servers.values()))
    return sorted(units)


def _moves_between(before: Mapping[str, str], after: Mapping[str, str]) -> list[PatchMove]:
    moved = (group for group in before if after.get(group, before[group]) != before[group])
    return [{"group": group, "source": before[group], "target": after[group]} for group in moved]


def _owners(config: Config) -> dict[str, str]:
    failover = (group for group in config.groups.values() if group.instance_of is None and group.owned is not None)
    return {group.name: config.node_name(group.owned) for group in failover if is_wanted(config, group)}


def _is_online(config: Config, group: Group) -> bool:
    members = without_spares(config.resources_of(group.id))
    return all(resource.state is ResourceState.ONLINE for resource in members if resource.persistent_state)


def _limits(settings: PatchSettings) -> PatchLimits:
    return {
        "has_command": bool(settings.command),
        "has_before": bool(settings.before),
        "has_after": bool(settings.after),
        "reboot": settings.reboot,
        "update_timeout_s": settings.update_timeout_s,
        "reboot_timeout_s": settings.reboot_timeout_s,
        "health_timeout_s": settings.health_timeout_s,
    }
