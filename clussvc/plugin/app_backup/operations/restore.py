"""The operation that restores a backup. It backs up the present data first, and returns to them after a failure."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass, replace
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.kind import Action, Kind, Plan, Planner, Step
from clussvc.api.engine.run import Run
from clussvc.api.engine.typed_state import StateStore
from clussvc.model.resources.data.restore_tests import time_text
from clussvc.model.suggestions import command
from clussvc.plugin.app_backup import requests
from clussvc.plugin.app_backup.catalog import BEFORE_RESTORE, Backup
from clussvc.plugin.app_backup.operations import common, programs, restoring
from clussvc.plugin.app_backup.operations.capturing import Capture
from clussvc.plugin.replica_admin.operations.replica_set import failure


@dataclass(frozen=True, slots=True, kw_only=True)
class RestoreState:
    """What a restore has planned and done. Field names are part of the stored format."""

    group: str
    backup: str
    placement: list[tuple[Any, str]]
    keeps_stopped: bool = False
    has_fetched: bool = False
    """Whether the node may have files that the restore has read and not installed."""
    is_mixed: bool = False
    """Whether the data may be neither the former ones nor the backup's. No program may start then."""


RESTORE: Final = StateStore(RestoreState)


def plan(
    cluster: Planner,
    group: str,
    backup: str | None = None,
    source: str | None = None,
    keep_stopped: bool = False,
    discard_present: bool = False,
) -> Plan:
    """Choose the backup, and what receives its parts."""
    application = common.usable(cluster, group)
    name = application.group
    cluster.lock("group", name)
    chosen = restoring.find_backup(cluster, name, backup, source)
    placement = restoring.placement_of(chosen, application)
    targets = ", ".join(target for _, target in placement)
    fate = "are lost" if discard_present else "are backed up first"
    origin = f"Backup {chosen.id} of {source or name}, taken at {time_text(chosen.taken_s)},"
    risk = f"{origin} replaces {targets} while {name} is stopped. The present data {fate}."
    actions: list[Action] = [stop_programs, back_up_present, read_backup, replace_data, start_programs]
    if discard_present:
        actions.remove(back_up_present)
    warnings = []
    if original := _original_with_database(cluster, name, source, chosen):
        keep_stopped = True
        problem = f"{name} stays stopped, because the restored files may name the database of {original}."
        warnings.append(f"{problem} Check them before you start it.")
    state = RestoreState(group=name, backup=chosen.id, placement=placement, keeps_stopped=keep_stopped)
    return Plan(
        description=f"restore of {name} from backup {chosen.id}",
        steps=[(action, name) for action in actions],
        state=RESTORE.encode(state),
        risks=[risk],
        warnings=warnings,
    )


def _original_with_database(cluster: Planner, group: str, source: str | None, backup: Backup) -> str:
    """Return the other group whose database the restored program could write to, if there is one."""
    engines = {part.engine for part in backup.parts}
    if not source or source.casefold() == group.casefold() or "" not in engines or len(engines) == 1:
        return ""
    names = (row["name"] for row in cluster.call(api.group.status()))
    return next((name for name in names if name.casefold() == source.casefold()), "")


def stop_programs(run: Run, group: str) -> None:
    """Stop the programs, and make the data reachable."""
    programs.stop_tasks(run, group)
    programs.stop(run, group, None)
    programs.start_storage(run, group)


def back_up_present(run: Run, group: str) -> None:
    """Keep the data that are about to be replaced."""
    capture = Capture(run, group, BEFORE_RESTORE)
    try:
        capture.prepare(copies=False)
        capture.take_stopped()
        run.progress(f"The present data are kept as backup {capture.complete()}.")
    except Failed as failed:
        problem = f"The present data of {group} could not be backed up, so nothing was restored. {failed.message}"
        raise failure(f"{problem} If they are of no value, add --discard-present.", failed.code) from failed


def read_backup(run: Run, group: str) -> None:
    """Read the backup while the present data still exist."""
    state = replace(RESTORE.load(run), has_fetched=True)
    RESTORE.save(run, state)
    run.progress(f"Reading backup {state.backup}...")
    restoring.fetch(run, group, state.placement, run.arguments["source"])


def replace_data(run: Run, group: str) -> None:
    """Put the backup in place."""
    state = replace(RESTORE.load(run), is_mixed=True)
    RESTORE.save(run, state)
    run.progress("Replacing the data...")
    restoring.install(run, group, state.placement, run.arguments["source"])


def return_to_present(run: Run, group: str) -> None:
    """Put the former data back."""
    if not RESTORE.load(run).is_mixed:
        return
    kept = Capture(run, group, BEFORE_RESTORE).attempt.backup_id
    if not kept:
        raise failure(f"The former data of {group} were not backed up.", "restore-failed")
    run.progress(f"Returning to backup {kept}...")
    programs.stop(run, group, None)
    programs.start_storage(run, group)
    placement = restoring.placement_of(restoring.find_backup(run, group, kept), common.describe(run, group))
    restoring.install(run, group, placement)
    RESTORE.save(run, replace(RESTORE.load(run), is_mixed=False))
    run.explain_rollback(f"{group} has the data that it had before.")


def start_programs(run: Run, group: str) -> None:
    """Start the programs that ran before."""
    state = replace(RESTORE.load(run), is_mixed=False, has_fetched=False)
    RESTORE.save(run, state)
    if state.keeps_stopped:
        programs.forget(run, group)
    programs.resume(run, group)
    kept = Capture(run, group, BEFORE_RESTORE).attempt.backup_id
    run.set_result(group=group, backup=state.backup, kept=kept, started=bool(common.describe(run, group).programs))
    programs.await_started(run, group)


def clean_up(run: Run) -> None:
    """Start the programs unless their data are a mixture, and remove what was read in vain."""
    state = RESTORE.load(run)
    if not state.is_mixed:
        programs.resume(run, state.group)
    common.kill_job(run)
    if state.has_fetched:
        with contextlib.suppress(Failed):  # The next restore removes it too.
            common.run_job(run, state.group, "discard_fetched")
    if state.is_mixed:
        kept = Capture(run, state.group, BEFORE_RESTORE).attempt.backup_id
        run.leave_behind(mixed_data_advice(state.group, kept or state.backup))


def mixed_data_advice(group: str, backup_id: str) -> str:
    """Return what to do about a group whose data were replaced only in part. It may be followed much later."""
    again = command("application", "restore", group, "--backup", backup_id)
    start = command("group", "start", group)
    problem = f"{group} was left stopped, because its data may be incomplete."
    return f"{problem} Unless they have been restored since, fix the cause, and run '{again}' and '{start}'."


_STEPS: Final = (
    Step(stop_programs),
    Step(back_up_present, label="back up the present data"),
    Step(read_backup),
    Step(replace_data, return_to_present),
    Step(start_programs, point_of_no_return="The data are restored. See the programs' logs, and start the group."),
)
KINDS: Final = (Kind(requests.restore, plan, _STEPS, clean_up),)
