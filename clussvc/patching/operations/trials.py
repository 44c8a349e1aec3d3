"""Watches the groups that a run has moved or restarted, and takes one that fails back to a node where it worked.

The state has the current ``trial``, the ``patched`` nodes with the time from which a failure there stops the run, the
groups that are ``excused`` because they were not online at the start, and the ``failed`` groups with their nodes.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Final

from clussvc import api
from clussvc.model.suggestions import command
from clussvc.operations import waits
from clussvc.operations.cluster import POLL_INTERVAL_S, Cluster, Failed, Outcome, WaitState
from clussvc.operations.rolling.health import await_healthy
from clussvc.operations.rolling.instances import Instance, Lost, Rollout
from clussvc.operations.run import Run
from clussvc.patching.operations import report

if TYPE_CHECKING:
    from clussvc.patching.results import PatchFailure

FAILED_MAX: Final = 10
"""How many failed groups are named in the report, and tried first by the next run."""
RETURN_WAIT_S: Final = 120.0
"""How long a failed group may take to leave its node, and likewise to come online elsewhere."""


def begin(run: Run, groups: Sequence[str], since_ms: int, except_on: str = "") -> None:
    """Put the groups on trial: any later failure stops the run, except on the node that they are leaving."""
    run.save(trial={"groups": [*groups], "since_ms": since_ms, "except_on": except_on})


def require_sound(run: Run, *, only_trial: bool = False) -> None:
    """Raise Failed if a group has failed in its trial, or on a node that has been patched."""
    if failures := _failures(run, only_trial=only_trial):
        group, node, cause = failures[0]["group"], failures[0]["node"], failures[0]["cause"]
        when = " after that node was patched" if _is_patched(run, node) else ""
        raise Failed(
            waits.STATUS_RESOURCE_FAILED, f"Group {group} has failed on {node}{when}. {cause}.", "group-failed"
        )


def wait_until_online(run: Run, groups: Sequence[str], limit_s: float) -> Outcome:
    """Wait for the groups, but not for one that has failed its trial. Raises Failed."""

    def wait(cluster: Cluster, goal: str, names: Sequence[str], round_s: float | None) -> Outcome:
        outcome = waits.wait_for(cluster, goal, names, round_s)
        require_sound(run, only_trial=True)
        return outcome

    return waits.wait_until_online(run, groups, limit_s, wait)


def watch(run: Run, groups: Sequence[str], *, only_trial: bool = False) -> None:
    """Wait until the groups have all been healthy for the longest of their MinHealthyTime. Raises Failed."""
    limit_s, since_ms = run.state["limits"]["health_timeout_s"], run.state["trial"]["since_ms"]
    watched = Rollout(groups=groups, min_healthy_s=0, limit_s=limit_s, stop_limit_s=limit_s, with_failover_groups=True)

    def poll() -> list[Instance]:
        rows = watched.instances(run)
        require_sound(run, only_trial=only_trial)
        if not rows:
            raise Lost
        return rows

    while groups:
        with contextlib.suppress(Lost):
            healthy_s = max(row.min_healthy_s for row in poll())
            await_healthy(run, watched, poll, healthy_s, dict.fromkeys(groups, since_ms))
            return
        # They have no owner for a moment, or somebody has stopped them.
        waits.require(wait_until_online(run, groups, limit_s), "", "group-failed")
        if not watched.instances(run):
            return


def end(run: Run, nodes: Sequence[str], since_ms: int) -> None:
    """End the trial, which has shown these nodes to work. From now on, any failure there stops the run."""
    run.save(trial=None, patched=dict.fromkeys(nodes, since_ms) | run.state["patched"])


def record_failed(run: Run) -> None:
    """Remember the groups that have failed, once, and end any trial."""
    state = run.state
    if "failed" in state:
        return
    failed = [[failure["group"], failure["node"]] for failure in _failures(run, only_trial=False)]
    known = {group for group, _ in failed}
    never_ready = [group for group in state.get("broken", ()) if group not in known]
    failed += [[row["name"], row["node"]] for row in waits.all_rows(run) if row["name"] in never_ready]
    run.set_result(failed=failed[:FAILED_MAX])
    run.save(failed=failed, trial=None)


def move_back(run: Run, make_available: Callable[[str], None] = lambda _node: None) -> None:
    """Move each failover group off the nodes on which it has failed. ``make_available`` may resume a target."""
    failover_groups = run.call(api.patch.node_state(run.state["node"]))["owners"]
    for group in dict.fromkeys(group for group, _ in run.state["failed"] if group in failover_groups):
        with contextlib.suppress(Failed):  # The remedy reports where the group is, and in which state.
            _move_back(run, group, make_available)


def describe_failed(run: Run) -> str:
    """Return the sentences that say where the failed groups are now, and what to do."""
    failed = run.state["failed"][:FAILED_MAX]
    groups = {group for group, _ in failed}
    rows = [row for row in waits.all_rows(run) if row["name"] in groups]
    if not rows:
        return ""
    places = [_place(row["name"], row["state"], row["node"]) for row in rows]
    nodes = ", ".join(dict.fromkeys(node for _, node in failed))
    cause = command("explain", failed[0][0], "--last")
    return f"{' '.join(places)} Repair {nodes}, or downgrade the software there. To find the cause: {cause}."


def _place(group: str, state: str, node: str) -> str:
    return f"{group} is online on {node}." if state == "Online" else f"{group} is not online."


def _failures(run: Run, *, only_trial: bool) -> list[PatchFailure]:
    state = run.state
    trial, patched = state.get("trial"), {} if only_trial else state["patched"]

    def counts(failure: PatchFailure) -> bool:
        if trial and failure["group"] in trial["groups"] and failure["at_ms"] > trial["since_ms"]:
            return not failure["is_check"] and failure["node"] != trial["except_on"]
        is_new = failure["at_ms"] > patched.get(failure["node"], failure["at_ms"])
        return is_new and failure["group"] not in state["excused"]

    times_ms = [*patched.values(), *([trial["since_ms"]] if trial else ())]
    return [*filter(counts, run.call(api.patch.failures(min(times_ms))))] if times_ms else []


def _is_patched(run: Run, node: str) -> bool:
    state = run.state
    return node in state["patched"] or (node == state["node"] and "update" in state["done"])


def _move_back(run: Run, group: str, make_available: Callable[[str], None]) -> None:
    failed_on = [node for name, node in run.state["failed"] if name == group]
    moves = [move for row in report.rows_of(run) for move in row["moves"] if move["group"] == group]
    origin = moves[-1]["source"] if moves else run.state["node"]
    unpatched = [node for node in (origin, *run.state["order"]) if not _is_patched(run, node)]
    targets = [node for node in dict.fromkeys((*unpatched, origin)) if node not in failed_on]
    until_s = run.now_s() + RETURN_WAIT_S
    while targets:
        rows = run.call(api.group.restart_steps(group, True))
        if rows and not rows[0]["moving"]:
            is_safe = rows[0]["node"] in (unpatched or targets) and rows[0]["node"] not in failed_on
            if is_safe or _move(run, group, targets, make_available):
                waits.wait_until_online(run, [group], RETURN_WAIT_S, _outlasting_failures)
                return
            if not _is_moving(run, group):  # Otherwise a failover has come first.
                return
        if run.now_s() >= until_s:
            return
        run.sleep(POLL_INTERVAL_S)


def _is_moving(run: Run, group: str) -> bool:
    return all(row["moving"] for row in run.call(api.group.restart_steps(group, True)))


def _outlasting_failures(cluster: Cluster, goal: str, names: Sequence[str], round_s: float | None) -> Outcome:
    """Wait for the whole round after a failure, because a group in a crash loop counts as failed for a while."""
    outcome = waits.wait_for(cluster, goal, names, round_s)
    if outcome.state is WaitState.FAILED:
        cluster.sleep(round_s or 0)
    return outcome


def _move(run: Run, group: str, targets: Sequence[str], make_available: Callable[[str], None]) -> bool:
    for target in targets:
        make_available(target)
        with contextlib.suppress(Failed):
            run.change(api.group.move(group, target))
            run.progress(f"Moving {group} back to {target}...")
            return True
    return False
