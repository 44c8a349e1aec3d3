"""Queries to the standbys on other nodes, which a node makes before its promotion."""

from __future__ import annotations

import contextlib
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.replicas import WalPosition
from clussvc.plugin.types.base import Resource
from clussvc.resources.types.postgresql.config.sessions import tool_environment
from clussvc.resources.types.postgresql.replication.upstream import conninfo_text
from clussvc.resources.types.postgresql.server import data_directory
from clussvc.resources.types.postgresql.server.conf_files import AUTO_CONF, read_settings
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.resources.types.postgresql.server.timelines import Lineage, parse_history

QUERY_TIMEOUT_MS: Final = 5_000
WAL_END: Final = """
with wal as materialized (
  select (greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0'::pg_lsn)::bigint as at,
         pg_size_bytes(current_setting('wal_segment_size')) as size
  where pg_is_in_recovery() and pg_last_wal_receive_lsn() is not null)
select 'end', system_identifier, at, left(file, 8),
       right('0a' || encode(pg_read_binary_file('pg_wal/' || left(file, 8) || '.history', 0, 1 << 24, true), 'hex'),
             4000)
from wal, pg_control_system(), pg_ls_dir('pg_wal', true, false) as file
where lower(substr(file, 9)) = lpad(to_hex((at - 1) >> 32), 8, '0')
                            || lpad(to_hex((at - 1) % 4294967296 / size), 8, '0')
"""
"""Query for the end of a standby's WAL, with each timeline that has a segment there. A restarted standby returns no
row until it has read all its own WAL, because only then does it have a receive position. A long history is
cut to its last entries, so the first line is not to be used.
"""
RECEIVER: Final = "select 'receiver' from pg_stat_wal_receiver"


class Peer:
    """The standby on another node. It is reached at the node's own addresses, with the replication role."""

    def __init__(self, resource: Resource, layout: ReplicaLayout, node: str) -> None:
        self._resource, self._layout = resource, layout
        self.addresses = [address for name, address in resource.peer_addresses if name == node]
        """The first one is the one that answered last."""

    def query(self, *queries: str) -> list[list[str]]:
        """Run queries, and return the rows of all of them. Raises ClusterError."""
        layout, problem = self._layout, "the node has no address"
        directory = str(self._resource.provider("PostgreSQL Copy").ProgramFolder)
        psql = data_directory.find_programs(directory, data_directory.version_of(layout.data)) / "psql"
        # The host stays the primary's address, which is the name in the server certificates.
        conninfo = read_settings(layout.data / AUTO_CONF, user=layout.user).get("primary_conninfo", "")
        if name := self._resource.provider("PostgreSQL Copy").properties.get("TlsServerName"):
            conninfo += f" {conninfo_text({'host': name})}"  # It is missing while the replica knows of no primary.
        environment = tool_environment(data_directory.version_of(layout.data))
        for address in self.addresses:
            argv = [str(psql), "-XAtqw", "-v", "ON_ERROR_STOP=1", "-d", f"{conninfo} hostaddr={address}"]
            argv += [word for query in queries for word in ("-c", query)]
            done = self._resource.run(argv, user=layout.user, limit_ms=QUERY_TIMEOUT_MS, environment=environment)
            if not done.status:
                self.addresses = [address, *(each for each in self.addresses if each != address)]
                return [line.split("|") for line in done.output.splitlines()]
            problem = done.output
        raise ClusterError("no-answer", problem)

    def responds(self) -> bool:
        """Return whether its server accepts connections."""
        with contextlib.suppress(ClusterError):
            return bool(self.query("select 1"))
        return False

    def wal_end(self) -> tuple[Lineage, bool]:
        """Return the end of its WAL, and whether it had a WAL receiver just before. Raises ClusterError."""
        rows = self.query(RECEIVER, WAL_END)
        found = []
        for _, system, offset, timeline, history in (row for row in rows if row[0] == "end"):
            end = WalPosition(system=system, timeline=int(timeline, 16), offset=int(offset))
            ancestors = parse_history(bytes.fromhex(history).decode(errors="replace").partition("\n")[2])
            if ancestors and max(ancestors.values()) <= end.offset:
                found.append(Lineage(end=end, ancestors=ancestors))
        if not found:
            raise ClusterError("no-answer", "its server is not a standby that has read all its WAL")
        return max(found, key=lambda each: each.end.timeline), ["receiver"] in rows
