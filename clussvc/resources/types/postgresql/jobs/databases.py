"""Jobs on the primary that create an application's database, and that admit an administrator's client."""

from __future__ import annotations

from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.databases import NOT_PRIMARY, Provided, mark_of, not_ours
from clussvc.resources.types.postgresql.jobs.job import Job, job
from clussvc.resources.types.postgresql.server.connection import SqlSession, literal

LIMIT_S: Final = 60
ADMIN_ROLE: Final = "clussvc_admin"
LOGIN_VALID_S: Final = 60
_EXPIRY: Final = f"select to_char(now() + interval '{LOGIN_VALID_S} s', 'YYYY-MM-DD HH24:MI:SS TZH:TZM')"
_LOCK: Final = "select pg_advisory_lock(hashtext('clussvc databases'))"
"""Serialises these jobs until their sessions end."""


@job(limit_s=LIMIT_S)
def provide(context: Job, group: str, database: str, role: str, password: str) -> Provided:
    """Create the role and the database, or set the password of a role that the cluster has created for the group."""
    mark = mark_of(group, role)
    with _primary_session(context) as session:
        marks = session.query(
            f"select shobj_description(oid, 'pg_authid') from pg_roles where rolname = {literal(role)}"  # noqa: S608
        )
        owners = session.query(
            f"select pg_get_userbyid(datdba) from pg_database where datname = {literal(database)}"  # noqa: S608
        )
        if marks and marks != [(mark,)]:
            raise not_ours("role", role)
        if owners and owners != [(role,)]:
            raise not_ours("database", database)
        verifier = literal(session.scram_verifier(role, password))
        if marks:
            session.query(f"alter role {_quoted(role)} password {verifier}")
        else:  # One query is one transaction, so the role never lacks its mark.
            creation = f"create role {_quoted(role)} login password {verifier}"
            session.query(f"{creation}; comment on role {_quoted(role)} is {literal(mark)}")
        if owners:
            return Provided.PASSWORD_SET
        session.query(f"create database {_quoted(database)} owner {_quoted(role)}")
        session.query(f"revoke all on database {_quoted(database)} from public")
    return Provided.CREATED


@job(limit_s=LIMIT_S)
def open_login(context: Job, password: str) -> dict[str, object]:
    """Give the administrators' role a password that soon expires. Its sessions act as the server's own user."""
    with _primary_session(context) as session:
        if not session.query(f"select 1 from pg_roles where rolname = '{ADMIN_ROLE}'"):  # noqa: S608
            session.query(f"create role {ADMIN_ROLE}")
        ((expiry,),) = session.query(_EXPIRY)
        verifier = literal(session.scram_verifier(ADMIN_ROLE, password))
        session.query(
            f"alter role {ADMIN_ROLE} superuser login password {verifier} valid until {literal(expiry)};"
            f" alter role {ADMIN_ROLE} set role = {literal(context.user)}"
        )
    return {"user": ADMIN_ROLE, "port": context.layout.port}


def _primary_session(context: Job) -> SqlSession:
    session = context.layout.connect(LIMIT_S)
    if session.query("select pg_is_in_recovery()") != [("f",)]:
        session.close()
        raise ClusterError(NOT_PRIMARY, "the server is no longer the primary")
    session.query(_LOCK)
    return session


def _quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'
