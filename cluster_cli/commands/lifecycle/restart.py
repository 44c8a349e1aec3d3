"""``/restart`` of a group or a resource. The instances of a parallel group restart one at a time if they can."""

from __future__ import annotations

import time
from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.api.owners import Owner
from clussvc.api.requests import Change
from cluster_cli.commands import common, moving
from cluster_cli.grammar.syntax import Invocation
from cluster_cli.session import STATUS_PENDING, STATUS_RESOURCE_FAILED, CommandFailed, Session, WaitState

WAIT_S: Final = 20.0
"""How long the restart of a failover group is awaited without ``/wait``."""
STEP_WAIT_S: Final = 300.0
"""How long each step of a rolling restart may take without ``/wait``."""
IN_SYNC_FOR_S: Final = 1.0
"""How long the replicas must stay in sync. The primary polls them, so its report can be older than a quick restart."""


def restart(invocation: Invocation, session: Session, name: str) -> tuple[WaitState, str]:
    """Restart the group or resource. Return the outcome, with an explanation in case it is not done."""
    if not session.has_impact:
        message = "The answering node runs an earlier release, which cannot restart; use /offline and /online."
        raise CommandFailed(50, message, "not-supported")
    kind = invocation.object.capitalize()
    if node := invocation.argument("node"):
        name = session.call((api.group.instance if kind == "Group" else api.resource.instance)(name, node))
    row = common.single(session.call(Owner.of(invocation.object, name).status()))
    group = row["name"] if kind == "Group" else row["group"]
    steps = session.call(api.group.restart_steps(group))
    if not steps:
        session.progress(f"Restarting {invocation.object} '{name}'...\n")
        return _restart_one(session, kind, name, group, common.wait_timeout(invocation, WAIT_S))
    names = {each["group"]: each["group"] for each in steps}
    if kind == "Resource":
        names = {each["group"]: each["name"] for each in row["instances"] or [row] if each["persistent"]}
    steps = [each for each in steps if each["group"] in names]
    if not steps:
        raise CommandFailed(5004, f"Resource '{name}' is offline; bring it online instead.", "not-running")
    joint = [each for step in steps for each in step.get("together", ())]
    joint = [each for each in joint if kind == "Group" or each["resources"].keys() & names.values()]
    if joint and row["instances"]:
        outcome = _restart_together(session, joint, common.wait_timeout(invocation, STEP_WAIT_S))
        if kind == "Resource" or outcome[0] is not WaitState.DONE:
            return outcome
    elif joint:
        changed = ", ".join(joint[0]["properties"])
        session.accept_risks([f"'{name}' will not serve until all other hosts have restarted to apply {changed}."])
    _warn_of_last_hosts(session, steps)
    if session.whatif:
        _collect(session, kind, steps, names)
    for step in steps if not session.whatif else ():
        _restart_instance(
            session, kind, names[step["group"]], group, step, common.wait_timeout(invocation, STEP_WAIT_S)
        )
    return WaitState.DONE, ""


def _restart_of(kind: str, name: str) -> Change:
    return api.group.restart(name) if kind == "Group" else api.resource.restart(name)


def _warn_of_last_hosts(session: Session, steps: Sequence[Mapping[str, Any]]) -> None:
    for step in steps:
        for farm in step.get("last_host_of", ()):
            session.print_warning(
                f"Warning: No other host of {farm} can take over from {step['node']}, so the restart may turn clients "
                "away. To see why: nlb health"
            )


def _restart_together(
    session: Session, joint: Sequence[Mapping[str, Any]], limit_s: float | None
) -> tuple[WaitState, str]:
    """Restart in one change all resources that must agree on a changed setting."""
    if obstacle := next((each["obstacle"] for each in joint if each["obstacle"]), ""):
        raise CommandFailed(87, f"{obstacle} Nothing was restarted.", "restart-stopped")
    groups = {name: group for each in joint for name, group in each["resources"].items()}
    changed = ", ".join(dict.fromkeys(name for each in joint for name in each["properties"]))
    announce = session.note if session.whatif else session.progress
    announce(
        f"All hosts must agree on {changed}, so these restart together, without draining: {', '.join(groups)}. "
        "No client is served until they are back, and open connections may break."
    )
    session.change_many([api.resource.restart(name) for name in groups])
    if session.whatif:
        return WaitState.DONE, ""
    return moving.wait_until_online(session, sorted(set(groups.values())), limit_s)


