"""The steps that replace the data of a whole database by a data set of one node, for a restore or its undo.

The order is: journal, stop, exchange on the new primary, forced promotion, exchange on the replicas, start. No server
starts before every reachable node has kept its data, so none is rewound. The journal is on the new primary's node.
The record has the ``phase``, and as ``kept`` the label under which the last restore has kept the previous data.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.cluster import Aborted, Failed
from clussvc.api.engine.jobs import UNREACHABLE
from clussvc.api.engine.kind import Plan, Step
from clussvc.api.engine.run import Run
from clussvc.model.suggestions import command
from clussvc.plugin.replica_admin.operations import groups
from clussvc.plugin.replica_admin.operations.database import recorded_in_sync
from clussvc.plugin.replica_admin.operations.replica_set import failure, start_time
from clussvc.plugin.replica_admin.operations.reports import announced, set_outcome
from clussvc.resources.types.postgresql.operations.database import RESTORE_RECORD, Database, Record, database_of
from clussvc.resources.types.postgresql.operations.remedies import how_to_finish

STAGED: Final = "restore"


def node_states(database: Database, *, sizes: bool = False) -> dict[str, Any]:
    """Return the result of the job ``restore.inspect`` for each node that is up."""
    return {name: database.job(name, "restore.inspect", sizes=sizes) for name in database.names("up")}


class DataSets:
    """What a plan finds on the nodes."""

    def __init__(self, database: Database) -> None:
        self.database = database
        self.states = node_states(database)
        self.has_data = any(state["version"] for state in self.states.values())
        journals = (state["journal"] for state in self.states.values() if state["journal"])
        self.unfinished: dict[str, Any] = max(journals, key=lambda journal: journal["stamp"], default={})
        """The journal of an interrupted exchange."""
        for name, state in self.states.items():
            if state["obstacle"]:
                raise failure(f"{name}: {state['obstacle']}, or restore with --into.", "not-supported")

    def warnings(self) -> list[str]:
        """Describe what happens to the nodes that are down."""
        return [
            f"{node['name']} is down. When it returns, its data are replaced, and kept under a label of their own. If"
            f" its replica fails instead, run: {command('postgresql', 'rebuild', self.database.group, node['name'])}"
            for node in self.database.nodes
            if not node["up"]
        ]

    def state(self) -> dict[str, Any]:
        """Return the part of the initial state that describes the nodes."""
        record = Record(self.database, RESTORE_RECORD)  # The journal's node may be down.
        recorded_groups = record.values.get("groups", []) if record.phase == "exchange" else []
        return {
            "group": self.database.group,
            "has_data": self.has_data,
            "up": [*self.states],
            "earlier_groups": self.unfinished.get("groups", recorded_groups),
        }

    def plan_continuation(self, request: Mapping[str, Any]) -> Plan | None:
        """Return the remaining steps if the same request was interrupted after its data were put in place."""
        journal, group = self.unfinished, self.database.group
        phases = ("promoted",) if self.database.primary_node else ("promoted", "installed")
        if journal.get("request") != request or journal["phase"] not in phases:
            return None
        return announced(
            f"completion of the restore of {group}",
            [commit_exchange, start_database] if journal["phase"] == "installed" else [start_database],
            self.state() | {"journal": journal, "resumed": True},
            [f"Plan: complete the interrupted restore of {group} on {journal['node']}."],
            journal["result"],
            is_risky=bool(journal["result"]["kept"]),
        )


def stop_database(run: Run, _: None) -> None:
    """Write the journal and the record, and stop all groups."""
    database, state = database_of(run), run.state
    record = Record(database, RESTORE_RECORD)
    if "journal" not in state:
        journal = {key: state[key] for key in ("node", "use", "request")} | {"stamp": start_time(run)}
        journal["keep_as"] = f"before-{'restore' if state['use'] == STAGED else 'undo'}-{journal['stamp']}"
        journal["groups"] = [*database.started_groups, *state["earlier_groups"]]
        run.save(journal=journal, before=groups.snapshot(database), record=record.values)
    database.job(state["node"], "restore.begin", journal=run.state["journal"])
    record.update(run, phase="exchange", groups=run.state["journal"]["groups"])
    groups.stop(run, database)


def restart_unchanged(run: Run, _: None) -> None:
    """Return to the state before an exchange that has not changed the database."""
    database, state = database_of(run), run.state
    if "journal" in state:
        groups.start_as_before(run, database, state["before"])
        Record(database, RESTORE_RECORD).replace(run, state["record"])
        if state["node"] in database.names("up"):
            with contextlib.suppress(Failed):  # A journal in its first phase does no harm.
                database.job(state["node"], "restore.finish")


def install_data(run: Run, _: None) -> None:
    """Keep the data of the new primary's node, and put the chosen set in their place."""
    database, node = database_of(run), run.state["node"]
    try:
        if not _is_installed(run, database):
            _install(run, database)
    except Failed as failed:
        database.refresh()
        if failed.code == UNREACHABLE:
            # Whatever has happened on that node, the others have not been touched.
            can_go_back = any(name != node for name in database.names("up", "in_sync"))
        else:
            can_go_back = not _is_installed(run, database)
        if can_go_back:
            raise Aborted(failed.status, failed.message, failed.code) from failed
        raise


