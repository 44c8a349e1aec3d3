"""Waits for groups and other objects, for steps and for commands."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.cluster import Cluster, Failed, Outcome, WaitState
from clussvc.api.support.row_facts import with_text_facts
from clussvc.model.facts.resources.reports import with_result
from clussvc.model.suggestions import command
from clussvc.model.win32 import Win32

STATUS_PENDING: Final = Win32.IO_PENDING
STATUS_RESOURCE_FAILED: Final = Win32.RESOURCE_FAILED
ROUND_S: Final = 3.0
"""The length of one long poll. Between two, a wait notices a cancellation, or that a group keeps failing over."""
PAUSE_S: Final = 0.05
ASSIGNMENTS_MAX: Final = 2
"""Each assignment raises a group's epoch. This many are the move itself and one failover."""

Wait = Callable[[Cluster, str, Sequence[str], float | None], Outcome]


def require(outcome: Outcome, remedy: str, code: str) -> None:
    """Raise Failed unless the wait is done: with status 5038 if it has failed, and 997 if it has timed out."""
    if outcome.state is not WaitState.DONE:
        status = STATUS_RESOURCE_FAILED if outcome.state is WaitState.FAILED else STATUS_PENDING
        raise Failed(status, with_result(outcome.reason, remedy), code)


def wait_for(cluster: Cluster, goal: str, names: Sequence[str], limit_s: float | None) -> Outcome:
    """Wait until the objects have reached a goal of ``Cluster.progress``, such as ``group online``, or have failed.

    The goals are ``group online``, ``group offline``, ``group move``, ``resource online``, ``resource offline``,
    ``resource reload``, ``node pause``, ``node drain``, ``node resume`` and ``node stop``.
    """
    until_s = math.inf if limit_s is None else cluster.now_s() + limit_s
    while True:
        wait_s = max(0.0, min(ROUND_S, until_s - cluster.now_s()))
        answer = cluster.call(api.cluster.progress(goal, [*names], int(wait_s * 1_000)))
        if answer["final"] or cluster.now_s() >= until_s:
            return outcome_of(answer)
        cluster.sleep(PAUSE_S)  # A service that is shutting down answers at once.


def outcome_of(answer: Mapping[str, Any]) -> Outcome:
    """Return the state in an answer of ``Cluster.progress``, with its reason and what it still waits for."""
    why = with_text_facts(answer)["why"] if answer.get("facts") else answer["why"]
    awaited = answer.get("waits_for", "")
    return Outcome(WaitState(answer["progress"]), why if awaited in why else f"{why} It waits for {awaited}.")


def wait_until_online(cluster: Cluster, groups: Sequence[str], limit_s: float | None, wait: Wait = wait_for) -> Outcome:
    """Wait until moved or restarted groups are online. The wait fails if one stays failed or keeps failing over."""
    until_s = math.inf if limit_s is None else cluster.now_s() + limit_s
    first_epochs: dict[str, int] = {}
    while True:
        round_ends_s = min(until_s, cluster.now_s() + ROUND_S)
        outcome = wait(cluster, "group move", groups, max(0.0, round_ends_s - cluster.now_s()))
        # A wait ends early only if its result is final. At the end of a round, a restart may be about to follow.
        if outcome.state is WaitState.DONE or not round_ends_s <= cluster.now_s() < until_s:
            return outcome
        for row in rows_of(cluster, groups):
            if row["epoch"] - first_epochs.setdefault(row["name"], row["epoch"]) > ASSIGNMENTS_MAX:
                return Outcome(WaitState.FAILED, f"Group '{row['name']}' keeps failing over. {explain_hint(row)}")


def wait_until_restarted(
    cluster: Cluster, group: str, source: str, dependents: Sequence[str], limit_s: float | None
) -> Outcome:
    """Wait until a group is online on the node ``source`` again, and so are the dependents that restart with it."""
    began_s = cluster.now_s()
    outcome = wait_until_online(cluster, [group], limit_s)
    if outcome.state is WaitState.DONE and dependents:
        left_s = None if limit_s is None else max(0.0, began_s + limit_s - cluster.now_s())
        outcome = wait_until_online(cluster, dependents, left_s)
    node = rows_of(cluster, [group])[0]["node"]
    if outcome.state is WaitState.DONE and node != source:
        problem = f"Group '{group}' did not start again on {source} and has failed over to {node}."
        return Outcome(WaitState.FAILED, f"{problem} For the cause: {command('explain', group)}")
    return outcome


def online_dependents(cluster: Cluster, groups: Sequence[str]) -> list[str]:
    """Return the online groups and instances that a stop of these groups can interrupt."""
    return [row["name"] for row in cluster.call(api.group.firm_dependents([*groups])) if row["state"] == "Online"]


def rows_of(cluster: Cluster, groups: Sequence[str]) -> list[Mapping[str, Any]]:
    """Return the status of those groups and instances that still exist."""
    if len(groups) == 1:
        return list(cluster.call(api.group.status(groups[0])))
    wanted = set(groups)
    return [row for row in all_rows(cluster) if row["name"] in wanted]


def all_rows(cluster: Cluster) -> list[Mapping[str, Any]]:
    """Return the status of all groups and instances."""
    return [row for group in cluster.call(api.group.status()) for row in (group, *group["instances"])]


def explain_hint(row: Mapping[str, Any]) -> str:
    """Return the sentence that tells how to find out what happened to a group."""
    return f"For the cause, run: {command('explain', row['name'], '--last')}"


def pause_s(waited_s: float) -> float:
    """Return the pause before the next poll. It grows with the wait, to which it adds about 3 % at most."""
    return min(max(waited_s / 30, 0.01), 0.1)
