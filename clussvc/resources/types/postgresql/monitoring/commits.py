"""Reports what keeps the clients of a primary from committing. The cluster's own sessions would not notice."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from clussvc.model.resources.data.data_warnings import CANNOT_COMMIT
from clussvc.plugin.data_warnings import list_names
from clussvc.plugin.types.base import update_warning
from clussvc.resources.types.postgresql.facts import TableLocked
from clussvc.resources.types.postgresql.monitoring.figures import FigureWorker
from clussvc.resources.types.postgresql.server.connection import SqlSession
from clussvc.resources.types.postgresql.server.worker import Worker

LOCK_WAIT_S: Final = 10
READ_ONLY: Final = "default_transaction_read_only"
DATABASES_QUERY: Final = f"""
with given as (
    select setdatabase, split_part(entry, '=', 2)::bool as is_on from pg_db_role_setting, unnest(setconfig) as entry
    where setrole = 0 and split_part(entry, '=', 1) = '{READ_ONLY}'),
  sources as (
    select 1 as rank, setdatabase, is_on, 'ALTER DATABASE ' || quote_ident(datname) as source
    from given join pg_database on oid = setdatabase
    union all select 2, 0, is_on, 'ALTER ROLE ALL' from given where setdatabase = 0
    union all select 3, 0, setting::bool,
      case when sourcefile like '%.auto.conf' then 'ALTER SYSTEM' else 'Settings or postgresql.conf' end
    from pg_file_settings where lower(name) = '{READ_ONLY}' and applied)
select datname,
  (select case when is_on then source end from sources where setdatabase in (0, pg_database.oid) order by rank limit 1)
from pg_database where datallowconn and not datistemplate
"""  # noqa: S608
"""Query for each database, with what makes it read-only for an ordinary role."""
BLOCKERS: Final = """
with waiting as materialized (
    select pid from pg_stat_activity where wait_event = 'relation' and query_start < now() - interval '{wait_s} s')
select distinct holder.pid, holder.usename, holder.state
from waiting cross join unnest(pg_blocking_pids(waiting.pid)) as blocker
  left join pg_stat_activity as holder on holder.pid = blocker
where waiting.pid in (select pid from pg_locks where not granted and mode = 'RowExclusiveLock') order by 1 limit 1
"""
"""Query for a session that keeps writers out of a whole table. The row of a prepared transaction is empty."""
WRAPAROUND: Final = "select datname from pg_database where age(datfrozenxid) >= 2147483647 - 3000000"


def commit_obstacles(session: SqlSession, lock_wait_s: float = LOCK_WAIT_S) -> Iterator[str]:
    """Yield each obstacle with its remedy. A read-only database beside writable ones is taken to be intended."""
    sources = {row[0]: row[1] for row in session.query(DATABASES_QUERY)}
    if len(sources) > 1:
        sources.pop("postgres", None)
    if sources and all(sources.values()):
        yield f"{READ_ONLY} was switched on by {list_names(set(sources.values()))}. Reset it there"
    for pid, user, state in session.query(BLOCKERS.format(wait_s=lock_wait_s)):
        yield TableLocked(wait_ms=round(1000 * lock_wait_s), pid=int(pid or 0), user=user or "", state=state or "")
    for (database,) in session.query(WRAPAROUND):
        yield f"the transaction ids are used up. End old transactions, and run VACUUM in the database {database}"


class CommitWorker(Worker):
    """Polls the primary in the session of the figure worker."""

    interval_s = 3.0

    def poll(self) -> None:
        """Raise or clear the warning, and report whether clients are served."""
        session = self.server.worker(FigureWorker).session
        if self.server.is_primary and session is None:
            return
        obstacle = next(commit_obstacles(session), "") if self.server.is_primary and session else ""
        update_warning(self.server.resource, CANNOT_COMMIT, obstacle)
        lock = TableLocked.within(obstacle)
        if lock is None:
            self.server.resource.report_serving(CANNOT_COMMIT, obstacle)
            return
        at_most_ms = lock.wait_ms + round(1000 * self.interval_s)
        self.server.resource.report_serving(CANNOT_COMMIT, obstacle, at_least_ms=lock.wait_ms, at_most_ms=at_most_ms)
