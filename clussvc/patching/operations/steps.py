"""The steps that patch one node.

The state describes the current ``node``: whether it is ``drained``, the groups to wait for when it ``returns``, the
jobs that are ``done``, and whether it is ``doubtful``, so that a failure must leave it paused. ``away`` has the nodes
of the groups that may fail back to it, and ``retry`` the groups that failed in the previous run, with their nodes.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Final

from clussvc import api
from clussvc.compat.win32 import Win32
from clussvc.model.suggestions import command
from clussvc.operations import waits
from clussvc.operations.cluster import POLL_INTERVAL_S, Failed, WaitState
from clussvc.operations.run import Run
from clussvc.patching.operations import report, trials
from clussvc.patching.operations.jobs import run_job

if TYPE_CHECKING:
    from clussvc.patching.results import PatchNodeState, PatchObstacle

OBSTACLE_WAIT_S: Final = 60.0
"""How long an obstacle may take to go away, such as a replica that reconnects after a switchover."""
OBSTACLE_POLL_S: Final = 2.0
FAILBACK_POLL_S: Final = 0.5
STABLE_FOR_S: Final = 2.0
"""How long a node must stay recovered. The primary polls its replicas, so its report can be older than their start."""


def check_node(run: Run, node: str) -> None:
    """Download the updates while the node still serves, and skip it if there is nothing to do."""
    if run.state.get("node") != node:
        trials.require_sound(run)
        present = _require_open_window(run, node)
        fresh = dict.fromkeys(("skipped", "drained", "tried", "finished", "reboot_reason", "outdated", "job"), "")
        run.save(node=node, began_ms=present["at_ms"], doubtful=present["left_over"], done=[], away={}, **fresh)
    report.record(run, node, outcome="running")
    limits = run.state["limits"]
    if limits["has_command"]:
        return
    run.progress(f"{node}: Checking for updates...")
    job = run_job(run, node, "check")
    reboots = limits["reboot"] == "always" or (limits["reboot"] == "if-needed" and job["reboot_reason"])
    if not (job["pending"] or reboots or run.state["doubtful"]):
        run.progress(f"{node}: It is up to date.")
        _note_reboot(run, node, job["reboot_reason"])
        _try_again(run, node)
        report.record(run, node, outcome="up to date", duration_s=duration_s(run, node))
        run.save(skipped=True, finished=True)


def drain_node(run: Run, node: str) -> None:
    """Check that the cluster can spare the node, and empty it."""
    if run.state["skipped"]:
        return
    if not run.state["drained"]:
        _require_spare(run, node, reboots=run.state["limits"]["reboot"] != "never")
        present = _require_open_window(run, node)
        trials.require_sound(run)
        run.progress(f"{node}: Draining...")
        # An instance that has stopped an earlier run must recover, even if it is not online now.
        suspects = present["instances"] if present["left_over"] else _failed_before(run, node, present)
        returns = [*dict.fromkeys((*present["online"], *present["withheld"], *suspects))]
        moving = [group for group in present["failover_groups"] if group in returns]
        trials.begin(run, moving, present["failed_ms"], except_on=node)
        run.save(drained=True, returns=returns, sources=present["failover_groups"])
    _empty(run, node)


def update_node(run: Run, node: str) -> None:
    """Run the pre-update hook and the update."""
    if run.state["skipped"]:
        return
    if run.state["limits"]["has_before"] and "before" not in run.state["done"]:
        run.progress(f"{node}: Running the pre-update hook...")
        run_job(run, node, "before")
    if run.state["job"] != "update" and "update" not in run.state["done"]:
        trials.require_sound(run)
    run.progress(f"{node}: Updating...")
    finish_update(run, node)


def finish_update(run: Run, node: str) -> None:
    """Run the update unless it has been started, and record its result."""
    job = run_job(run, node, "update")
    if job["started_units"]:
        units = job["started_units"]
        note = (
            f"The update started {', '.join(units)} outside the cluster. Such a unit can take the port or the data of "
            f"a clustered server. Unless the machine needs it, run there: systemctl disable --now {' '.join(units)}"
        )
        report.add_note(run, node, note)
    run.save(doubtful=False, reboot_reason=job["reboot_reason"], outdated=job["is_outdated"])


def reboot_node(run: Run, node: str) -> None:
    """Reboot the node if the policy asks for that. Otherwise restart its service if that has been upgraded."""
    state = run.state
    if state["skipped"] or "reboot" in state["done"]:
        return
    policy, reason = state["limits"]["reboot"], state["reboot_reason"]
    if policy == "always" or (policy == "if-needed" and reason):
        if state["job"] != "reboot":
            # The update may have taken long. Another node may have failed, or somebody may have resumed this one.
            _require_spare(run, node, reboots=True)
            _empty(run, node)
            run.progress(f"{node}: Rebooting{f', because {reason}' if reason else ''}.")
        run_job(run, node, "reboot")
    elif state["outdated"]:
        if state["job"] != "restart" and _obstacles(run, node, reboots=True):
            report.add_note(run, node, "The cluster service still runs its old release, because quorum needs it.")
            return
        run.progress(f"{node}: Restarting the cluster service, which has been upgraded...")
        run_job(run, node, "restart")


def resume_node(run: Run, node: str) -> None:
    """Bring the node's instances back, watch them, run the post-update hook, resume the node, and await failbacks."""
    if not run.state["finished"]:
        return_to_service(run, node)
        report.record(run, node, outcome="patched", duration_s=duration_s(run, node))
        run.save(finished=True)
    if not run.state["skipped"]:
        _await_failback(run, node)
        run.progress(f"{node}: Done.")


