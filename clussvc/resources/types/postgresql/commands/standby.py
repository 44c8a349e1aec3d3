"""``cluster postgresql follow`` and ``promote``: standby clusters."""

from __future__ import annotations

from typing import Any

from clussvc.plugin.commands.declaration import argument, change, flag, option
from clussvc.plugin.commands.kinds import FILE, GROUP, SETTING, TEXT, Number, Word
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.secret_values import read_secret
from clussvc.plugin.commands.session import Session
from clussvc.plugin.replica_admin.commands import procedure
from clussvc.resources.types.postgresql import requests
from clussvc.resources.types.postgresql.commands.creation import creation_changes
from clussvc.resources.types.postgresql.commands.database import Database


@change("postgresql follow")
@argument("group", GROUP)
@option("--address", Word("address/prefix"), "The floating address of the new database.", required=True)
@option("--source", TEXT, "The external primary: 'host=HOST,HOST port=PORT user=USER'.")
@option("--password-file", FILE, "A file with the password of that user, or - for standard input.")
@option("--slot", Word("name"), "Use the slot NAME_node on the source for each node.")
@option("--stanza", Word("name"), "Read this pgBackRest stanza of the source.")
@option("--repository", Word("path"), "The path of the source's pgBackRest repository.")
@option("--option", SETTING, "A pgBackRest option for that repository. Can be repeated.", "options", many=True)
@option("--secret-file", Word("name=file"), "A secret pgBackRest option. Can be repeated.", "secrets", many=True)
@option("--folder", Word("path"), "The directory on every node; by default /var/lib/postgresql/GROUP.", "directory")
@option("--port", Number("port", 1, 65_535), "The TCP port of the new database.")
@option("--programs", Word("path"), "The directory of the PostgreSQL programs, if they are not the distribution's.")
def follow(session: Session, group: str, address: str, directory: str | None, port: int | None, **given: Any) -> Screen:
    """Create a standby cluster that follows an external primary or its archive.

    It serves read-only clients until 'cluster postgresql promote'.
    """
    password_file = given.pop("password_file")
    secret_files = (entry.partition("=") for entry in given["secrets"])
    given["password"] = password_file and read_secret("SourcePassword", password_file)
    given["secrets"] = [f"{name}={read_secret(name, file)}" for name, _, file in secret_files]
    given["options"] = [f"{setting.name}={setting.text}" for setting in given["options"]]
    creation = creation_changes(group, address=address, folder=directory or "", port=str(port or ""))
    screen = procedure.perform(session, requests.follow(group, creation, **procedure.given_only(**given)))
    if session.whatif:
        return screen
    database = Database(session, group)
    if database.await_online(database.replica_group) and database.await_online(group):
        return procedure.with_text(screen, f"{group} is a standby cluster, and serves read-only clients.")
    return screen


@change("postgresql promote")
@argument("group", GROUP)
@flag("--when-source-stops", "Wait until the source has been shut down, and promote at once.", "waits")
def promote(session: Session, group: str, waits: bool) -> Screen:
    """Make a standby cluster an independent database that accepts writes.

    This needs --force unless --when-source-stops sees the source shut down cleanly, and all of its WAL arrives.
    """
    return procedure.perform(session, requests.promote(group, waits, session.force))
