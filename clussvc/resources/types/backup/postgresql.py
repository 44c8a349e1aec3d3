"""Dumps of a PostgreSQL database.

They have pg_dump's archive format, which pg_restore sends straight to the server. psql would also run the shell
commands that a text can hold.
"""

from __future__ import annotations

import contextlib
import os
import pwd
import re
import signal
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import IO, Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.app_backup.logins import Login
from clussvc.plugin.app_backup.node.directories import OpenDirectory
from clussvc.plugin.app_backup.node.programs import Program
from clussvc.resources.types.postgresql.server.data_directory import find_programs
from clussvc.resources.types.postgresql.server.installation import postgresql_directories
from clussvc.system import cancellation
from clussvc.system.host.distribution import detect

LOCK_LIMIT_S: Final = 60
START_LIMIT_S: Final = 120
_FOREIGN_TABLES: Final = """
select current_setting('server_version_num')::int / 10000, min(c.oid::regclass::text)
from pg_class c join pg_namespace n on n.oid = c.relnamespace
where n.nspname !~ '^pg_' and n.nspname <> 'information_schema' and c.relowner <> current_user::regrole
and c.relkind in ('r', 'p', 'v', 'm', 'S', 'f')
and not exists (select from pg_depend d where d.classid = 'pg_class'::regclass and d.objid = c.oid and d.deptype = 'e')
"""
"""The server's major version, and a table that the role could not drop and create again."""
_EMPTY: Final = f"set lock_timeout = '{LOCK_LIMIT_S}s'; drop owned by current_user; create schema if not exists public"
_OF_ADMINISTRATOR: Final = re.compile(r"\d+; \d+ \d+ (COMMENT - (EXTENSION|SCHEMA public)|SCHEMA - public) ")
"""Entries of a dump that only another role than the application's may be allowed to restore."""
_EXTENSION: Final = re.compile(r"^\d+; \d+ \d+ EXTENSION - ([\w-]+)", re.MULTILINE)
_SERVER_VERSION: Final = re.compile(r"^;\s+Dumped from database version: (\d+)", re.MULTILINE)
_TEST_ROLE: Final = "restore_test"


class PostgreSQLDumps:
    """Uses the programs of the server's own version, since a newer pg_dump writes what an older server rejects."""

    snapshot_mark = b"PGDMP"
    """The start of an archive. pg_dump writes it only after it has read the schema and locked the tables."""

    def check(self, login: Login) -> None:
        """Raise ClusterError unless the role owns all tables."""
        _, foreign = _inspect(login)
        if foreign:
            problem = f"{foreign} in the database {login.database} does not belong to the role {login.role}"
            raise ClusterError("not-supported", f"{problem}, which could not restore it. Change its owner")

    def dump(self, login: Login) -> Program:
        """Return pg_dump. It does not compress, because restic could not find the repetitions then."""
        version, _ = _inspect(login)
        options = ("--format=custom", "--compress=0", "--no-password", f"--lock-wait-timeout={LOCK_LIMIT_S}s")
        return _client(login, version, f"dump the database {login.database}", "pg_dump", *options)

    def load(self, login: Login, dump: IO[bytes], *, is_same_role: bool) -> None:
        """Drop all that the role owns in the database, and load the dump in one transaction."""
        version, _ = _inspect(login)
        contents = _contents(dump)
        _sql(login, _EMPTY)
        _restore(login, version, dump, contents, *(() if is_same_role else ("--no-privileges",)))

    def test(self, dump: IO[bytes], scratch: OpenDirectory, name: str) -> None:
        """Load the dump into a new server without a TCP port, under a role without privileges."""
        contents = _contents(dump)
        dumped = _SERVER_VERSION.search(contents)
        version = dumped[1] if dumped and dumped[1] in postgresql_directories(detect()) else ""
        with _scratch_server(scratch, name, version) as superuser:
            _sql(superuser, f"create role {_TEST_ROLE} login")
            _sql(superuser, f"alter database {superuser.database} owner to {_TEST_ROLE}")
            # Those that the application has put into a schema of its own come with the dump.
            for extension in _extensions_in_public(dump, contents):
                _sql(superuser, f'create extension if not exists "{extension}" cascade')
            _restore(replace(superuser, role=_TEST_ROLE), version, dump, contents, "--no-privileges")


def _inspect(login: Login) -> tuple[str, str]:
    version, _, foreign = _sql(login, _FOREIGN_TABLES).strip().partition("|")
    return version, foreign


