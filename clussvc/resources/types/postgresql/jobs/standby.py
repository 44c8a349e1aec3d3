"""Jobs for standby clusters: the check of a source, and the state that decides whether a promotion loses commits."""

from __future__ import annotations

import re
import time
from collections.abc import Mapping
from typing import Any, Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.replicas import WalPosition
from clussvc.plugin.sdk.finished_command import FinishedCommand
from clussvc.resources.types.postgresql.backup.repository import opened
from clussvc.resources.types.postgresql.config.sessions import tool_environment
from clussvc.resources.types.postgresql.jobs.job import Job, job
from clussvc.resources.types.postgresql.replica import PostgreSQLReplica
from clussvc.resources.types.postgresql.replication import standby_cluster
from clussvc.resources.types.postgresql.replication.upstream import conninfo_text
from clussvc.resources.types.postgresql.server import data_directory
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.resources.types.postgresql.server.logs.program_output import parsing
from clussvc.resources.types.postgresql.server.programs import STANDBY_CLUSTER, describe_absent
from clussvc.resources.types.postgresql.server.replay import Replay
from clussvc.resources.types.postgresql.server.timelines import describe, lsn_of, segment_suffix
from clussvc.system.guarded import GuardedPath

POLL_INTERVAL_S: Final = 0.05
LAST_RECORD_BYTES: Final = 200
"""More than a checkpoint record with a page header inside it."""
ARCHIVE_QUIET_S: Final = 5.0
"""Longer than two attempts to fetch the next segment."""
_STOPPED: Final = re.compile("Connection refused|is shutting down|in hot standby mode")
"""The answers of a host that show that it runs no primary."""
STATE: Final = """
select exists (select from pg_stat_wal_receiver where status = 'streaming'),
       date_trunc('second', pg_last_xact_replay_timestamp()), pg_size_bytes(current_setting('wal_segment_size'))
"""


@job(exclusive=False)
def check_source(context: Job, *, given: Mapping[str, Any]) -> list[str]:
    """Return why this node could not follow the source. ``given`` are the properties of the future replica."""
    values = {**context.values, **{name: tuple(v) if isinstance(v, list) else v for name, v in given.items()}}
    if problems := [*PostgreSQLReplica.check(values)] or [*PostgreSQLReplica.ready(values)]:
        return problems
    if problem := standby_cluster.conversion_problem(values):
        data = ReplicaLayout.of(values).data
        problems.append(f"{data} holds a database. Move it away, or choose another --folder")
    if values.get("Source"):
        problems += _connection_problems(context, values)
    if values.get("SourceStanza") and (problem := _repository_problem(context, values)):
        problems.append(problem)
    return problems


def _connection_problems(context: Job, values: Mapping[str, Any]) -> list[str]:
    done = _ask_source(context, values, "SHOW server_version_num")
    if done.status:
        remedy = "Check the address, the password, and the rule for replication in its pg_hba.conf"
        if standby_cluster.source_parameters(str(values["Source"])).get("sslmode") == "require":
            remedy += ". If it has no TLS, turn that on, or add sslmode=disable to --source"
        return [f"the source refuses a replication connection: {' '.join(done.output.split())}. {remedy}"]
    with parsing("psql", done.output):
        version = int(done.output.split()[-1]) // 10_000
    try:
        data_directory.find_programs(str(values["ProgramFolder"]), str(version))
    except ClusterError:
        return [f"the source runs PostgreSQL {version}, which this node lacks. Install the same major version"]
    if problem := _shared_tablespace(_ask_source(context, values, "IDENTIFY_SYSTEM").output.partition("|")[0]):
        return [problem]
    slot = standby_cluster.source_slot(values, context.node)
    if slot and _ask_source(context, values, f"READ_REPLICATION_SLOT {slot}").output.startswith("|"):
        return [f"the source has no physical replication slot {slot}. Create it there as a permanent slot"]
    return []


def _repository_problem(context: Job, values: Mapping[str, Any]) -> str:
    try:
        with opened(standby_cluster.repository_values(values), context.run) as repository:
            if not repository.catalog(missing_ok=True).backups:
                return f"{repository.name} has no usable backup. Check --stanza and the repository, or take a backup"
            return _shared_tablespace(repository.catalog().archives[-1].system)
    except ClusterError as error:
        return error.message


