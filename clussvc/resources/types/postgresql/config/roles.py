"""Keeps the cluster's database roles usable, and reports the settings that void durability.

Roles and grants are replicated, so a failover cannot cure a lockout, and a standby cannot repair one. The primary
therefore restores what the roles need as soon as it is missing. It never changes the administrator's own roles.
"""

from __future__ import annotations

from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.types.base import update_warning
from clussvc.resources.types.postgresql.config.checks import CONNECTIONS_MIN
from clussvc.resources.types.postgresql.config.unsafe import EFFECTIVE, DurabilityWarnings
from clussvc.resources.types.postgresql.monitoring.figures import FigureWorker
from clussvc.resources.types.postgresql.server.connection import LOCKED_OUT, SqlSession
from clussvc.resources.types.postgresql.server.layout import LOCAL_ROLE, ROLE
from clussvc.resources.types.postgresql.server.worker import LocalServer, Worker

REWIND_FUNCTIONS: Final = (
    "pg_ls_dir(text, boolean, boolean)",
    "pg_stat_file(text, boolean)",
    "pg_read_binary_file(text)",
    "pg_read_binary_file(text, bigint, bigint, boolean)",
)
PUBLIC_FUNCTIONS: Final = (
    *("current_setting", "set_config", "pg_show_all_settings", "pg_control_system", "pg_tablespace_location"),
    *("pg_is_in_recovery", "pg_current_wal_flush_lsn", "pg_current_wal_insert_lsn", "pg_walfile_name"),
    *("pg_last_wal_receive_lsn", "pg_last_wal_replay_lsn", "pg_stat_get_wal_receiver", "shobj_description"),
    *("pg_create_physical_replication_slot", "pg_drop_replication_slot", "pg_get_replication_slots"),
)
PUBLIC_TABLES: Final = (
    *("pg_replication_slots", "pg_stat_wal_receiver", "pg_tablespace", "pg_shdescription"),
    *("pg_class", "pg_database", "pg_settings"),
)
"""These tables and functions are open to PUBLIC by default. Replicas use them."""
CREATE_LOCAL_ROLE: Final = f"drop role if exists {LOCAL_ROLE}; create role {LOCAL_ROLE} superuser login"
"""An ordinary role of this name is not promoted, because it may have members."""
REPAIRS: Final = f"""
with own as (select * from pg_authid where rolname = '{ROLE}'),
     here as (select * from pg_database where datname = 'postgres')
select '{CREATE_LOCAL_ROLE}' where not exists (select from pg_authid where rolname = '{LOCAL_ROLE}' and rolsuper)
union all select 'alter role {LOCAL_ROLE} login' from pg_authid where rolname = '{LOCAL_ROLE}' and not rolcanlogin
union all select 'alter role {ROLE} connection limit -1' from own where rolconnlimit >= 0
union all select 'alter role {ROLE} valid until ''infinity''' from own where rolvaliduntil < 'infinity'
union all select 'alter database postgres allow_connections true' from here where not datallowconn
union all select 'alter database postgres connection limit {CONNECTIONS_MIN}' from here
  where datconnlimit between 0 and {CONNECTIONS_MIN - 1}
union all select 'grant connect on database postgres to {ROLE}' from own
  where not has_database_privilege(own.oid, 'postgres', 'connect')
union all select 'grant usage on schema pg_catalog to {ROLE}' from own
  where not has_schema_privilege(own.oid, 'pg_catalog', 'usage')
union all select format('grant execute on function %s to {ROLE}', pg_proc.oid::regprocedure) from own, pg_proc
  where (pg_proc.oid = any(array{list(REWIND_FUNCTIONS)}::regprocedure[]) or proname in {PUBLIC_FUNCTIONS})
    and pronamespace = 'pg_catalog'::regnamespace and not has_function_privilege(own.oid, pg_proc.oid, 'execute')
union all select format('grant select on %s to {ROLE}', name) from own, unnest(array{list(PUBLIC_TABLES)}) as name
  where not has_table_privilege(own.oid, name, 'select')
"""  # noqa: S608
"""Query for the statements that make the roles usable again."""
DATABASE_FULL: Final = """
select datconnlimit from pg_database
where datname = 'postgres' and datconnlimit >= 0 and pg_stat_get_db_numbackends(oid) >= datconnlimit
"""
IS_SUPERUSER: Final = "select rolsuper from pg_roles where rolname = current_user"
END_DEMOTED_SESSIONS: Final = """
select pg_terminate_backend(pid) from pg_stat_activity join pg_roles on pg_roles.oid = usesysid
where application_name = 'clussvc' and client_port = -1 and not rolsuper
"""
"""Ends the cluster's sessions whose role is no longer a superuser. They would see empty statistics, not errors."""


class RoleWorker(Worker):
    """Polls the catalogs in the session of the figure worker, which stays open in a lockout."""

    def __init__(self, server: LocalServer) -> None:
        super().__init__(server)
        self._warnings = DurabilityWarnings(server.resource, is_replicated=True)
        self._prepared: SqlSession | None = None

    def poll(self) -> None:
        """Report unsafe settings and, on the primary, repair the roles."""
        resource, session = self.server.resource, self.server.worker(FigureWorker).session
        if session is None:
            if self.server.is_primary:
                self._restore_database()
            return
        if session is not self._prepared:
            for name, query in (("repairs", REPAIRS), ("effective", EFFECTIVE), ("superuser", IS_SUPERUSER)):
                if (name,) not in session.query("select name from pg_prepared_statements"):
                    session.query(f"prepare {name} as {query}")
            self._prepared = session
        if session.query("execute superuser") != [("t",)]:
            session.close()  # The figure worker opens another, as LOCAL_ROLE.
            return
        if session.refusal:
            session.query(END_DEMOTED_SESSIONS)
        self._warnings.update(session.query("execute effective"))
        update_warning(resource, "roles", self._repair(session) if self.server.is_primary else "")

    def _repair(self, session: SqlSession) -> str:
        """Run the repairs, and return the problem that remains."""
        problem = ""
        for (statement,) in session.query("execute repairs"):
            try:
                session.query(f"set local lock_timeout = 500; {statement}")
            except ClusterError as error:
                if error.code != "query-failed":
                    raise
                problem = f"the cluster cannot repair its database roles: {error.message}. Run: {statement}"
                continue
            if statement != CREATE_LOCAL_ROLE:
                self.server.resource.report_event(f"the cluster has restored its own access: {statement}")
        if not problem and session.query(DATABASE_FULL):
            problem = (
                "the database postgres is at its connection limit, so no replica can rejoin. Run ALTER DATABASE"
                " postgres CONNECTION LIMIT -1, and limit the roles of the applications instead"
            )
        return problem

    def _restore_database(self) -> None:
        """Create or reopen the database postgres, if that is why there is no session."""
        layout = self.server.layout
        try:
            layout.connect().close()
        except ClusterError as error:
            if error.code != LOCKED_OUT:
                return
            with layout.connect(60.0, database="template1") as session:
                allowed = session.query("select datallowconn from pg_database where datname = 'postgres'")
                if allowed != [("t",)]:
                    statement = f"{'alter' if allowed else 'create'} database postgres allow_connections true"
                    session.query(statement)
                    self.server.resource.report_event(f"the cluster has restored its own access: {statement}")
