"""The return to the data that a restore has kept."""

from __future__ import annotations

from typing import Final

from clussvc.api.engine.kind import Kind, Plan, Planner, Step
from clussvc.api.engine.run import Run
from clussvc.plugin.replica_admin.operations import groups
from clussvc.plugin.replica_admin.operations.database import choose_node
from clussvc.plugin.replica_admin.operations.replica_set import failure
from clussvc.plugin.replica_admin.operations.reports import announced, set_outcome
from clussvc.resources.types.postgresql import requests
from clussvc.resources.types.postgresql.operations import data_exchange
from clussvc.resources.types.postgresql.operations.data_exchange import (
    IRREVERSIBLE_STEPS,
    STAGED,
    DataSets,
    stop_database,
)
from clussvc.resources.types.postgresql.operations.database import RESTORE_RECORD, Record, database_of
from clussvc.resources.types.postgresql.operations.remedies import how_to_finish
from clussvc.resources.types.postgresql.operations.restore import DISMISS, lock_for_exchange


def plan(cluster: Planner, group: str, label: str | None = None, node: str | None = None) -> Plan:
    """Choose the kept data, and the node whose set has the most commits."""
    database, request = lock_for_exchange(cluster, group), {"undo": label or None}
    sets, group = DataSets(database), database.group
    if continuation := sets.plan_continuation(request):
        return continuation
    if not label and sets.unfinished.get("phase") == "begun" and sets.unfinished["use"] == STAGED:
        return Plan(
            description=f"cancellation of the interrupted restore of {group}",
            steps=[(cancel_restore, None)],
            state={"group": group, "journal": sets.unfinished},
            notes=[f"The interrupted restore has not changed {group}, and would be cancelled."],
            details={"group": group, "cancelled": True},
        )
    label = label or _last_kept(sets)
    kept = {name: state["sets"][label] for name, state in sets.states.items() if label in state["sets"]}
    records = {name: data["record"] for name, data in kept.items() if data["record"].get("usable")}
    ranks = {name: 1 + record["in_sync"] * (1 + record["primary"]) for name, record in records.items()}
    chosen = choose_node(database, node, lambda name: ranks.get(name, 0))
    if chosen not in records:
        problem = f"{group} has no usable data that a restore has kept{label and f' as {label}'}"
        remedy = "See 'cluster postgresql kept', and choose others with --label"
        raise failure(f"{problem}{f' on {chosen}' if node else ''}. {remedy}.", "no-data")
    if not records[chosen]["in_sync"] and not node:
        remedy = f"Start a node that was in sync, or accept the loss with --node {chosen}"
        raise failure(f"{label} on {chosen} may lack commits. {remedy}.", "data-outdated")
    version = kept[chosen]["version"]
    if sets.states[chosen]["version"] not in ("", version):
        raise failure(f"{label} is from PostgreSQL {version}. Undo the upgrade first.", "other-database")
    effects = [
        f"Plan: revert {group} to the kept data {label} on {chosen}.",
        "This discards all commits since then, and disconnects all clients. The present data are kept.",
        *sets.warnings(),
    ]
    return announced(
        f"return of {group} to the kept data {label}",
        [stop_database, *IRREVERSIBLE_STEPS],
        sets.state() | {"node": chosen, "use": label, "request": request, "result": {"label": label}},
        effects,
        {"label": label, "node": chosen},
        is_risky=True,
    )


def _last_kept(sets: DataSets) -> str:
    """Return the label that the last restore has recorded. An old record has none, and then it is the newest."""
    labels = (label for state in sets.states.values() for label in state["sets"])
    newest = max((label for label in labels if label.startswith("before-restore-")), default="")
    return str(Record(sets.database, RESTORE_RECORD).values.get("kept", newest))


def cancel_restore(run: Run, _: None) -> None:
    """Start the database again after a restore that was interrupted before it changed any data."""
    database, journal = database_of(run), run.state["journal"]
    if database.group in journal["groups"]:
        groups.start(run, database, database.owner or journal["node"])
    groups.start_as_before(run, database, {"primary": "", "started": journal["groups"]})
    Record(database, RESTORE_RECORD).update(run, phase="done")
    database.job(journal["node"], "restore.finish")
    text = f"The interrupted restore has not changed {database.group}, and is cancelled."
    set_outcome(run, {"group": database.group, "cancelled": True}, text)


_STEPS: Final = (Step(cancel_restore, point_of_no_return=how_to_finish), *data_exchange.STEPS)
KINDS: Final = (Kind(requests.undo_restore, plan, _STEPS, DISMISS),)
