"""Verifies that a patched node can still take over every resource that it could before."""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Final

from clussvc import api
from clussvc.api.engine.cluster import Failed
from clussvc.model.patching.jobs import Action
from clussvc.model.patching.sentences import joined, listed
from clussvc.model.patching.stored_report import OpenTurn
from clussvc.model.win32 import Win32
from clussvc.rollouts.patching.operations import report
from clussvc.rollouts.patching.operations.patch_run import PatchRun

WAIT_S: Final = 20.0
WAIT_AFTER_REBOOT_S: Final = 120.0
"""Network mounts and other units may start well after the cluster service."""
POLL_INTERVAL_S: Final = 2.0
UNREADY_MAX: Final = 200
"""A node reports at most this many resources."""


def record_baseline(patch: PatchRun) -> None:
    """Record the checks that fail before the update. A continued turn keeps those of its first run.

    This is done before and after the drain: a running resource is not checked, and may hold the port of another.
    """
    if patch.node in patch.state.continued:
        return
    turn = report.open_turn(patch) or OpenTurn(node=patch.node, since_ms=patch.run.current().started_ms)
    digests = set(turn.unready.split())
    digests.update(map(_digest, _await_checks(patch, None)))
    report.save_open_turn(patch, replace(turn, unready=" ".join(sorted(digests)[:UNREADY_MAX])))


def require_as_before(patch: PatchRun) -> None:
    """Wait until every check that passed before the update passes again. Raises Failed."""
    turn = report.open_turn(patch)
    if turn is None:
        return
    excused = set(turn.unready.split())
    if len(excused) >= UNREADY_MAX:
        report.add_note(patch, f"Its preflight checks were left out, because {UNREADY_MAX} or more failed before.")
        return
    unready = _await_checks(patch, excused)
    if unready:
        report.add_note(patch, f"It is not ready for {listed(list(unready))}, as before the update.")


def _await_checks(patch: PatchRun, excused: Collection[str] | None) -> Mapping[str, str]:
    """Return the failing checks once the node answers and all of them are excused. None excuses any."""
    node = patch.node
    wait_s = WAIT_AFTER_REBOOT_S if Action.REBOOT in patch.turn.done else WAIT_S
    began_s = patch.run.now_s()
    while True:
        answer = patch.run.call(api.patch.readiness(node))
        problems = [
            f"{node} is no longer ready for {resource}: {reason.rstrip('.')}."
            for resource, reason in answer["unready"].items()
            if excused is not None and _digest(resource) not in excused
        ]
        limit_s = min(wait_s, patch.limits.health_timeout_s)
        if answer["silent"]:
            limit_s = patch.limits.health_timeout_s  # On a busy node, one unanswered query takes all of WAIT_S.
            problems.append(f"The preflight checks of {node} could not be run: {answer['silent']}.")
        if not problems:
            return answer["unready"]
        if patch.run.now_s() >= began_s + limit_s:
            raise Failed(Win32.INVALID_STATE, joined(problems), "node-not-recovered")
        patch.announce_wait(limit_s, f"for its preflight checks. {problems[0].rstrip('.')}")
        patch.run.sleep(POLL_INTERVAL_S)


def _digest(resource: str) -> str:
    return hashlib.blake2b(resource.encode(), digest_size=3).hexdigest()
