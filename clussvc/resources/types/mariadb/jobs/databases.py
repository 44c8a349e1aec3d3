"""Jobs on the primary that create an application's database, and that admit an administrator's client.

A demotion disconnects every session but those of ``clussvc`` and ``clussvc_*``. The accounts here are named with a
hyphen, so that they are disconnected too, and cannot write to a server that has become a replica.
"""

from __future__ import annotations

import contextlib
import hashlib
from collections.abc import Iterator
from typing import Final

from clussvc.plugin.databases import NOT_PRIMARY, Provided, mark_of, not_ours
from clussvc.plugin.jobs import ClusterError, Job, job
from clussvc.resources.types.mariadb.server.layout import Layout
from clussvc.resources.types.mariadb.server.session import ADMIN, Session, quoted_name

LIMIT_S: Final = 60
WRITER: Final = "clussvc-writer"
"""The local account for statements that must be replicated."""
CLIENT: Final = "clussvc-admin"
_ACCOUNTS: Final = "SELECT host, authentication_string AS hash FROM mysql.user WHERE user = %s"
_COMMENT: Final = "SELECT schema_comment FROM information_schema.schemata WHERE schema_name = %s"


@job(limit_s=LIMIT_S)
def provide(job: Job, group: str, database: str, role: str, password: str) -> Provided:
    """Create the database and the account, or set the password of one that the cluster has created for the group.

    An account has no comment, so that of the database vouches for both, and the database is created first.
    """
    mark = mark_of(group, role)
    with _primary_session(job) as session:
        comment = session.value(_COMMENT, database)
        has_account = bool(session.query(_ACCOUNTS, role))
        if comment != mark and has_account:
            raise not_ours("role", role)
        if comment not in (None, mark):
            raise not_ours("database", database)
        name = quoted_name(database).replace("%", "%%")
        if comment is None:
            session.query(f"CREATE DATABASE {name} CHARACTER SET utf8mb4 COMMENT %s", mark)
        pattern = name.replace("_", "\\_")  # Otherwise it would match any character.
        session.query(f"GRANT ALL ON {pattern}.* TO %s@'%%' IDENTIFIED BY PASSWORD %s", role, _hash(password))
    return Provided.PASSWORD_SET if has_account else Provided.CREATED


@job(limit_s=LIMIT_S)
def open_login(job: Job, password: str) -> dict[str, object]:
    """Give the administrators' account a new password. It is never dropped, because it may define views."""
    with _primary_session(job) as session:
        grant = "GRANT ALL ON *.* TO %s@'%%' IDENTIFIED BY PASSWORD %s WITH GRANT OPTION"
        session.query(grant, CLIENT, _hash(password))
        session.query("ALTER USER %s@'%%' ACCOUNT UNLOCK", CLIENT)
    return {"user": CLIENT, "port": Layout.of(job.values).port}


@job(limit_s=LIMIT_S)
def close_login(job: Job, password: str) -> None:
    """Lock the administrators' account, unless a later client has opened it."""
    with _primary_session(job) as session:
        if session.row(_ACCOUNTS, CLIENT).get("hash") == _hash(password):
            session.query("ALTER USER %s@'%%' ACCOUNT LOCK", CLIENT)


@contextlib.contextmanager
def _primary_session(job: Job) -> Iterator[Session]:
    """Yield a session whose statements are replicated. These jobs run one at a time."""
    layout = Layout.of(job.values)
    control = Session(layout.socket, lambda: layout.password(ADMIN), owner=layout.user)
    writer = Session(layout.socket, lambda: layout.password(WRITER), WRITER, owner=layout.user)
    writer.initial_statements = ("SET SESSION sql_log_bin = 1, autocommit = 1, sql_mode = '', max_statement_time = 0",)
    with contextlib.closing(control), contextlib.closing(writer):
        if not control.value("SELECT GET_LOCK('clussvc databases', 10)"):
            raise ClusterError("no-answer", "another job is changing the accounts. Repeat the command")
        grant = "GRANT ALL ON *.* TO %s@localhost IDENTIFIED BY %s WITH GRANT OPTION"
        control.query(grant, WRITER, layout.password(WRITER))
        if writer.value("SELECT @@global.read_only OR @@global.tx_read_only"):
            raise ClusterError(NOT_PRIMARY, "the server is no longer the primary")
        yield writer


def _hash(password: str) -> str:
    """Return the hash of mysql_native_password, so that the binary log does not get the password."""
    return "*" + hashlib.sha1(hashlib.sha1(password.encode()).digest()).hexdigest().upper()  # noqa: S324
