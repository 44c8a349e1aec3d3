"""Replaces the data of a whole database by a data set of one node, for a restore or its undo.

The order is: journal, stop, exchange on the new primary, forced promotion, exchange on the replicas, start. No server
starts before every reachable node has kept its data, so none is rewound.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime
from typing import Any, Final

from clussvc import api
from cluster_cli.postgresql.database import Database, failure
from cluster_cli.postgresql.procedure import await_online
from cluster_cli.session import CommandFailed

STAGED: Final = "restore"
RECORD: Final = "State.Restore"
"""This property only makes the status report an unfinished exchange. The journal is on the node."""


def node_states(database: Database, *, sizes: bool = False) -> dict[str, Any]:
    """Return the result of the job ``restore.inspect`` for each node that is up."""
    names = (each["name"] for each in database.nodes if each["up"])
    return {name: database.job(name, "restore.inspect", sizes=sizes) for name in names}


def recorded_in_sync(database: Database) -> list[str]:
    """Return the recorded synchronous set, which is empty only if there has never been a primary."""
    return list(database.session.call(api.resource.status(database.primary))[0].get("in_step") or ())


def refuse_during_upgrade(database: Database) -> None:
    """Fail while a major upgrade is unfinished, because it depends on the data sets."""
    if json.loads(database.properties().get("State.Upgrade") or "{}").get("phase", "done") != "done":
        remedy = "Finish it or roll it back with 'cluster postgresql upgrade'"
        raise failure(f"{database.group} has an unfinished upgrade. {remedy}.", "upgrade-unfinished")


def choose_node(database: Database, wanted: str | None, rank: Callable[[str], Any] = lambda _: 0) -> str:
    """Return the node of the new primary: the wanted one, or else by rank, and then preferably the present one."""
    nodes = [database.node(wanted)] if wanted else database.nodes
    able = [each["name"] for each in nodes if each["up"] and not each["excluded"]]
    if not able:
        names = ", ".join(each["name"] for each in nodes)
        problem = f"The primary of {database.group} cannot run on {names}"
        raise failure(f"{problem}. Use a node that is up and may be promoted.", "bad-argument")
    return str(max(able, key=lambda name: (rank(name), name == database.owner)))


class DataExchange:
    """One exchange, which may continue an interrupted one."""

    def __init__(self, database: Database) -> None:
        self.database = database
        self.states = node_states(database)
        journals = (each["journal"] for each in self.states.values() if each["journal"])
        self.unfinished: dict[str, Any] = max(journals, key=lambda each: each["stamp"], default={})
        """The journal of an interrupted exchange."""
        for name, state in self.states.items():
            if state["obstacle"]:
                raise failure(f"{name}: {state['obstacle']}, or restore with --into.", "not-supported")

    def can_resume(self, request: Mapping[str, Any]) -> bool:
        """Return whether the same request was interrupted after its data were put in place."""
        phases = ("promoted",) if self.database.primary_node else ("promoted", "installed")
        return self.unfinished.get("request") == request and self.unfinished["phase"] in phases

    def warnings(self) -> list[str]:
        """Describe what happens to the nodes that are down."""
        text = "{} is down, so its data are not kept: they are rewound or replaced when it returns."
        return [text.format(each["name"]) for each in self.database.nodes if not each["up"]]

    def run(
        self,
        node: str,
        use: str,
        request: Mapping[str, Any],
        result: Mapping[str, Any],
        catch_up: Callable[[], Mapping[str, Any]] = dict,
    ) -> dict[str, Any]:
        """Make the set ``use`` of that node the database. ``catch_up`` runs after the stop, and updates the result."""
        database, stamp = self.database, f"{datetime.now(UTC):%Y%m%d-%H%M%S}"
        database.refresh()
        journal: dict[str, Any] = {"node": node, "use": use, "request": request, "stamp": stamp}
        journal["keep_as"] = f"before-{'restore' if use == STAGED else 'undo'}-{stamp}"
        journal["groups"] = [*database.started_groups, *self.unfinished.get("groups", ())]
        database.job(node, "restore.begin", journal=journal)
        database.set({RECORD: json.dumps({"phase": "exchange"})})
        with self._advice():
            self._stop()
        try:
            result = {**result, **catch_up()}
        except CommandFailed:
            self.cancel(journal)
            raise
        kept = journal["keep_as"] if any(each["version"] for each in self.states.values()) else None
        journal["result"] = {**result, "group": database.group, "node": node, "kept": kept}
        journal |= {"in_sync": recorded_in_sync(database), "owner": database.owner}
        with self._advice():
            database.job(node, "restore.install", journal=journal)
            self._commit(journal)
            self._start(journal, node)
        return dict(journal["result"])

    def resume(self) -> dict[str, Any]:
        """Complete the interrupted exchange."""
        database, journal = self.database, self.unfinished
        with self._advice():
            if journal["phase"] == "installed":
                self._stop()
                # A promotion may have finished meanwhile, and its commits must stay.
                journal = database.job(journal["node"], "restore.inspect")["journal"]
            if journal["phase"] == "installed":
                self._commit(journal)
            self._start(journal, journal["node"] if journal["phase"] == "installed" else None)
        return {**journal["result"], "node": database.primary_node, "resumed": True}

    def cancel(self, journal: Mapping[str, Any]) -> None:
        """Return to the state before an exchange that has not changed any data."""
        if self.database.group in journal["groups"]:
            self._start(journal, None)
        else:
            self._finish(journal)

    def _finish(self, journal: Mapping[str, Any]) -> None:
        self.database.set({RECORD: None})
        self.database.job(journal["node"], "restore.finish")
        self.database.session.client.notes.clear()  # They describe intermediate steps.

    def _stop(self) -> None:
        database = self.database
        database.session.on_risk = "proceed"
        for group in (*database.reader_groups, database.group, database.replica_group):
            database.change_group("offline", group)
        database.refresh()

    def _commit(self, journal: Mapping[str, Any]) -> None:
        database = self.database
        if recorded_in_sync(database):
            database.session.change(api.resource.force_leader(database.primary, journal["node"]))
        else:
            database.set({"Initialize": 0}, database.primary)
        database.refresh()
        for each in database.nodes:
            if each["up"] and each["name"] != journal["node"]:
                database.job(each["name"], "restore.set_aside", journal=journal)

    def _start(self, journal: Mapping[str, Any], node: str | None) -> None:
        database, session = self.database, self.database.session
        session.on_risk = "proceed"
        for group in (database.replica_group, database.group):
            session.change(api.group.clear_failures(group))
        session.change(api.group.online(database.replica_group))
        if node:
            await_online(database, database.node(node)["group"], node, "Fix that first.")
            session.change(api.group.online(database.group, node))
            await_online(database, database.group, node, "Fix that first.")
        else:
            database.change_group("online", database.group)
        for group in database.reader_groups:
            if group in journal["groups"]:
                session.change(api.group.online(group))
        self._finish(journal)
        database.refresh()

    @contextlib.contextmanager
    def _advice(self) -> Iterator[None]:
        try:
            yield
        except Exception:
            self.database.session.note(
                f"{self.database.group} may be offline, and no data were removed. Repeat the command to continue, or go"
                " back with 'cluster postgresql restore --undo'."
            )
            raise