def _sql(login: Login, statements: str) -> str:
    options = ("--no-psqlrc", "--no-password", "--no-align", "--tuples-only", f"--command={statements}")
    return _client(login, "", f"query the database {login.database}", "psql", *options).output()


def _contents(dump: IO[bytes]) -> str:
    _rewind(dump)
    argv = (str(find_programs("") / "pg_restore"), "--list")
    return Program(argv=argv, variables={}, purpose="read the dump").output(stdin=dump)


def _extensions_in_public(dump: IO[bytes], contents: str) -> list[str]:
    entries = [line for line in contents.splitlines() if _EXTENSION.match(line)]
    if not entries:
        return []
    _rewind(dump)
    with _entry_list(entries) as option:
        argv = (str(find_programs("") / "pg_restore"), option, "--file=-")
        statements = Program(argv=argv, variables={}, purpose="read the dump").output(stdin=dump)
    return re.findall(r'^CREATE EXTENSION IF NOT EXISTS "?([\w-]+)"? WITH SCHEMA public;$', statements, re.MULTILINE)


def _restore(login: Login, version: str, dump: IO[bytes], contents: str, *more: str) -> None:
    _rewind(dump)
    with _entry_list([line for line in contents.splitlines() if not _OF_ADMINISTRATOR.match(line)]) as entries:
        options = ("--single-transaction", "--no-owner", "--no-tablespaces", "--no-password", "--dbname=", entries)
        _client(login, version, f"load the database {login.database}", "pg_restore", *options, *more).output(stdin=dump)


@contextlib.contextmanager
def _entry_list(lines: list[str]) -> Iterator[str]:
    """Provide the option that limits pg_restore to these entries."""
    with tempfile.NamedTemporaryFile("w") as listing:
        listing.write("".join(f"{line}\n" for line in lines))
        listing.flush()
        yield f"--use-list={listing.name}"


def _rewind(dump: IO[bytes]) -> None:
    os.lseek(dump.fileno(), 0, os.SEEK_SET)  # Other programs have moved the position, unknown to the file's buffer.


def _client(login: Login, version: str, purpose: str, name: str, *options: str) -> Program:
    variables = {
        "PGHOST": login.host,
        "PGPORT": str(login.port),
        "PGDATABASE": login.database,
        "PGUSER": login.role,
        "PGPASSWORD": login.password,
        "PGCONNECT_TIMEOUT": "30",
        "PGTARGETSESSIONATTRS": "read-write",
        "PGAPPNAME": "clussvc backup",
    }
    return Program(argv=(str(find_programs("", version) / name), *options), variables=variables, purpose=purpose)


@contextlib.contextmanager
def _scratch_server(scratch: OpenDirectory, name: str, version: str) -> Iterator[Login]:
    """Provide the superuser's login. Only root and the server's user can reach the socket."""
    account = pwd.getpwnam("postgres") if os.geteuid() == 0 else pwd.getpwuid(os.geteuid())
    user, group = (account.pw_uid, account.pw_gid) if os.geteuid() == 0 else (None, None)
    programs = find_programs("", version)
    with scratch.private(name) as own:
        os.fchown(own.descriptor, account.pw_uid, account.pw_gid)
        directory = os.readlink(f"/proc/self/fd/{own.descriptor}")

        def program(purpose: str, executable: str, *options: str) -> Program:
            argv = (str(programs / executable), "-D", f"{directory}/data", *options)
            return Program(argv=argv, variables={}, purpose=purpose, user=user, group=group)

        creation = ("--no-sync", "--auth=trust", "--username=postgres", "--encoding=UTF8", "--locale=C")
        program("create a scratch database", "initdb", *creation).output()
        server = program("run", "postgres", "-k", directory, "-p", "5432", "-c", "listen_addresses=", "-F")
        login = Login(
            engine="postgresql", database="postgres", role="postgres", password="", host=own.pinned, port=5432
        )
        with server.running(accepted=(0, -signal.SIGQUIT)) as process:
            try:
                _await_server(login, lambda: process.poll() is None)
                yield login
            finally:
                process.send_signal(signal.SIGQUIT)
                process.wait()


def _await_server(login: Login, runs: Callable[[], bool]) -> None:
    deadline_s = time.monotonic() + START_LIMIT_S
    while True:
        try:
            _sql(login, "select 1")
            return
        except ClusterError:
            if not runs() or time.monotonic() >= deadline_s:
                raise
        cancellation.sleep(0.1)
