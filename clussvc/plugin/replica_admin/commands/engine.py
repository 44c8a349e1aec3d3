"""Declares the commands that every database engine has, under the engine's own first word."""

from __future__ import annotations

import functools
from collections.abc import Callable, Mapping
from typing import Any

from clussvc import api
from clussvc.plugin.commands.actions import Action, console_actions
from clussvc.plugin.commands.declaration import DECLARED, IGNORED, argument, change, option, query
from clussvc.plugin.commands.kinds import GROUP, Anything, Choice
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session
from clussvc.plugin.replica_admin.commands.actions import declare_replica_actions
from clussvc.plugin.replica_admin.commands.backups import as_arguments, list_backups, take_backup
from clussvc.plugin.replica_admin.operations.database import ReplicatedDatabase, backup_node
from clussvc.plugin.replica_admin.operations.replica_set import failure
from clussvc.plugin.replica_admin.operations.repository import BACKUP_TYPES, other_repository

type Function = Callable[..., Screen]
type OpenDatabase = Callable[[Session, str], ReplicatedDatabase]
"""Returns the database of a group. It fails for a group of another engine."""


def declare_replica_commands(word: str, open_database: OpenDatabase, own: Mapping[str, Function]) -> None:
    """Declare every verb of ``cluster replica``, with its parameters. ``own`` replaces the functions of some verbs."""
    for path, command in [*DECLARED.items()]:
        if path[0] == "replica":
            function = own.get(path[1]) or _for_engine(command.function, open_database)
            DECLARED[word, path[1]] = command._replace(path=(word, path[1]), function=function)


def _for_engine(function: Function, open_database: OpenDatabase) -> Function:
    @functools.wraps(function)
    def run(session: Session, group: str, **options: Any) -> Screen:
        return function(session, open_database(session, group).group, **options)

    return run


def declare_backup_commands(
    word: str, open_database: OpenDatabase, repository_options: Callable[[Function], Function]
) -> None:
    """Declare ``backup`` and ``backups``."""

    def require_backups(database: ReplicatedDatabase) -> None:
        present = database.properties()
        if not present.get("BackupStanza") and not present.get("BackupCommand"):
            remedy = f"Run 'cluster {word} setup-backups'."
            raise failure(f"{database.group} has no backups configured. {remedy}", "no-backups")

    @change(f"{word} backup")
    @argument("group", GROUP)
    @option("--type", Choice(*BACKUP_TYPES), "The type; by default incr.", "kind")
    def backup(session: Session, group: str, kind: str | None) -> Screen:
        """Take a backup now."""
        database = open_database(session, group)
        backup_node(database)  # A standby cluster must not be told to set up backups.
        require_backups(database)
        return take_backup(session, database, kind or "incr")

    @query(f"{word} backups", needs=api.resource.start_job)
    @argument("group", GROUP)
    @repository_options
    def backups(session: Session, group: str, **given: Any) -> Screen:
        """List the backups and the recovery window.

        With --repository, it lists that repository instead of the group's own.
        """
        database = open_database(session, group)
        changes = other_repository(database.group, as_arguments(given))
        if not changes:
            require_backups(database)
        return list_backups(session, database, changes)


def declare_unsupported(words: str, reason: str, remedy: str) -> None:
    """Declare a command that only other engines have. With any arguments, it fails and says why."""

    def refuse(session: Session) -> Screen:
        raise failure(f"'cluster {words}' is not supported: {reason}. {remedy}", "not-supported")

    refuse.__doc__ = f"Not supported: {reason}.\n\n{remedy}"
    query(words)(argument(IGNORED, Anything("word"), required=False, many=True)(refuse))


def declare_actions(word: str) -> None:
    """Declare the console's actions for backups and replication."""
    console_actions(
        "Backups",
        Action("Back up now", f"{word} backup"),
        Action("List backups", f"{word} backups", values={}),
        Action(
            "Set up backups",
            f"{word} setup-backups",
            ["repository", "secret-file", "unencrypted", "full", "incremental", "keep"],
            rare=True,
        ),
        Action(
            "Restore into a new group",
            f"{word} restore",
            ["time", "latest"],
            required=["into", "address", "port"],
            without=["undo", "label"],
            help="Restore a backup into a new group, and recover it to a point in time. This database is not changed.",
            rare=True,
        ),
        Action("List another repository", f"{word} backups", required=["repository"], rare=True),
        Action(
            "Restore in place",
            f"{word} restore",
            ["time", "latest"],
            without=["into", "address", "port", "folder", "undo", "label"],
            help="Return this database to a point in time. Its present data are kept, so that you can undo the "
            "restore.",
            destructive=True,
        ),
        Action(
            "Undo a restore",
            f"{word} restore",
            ["label", "node"],
            values={"undo": True},
            help="Return to the data that a restore has kept.",
            rare=True,
            destructive=True,
        ),
    )
    declare_replica_actions(word)
