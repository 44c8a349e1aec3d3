"""The upstream primary as a replica sees it over the network: connection, replication slot and pg_rewind.

The upstream is the primary or, in a standby cluster, the source. There is no cascading replication.
"""

from __future__ import annotations

import socket
import sys
import textwrap
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.replicas import WalPosition
from clussvc.model.suggestions import command
from clussvc.plugin.sdk.data_changes import report_data_change
from clussvc.plugin.types.base import Resource, text_property
from clussvc.resources.types.postgresql.backup.archive_spool import ArchiveSpool
from clussvc.resources.types.postgresql.config.node_files import save_node_files
from clussvc.resources.types.postgresql.config.sessions import tool_environment
from clussvc.resources.types.postgresql.config.tls import tls_parameters
from clussvc.resources.types.postgresql.replication.branches import BRANCH, PENDING_BRANCH
from clussvc.resources.types.postgresql.replication.standby_cluster import (
    PASSWORD_FILE,
    is_standby_cluster,
    source_parameters,
)
from clussvc.resources.types.postgresql.replication.sync import FORCED_START, application_name, create_slot_sql
from clussvc.resources.types.postgresql.server import data_directory as data
from clussvc.resources.types.postgresql.server import data_sets
from clussvc.resources.types.postgresql.server.connection import NO_LIMIT_MS, literal
from clussvc.resources.types.postgresql.server.layout import ROLE, ReplicaLayout, slot_of
from clussvc.resources.types.postgresql.server.logs.program_output import parsing
from clussvc.resources.types.postgresql.server.origin import (
    Origin,
    discard_code,
    inherited_origin,
    origin_of,
    record_origin,
)
from clussvc.resources.types.postgresql.server.replay import Replay
from clussvc.resources.types.postgresql.server.timelines import (
    Lineage,
    history_name,
    newest_timeline,
    parse_history,
    read_history,
    remove_abandoned_segments,
)
from clussvc.resources.types.postgresql.server.worker import LocalServer

CHECKPOINT_TIMEOUT_MS: Final = 600_000
QUERY_TIMEOUT_MS: Final = 5_000
LOGIN_MIN_S: Final = 2
LOGIN_MAX_S: Final = 32
"""A busy primary needs longer for a login, so the limit doubles each time that it expires."""
FAILURE_LENGTH_MAX: Final = 280
"""The status would lose the remedy of a longer failure, because it keeps 300 characters including the error code."""
CAUSE_LENGTH_MIN: Final = 40
LARGE_REPLY_BYTES: Final = 20_000
"""More than a jumbo frame holds."""
KEEPALIVES: Final = "keepalives_idle=2 keepalives_interval=2 keepalives_count=30"
"""A client that waits for an answer sends nothing, so without probes it would not notice that the address has moved.
The new owner resets the connection at the first probe. An outage of the network is tolerated for a minute."""
NO_PRIMARY: Final = "no-primary"
"""A socket directory that does not exist. With an empty primary_conninfo a standby would not report the end of its WAL.
"""
LINEAGE: Final = """
select system_identifier, pg_current_wal_flush_lsn() - '0/0'::pg_lsn, encode(pg_read_binary_file({}), 'hex')
from pg_control_system()
"""
CHECKPOINT_TIMELINE: Final = "select encode(pg_read_binary_file('global/pg_control', 48, 4, false), 'hex')"
"""Unlike pg_control_checkpoint(), this needs only the privileges of pg_rewind."""
DIVERGED: Final = "data-diverged"
"""Error code for inherited data that have changes which the primary lacks."""
PROBE_TIMEOUT_S: Final = 0.2
IDENTITY: Final = (
    "select current_setting('server_version_num')::int / 10000, system_identifier from pg_control_system()"
)


class ReplayProgress:
    """Detects a diverged replica that appears to stream.

    A replica with WAL that the primary never had requests its old timeline again and again. On a busy machine it
    appears to stream nearly all the time, like a healthy replica. But it replays nothing, and the primary is on another
    timeline.
    """

    def __init__(self) -> None:
        self._replayed = ""
        self._interrupted = self._left = False

    def update(self, replayed: str, *, sent: bool) -> None:
        """Record the result of one poll."""
        if replayed != self._replayed:
            self._replayed, self._interrupted, self._left = replayed, False, False
        self._interrupted |= not sent

    def is_diverged(self, timeline: str, primary_timeline: Callable[[], int]) -> bool:
        """Return whether a replica that streams ``timeline`` has diverged.

        The primary is queried only after an interruption that no progress followed.
        """
        if self._interrupted:
            self._interrupted = False
            self._left = primary_timeline() != int(timeline)
        return self._left


