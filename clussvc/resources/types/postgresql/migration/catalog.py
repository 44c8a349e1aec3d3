"""Reads from the system catalogs what a database needs on a node: extensions, libraries and locales.

A stopped database is never started for this. Its catalogs are copied, and the copy is queried in single-user mode.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

from clussvc.model.errors import ClusterError
from clussvc.resources.types.postgresql.config.sessions import OVERRIDES, no_timeouts, session_options
from clussvc.resources.types.postgresql.jobs.job import Job
from clussvc.resources.types.postgresql.migration.tools import output_of, scratch_directory
from clussvc.resources.types.postgresql.server.connection import literal
from clussvc.resources.types.postgresql.server.data_directory import failure_reason, version_of
from clussvc.resources.types.postgresql.server.logs.program_output import parsing
from clussvc.system.files import replace_file
from clussvc.system.guarded import GuardedPath

FIRST_USER_OID: Final = 16384
LARGE_OBJECT_FILES: Final = (2613, 2683)
SESSION: Final = session_options("")
SINGLE_USER: Final = no_timeouts("") | {name: OVERRIDES[name] for name in ("search_path", "client_min_messages")}
_OF_SERVER: Final = """
select array(select datname from pg_database where datallowconn and datconnlimit <> -2) as databases,
       array(select rolname from pg_roles where rolsuper and rolcanlogin) as superusers,
       array(select subname from pg_subscription) as subscriptions,
       (select rolname from pg_roles where oid = 10) as install_user,
       (select array[pg_encoding_to_char(encoding)::text, datcollate::text, datctype::text]
        from pg_database where datname = 'template0') as template
"""
_OF_DATABASE: Final = """
select array(select extname from pg_extension) as extensions,
       array(select distinct probin from pg_proc p where prolang = 13 and oid >= 16384 and not exists (
             select from pg_depend where classid = p.tableoid and objid = p.oid and deptype = 'e')) as libraries,
       array(select unnest(array[datcollate::text, datctype::text]) from pg_database where datname = current_database()
             union select collcollate::text from pg_collation c where collprovider = 'c' and exists (
             select from pg_depend where refclassid = c.tableoid and refobjid = c.oid)) as locales,
       array(select distinct split_part(unnest(attoptions), '=', 1) from pg_attribute
             where attrelid >= 16384 and not attisdropped) as column_options,
       array(select oid::regclass::text from pg_class
             where relpersistence = 'u' and relkind = 'r' limit 1000) as unlogged
"""
_COPIED: Final = ("global", "base", "pg_xact", "pg_multixact", "pg_subtrans")
_EMPTY: Final = (
    *("pg_wal/archive_status", "pg_wal/summaries", "pg_logical/snapshots", "pg_logical/mappings", "pg_commit_ts"),
    *("pg_dynshmem", "pg_notify", "pg_replslot", "pg_serial", "pg_snapshots", "pg_stat", "pg_stat_tmp"),
    *("pg_tblspc", "pg_twophase"),
)


def of_running(context: Job, programs: Path, socket: str, port: int) -> dict[str, Any]:
    """Query a running server through its socket directory."""

    def query(database: str, text: str) -> str:
        environment = {"PGDATABASE": database, "PGOPTIONS": SESSION, "PGCONNECT_TIMEOUT": "10"}
        argv = ("-h", socket, "-p", str(port), "-XwAtc", text)
        output = output_of(context, programs / "psql", *argv, environment=environment)
        with parsing("psql", output):
            return output.splitlines()[-1]

    return _collect(query)


def of_stopped(context: Job, programs: Path, data: GuardedPath) -> dict[str, Any]:
    """Query a database that was shut down cleanly, without changing it."""
    with scratch_directory(context) as scratch:
        copy, script, result = scratch / "data", scratch / "query", scratch / "result"
        _copy_catalogs(context, data, copy)
        output_of(context, programs / "pg_resetwal", "--force", copy)
        server = [str(programs / "postgres"), "--single", "-F", "-D", str(copy), "--exit_on_error=on"]
        server += [f"--{name}={value}" for name, value in SINGLE_USER.items()]

        def query(database: str, text: str) -> str:
            replace_file(script, f"copy ({text}) to {literal(str(result))}\n".encode())
            while (done := context.run(["sh", "-c", 'exec "$@" < "$0"', script, *server, "--", database])).status:
                # VACUUM FULL and REINDEX give a catalog a file name like that of a user's table.
                found = re.search(r'could not open file "([\w/]+)"', done.output)
                if found is None or (copy / found[1]).exists() or not (data / found[1]).exists():
                    raise ClusterError("failed", failure_reason(done.output))
                _copy(context, data, copy, [data / found[1], *data.glob(f"{found[1]}.*")])
            return result.read_text()

        return _collect(query)


def _collect(query: Callable[[str, str], str]) -> dict[str, Any]:
    """Return the facts of the server. Those of databases map each name to the first database that has it."""

    def row(database: str, text: str) -> dict[str, Any]:
        encoded = "encode(convert_to(to_json(facts)::text, 'UTF8'), 'hex')"
        answer = query(database, f"select {encoded} from ({' '.join(text.split())}) facts")  # noqa: S608
        with parsing("PostgreSQL", answer):
            return dict(json.loads(bytes.fromhex(answer)))

    facts = row("postgres", _OF_SERVER)
    for database in facts.pop("databases"):
        for kind, names in row(database, _OF_DATABASE).items():
            facts[kind] = dict.fromkeys(names, database) | facts.get(kind, {})
    return facts


def _copy_catalogs(context: Job, data: GuardedPath, copy: GuardedPath) -> None:
    def is_needed(path: GuardedPath) -> bool:
        if path.relative_to(data).parts[0] not in ("base", "pg_tblspc"):
            return True
        if number := re.match(r"\d+", path.name):
            return int(number[0]) < FIRST_USER_OID and int(number[0]) not in LARGE_OBJECT_FILES
        return path.name in ("PG_VERSION", "pg_filenode.map")

    roots = [*(data / name for name in _COPIED), *data.glob(f"pg_tblspc/*/PG_{version_of(data)}_*")]
    files = [path for root in roots for path in root.rglob("*") if is_needed(path) and path.is_file()]
    output_of(context, "mkdir", "-p", "-m", "700", copy, *(copy / name for name in _EMPTY))
    if sum(path.stat().st_size for path in files) > copy.free_bytes() // 2:
        raise ClusterError("disk-full", f"{copy.parents[1]} has no room for a copy of them")
    _copy(context, data, copy, [data / "PG_VERSION", *files])
    replace_file(copy / "postgresql.conf", b"shared_buffers = 8MB\njit = off\n")


def _copy(context: Job, data: GuardedPath, copy: GuardedPath, files: list[GuardedPath]) -> None:
    names = [path.relative_to(data) for path in files]
    for start in range(0, len(names), 1000):
        done = context.run(["cp", "--parents", "-t", copy, *names[start : start + 1000]], directory=data)
        if done.status:
            raise ClusterError("failed", failure_reason(done.output))
