"""The command for point-in-time recovery."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Mapping, Sequence
from typing import Any

from clussvc.admin.client import CommandRefused
from cluster_cli.commands.declaration import argument, change, flag, option
from cluster_cli.commands.kinds import (
    GROUP,
    NODE,
    TEXT,
    Number,
    Word,
)
from cluster_cli.postgresql import restore_copy
from cluster_cli.postgresql.data_exchange import (
    STAGED,
    DataExchange,
    choose_node,
    recorded_in_sync,
    refuse_during_upgrade,
)
from cluster_cli.postgresql.database import Database, failure, run_job
from cluster_cli.postgresql.recovery_target import lost_commits, target_of
from cluster_cli.postgresql.repository import location_of, other_repository, repository_options
from cluster_cli.render import Screen, printable
from cluster_cli.session import CommandFailed, Session, UsageError


@change("postgresql restore")
@argument("group", GROUP)
@option("--time", TEXT, "Recover to this time, with its zone: '2026-03-01 12:00:00+01'.")
@option("--lsn", TEXT, "Recover the WAL before this position.")
@option("--name", TEXT, "Recover to this restore point of pg_create_restore_point().")
@option("--xid", Number("number", 3, 2**63), "Recover to the end of this transaction.")
@flag("--latest", "Recover to the end of the archive.")
@flag("--exclusive", "Stop just before the time or the transaction.")
@option("--timeline", Number("number", 1), "Follow this timeline.")
@option("--backup", Word("label"), "Start from this backup.")
@option("--node", NODE, "The node that restores, and becomes the primary.")
@option("--into", Word("name"), "Restore into this new group, and leave GROUP unchanged.")
@option("--address", TEXT, "The new group's IP address with its prefix length.")
@option("--port", Number("number", 1, 65_535), "The new group's TCP port.")
@option("--folder", Word("path"), "The new group's directory on every node.")
@repository_options
@flag("--undo", "Return to the data that the last restore has kept.")
@option("--label", TEXT, "With --undo: return to these kept data.")
def restore(session: Session, group: str, undo: bool, label: str | None, node: str | None, **given: Any) -> Screen:
    """Restore a backup and recover it to a point in time, in place or into a new group.

    The database runs until the target has been reached beside it, and its data are kept. Repeat an interrupted command
    to continue it.
    """
    if any(given.values()) if undo else label:
        raise UsageError("--label needs --undo, and --undo can be combined only with --label and --node.")
    if not given["into"] and (given["address"] or given["port"] or given["folder"]):
        raise UsageError("--address, --port and --folder need --into.")
    target = {} if undo else target_of(given)
    database = Database(session, group)
    if not given["into"] and database.properties().get("Standby"):
        raise failure(f"{database.group} is a standby cluster. Promote it first, or use --into.", "standby-cluster")
    if not given["into"]:
        refuse_during_upgrade(database)
    if undo:
        return _undo(DataExchange(database), label, node)
    operation = _Restore(database, target, other_repository(database.group, given))
    return operation.into(given["into"], node, given) if given["into"] else operation.in_place(node)


class _Restore:
    """A restore from the repository of ``database``, or from the one with the properties ``source``."""

    def __init__(self, database: Database, target: dict[str, Any], source: dict[str, Any]) -> None:
        self._database, self._session, self._target, self._source = database, database.session, target, source
        self._values = database.properties()
        self._request = {"target": target, "source": location_of(source or self._values)}
        if not source and not self._values.get("BackupStanza"):
            remedy = "Name one with --repository, or restore by hand with your own tool"
            raise failure(f"{database.group} has no pgBackRest repository. {remedy}.", "no-backups")

    def in_place(self, wanted: str | None) -> Screen:
        """Replace the data of the database."""
        database, exchange = self._database, DataExchange(self._database)
        if exchange.can_resume(self._request):
            return _resume(exchange)
        node = choose_node(database, wanted, lambda name: STAGED in exchange.states[name]["sets"])
        is_latest = self._target["kind"] == "latest" and not self._source
        archives = self._session.force and not self._session.whatif and self._archive_now(required=is_latest)
        plan = self._plan(node)
        self._require_same_database(exchange, plan)
        effects = [self._summary(database.group, plan)]
        if used := bool(recorded_in_sync(database)) or any(each["version"] for each in exchange.states.values()):
            lost = "its present contents" if self._source else lost_commits(self._target)
            effects += [f"This discards {lost}, and disconnects all clients."]
            effects += ["The present data are kept for --undo."]
            effects += [
                "Until a replica is built again, there is no failover, and strict durability blocks commits.",
                *exchange.warnings(),
            ]
        if preview := _announce(self._session, effects, plan, risky=used):
            return preview
        result = self._stage(database, node)
        # For other targets than the latest, this lets a later restore reach the end of the abandoned timeline.
        running = (archives or is_latest) and self._archive_now(required=is_latest)
        catch_up = (lambda: self._catch_up(node, was_running=running)) if is_latest else dict
        return self._done(exchange.run(node, STAGED, self._request, result, catch_up), is_copy=bool(self._source))

    def into(self, name: str, wanted: str | None, given: Mapping[str, Any]) -> Screen:
        """Restore into a new group, or into the one that an earlier attempt has left."""
        source, exchange = self._database, None
        if restore_copy.group_exists(source, name):
            exchange = DataExchange(Database(self._session, name))
            if exchange.database.group != source.group and exchange.can_resume(self._request):
                return _resume(exchange)
            restore_copy.require_unused(exchange)
        node = choose_node(exchange.database if exchange else source, wanted)
        plan = self._plan(node)
        same_version = source.job(node, "restore.inspect")["version"] in ("", plan["version"])
        if exchange is None:
            restore_copy.create_group(source, name, node, given)
        if preview := _announce(self._session, [self._summary(name, plan), "Nothing is discarded."], plan, risky=False):
            return preview
        exchange = exchange or DataExchange(Database(self._session, name))
        try:
            restore_copy.inherit(source, exchange.database, same_version=same_version)
            self._archive_now(required=False)
            result = self._stage(exchange.database, node)
        except (CommandFailed, CommandRefused):
            groups = f"{name} and {exchange.database.replica_group}"
            self._session.note(f"The empty groups {groups} remain. Repeat the command, or delete them.")
            raise
        return self._done(exchange.run(node, STAGED, self._request, result), is_copy=True)

    def _catch_up(self, node: str, *, was_running: bool) -> dict[str, Any]:
        """Replay the last commits of the database, which has just been stopped."""
        if was_running:
            self._database.job(self._database.owner, "restore.check_archived")
        return self._stage(self._database, node)

    def _plan(self, node: str) -> dict[str, Any]:
        database = self._database
        found = database.job(node, "restore.check_target", target=self._target, source=self._source)
        if database.primary_node and not (self._source or self._target["timeline"]):
            own = database.job(database.primary_node, "restore.inspect")
            if own["system"] == found["system"] and own["timeline"] < found["timeline"]:
                raise failure(
                    f"The archive has timeline {found['timeline']} from another server, while {database.group} is on"
                    f" timeline {own['timeline']}. Keep that server from archiving, and give --timeline"
                    f" {own['timeline']}.",
                    "bad-target",
                )
        return {**found, "node": node}

    def _summary(self, group: str, plan: Mapping[str, Any]) -> str:
        backup = plan["backup"]
        if self._target["kind"] in ("name", "xid") and not self._target["backup"]:
            backup += " or an earlier one"
        return f"Plan: restore {group} on {plan['node']} from the backup {backup}, along timeline {plan['timeline']}."

    def _require_same_database(self, exchange: DataExchange, plan: Mapping[str, Any]) -> None:
        group, systems = self._database.group, {each["system"] for each in exchange.states.values()} - {""}
        archives = self._values.get("BackupStanza") or self._values.get("BackupArchiveCommand")
        settings = self._values.get("Settings") or ()
        if self._source and (archives or any(re.match(r"\s*archive_(command|library)", each) for each in settings)):
            remedy = "Leave out --repository, use --into, or turn archiving off first"
            raise failure(f"{group} has an archive of its own. {remedy}.", "other-database")
        if not self._source and systems and plan["system"] not in systems:
            problem = f"is of another database than {group} (PostgreSQL {plan['version']}, system {plan['system']})"
            raise failure(f"The backup {plan['backup']} {problem}. Restore it with --into.", "other-database")

    def _archive_now(self, *, required: bool) -> bool:
        """Bring the archive up to date, and return whether that was possible."""
        database = self._database
        database.refresh()
        if self._source or self._values.get("Standby") or not database.primary_node:
            return False
        with contextlib.suppress(CommandFailed):
            database.job(database.primary_node, "backup.archive_now")
            return True
        problem = f"{database.group} cannot archive its WAL, so the archive lacks the newest commits."
        if required:
            raise failure(f"{problem} Repair the archive, or stop the group to restore without them.", "archive-failed")
        self._session.note(problem)
        return False

    def _stage(self, destination: Database, node: str) -> dict[str, Any]:
        is_copy = bool(self._source) or destination is not self._database
        arguments = {"target": self._target, "source": self._source, "is_copy": is_copy}
        return dict(
            run_job(self._session, destination.group, node, "restore.stage", arguments, other=self._database.group)
        )

    def _done(self, result: Mapping[str, Any], *, is_copy: bool) -> Screen:
        if is_copy:
            self._session.note(
                f"{result['group']} is not backed up until you run 'cluster postgresql setup-backups'. Its"
                " subscriptions are stopped until you add max_logical_replication_workers to its Settings."
            )
        return _outcome(result)


def _undo(exchange: DataExchange, label: str | None, wanted: str | None) -> Screen:
    database, request, unfinished = exchange.database, {"undo": label}, exchange.unfinished
    if exchange.can_resume(request):
        return _resume(exchange)
    if not label and unfinished.get("phase") == "begun" and unfinished["use"] == STAGED:
        if not database.session.whatif:
            exchange.cancel(unfinished)
        outcome = "would be" if database.session.whatif else "is"
        text = f"The interrupted restore has not changed {database.group}, and {outcome} cancelled."
        return Screen(text=printable(text), data={"group": database.group, "cancelled": True})
    labels = {each for state in exchange.states.values() for each in state["sets"]}
    label = label or max((each for each in labels if each.startswith("before-restore-")), default="")
    sets = {name: state["sets"][label] for name, state in exchange.states.items() if label in state["sets"]}
    records = {name: each["record"] for name, each in sets.items() if each["record"].get("usable")}
    ranks = {name: 1 + each["in_sync"] * (1 + each["primary"]) for name, each in records.items()}
    node = choose_node(database, wanted, lambda name: ranks.get(name, 0))
    if node not in records:
        problem = f"{database.group} has no usable data that a restore has kept{label and f' as {label}'}"
        raise failure(f"{problem}{f' on {node}' if wanted else ''}. See 'cluster postgresql kept'.", "no-data")
    if not records[node]["in_sync"] and not wanted:
        remedy = f"Start a node that was in sync, or accept the loss with --node {node}"
        raise failure(f"{label} on {node} may lack commits. {remedy}.", "data-outdated")
    if exchange.states[node]["version"] not in ("", sets[node]["version"]):
        raise failure(f"{label} is from PostgreSQL {sets[node]['version']}. Undo the upgrade first.", "other-database")
    effects = [f"Plan: revert {database.group} to the kept data {label} on {node}."]
    effects += ["This discards all commits since then, and disconnects all clients. The present data are kept."]
    preview = _announce(database.session, [*effects, *exchange.warnings()], {"label": label, "node": node}, risky=True)
    return preview or _outcome(exchange.run(node, label, request, {"label": label}))


def _resume(exchange: DataExchange) -> Screen:
    journal = exchange.unfinished
    effect = f"Plan: complete the interrupted restore of {exchange.database.group} on {journal['node']}."
    risky = bool(journal["result"]["kept"])
    return _announce(exchange.database.session, [effect], journal["result"], risky=risky) or _outcome(exchange.resume())


def _announce(session: Session, effects: Sequence[str], data: Mapping[str, Any], *, risky: bool) -> Screen | None:
    """Say what will happen. Return the output if that is all that was asked for."""
    if risky:
        session.require_force(" ".join(effects))
    if session.whatif:
        return Screen(text=printable("\n".join([*effects, "Nothing was changed."])), data={**data, "effects": effects})
    for each in effects:
        session.progress(printable(each))
    return None


def _outcome(result: Mapping[str, Any]) -> Screen:
    state = (
        f"the kept data {result['label']}"
        if result.get("label")
        else f"{result['lsn']} of timeline {result['timeline']}"
    )
    lines = [f"{result['group']} was restored to {state}, and is online on {result['node']}."]
    if result.get("last_commit"):
        lines.append(f"Its last recovered commit is from {result['last_commit']}.")
    if result["kept"]:
        lines.append(
            f"The previous data are kept as {result['kept']}, until 'cluster postgresql discard' deletes them."
        )
    return Screen(text=printable("\n".join(lines)), data=dict(result))