class Upstream:
    """One replica's access to its primary. Raises ClusterError(``leader-refuses``)."""

    def __init__(self, resource: Resource, layout: ReplicaLayout, programs: Callable[[], Path]) -> None:
        self._resource = resource
        self._layout = layout
        self._programs = programs
        self._login_s = LOGIN_MIN_S

    @property
    def address(self) -> str:
        """The floating address of the primary, or else that of its node. Empty while no node is the primary."""
        return self._resource.primary_address or text_property(self._resource, "LeaderAddress")

    @property
    def _environment(self) -> dict[str, str]:
        return tool_environment(data.version_of(self._layout.data))

    def ensure_slot(self) -> str:
        """Create this replica's slot on the primary, replacing a lost one. Return the primary's
        synchronous_standby_names.
        """
        slot = literal(slot_of(self._resource.node_name))
        lost = f"from pg_replication_slots where slot_name = {slot} and wal_status = 'lost' and not active"
        return self.query(
            f"select pg_drop_replication_slot(slot_name) {lost}",
            create_slot_sql(self._resource.node_name),
            "show synchronous_standby_names",
        )

    def refuse_other_database(self, identifier: str) -> None:
        """Raise ClusterError(``data-unusable``) unless the local version and system identifier match the primary's."""
        output = self.query(IDENTITY)
        with parsing("psql", output):
            version, theirs = output.split("|")
        own = data.version_of(self._layout.data)
        if (version, theirs) != (own, identifier):
            raise self.unusable_error(
                f"are another database (PostgreSQL {own}, system {identifier}) than the primary's (PostgreSQL "
                f"{version}, system {theirs})",
                may_lead=True,
            )

    def unusable_error(self, problem: str, *, may_lead: bool = False) -> ClusterError:
        """Log and return the error for data that cannot become a replica unless an administrator discards them."""
        discard = self.discard_command()
        promote = "promote them with 'cluster resource promote', or " if may_lead else ""
        remedy = promote + (f"replace them: {discard}" if discard else "move them away")
        if not discard and origin_of(self._layout) is Origin.RESTORE:
            remedy = f"{promote}set them aside with 'cluster postgresql rebuild'"
        message = f"the data in {self._layout.data} {problem}. They are kept; {remedy}"
        self._resource.log_error(message)
        if len(message) > FAILURE_LENGTH_MAX:
            ending = f". They are kept; {remedy}"
            room = max(FAILURE_LENGTH_MAX - len(ending), CAUSE_LENGTH_MIN)
            message = textwrap.shorten(f"its data {problem}", room, placeholder=" [...]") + ending
        return ClusterError("data-unusable", message)

    def discard_command(self) -> str:
        """Return the command that allows the present data to be replaced; empty if their origin is not recorded."""
        code = discard_code(self._layout)
        return code and f"{command('resource', 'set', self._resource.base_name)} Discard={code}"

    def protect_later_commits(self) -> None:
        """Raise ClusterError(``data-unusable``) if a rewind could discard acknowledged commits.

        That applies to data from before a forced start, unless an administrator has chosen the primary.
        """
        with self._layout.connect() as session:
            ((mark,),) = session.query(FORCED_START)
            if self.query(FORCED_START, limit_ms=QUERY_TIMEOUT_MS) in ("", mark):
                return
            ours = Replay(self._layout).wait(self._resource, session).lineage
        if not self.lineage().continues(ours):
            raise self.unusable_error("have changes from before a forced quorum that the primary lacks", may_lead=True)

    def is_on_other_branch(self) -> bool:
        """Return whether a promotion may have left out commits of the local standby that were acknowledged."""
        with self._layout.connect() as session:
            ((ours,),) = session.query(BRANCH)
        pending = self.query(PENDING_BRANCH, limit_ms=QUERY_TIMEOUT_MS)
        return ours != (pending or self.query(BRANCH, limit_ms=QUERY_TIMEOUT_MS))

    def has_reused_timeline(self) -> bool:
        """Return whether a primary answers that has given the number of the stopped server's timeline to another.

        PostgreSQL would not notice that, and would overwrite the end of its WAL with the primary's.
        """
        timeline = newest_timeline(self._layout.data)
        ancestors = parse_history(read_history(self._layout.data, timeline))
        if not ancestors or not self.is_listening(PROBE_TIMEOUT_S):
            return False
        try:
            return self.lineage().reuses(timeline, ancestors)
        except ClusterError:
            return False

    def require_checkpoint(self) -> None:
        """Raise ClusterError(``not-ready``) until the primary has completed a checkpoint since its promotion.

        Before version 16, pg_rewind takes the timeline from that checkpoint. With an earlier one it reports success,
        and leaves data that never start.
        """
        output = self.query(CHECKPOINT_TIMELINE, limit_ms=QUERY_TIMEOUT_MS)
        with parsing("psql", output):
            checkpointed = int.from_bytes(bytes.fromhex(output), sys.byteorder)
        if checkpointed != self.timeline():
            raise ClusterError("not-ready", "the rewind waits for the first checkpoint of the new primary")

    def refuse_restore(self) -> None:
        """Raise ClusterError(``data-unusable``) before a restored backup starts while a primary runs elsewhere."""
        if origin_of(self._layout) is not Origin.RESTORE or not self.is_listening():
            return
        try:
            self.timeline()
        except ClusterError:
            return  # Only a standby listens there.
        raise self.unusable_error("are a restored backup, and another node is the primary", may_lead=True)

    def adopt(self, identifier: str) -> bool:
        """Adopt data that the cluster did not create, if they are an earlier state of the primary.

        ``identifier`` is their system identifier. Returns False if this node is the primary. Raises
        ClusterError(``data-diverged``) for inherited data that may be set aside, and ``data-unusable`` for any others.
        """
        layout = self._layout
        self.timeline()  # This fails unless a primary answers.
        with layout.connect() as session:
            if session.query("select pg_is_in_recovery()") != [("t",)]:
                return False
            self.refuse_other_database(identifier)
            if origin_of(layout) is Origin.RESTORE:
                raise self.unusable_error("are a restored backup, and another node is the primary", may_lead=True)
            ours = Replay(layout).wait(self._resource, session).lineage
        inherited = inherited_origin(layout)
        if not self.lineage().continues(ours):
            if inherited is not None:
                raise ClusterError(DIVERGED, f"the data in {layout.data} have changes that the primary lacks")
            raise self.unusable_error(
                "were not created by the cluster, and have changes that the primary lacks", may_lead=True
            )
        self._resource.log_information(
            f"the data in {layout.data} are an earlier state of the primary, and now replicate from it"
        )
        record_origin(layout, inherited or Origin.ADOPTED)
        return True

    def lineage(self) -> Lineage:
        """Return the end of the primary's WAL and its history."""
        timeline = self.timeline()
        path = literal(f"pg_wal/{history_name(timeline)}")
        output = self.query(LINEAGE.format(path), limit_ms=QUERY_TIMEOUT_MS)
        with parsing("psql", output):
            system, offset, history = output.split("|")
            ancestors = parse_history(bytes.fromhex(history).decode(errors="replace"))
            return Lineage(end=WalPosition(system=system, timeline=timeline, offset=int(offset)), ancestors=ancestors)

    def require_large_replies(self) -> None:
        """Raise ClusterError(``leader-refuses``) if large packets are lost. No repair of the data would help then."""
        try:
            self.query(f"select repeat('x', {LARGE_REPLY_BYTES})", limit_ms=QUERY_TIMEOUT_MS)
        except ClusterError as error:
            if error.code != "command-stuck":
                raise
            message = "the primary answers, but its large replies do not arrive. Check the MTU between the nodes"
            raise ClusterError("leader-refuses", message) from error

    def timeline(self) -> int:
        """Return the primary's current timeline."""
        output = self.query("select pg_walfile_name(pg_current_wal_insert_lsn())", limit_ms=QUERY_TIMEOUT_MS)
        with parsing("psql", output):
            return int(output[:8], 16)

    def query(self, *queries: str, limit_ms: int = CHECKPOINT_TIMEOUT_MS) -> str:
        """Run queries on the primary with psql, and return the last line of the output."""
        argv = [str(self._programs() / "psql"), "-XAtqw", "-d", self.client_conninfo()]
        argv += [arg for query in queries for arg in ("-c", query)]
        limit_ms += 1_000 * (self._login_s - LOGIN_MIN_S)
        started_s = time.monotonic()
        done = self._resource.run(argv, user=self._layout.user, limit_ms=limit_ms, environment=self._environment)
        elapsed_s = time.monotonic() - started_s
        if elapsed_s < LOGIN_MIN_S / 2:
            self._login_s = LOGIN_MIN_S
        elif done.status:
            self._login_s = min(2 * self._login_s, LOGIN_MAX_S)
        if done.status:
            raise ClusterError("leader-refuses", f"a query on the primary has failed: {done.output}")
        return done.output.split("\n")[-1]

    def rewind(self) -> bool:
        """Run pg_rewind to discard the changes that the primary never had. Return whether it succeeded."""
        origin = origin_of(self._layout)
        if not origin.is_own:
            raise self.unusable_error("were not created by the cluster and cannot replicate from the primary")
        if kept := data_sets.kept_inside(self._layout):
            self._resource.log_warning(f"the replica cannot be rewound, because pg_rewind would remove {kept[0]}")
            return False
        report_data_change(
            self._resource,
            f"the data in {self._layout.data} have diverged from the primary and are rewound",
        )
        source = f"--source-server={self.client_conninfo()}"
        save_node_files(self._layout)
        self._layout.clear_standby_mark()
        self._layout.write(data_sets.REWINDING, "", durable=True)
        failed = self._run_without_timeout("pg_rewind", f"--target-pgdata={self._layout.data}", source)
        record_origin(self._layout, origin)  # pg_rewind removes the token and writes a backup_label.
        if failed:
            self._resource.log_warning(
                f"the replica cannot be rewound: {data.failure_reason(self._resource.last_output())}"
            )
            return False
        remove_abandoned_segments(self._layout.data)
        ArchiveSpool(self._layout).forget_ready()
        data_sets.mark_unproven(self._layout)
        (self._layout.directory / data_sets.REWINDING).unlink()
        return True

    def _run_without_timeout(self, program: str, *argv: str) -> int | None:
        """Run a PostgreSQL program without a timeout, and return its exit status."""
        process = self._resource.start_process(
            [str(self._programs() / program), *argv],
            user=self._layout.user,
            essential=False,
            environment=self._environment,
        )
        self._resource.wait_until(lambda: process.ended is not None, limit_ms=NO_LIMIT_MS, every_ms=50)
        return process.ended

    def is_listening(self, limit_s: float = 1.0) -> bool:
        """Return whether anything listens at the primary's address. A source is assumed to."""
        if is_standby_cluster(self._resource.properties):
            return True
        if not (address := self.address):
            return False
        try:
            socket.create_connection((address, self._layout.port), timeout=limit_s).close()
        except OSError:
            return False
        return True

    def client_conninfo(self) -> str:
        """Return the connection string for psql, pg_basebackup and pg_rewind."""
        patience = f" connect_timeout={self._login_s}" if self._login_s > LOGIN_MIN_S else ""
        return f"{self.conninfo()} {KEEPALIVES}{patience}"

    def conninfo(self, timeline: int = 0) -> str:
        """Return the libpq connection string for the primary, with this replica's application_name."""
        properties = self._resource.properties
        if is_standby_cluster(properties):
            own = {"passfile": self._layout.directory / PASSWORD_FILE, "application_name": self._source_name}
            source = text_property(self._resource, "Source")
            return source and conninfo_text({**source_parameters(source), **own})
        address = self.address
        parameters = {
            "host": address or self._layout.directory / NO_PRIMARY,
            "port": self._layout.port,
            "user": ROLE,
            "dbname": "postgres",
            "passfile": self._layout.directory / "password",
            "application_name": application_name(self._resource.node_name, timeline),
            "connect_timeout": LOGIN_MIN_S,
        }
        return conninfo_text(parameters | tls_parameters(self._resource, self._layout, address))

    @property
    def _source_name(self) -> str:
        """The application_name on a source. It is no node name, which the source might choose as synchronous."""
        return f"clussvc standby {self._resource.node_name}"


def conninfo_text(parameters: Mapping[str, object]) -> str:
    """Return a libpq connection string."""
    escaped = {name: str(value).replace("\\", "\\\\").replace("'", "\\'") for name, value in parameters.items()}
    return " ".join(f"{name}='{value}'" for name, value in escaped.items())


@dataclass(kw_only=True)
class ReplicaServer(LocalServer):
    """The server on this node, for the code that starts and repairs it and so needs all of :class:`Upstream`."""

    upstream: Upstream
