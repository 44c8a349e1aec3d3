"""Dumps of a MariaDB database."""

from __future__ import annotations

import os
from typing import IO, Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.app_backup.logins import Login
from clussvc.plugin.app_backup.node.directories import OpenDirectory
from clussvc.plugin.app_backup.node.programs import Program

_WITHOUT_TRANSACTIONS: Final = """
select table_name from information_schema.tables join information_schema.engines using (engine)
where table_schema = database() and transactions <> 'YES' limit 1
"""
_DUMP_OPTIONS: Final = ("--single-transaction", "--no-tablespaces", "--routines", "--events", "--hex-blob")
_END: Final = b"\n-- Dump completed"
_END_BYTES: Final = 200


class MariaDBDumps:
    """The client runs in binary mode, in which a dump can neither run programs nor read files."""

    snapshot_mark = b"\nCREATE TABLE "

    def check(self, login: Login) -> None:
        """Raise ClusterError if a table has no transactions, so that the dump would see later changes."""
        if table := _sql(login, _WITHOUT_TRANSACTIONS).strip():
            problem = f"the table {table} of the database {login.database} has no transactions"
            raise ClusterError("not-supported", f"{problem}. Convert it to InnoDB")

    def dump(self, login: Login) -> Program:
        """Return mariadb-dump."""
        return _client(login, f"dump the database {login.database}", "mariadb-dump", *_DUMP_OPTIONS)

    def load(self, login: Login, dump: IO[bytes], *, is_same_role: bool) -> None:
        """Create the database anew with its collation, its comment and the account's privileges, and load the dump."""
        name = f"`{login.database.replace('`', '``')}`"
        definition = _sql(login, f"show create database {name}").partition("CREATE DATABASE")[2]
        _sql(login, f"set lock_wait_timeout = 60; create or replace database {definition}")
        os.lseek(dump.fileno(), 0, os.SEEK_SET)
        options = ("--batch", "--binary-mode", "--local-infile=0")
        _client(login, f"load the database {login.database}", "mariadb", *options).output(stdin=dump)

    def test(self, dump: IO[bytes], scratch: OpenDirectory, name: str) -> None:
        """Check that the dump has its last line."""
        size_bytes = os.fstat(dump.fileno()).st_size
        if _END not in os.pread(dump.fileno(), _END_BYTES, max(0, size_bytes - _END_BYTES)):
            raise ClusterError("restore-test-failed", "the dump of the database is incomplete. Take a new backup")


def _sql(login: Login, statements: str) -> str:
    options = ("--batch", "--binary-mode", "--raw", "--skip-column-names", f"--execute={statements}")
    return _client(login, f"query the database {login.database}", "mariadb", *options).output()


def _client(login: Login, purpose: str, name: str, *options: str) -> Program:
    server = ("--protocol=tcp", f"--host={login.host}", f"--port={login.port}", f"--user={login.role}")
    common = ("--no-defaults", *server, "--max-allowed-packet=1G", "--default-character-set=utf8mb4")
    return Program(
        argv=(name, *common, *options, login.database), variables={"MYSQL_PWD": login.password}, purpose=purpose
    )