def confirm_groups(run: Run, _parameter: None) -> None:
    """Fail unless every group that the run has moved is online, even one that was broken before."""
    trials.require_sound(run)
    running = _state(run, run.state["node"])["owners"]
    moved = {move["group"] for row in report.rows_of(run) for move in row["moves"]}
    if groups := sorted(moved & running.keys()):
        outcome = waits.wait_until_online(run, groups, min(OBSTACLE_WAIT_S, run.state["limits"]["health_timeout_s"]))
        waits.require(outcome, "The run has moved that group. All nodes are patched.", "group-failed")


def miss_window(_run: Run, problem: str) -> None:
    """Fail, so that status, the report and the event history show the missed window."""
    raise Failed(Win32.INVALID_STATE, problem, "window-missed")


OF_EACH_NODE: Final = (check_node, drain_node, update_node, reboot_node, resume_node)


def return_to_service(run: Run, node: str) -> None:
    """Start what was stopped on the node, and resume it unless somebody else has paused it."""
    run.save(doubtful=True)
    if "reboot" not in run.state["done"]:
        _note_reboot(run, node, run.state["reboot_reason"])
    run.progress(f"{node}: Waiting until it is healthy, its instances are online and its replicas are in sync...")
    _await_recovery(run, node, [])
    present = _state(run, node)
    own = (*present["withheld"], *present["instances"], *present["failover_groups"])
    returning = [group for group in run.state["returns"] if group in own]
    is_on_trial = "update" in run.state["done"]
    if is_on_trial and not run.state.get("trial"):
        trials.begin(run, returning, present["failed_ms"])
    for hosts in (False, True):
        present = _state(run, node)
        if present["paused"] and present["left_over"]:
            run.change(api.patch.bring_back(node, hosts))
        withheld = _state(run, node)["withheld"]
        _await_recovery(run, node, [group for group in returning if group not in withheld])
    if is_on_trial:
        trials.watch(run, returning, only_trial=True)
        trials.end(run, [node], run.state["trial"]["since_ms"])
    if run.state["limits"]["has_after"] and {"before", "update"} & {*run.state["done"]}:
        run.progress(f"{node}: Running the post-update hook...")
        run_job(run, node, "after")
    present = _state(run, node)
    if present["paused_by_patch"]:
        away = {group: present["owners"][group] for group in present["may_fail_back"]}
        run.change(api.node.resume(node), away=away, resumed_ms=present["failed_ms"])
    elif present["paused"]:
        report.add_note(run, node, "It stays paused, because somebody else has paused it.")
    run.save(doubtful=False, drained=False)


def key_of(obstacle: PatchObstacle) -> str:
    """Return the key under which ``--force`` accepts an obstacle for the whole run."""
    return f"{obstacle['code']} {obstacle['group']}"


def duration_s(run: Run, node: str) -> int:
    """Return the time since the node's turn began."""
    return max(0, round(int(_state(run, node)["at_ms"] - run.state["began_ms"]) / 1_000))


def _state(run: Run, node: str) -> PatchNodeState:
    return run.call(api.patch.node_state(node))


def _note_reboot(run: Run, node: str, reason: str) -> None:
    if reason:
        report.add_note(run, node, f"It still needs a reboot, because {reason}.")


def _require_open_window(run: Run, node: str) -> PatchNodeState:
    present = _state(run, node)
    if present["at_ms"] >= run.arguments.get("end_ms", present["at_ms"] + 1):
        raise Failed(Win32.INVALID_STATE, f"The patch window ended before the turn of {node}.", "window-ended")
    return present


def _obstacles(run: Run, node: str, *, reboots: bool) -> list[str]:
    obstacles = run.call(api.patch.obstacles(node, reboots))
    return [obstacle["text"] for obstacle in obstacles if key_of(obstacle) not in run.state["accepted"]]


def _require_spare(run: Run, node: str, *, reboots: bool) -> None:
    until_s = run.now_s() + min(OBSTACLE_WAIT_S, run.state["limits"]["health_timeout_s"])
    while obstacles := _obstacles(run, node, reboots=reboots):
        if run.now_s() >= until_s:
            raise Failed(
                Win32.INVALID_STATE, f"The cluster cannot spare {node}. {' '.join(obstacles)}", "cannot-spare-node"
            )
        run.progress(f"{node}: Waiting until the cluster can spare it. {obstacles[0]}")
        run.sleep(OBSTACLE_POLL_S)


