"""The takeover: offline groups come online on the nodes where their services already run.

AdoptRunning=1 is a temporary change. It must outlast every start, which would otherwise stop its service first.
Nothing else is undone: what has been adopted stays online.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.engine.cluster import Failed, Outcome, WaitState
from clussvc.api.engine.kind import Kind, Plan, Planner, Step
from clussvc.api.engine.leftovers import TEMPORARY_CHANGE
from clussvc.api.engine.run import Run
from clussvc.api.requests import Change
from clussvc.api.support.arguments import assigned
from clussvc.model.resources.probes import TAKEOVER_GUIDE
from clussvc.model.win32 import Win32

SETTLE_S: Final = 300.0
"""How long the clean-up waits for starts that have not begun, before it withdraws them."""
_PROPERTY: Final = "AdoptRunning"
_UNFENCED: Final = (
    "Warning: a failover does not wait for fencing, and clussvc cannot kill a daemon that it did not start. One that "
    "stops slowly can run on two nodes after a network failure. Give every node a fence device, and set "
    "FencingRequired=1."
)

Row = Mapping[str, Any]


def plan(cluster: Planner, groups: list[str] | None = None, step_limit_s: float | None = 300) -> Plan:
    """Probe all nodes. A preview is not refused because of Pacemaker or maintenance mode: it has the ``obstacle``."""
    if step_limit_s is not None and not step_limit_s > 0:
        raise Failed(
            Win32.INVALID_PARAMETER, "Adoption has several steps and must wait for them; allow it time.", "bad-argument"
        )
    probed = cluster.call(api.insight.adoption(groups or []))
    running = probed["groups"]
    for group in running:
        cluster.lock("group", group["name"])
    obstacle = _obstacle(probed)
    if probed["problems"]:
        raise Failed(Win32.INVALID_STATE, "\n".join([*probed["problems"], "Nothing was changed."]), "cannot-adopt")
    if obstacle and not cluster.is_preview:
        raise Failed(Win32.INVALID_STATE, f"{obstacle} Nothing was changed.", "cannot-adopt")
    moves = {name: node for group in running for name, node in group["moves"].items()}
    state = {
        "resources": [name for group in running for name in group["resources"]],
        "starts": [start for group in running for start in group["starts"].items()],
    }
    details = {name: probed[name] for name in ("stopped", "pacemaker", "waits_for_fencing")}
    return Plan(
        description="adoption of running services",
        steps=[(move_instances, moves), (start_groups, None)] if running else [],
        state=state,
        notes=_findings(probed),
        # The starts cannot be checked while an instance has yet to move.
        changes=[] if moves else _starts(state),
        details={"groups": {group["name"]: group["nodes"] for group in running}, **details, "obstacle": obstacle},
    )


def _obstacle(probed: Row) -> str:
    if probed["pacemaker"]:
        return (
            f"Pacemaker is running on {', '.join(probed['pacemaker'])}. Before the adoption, put it into maintenance "
            f"mode and then stop it on every node, as described in {TAKEOVER_GUIDE}."
        )
    if probed["unprotected"]:
        return (
            f"Group {probed['unprotected'][0]!r} is not in maintenance mode, so it could move or restart during the "
            "adoption. Run 'cluster maintenance on' first."
        )
    return ""


def _findings(probed: Row) -> list[str]:
    lines = [f"{group['name']} runs on {', '.join(group['nodes'])}." for group in probed["groups"]]
    lines += [f"{name} is not running, and stays offline." for name in probed["stopped"]]
    if probed["groups"] and not probed["waits_for_fencing"]:
        lines.append(_UNFENCED)
    return lines


def _starts(state: Row) -> list[Change]:
    adopting = [api.resource.set_private(name, [assigned(_PROPERTY, 1)], []) for name in state["resources"]]
    return [*adopting, *(api.group.online(name, node) for name, node in state["starts"])]


def move_instances(run: Run, moves: Mapping[str, str]) -> None:
    """Move offline instances to the nodes on which their services run."""
    if moves:
        run.change_once("moved", [api.group.move(name, node) for name, node in moves.items()])
        _await(run, "group move", [*moves], "Nothing was started; repeat the command.")
    else:
        run.skip("All instances are on the right nodes.")


def start_groups(run: Run, _: None) -> None:
    """Start the groups with AdoptRunning=1."""
    remedy = f"The adopted resources keep {_PROPERTY}=1 until you run 'cluster resource unset NAME {_PROPERTY}'."
    run.save(**{TEMPORARY_CHANGE: remedy})
    run.change_once("started", _starts(run.state))
    _await(run, "group online", _started(run), "Stay in maintenance mode, and check the groups: cluster status")
    run.save(online=True)


def _started(run: Run) -> list[str]:
    return [name for name, _ in run.state["starts"]]


def _await(run: Run, goal: str, names: Sequence[str], remedy: str) -> None:
    state, reason = waits.wait_for(run, goal, names, run.arguments["step_limit_s"])
    waits.require(Outcome(state, f"The adoption did not finish: {reason.rstrip('.')}."), remedy, "not-adopted")


def reset_property(run: Run) -> None:
    """Reset AdoptRunning. A start that is still blocked is withdrawn first, so that its service keeps running."""
    if not run.state.get("started"):
        return
    if not run.state.get("online"):
        _await_starts(run)
    resources = _resources(run)
    blocked = [row["name"] for row in _members(resources) if row["persistent"] and row["state"] == "Offline"]
    if blocked and not run.state.get("online"):
        run.progress(f"These were not adopted, and keep running outside the cluster: {', '.join(blocked)}.")
        run.save(withdrawn=0)  # After an interruption, the list lacks those that were withdrawn.
        run.change_once("withdrawn", [api.resource.offline(name) for name in blocked])
    run.change_once("reset", [api.resource.set_private(row["name"], [], [_PROPERTY]) for row in resources])


def _await_starts(run: Run) -> None:
    def poll() -> Outcome:
        is_starting = any(row["state"] == "Online Pending" for row in _members(_resources(run)))
        return Outcome(WaitState.PENDING if is_starting else WaitState.DONE, "Some resources are starting.")

    started = set(_started(run))
    existing = [row["name"] for row in waits.all_rows(run) if row["name"] in started]
    if existing:
        waits.wait_for(run, "group online", existing, SETTLE_S)
    run.wait(poll)  # PendingTimeout ends a start that has begun.


def _resources(run: Run) -> list[Row]:
    """Return the status of the resources that got the property and still exist."""
    names = set(run.state["resources"])
    return [row for row in run.call(api.resource.status()) if row["name"] in names]


def _members(resources: Sequence[Row]) -> list[Row]:
    return [member for row in resources for member in row["instances"] or [row]]


KINDS: Final = (Kind(api.configuration.adopt, plan, [Step(move_instances), Step(start_groups)], reset_property),)
