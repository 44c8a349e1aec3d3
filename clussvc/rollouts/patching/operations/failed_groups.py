"""Takes the groups that have stopped a run back to nodes where they worked."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.engine.cluster import POLL_INTERVAL_S, Cluster, Failed, Outcome, WaitState
from clussvc.model.objects.groups import configured_name
from clussvc.model.patching.sentences import LIST_LENGTH_MAX, joined, listed, listed_groups
from clussvc.model.settings import GROUPS_MAX
from clussvc.model.suggestions import command
from clussvc.rollouts.patching.operations import report, trials
from clussvc.rollouts.patching.operations.patch_run import PatchRun, without

REPORTED_MAX: Final = 10
"""How many failed groups are named in the report, and tried first by the next run."""
REMEMBERED_MAX: Final = 2 * GROUPS_MAX
"""How many pairs of a group and a node the state keeps. Every failed group has at least one."""
RETURN_WAIT_S: Final = 120.0
"""How long the failed groups may take to leave their nodes, and likewise to come online elsewhere."""


def record(patch: PatchRun) -> None:
    """Remember the groups that have failed, once, and end any trial."""
    if patch.state.failed is not None:
        return
    pairs = [(failure.group, failure.node) for failure in trials.failures(patch)]
    never_ready = without(patch.state.broken, [group for group, _ in pairs])
    if never_ready:
        pairs += [(row["name"], row["node"]) for row in waits.all_rows(patch.run) if row["name"] in never_ready]
    if len(pairs) > REMEMBERED_MAX:
        pairs = [*dict(pairs).items(), *pairs]
    failed = tuple(dict.fromkeys(pairs))[:REMEMBERED_MAX]
    report.save(patch, replace(report.load(patch), failed=failed[:REPORTED_MAX]))
    patch.save(replace(patch.state, failed=failed, trial=None))


def add_notes(patch: PatchRun) -> None:
    """Say in the report where groups have failed, since the run may have stopped in the turn of another node."""
    failed = patch.state.failed or ()
    for node in patch.state.order:
        groups = sorted({group for group, failed_on in failed if failed_on == node})
        if groups:
            verb = "has" if len(groups) == 1 else "have"
            report.add_note(patch, f"{listed_groups(groups)} {verb} failed there.", node)
    if failed and not patch.turn.is_updated and not patch.turn.phase.is_final:
        report.add_note(patch, "It was not updated.")


def describe(patch: PatchRun) -> str:
    """Return the sentences that say where the failed groups are now, and what to do."""
    failed = patch.state.failed
    if not failed:
        return ""
    groups = {group for group, _ in failed}
    rows = [row for row in waits.all_rows(patch.run) if row["name"] in groups]
    if not rows:
        return ""
    places = [_place_of(row) for row in sorted(rows, key=lambda row: row["state"] == "Online")]
    nodes = list(dict.fromkeys(node for _, node in failed))
    first_group, _ = failed[0]
    return (
        f"{joined(places, LIST_LENGTH_MAX)} Repair {listed(nodes)}, or downgrade the software there. "
        f"To find the cause: {command('explain', configured_name(first_group), '--last')}."
    )


def _place_of(row: Mapping[str, Any]) -> str:
    name = configured_name(row["name"])
    if row["state"] == "Online":
        return f"{name} is online on {row['node']}."
    is_placed_instance = name != row["name"] and row["node"]
    return f"{name} is not online on {row['node']}." if is_placed_instance else f"{name} is not online."


def move_back(patch: PatchRun, *, may_resume: bool) -> None:
    """Move each failover group off the nodes on which it has failed. All groups share one time limit.

    With ``may_resume``, the current node is resumed as soon as a group needs it.
    """
    run = patch.run
    pending = _targets(patch)
    if not pending:
        return
    patch.announce_wait(RETURN_WAIT_S, f"for {listed(list(pending))} to reach a node that works")
    placed = []
    until_s = run.now_s() + RETURN_WAIT_S
    with contextlib.suppress(Failed):  # The remedy reports where the groups are, and in which state.
        while pending and run.now_s() < until_s:
            for group in _resting(patch, list(pending)):
                # A group may have moved together with an earlier one.
                owner = _resting(patch, [group]).get(group)
                if owner is None:
                    continue
                if may_resume and not _may_stay(patch, owner, pending[group]) and patch.node in pending[group]:
                    _resume(patch)
                    may_resume = False
                if _may_stay(patch, owner, pending[group]) or _move(patch, group, pending[group]):
                    placed.append(group)
                    del pending[group]
                elif _resting(patch, [group]):  # Otherwise a failover has come first.
                    del pending[group]
            if pending:
                run.sleep(POLL_INTERVAL_S)
        if placed:
            patch.announce_wait(RETURN_WAIT_S, f"for {listed(placed)} to be online")
            waits.wait_until_online(run, placed, RETURN_WAIT_S, _outlasting_failures)


def _targets(patch: PatchRun) -> dict[str, tuple[str, ...]]:
    """Return the nodes to try for each failed failover group that has any: unpatched ones, and where it came from."""
    state = patch.state
    owners = patch.node_state().owners
    failed_on: dict[str, list[str]] = {}
    for group, node in state.failed or ():
        if group in owners:
            failed_on.setdefault(group, []).append(node)
    # The nodes of earlier turns are patched, and only a last resort, so it does no harm if the report lacks some.
    origins = {move.group: move.source for row in report.load(patch).nodes for move in row.moves}
    origins |= dict.fromkeys(state.turn.sources, patch.node)
    targets = {}
    for group, nodes in failed_on.items():
        origin = origins.get(group, patch.node)
        if patch.node in nodes:
            origin = state.turn.away.get(group, origin)
        unpatched = [node for node in (origin, *state.order) if not state.is_patched(node)]
        candidates = without(list(dict.fromkeys([*unpatched, origin])), nodes)
        if candidates:
            targets[group] = candidates
    return targets


def _resting(patch: PatchRun, groups: Sequence[str]) -> dict[str, str]:
    """Return the owners of those groups that have one and are not moving."""
    instances = trials.rollout_of(groups, RETURN_WAIT_S).instances(patch.run)
    return {instance.group: instance.node for instance in instances if not instance.moving}


def _may_stay(patch: PatchRun, owner: str, targets: Sequence[str]) -> bool:
    unpatched = [node for node in targets if not patch.state.is_patched(node)]
    return owner in (unpatched or targets)


def _resume(patch: PatchRun) -> None:
    if patch.node_state().paused_by_patch:
        patch.run.change(api.node.resume(patch.node))


def _move(patch: PatchRun, group: str, targets: Sequence[str]) -> bool:
    for target in targets:
        with contextlib.suppress(Failed):
            patch.run.change(api.group.move(group, target))
            return True
    return False


def _outlasting_failures(cluster: Cluster, goal: str, names: Sequence[str], round_s: float | None) -> Outcome:
    """Wait for the whole round after a failure, because a group in a crash loop counts as failed for a while."""
    outcome = waits.wait_for(cluster, goal, names, round_s)
    if outcome.state is WaitState.FAILED:
        cluster.sleep(round_s or 0)
    return outcome