def _collect(session: Session, kind: str, steps: Sequence[Mapping[str, Any]], names: Mapping[str, str]) -> None:
    """Collect the changes for a preview, and note in what a real rolling restart can differ from it."""
    targets = {user: moving.ready_target(session, user) for step in steps for user in step["move_first"]}
    if steps[1:]:
        session.note(f"The instances would restart one at a time: {', '.join(each['node'] for each in steps)}.")
        for step in (each for each in steps if not each["online"]):
            session.note(f"The instance on {step['node']} is not online. If it does not start, the restart ends there.")
        if targets:
            session.note(
                f"The real targets of {', '.join(targets)} can differ: each is chosen just before the move, from the "
                "nodes that are ready then. A group moves again if the instance on its new node has yet to restart."
            )
    for step in steps:
        for user in step["move_first"]:
            session.change(api.group.move(user, targets[user]))
        session.change(_restart_of(kind, names[step["group"]]))


def _restart_one(session: Session, kind: str, name: str, group: str, limit_s: float | None) -> tuple[WaitState, str]:
    """Restart, and wait for the whole group and its firm dependents, which restart with it."""
    source = None if session.whatif else common.single(session.call(api.group.status(group)))["node"]
    dependents, began_s = moving.online_dependents(session, [group]), time.monotonic()
    session.change(_restart_of(kind, name))
    progress, reason = moving.wait_until_online(session, [group], limit_s)
    if progress is WaitState.DONE and dependents:
        left_s = None if limit_s is None else max(0.0, began_s + limit_s - time.monotonic())
        progress, reason = moving.wait_until_online(session, dependents, left_s)
    node = common.single(session.call(api.group.status(group)))["node"]
    if progress is WaitState.DONE and node != source:
        problem = f"Group '{group}' did not start again on {source} and has failed over to {node}."
        return WaitState.FAILED, f'{problem} For the cause: cluster explain "{group}"'
    return progress, reason


def _restart_instance(
    session: Session, kind: str, name: str, parent: str, planned: Mapping[str, Any], limit_s: float | None
) -> None:
    """Restart one instance, and wait until it serves as before. Raises CommandFailed to end the rolling restart."""

    def current() -> Mapping[str, Any]:
        steps = session.call(api.group.restart_steps(parent))
        return next((each for each in steps if each["group"] == planned["group"]), planned)

    in_sync = {each["group"] for each in session.call(api.group.restart_steps(parent)) if each["in_sync"]}
    moved = current()["move_first"]
    for user in moved:
        session.progress(f"Moving resource group '{user}' away from {planned['node']}...")
        session.change(api.group.move(user, moving.ready_target(session, user)))
        _require(*moving.wait_until_online(session, [user], limit_s))
    if users := current()["move_first"]:
        problem = f"No other node took over {', '.join(users)}, which would fail while '{name}' restarts"
        _require(WaitState.FAILED, f"{problem}; take it offline first.")
    if moved:
        _await_in_sync(session, parent, in_sync, limit_s)
    session.progress(f"Restarting '{name}' on {planned['node']}...")
    _require(*_restart_one(session, kind, name, planned["group"], limit_s))
    # A replica that had failed must catch up too, before one of those that are in sync stops.
    if planned["in_sync"] or (in_sync and not planned["online"]):
        _await_in_sync(session, parent, {planned["group"]}, limit_s)


def _await_in_sync(session: Session, parent: str, instances: Collection[str], limit_s: float | None) -> None:
    """Wait until the replicas of these instances are connected to the current primary and in sync with it."""
    since_s = time.monotonic()

    def poll() -> tuple[WaitState, str]:
        nonlocal since_s
        steps = (each for each in session.call(api.group.restart_steps(parent)) if each["group"] in instances)
        if late := [each["node"] for each in steps if not (each["in_sync"] and each["connected"])]:
            since_s = time.monotonic()
            return WaitState.PENDING, f"The replica on {late[0]} is not in sync again yet."
        steady = time.monotonic() - since_s >= IN_SYNC_FOR_S
        return WaitState.DONE if steady else WaitState.PENDING, "The replicas have only just come back in sync."

    if instances:
        _require(*common.poll_for_outcome(session, poll, limit_s))


def _require(progress: WaitState, reason: str) -> None:
    if progress is not WaitState.DONE:
        status = STATUS_RESOURCE_FAILED if progress is WaitState.FAILED else STATUS_PENDING
        raise CommandFailed(status, f"{reason} The remaining instances were not restarted.", "restart-stopped")