def _empty(run: Run, node: str) -> None:
    """Move the failover groups and drain the load balancers, and only then stop what they rely on."""
    order, limit_s = run.state["order"], run.state["limits"]["health_timeout_s"]
    later = order[order.index(node) + 1 :]
    run.change(api.patch.hand_over(node, later))
    _await_drain(run, node, limit_s)
    if not run.state["tried"]:
        _await_moved(run, node, later)
    staying = _state(run, node)["failover_groups"]
    _require_gone(node, [group for group in staying if f"cannot-move {group}" not in run.state["accepted"]])
    run.change(api.patch.stop_rest(node, later, staying))
    _await_drain(run, node, limit_s)
    present = _state(run, node)
    _require_gone(node, [*present["failover_groups"], *present["instances"]])


def _require_gone(node: str, groups: Sequence[str]) -> None:
    if groups:
        problem = f"{', '.join(groups[:10])} did not leave {node}. For the cause: {command('explain', groups[0])}"
        raise Failed(Win32.INVALID_STATE, problem, "drain-failed")


def _await_drain(run: Run, node: str, limit_s: float) -> None:
    until_s = run.now_s() + limit_s
    while True:
        round_ends_s = min(until_s, run.now_s() + waits.ROUND_S)
        outcome = waits.wait_for(run, "node drain", [node], round_ends_s - run.now_s())
        trials.require_sound(run, only_trial=True)
        if outcome.state is WaitState.DONE or not round_ends_s <= run.now_s() < until_s:
            break
    waits.require(outcome, f"The drain of {node} did not finish.", "drain-failed")


def _await_moved(run: Run, node: str, later: Sequence[str]) -> None:
    """Watch the groups that were online before their move, and record the moves."""
    state, present = run.state, _state(run, node)
    groups = [group for group in state["sources"] if group not in (*present["failover_groups"], *present["withheld"])]
    sources = dict.fromkeys(groups, node)
    _record_moves(run, node, sources)
    if state["trial"]:
        trials.watch(run, [group for group in groups if group in state["returns"]])
        targets = _record_moves(run, node, sources)
        trials.end(run, [target for target in targets if target not in later], state["trial"]["since_ms"])
    run.save(tried=True)


def _record_moves(run: Run, node: str, sources: Mapping[str, str]) -> list[str]:
    """Add the groups that have left these nodes to the row of ``node``, and return their targets."""
    owners = _state(run, node)["owners"]
    moved = {group: source for group, source in sources.items() if owners.get(group, source) != source}
    if moved:
        earlier = [move for move in report.row_of(run, node)["moves"] if moved.get(move["group"]) != move["source"]]
        moves = [{"group": group, "source": source, "target": owners[group]} for group, source in moved.items()]
        report.record(run, node, moves=[*earlier, *moves])
    return [owners[group] for group in moved]


def _await_failback(run: Run, node: str) -> None:
    """Wait for the failbacks that the resume has caused, and watch those groups on the patched node."""
    away, limit_s = run.state["away"], run.state["limits"]["health_timeout_s"]
    if not away:
        return
    trials.begin(run, [group for group in away if group not in run.state["excused"]], run.state["resumed_ms"])
    until_s = run.now_s() + limit_s
    while groups := run.call(api.patch.failbacks(node, [*away], max(0, int(until_s - run.now_s())))):
        trials.require_sound(run)
        if run.now_s() >= until_s:
            report.add_note(run, node, f"The failback of {', '.join(groups[:10])} to it was still pending.")
            break
        run.progress(f"{node}: Waiting for the failback of {', '.join(groups[:10])}...")
        run.sleep(FAILBACK_POLL_S)
    _record_moves(run, node, away)
    arrived = _state(run, node)["failover_groups"]
    trials.watch(run, [group for group in run.state["trial"]["groups"] if group in arrived])
    trials.require_sound(run)
    trials.end(run, [], 0)


def _failed_before(run: Run, node: str, present: PatchNodeState) -> list[str]:
    """Return the node's instances that stopped the previous run."""
    return [group for group in present["instances"] if [group, node] in run.state["retry"]]


def _try_again(run: Run, node: str) -> None:
    """Watch the instances that stopped the previous run, although their node has nothing to install."""
    present = _state(run, node)
    trials.begin(run, _failed_before(run, node, present), present["failed_ms"])
    trials.watch(run, run.state["trial"]["groups"])
    trials.end(run, [node], present["failed_ms"])


def _await_recovery(run: Run, node: str, groups: Sequence[str]) -> None:
    limit_s = run.state["limits"]["health_timeout_s"]
    if groups:
        waits.require(trials.wait_until_online(run, groups, limit_s), "", "node-not-recovered")
    began_s = unwell_s = run.now_s()
    while True:
        trials.require_sound(run, only_trial=True)
        problem = run.call(api.patch.node_state(node, [*groups]))["problem"]
        if problem and run.now_s() - began_s >= limit_s:
            raise Failed(waits.STATUS_PENDING, f"{node} did not recover in time: {problem}.", "node-not-recovered")
        if problem:
            unwell_s = run.now_s()
        elif not groups or run.now_s() - unwell_s >= STABLE_FOR_S:
            return
        run.sleep(POLL_INTERVAL_S)