def _shared_tablespace(system: str) -> str:
    for data in data_directory.running_with(int(system)) if system.isdecimal() else ():
        for link in filter(GuardedPath.is_symlink, data.glob("pg_tblspc/*")):
            problem = f"the source runs on this machine, and both would use the tablespace {link.readlink()}"
            return f"{problem}. Use other machines, or 'cluster postgresql adopt'"
    return ""


def _ask_source(context: Job, values: Mapping[str, Any], query: str, **more: str) -> FinishedCommand:
    parameters = {**standby_cluster.source_parameters(str(values["Source"])), "replication": "true", **more}
    argv = [data_directory.find_programs(str(values["ProgramFolder"])) / "psql", "-XAtqw", "-c", query]
    password = {"PGPASSWORD": str(values.get("SourcePassword") or "")}
    return context.run([*map(str, argv), "-d", conninfo_text(parameters)], environment=tool_environment("") | password)


@job(exclusive=False)
def inspect(context: Job, *, wait_s: float = 0.0) -> dict[str, Any]:
    """Report the end of the WAL, and whether the source has stopped there. Wait up to ``wait_s`` for it to stop."""
    replay, deadline_s = Replay(context.layout), time.monotonic() + wait_s
    with context.layout.connect() as session:
        while session.query(STATE)[0][0] == "t" and time.monotonic() < deadline_s:
            time.sleep(POLL_INTERVAL_S)
        quiet_s, end, moved_s = (0.0 if context.values.get("Source") else ARCHIVE_QUIET_S), None, time.monotonic()
        while True:
            replay.poll(session)
            ((streaming, last_commit, segment_bytes),) = session.query(STATE)
            if replay.lineage.end != end:
                end, moved_s = replay.lineage.end, time.monotonic()
            if streaming == "t" or (replay.ended and time.monotonic() - moved_s >= quiet_s):
                break
            context.progress(f"replaying the remaining WAL, now at {describe(replay.lineage.end)}")
            time.sleep(POLL_INTERVAL_S)
    end = replay.lineage.end
    running, unreachable = streaming == "t", False
    if context.values.get("Source") and not running:
        done = _ask_source(context, context.values, "IDENTIFY_SYSTEM", target_session_attrs="primary")
        doubts = [line for line in done.output.splitlines() if not line[:1].isspace() and not _STOPPED.search(line)]
        running = not done.status or any("FATAL" in line or "password" in line for line in doubts)
        unreachable = bool(doubts) and not running
    lack = describe_absent(context.programs, STANDBY_CLUSTER)
    return {
        "node": context.node,
        "position": [end.timeline, end.offset],
        "end": describe(end),
        "last_commit": last_commit,
        "streaming": streaming == "t",
        "source_running": running,
        "source_unreachable": unreachable,
        "silent_s": _age_s(context, end, int(segment_bytes)),
        "complete": not running and not lack and _ends_with_shutdown(context, end, int(segment_bytes)),
        "unverifiable": lack,
    }


def _age_s(context: Job, end: WalPosition, segment_bytes: int) -> int:
    """Return how long ago the last WAL arrived."""
    segments = (context.layout.data / "pg_wal").glob(f"*{segment_suffix(end.offset - 1, segment_bytes)}")
    return int(time.time() - max((each.stat().st_mtime for each in segments), default=0))


def _ends_with_shutdown(context: Job, end: WalPosition, segment_bytes: int) -> bool:
    """Return whether the last record is a shutdown checkpoint, which proves that nothing was written after it."""
    wal: GuardedPath = context.layout.data / "pg_wal"
    # With archiving, that record begins a new segment.
    for start in (end.offset - min(LAST_RECORD_BYTES, end.offset % segment_bytes), end.offset - LAST_RECORD_BYTES):
        first, last = lsn_of(start), lsn_of(end.offset)
        done = context.run([context.programs / "pg_waldump", "-p", wal, f"-t{end.timeline}", "-s", first, "-e", last])
        if records := [line for line in done.output.splitlines() if line.startswith("rmgr:")]:
            return "desc: CHECKPOINT_SHUTDOWN" in records[-1]
    return False
