"""``cluster postgresql client``: a session with the primary, from any node."""

from __future__ import annotations

import os
from collections.abc import Sequence

from clussvc.plugin.commands.declaration import argument, change, option
from clussvc.plugin.commands.kinds import GROUP, Anything, Word
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session
from clussvc.resources.types.postgresql.commands.database import Database


@change("postgresql client", local=True)
@argument("group", GROUP)
@argument("arguments", Anything("word"), required=False, many=True)
@option("--database", Word("name"), "Connect to this database; by default postgres.")
def client(session: Session, group: str, arguments: Sequence[str], database: str | None) -> Screen:
    """Run psql on the primary as a superuser.

    Put -- before further arguments of psql. The session gets a new password, which expires after a minute.
    """
    from clussvc.plugin.databases import admin_login, run_client

    session.require_terminal()
    login = admin_login(Database(session, group))
    environment = {name: value for name, value in os.environ.items() if name not in ("PGHOSTADDR", "PGSERVICE")}
    environment |= {
        "PGHOST": login.host,
        "PGPORT": str(login.port),
        "PGUSER": login.user,
        "PGPASSWORD": login.password,
        "PGDATABASE": database or "postgres",
    }
    return run_client(["psql", *arguments], environment)