def _is_installed(run: Run, database: Database) -> bool:
    own = run.state["journal"]
    journal = database.job(own["node"], "restore.inspect")["journal"]
    return "inode" in journal and journal["stamp"] == own["stamp"] and journal["phase"] != "begun"


def _install(run: Run, database: Database) -> None:
    groups.stop(run, database)  # An administrator may have started it during an interruption.
    state = run.state
    journal, node = state["journal"], state["node"]
    kept = journal["keep_as"] if state["has_data"] else None
    journal["result"] = {**state["result"], "group": database.group, "node": node, "kept": kept}
    journal |= {"in_sync": recorded_in_sync(database), "owner": database.owner}
    record = Record(database, RESTORE_RECORD)
    record.replace(run, record.values | _undo_target(journal), journal=journal)
    database.job(node, "restore.install", journal=journal)


def _undo_target(journal: Mapping[str, Any]) -> dict[str, str]:
    return {"kept": journal["keep_as"]} if journal["use"] == STAGED else {}


def commit_exchange(run: Run, _: None) -> None:
    """Make the node the only candidate for promotion, and keep the data of the others."""
    database, state = database_of(run), run.state
    journal, node = state["journal"], state["journal"]["node"]
    groups.stop(run, database)
    if state.get("resumed") and database.job(node, "restore.inspect")["journal"]["phase"] != "installed":
        return  # A promotion has finished meanwhile, and its commits must stay.
    if not recorded_in_sync(database):
        run.change(database.change_of({"Initialize": 0}, database.primary))
    run.change(api.resource.force_leader(database.primary, node))
    for other in database.nodes:
        if other["name"] != node and (other["up"] or other["name"] in state["up"]):
            try:
                database.job(other["name"], "restore.set_aside", journal=journal)
            except Failed as failed:
                if failed.code != UNREACHABLE:
                    raise
                run.progress(f"{other['name']} is down, so its data are set aside when it returns.")


def start_database(run: Run, _: None) -> None:
    """Start the database with the exchanged data."""
    database, state = database_of(run), run.state
    journal = state["journal"]

    def has_new_data(node: str) -> bool:
        stored = database.job(node, "restore.inspect")["journal"] if node == journal["node"] else {}
        return bool(stored) and (stored["stamp"], stored["phase"]) == (journal["stamp"], "installed")

    groups.start(run, database, journal["node"], has_new_data)
    for group in database.reader_groups:
        if group in journal["groups"]:
            run.change(api.group.online(group))
    Record(database, RESTORE_RECORD).update(run, phase="done", **_undo_target(journal))
    database.job(journal["node"], "restore.finish")
    result = journal["result"] | ({"node": database.primary_node, "resumed": True} if state.get("resumed") else {})
    label = result.get("label")
    point = f"the kept data {label}" if label else f"{result['lsn']} of timeline {result['timeline']}"
    set_outcome(
        run,
        result,
        f"{result['group']} was restored to {point}, and is online on {result['node']}.",
        result.get("last_commit") and f"Its last recovered commit is from {result['last_commit']}.",
        result["kept"]
        and f"The previous data are kept as {result['kept']}, until 'cluster postgresql discard' deletes them.",
    )


IRREVERSIBLE_STEPS: Final = (install_data, commit_exchange, start_database)
STEPS: Final = (
    Step(stop_database, restart_unchanged),
    *(Step(step, point_of_no_return=how_to_finish) for step in IRREVERSIBLE_STEPS),
)
