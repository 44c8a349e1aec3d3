"""What an abandoned run has left behind. It had no clean-up, so this follows from its record and the configuration."""

from __future__ import annotations

import json
from typing import Final

from clussvc.groups.patching.moves import is_left_over
from clussvc.model.config import Config
from clussvc.model.operations import Operation
from clussvc.model.patching import sentences
from clussvc.model.patching.jobs import UNIT_PREFIX, Action
from clussvc.model.patching.runs import patch_runs
from clussvc.model.patching.stored_report import Outcome, StoredReport, read_report
from clussvc.state.constraints.dependencies import is_wanted

_JOBS_OF_STEP: Final = {
    "check_node": (Action.CHECK,),
    "update_node": (Action.UPDATE, Action.BEFORE),
    "reboot_node": (Action.REBOOT, Action.RESTART),
    "resume_node": (Action.AFTER,),
}


def is_abandoned(run: Operation) -> bool:
    """Return whether the run has ended without its clean-up."""
    error = run.progress.error
    return error is not None and error.code == "operation-abandoned"


def leftovers(config: Config, run: Operation) -> str:
    """Describe what remains now, with the remedies. The result is empty unless this is the latest run, abandoned."""
    if not is_abandoned(run) or patch_runs(config)[-1].number != run.number:
        return ""
    report = read_report(run.progress.result)
    parts = [_job(run, report), _paused_nodes(config), _how_to_continue(run, report)]
    return " ".join(part for part in parts if part)


def _job(run: Operation, report: StoredReport) -> str:
    node = next((row.node for row in report.nodes if row.outcome is Outcome.RUNNING), None)
    if node is None or run.progress.position >= len(run.steps):
        return ""
    actions = _JOBS_OF_STEP.get(run.steps[run.progress.position].name)
    if actions is None:
        return ""
    titles = " or the ".join(action.title for action in actions)
    listing = f"systemctl list-units '{UNIT_PREFIX}*'"  # It may have waited for the job of an earlier run.
    return f"The {titles} may still be running on {node}. Let it finish first; to check, run there: {listing}."


def _paused_nodes(config: Config) -> str:
    described = []
    for node in filter(is_left_over, config.nodes.values()):
        withheld = [config.groups[key] for key in node.withheld if key in config.groups]
        stopped = [group.name for group in withheld if is_wanted(config, group)]
        described.append(sentences.stays_paused(node.name, stopped))
    return sentences.joined(described) or "No node is paused for patching."


def _how_to_continue(run: Operation, report: StoredReport) -> str:
    left = [row.node for row in report.nodes if not row.outcome.is_done]
    if report.nodes and not left:
        return "All nodes are patched, but the moved groups may not have been checked."
    return sentences.how_to_continue(run.number, needs_force=bool(json.loads(run.arguments).get("force")))
