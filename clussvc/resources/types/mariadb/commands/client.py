"""``cluster mariadb client``: a session with the primary, from any node."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Sequence

from clussvc.plugin.commands import Failed, Screen, Session, argument, change, kinds, option
from clussvc.resources.types.mariadb.operations.database import Database


@change("mariadb client", local=True)
@argument("group", kinds.GROUP)
@argument("arguments", kinds.Anything("word"), required=False, many=True)
@option("--database", kinds.Word("name"), "Use this database.")
def client(session: Session, group: str, arguments: Sequence[str], database: str | None) -> Screen:
    """Run the client mariadb on the primary, with all privileges.

    Put -- before further arguments of mariadb. The session gets a new password, and its account is locked afterwards.
    """
    from clussvc.plugin.databases import admin_login, run_client

    session.require_terminal()
    server = Database(session.cluster, group)
    login = admin_login(server)
    # An option file could replace the password, or the server.
    argv = ["mariadb", "--no-defaults", "--protocol=tcp", f"--host={login.host}", f"--port={login.port}"]
    argv += [f"--user={login.user}", *([f"--database={database}"] if database else []), *arguments]
    try:
        return run_client(argv, {**os.environ, "MYSQL_PWD": login.password})
    finally:
        with contextlib.suppress(Failed):  # Nobody else knows the password, so the account is safe unlocked too.
            server.refresh()
            server.job(server.primary_node, "databases.close_login", password=login.password)
