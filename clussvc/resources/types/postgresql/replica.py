"""PostgreSQL Replica resource type: a standby server with streaming replication and data on a local disk.

The stored name of the type is ``PostgreSQL Copy``. The resource belongs in a parallel group, with one instance on each
node. Its server always starts as a standby, and a PostgreSQL Primary resource promotes one of them. A node without data
waits until there is a primary to take a base backup from, or until it becomes the first primary.

A server that the PostgreSQL Primary resource has stopped is restarted as a standby at once. Any other exit is a
failure. The :mod:`follower thread <.replication.follower>` does that restart, and repairs replication.

A replica is suspended by freezing its server. The follower thread rests meanwhile. If that thread is restarting or
repairing the server, the replica is terminated instead.
"""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.data.restore_tests import RESTORE_TEST_PROPERTIES, concerns_only_tests
from clussvc.model.resources.probes import Activity
from clussvc.model.resources.resource_type import ExclusiveClaim
from clussvc.model.resources.server_tls import ReplicationTls
from clussvc.model.resources.traits import Capability
from clussvc.model.service_log.resource_logs import ExternalLog
from clussvc.model.suggestions import advice
from clussvc.plugin.paths import remember_secret_files
from clussvc.plugin.replication.kept_data import KeptData
from clussvc.plugin.replication.restore_test import Restored, RestoreTest, RestoreTestable, restore_test_problems
from clussvc.plugin.replication.switchover import is_in_sync
from clussvc.plugin.sdk.property_bag import PropertyBag
from clussvc.plugin.sdk.server import listed
from clussvc.plugin.takeover import Backlog
from clussvc.plugin.types.base import Resource, text_property, values_of
from clussvc.plugin.types.certificates import ServerCertificate
from clussvc.plugin.types.config_check import Trial
from clussvc.plugin.types.needs import missing
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.postgresql import facts
from clussvc.resources.types.postgresql.backup import kept_data as kept_sets
from clussvc.resources.types.postgresql.backup import pgbackrest
from clussvc.resources.types.postgresql.backup.archiver import ArchiveWorker
from clussvc.resources.types.postgresql.backup.scheduler import BackupWorker
from clussvc.resources.types.postgresql.config.changes import HOST_SERVER, node_list_verdicts, replica_verdicts
from clussvc.resources.types.postgresql.config.checks import check_programs, check_properties
from clussvc.resources.types.postgresql.config.effects import remark_on_replica
from clussvc.resources.types.postgresql.config.roles import RoleWorker
from clussvc.resources.types.postgresql.config.settings import settings_problems
from clussvc.resources.types.postgresql.config.tls import TlsWorker, tls_state
from clussvc.resources.types.postgresql.duties import ReplicaDuties
from clussvc.resources.types.postgresql.monitoring.commits import CommitWorker
from clussvc.resources.types.postgresql.monitoring.figures import FigureWorker
from clussvc.resources.types.postgresql.monitoring.unlogged import UnloggedTableWorker
from clussvc.resources.types.postgresql.replication.clone import CloneWorker
from clussvc.resources.types.postgresql.replication.durability import DurabilityWorker
from clussvc.resources.types.postgresql.replication.follower import Follower
from clussvc.resources.types.postgresql.replication.promotion import parse_position, position_text
from clussvc.resources.types.postgresql.replication.repair import prove_repair
from clussvc.resources.types.postgresql.replication.slots import SlotWorker
from clussvc.resources.types.postgresql.replication.standby_cluster import (
    PASSWORD_FILE,
    StandbyClusterWorker,
    conversion_problem,
    is_standby_cluster,
    source_tls,
)
from clussvc.resources.types.postgresql.replication.takeover import connection_problem, measure_backlog
from clussvc.resources.types.postgresql.replication.unused_database import is_unused
from clussvc.resources.types.postgresql.replication.upstream import ReplicaServer, Upstream
from clussvc.resources.types.postgresql.server import data_directory as data
from clussvc.resources.types.postgresql.server.connection import (
    NO_LIMIT_MS,
    driver_problems,
)
from clussvc.resources.types.postgresql.server.data_sets import finish_exchange
from clussvc.resources.types.postgresql.server.health import check_server
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.resources.types.postgresql.server.logs.server_log import LOG_FILE, log_file_of
from clussvc.resources.types.postgresql.server.origin import (
    RESOURCE,
    Origin,
    inherit,
    is_discarded,
    origin_of,
    settle_origin,
)
from clussvc.resources.types.postgresql.server.probe import find_server
from clussvc.resources.types.postgresql.server.process import ServerProcess
from clussvc.resources.types.postgresql.server.programs import REPLICA, readiness_problems
from clussvc.resources.types.postgresql.server.timelines import remove_unfollowed_histories
from clussvc.resources.types.postgresql.server.waiting import wait_for
from clussvc.resources.types.postgresql.server.worker import Worker
from clussvc.state.hooks.results import HostNeeds, OpenPort, ResourceProblem, Verdict
from clussvc.state.hooks.views import Change, NodeView, ResourceView
from clussvc.state.replication.backup_encryption import HOW_TO_CHOOSE, unchosen_encryption
from clussvc.state.resources.value_rules import check_absolute
from clussvc.system.guarded import GuardedPath

if TYPE_CHECKING:
    from clussvc.plugin.jobs import Job

WORKERS: Final[tuple[type[Worker], ...]] = (
    DurabilityWorker,
    SlotWorker,
    BackupWorker,
    ArchiveWorker,
    CloneWorker,
    StandbyClusterWorker,
    TlsWorker,
    FigureWorker,
    RoleWorker,
    UnloggedTableWorker,
    CommitWorker,
)
NO_DATA_WARNING_S: Final = 10.0
"""How long a replica without data waits for a primary before it names its empty directory in a warning."""


class PostgreSQLReplica(ReplicaDuties, RestoreTestable):
    """One replica of a PostgreSQL database."""

    claimed: ClassVar = {"Folder": "directory", "WalFolder": "directory"}
    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="PostgreSQL Copy",
        description="A PostgreSQL replica with streaming replication and data on the node's own disk; for parallel "
        "groups.",
        private=(
            PropertyInfo(
                name="Folder",
                kind="S",
                required=True,
                doc="A directory on every node, for this database alone. The data are in its subdirectory data.",
                reloadable=False,
                locates_data=True,
            ),
            PropertyInfo(
                name="LeaderAddress",
                kind="S",
                doc="The floating address of the primary. If empty, replicas connect to the address of its node.",
            ),
            PropertyInfo(
                name="Password",
                kind="S",
                required=True,
                secret=True,
                doc="The password with which replicas connect to the primary.",
            ),
            PropertyInfo(
                name="Port", kind="D", default=5432, minimum=1, maximum=65_535, doc="The TCP port.", reloadable=False
            ),
            PropertyInfo(
                name="User",
                kind="S",
                default="postgres",
                doc="The user that runs the server and owns the directory.",
                reloadable=False,
            ),
            PropertyInfo(
                name="Settings",
                kind="M",
                default=(),
                doc="Each NAME=VALUE, for all replicas; overrides their postgresql.conf. Standbys restart if "
                "necessary.",
                syntax="settings",
            ),
            PropertyInfo(
                name="Access",
                kind="M",
                default=(),
                doc="Lines as in pg_hba.conf, for all replicas; they precede each replica's own.",
                syntax="text",
                item_start=r"(local|host\w*|include\w*)\s|#",
            ),
            PropertyInfo(name="Readable", kind="D", default=0, maximum=1, doc="1: standbys accept read-only clients."),
            PropertyInfo(
                name="KeepMB",
                kind="D",
                default=1024,
                minimum=64,
                maximum=10_000_000,
                doc="MB of WAL that each server retains for absent replicas. A replica that needs more takes a "
                "new base backup.",
                unit="MiB",
                reloadable=False,
            ),
            PropertyInfo(
                name="ProgramFolder",
                kind="S",
                default="",
                doc=f"The directory of postgres and its tools. If empty, it is found in {data.INSTALL_ROOT} by "
                "the version of the data.",
                reloadable=False,
            ),
            PropertyInfo(
                name="Discard",
                kind="S",
                doc="The code from the error message of a failed replica. It discards exactly the data that the "
                "message names.",
                state="runtime",
            ),
            LOG_FILE,
            PropertyInfo(name="State.Adoption", kind="S", doc="The progress of an adoption. Set automatically."),
            PropertyInfo(name="State.Restore", kind="S", doc="The progress of a restore. Set automatically."),
            PropertyInfo(name="State.Upgrade", kind="S", doc="The progress of a major upgrade. Set automatically."),
            *(each for worker in WORKERS for each in worker.properties),
            *RESTORE_TEST_PROPERTIES,
        ),
        claims=(ExclusiveClaim(kind="port", properties=("Port",), everywhere=True),),
        version=7,
        capabilities=(Capability.NEEDS_PEERS,),
        reloadable=True,
    )
    processes_only: ClassVar[bool] = True
    suspension_limits: ClassVar[str] = "Not while it is being restarted, rewound or replaced by a base backup."

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._process: ServerProcess | None = None
        self._follower: Follower | None = None
        self._stopping = threading.Event()

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Check Settings and Access with the server's own programs."""
        problems = check_properties(values, trial)
        changed = " ".join(trial.changed).casefold()
        if "tls" in changed or "leaderaddress" in changed:
            problems += [f"on {trial.node}, {each}" for each in TlsWorker.ready(values)]
        if "programfolder" in changed and trial.online:
            problems += check_programs(values, trial)
        if problem := conversion_problem(values):
            problems.append(problem)
        if not problems:
            remark_on_replica(values, trial)
        return problems

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check the rules that do not depend on the node."""
        directory = str(values.get("Folder") or "")
        problems = [*check_absolute(values, "ProgramFolder", "Folder", "LogFile"), *settings_problems(values)]
        problems += [each for worker in WORKERS for each in worker.check(values)]
        problems += restore_test_problems(values)
        return problems + data.property_problems({**values, "DataFolder": directory, "StopMode": "fast"})

    @classmethod
    def external_log(cls, values: Mapping[str, PropertyValue]) -> ExternalLog | None:
        """Return LogFile."""
        return log_file_of(values)

    @classmethod
    def check_change(cls, change: Change) -> Iterable[Verdict]:
        """Judge Access and the lists of nodes, and describe the restarts that Settings need."""
        yield from node_list_verdicts(change)
        yield from replica_verdicts(change)
        # Without a cipher, pgBackRest ignores a passphrase.
        for group, text in unchosen_encryption(change, is_encrypted=False):
            remedy = advice(HOW_TO_CHOOSE, "postgresql setup-backups", {"unencrypted": True}, group=group)
            yield Verdict.warning(text, remedy, code="backups-unencrypted")

    @classmethod
    def find_problems(cls, resource: ResourceView) -> Iterable[ResourceProblem]:
        """Report a wrong LeaderAddress, and unfinished operations."""
        from clussvc.resources.types.postgresql.monitoring.problems import database_problems  # Monitors never need it.

        return database_problems(resource)

    @classmethod
    def host_needs(cls, resource: ResourceView, node: NodeView) -> HostNeeds:
        """Name the port at the node's own address, and the machine's own server."""
        return HostNeeds(server=HOST_SERVER, ports=(OpenPort(resource.number("Port"), addresses=node.addresses[:1]),))

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that the programs and libpq are installed, the user exists, and the port is free."""
        layout = ReplicaLayout.of(values)
        programs = data.find_programs(str(values["ProgramFolder"]), data.version_of(layout.data))
        runs = data.processes_in(layout.data)  # Another instance of the same group.
        problems = readiness_problems(programs, REPLICA)
        problems += missing(users=[str(values["User"])], ports=[] if runs else [layout.port])
        return (*problems, *driver_problems(), *TlsWorker.ready(values))

    @classmethod
    def node_warnings(cls, values: Mapping[str, PropertyValue]) -> Sequence[tuple[str, str]]:
        """Warn of a pgBackRest that is too old."""
        problems = pgbackrest.version_problems() if pgbackrest.is_configured(values) else []
        return [(problem, "Until then, this node cannot take backups.") for problem in problems]

    def find_running(self) -> str | Activity:
        """Report a server that runs on this node's data directory."""
        return find_server(ReplicaLayout.of(values_of(self.resource)).data)

    @classmethod
    def claims(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Add the data directory below Folder."""
        return [*super().claims(values), f"directory:{values['Folder']}/data"]

    @classmethod
    def data_directory(cls, values: Mapping[str, PropertyValue]) -> GuardedPath:
        """Return the data directory below Folder."""
        return ReplicaLayout.of(values).data

    @classmethod
    def set_data_aside(cls, values: Mapping[str, PropertyValue], label: str) -> None:
        """Keep the data with their tablespaces and WAL."""
        kept_sets.set_aside(ReplicaLayout.of(values), label)

    @classmethod
    def kept_data(cls, values: Mapping[str, PropertyValue]) -> Sequence[KeptData]:
        """Include what repairs, restores and upgrades have kept."""
        return kept_sets.describe(ReplicaLayout.of(values))

    @classmethod
    def delete_kept_data(cls, values: Mapping[str, PropertyValue], label: str) -> None:
        """Refuse what an unfinished upgrade may need, and a staged restore, whose server may still run."""
        if (
            label == kept_sets.STAGED
            or json.loads(str(values.get("State.Upgrade") or "{}")).get("phase", "done") != "done"
        ):
            raise ClusterError(
                "data-needed", f"a restore or an upgrade may need {label}. Use 'cluster postgresql discard'"
            )
        kept_sets.discard_unused(ReplicaLayout.of(values), label)

    @classmethod
    def archived_position(cls, job: Job) -> Any:
        """Return the end of the archived WAL."""
        from clussvc.resources.types.postgresql.backup import restore_test  # Monitors never need it.

        return restore_test.archived_position(job)

    @classmethod
    def test_restore(cls, test: RestoreTest) -> Restored:
        """Restore with pgBackRest, read all tables, and verify the page checksums."""
        from clussvc.resources.types.postgresql.backup import restore_test

        return restore_test.restore_and_check(test)

    def online(self) -> None:
        """Get data if there are none, start the server as a standby, and wait until it answers."""
        if problems := driver_problems():
            raise ClusterError("not-ready", problems[0])
        self._layout = layout = ReplicaLayout.of(values_of(self.resource))
        data.refuse_second_server(layout.data)  # Its files must not be overwritten.
        self._upstream = Upstream(self.resource, layout, self._programs)
        self._stopping = threading.Event()
        self._local = ReplicaServer(
            resource=self.resource,
            layout=layout,
            programs=self._programs,
            upstream=self._upstream,
            stopping=self._stopping,
        )
        self._workers = self._local.workers = [worker(self._local) for worker in WORKERS]
        self._cloner = self._local.worker(CloneWorker)
        self._process = self._follower = None
        self._prepare()
        finish_exchange(layout)
        for worker in self._workers:
            worker.start()
        self._take_possession()
        self._get_data()
        data.check(layout.data, layout.user)
        data.refuse_second_server(layout.data)
        self._upstream.refuse_restore()
        self._process = process = ServerProcess(self._local)
        process.start()
        self.stop_during_start = "offline"
        self._follower = follower = Follower(self._local, process, self._cloner)
        while not prove_repair(self._local, process):
            self._get_data()
            process.start()
        process.await_ready()
        if not process.settings.origin.is_own and self._upstream.is_listening():
            try:
                follower.adopt()
            except ClusterError as error:
                if error.code == "data-unusable":
                    raise
        follower.start()

    def offline(self) -> None:
        """Stop the server cleanly (fast shutdown)."""
        self._stopping.set()
        if self._process is not None:
            self._process.shut_down()
            self._process.close()
            for worker in self._workers:
                worker.finish()

    def terminate(self) -> None:
        """Stop the follower thread. The monitor kills the remaining processes."""
        self._stopping.set()
        self.close()

    def close(self) -> None:
        """Stop watching the server process."""
        if self._process is not None:
            self._process.close()

    def reload(self, changed: Sequence[str]) -> bool:
        """Apply a changed password, rules and settings. Raises ClusterError(``bad-property``) for invalid ones.

        The follower thread applies a changed LeaderAddress.
        """
        if concerns_only_tests(changed):
            return True
        names = {name.casefold() for name in changed}
        self._prepare()
        if self._process and not self._is_repairing and (rejected := self._process.configure(names)):
            raise ClusterError("bad-property", "; ".join(rejected))
        return not PostgreSQLReplica.info.needing_restart(changed)

    def suspend(self) -> None:
        """Refuse a suspension in the middle of a restart or repair."""
        if self._follower and self._follower.disrupting:
            raise ClusterError("not-suspended", "the replica is being restarted or repaired")

    def resume(self) -> None:
        """Let the follower thread continue."""
        if self._follower is not None:
            self._follower.resume()

    def replication_position(self) -> str:
        """Return the end of the WAL that the standby has received."""
        assert self._follower is not None
        return position_text(self._follower.lineage().end)

    def has_position(self, position: str) -> bool:
        """Compare the received WAL. A restored backup in the synchronous set is exempt: it awaits a confirmation."""
        assert self._follower is not None
        if origin_of(self._layout) is Origin.RESTORE and is_in_sync(self.resource):
            return True
        return self._follower.lineage().contains(parse_position(position))

    def replication_tls(self) -> ReplicationTls:
        """Return the state of the connections to the other nodes, or in a standby cluster to the source."""
        if is_standby_cluster(self.resource.properties):
            return source_tls(text_property(self.resource, "Source"))
        return tls_state(self.resource)

    def connection_problem(self) -> str:
        """Log in through the socket's path. A replica that is being repaired is out of sync."""
        if self._is_repairing:
            return ""
        is_starting = self._process is None or self._process.is_starting
        return connection_problem(self._layout, is_starting=is_starting)

    def replay_backlog(self) -> Backlog | None:
        """Measure the WAL that is not replayed."""
        session = self._local.worker(FigureWorker).session
        return Backlog(log="WAL") if session is None else measure_backlog(session)

    def looks_alive(self) -> bool:
        """Check that the server runs or is being restarted."""
        return self._process is not None and self._process.is_running

    def is_alive(self) -> bool:
        """Check that the server answers. Skipped during a restart, rewind or base backup, which can take long."""
        if self._is_repairing or not self.looks_alive():
            return self._is_repairing

        def answers() -> bool:
            if (self._process and self._process.is_starting) or self._is_repairing:
                return True
            # The primary resource reports the condition of its server.
            return self._layout.responds() if self._local.is_primary else check_server(self.resource, self._layout)

        return wait_for(self.resource, answers, "the server did not answer", limit_ms=20_000)

    @property
    def _is_repairing(self) -> bool:
        return self._follower is not None and self._follower.is_repairing

    # --- starting -------------------------------------------------------------------------------------------------

    def _prepare(self) -> None:
        values = values_of(self.resource)
        names = ("password", PASSWORD_FILE, pgbackrest.CONFIG, ServerCertificate.SERVER_FILE)
        remember_secret_files(self.resource, *(self._layout.directory / name for name in names))
        self._layout.prepare(
            str(values["Password"]).strip(), listed(values, "Access"), readable=bool(values.get("Readable"))
        )
        for worker in self._workers:
            worker.prepare()

    def _take_changes(self) -> None:
        """Use properties that were changed while the replica waited for its data. The monitor offers none then."""
        properties = self.resource.properties
        names = [each.name for each in self.info.private if each.name not in ("Folder", "Port", "User")]
        if isinstance(properties, PropertyBag) and properties.take_latest(names):
            self._prepare()

    def _take_possession(self) -> None:
        """Have data compared before they replicate, if they are from another resource or from another history."""
        layout, owner = self._layout, str(self.resource.id)
        former = layout.read(RESOURCE)
        is_managed = layout.has_data and origin_of(layout).is_own and not is_standby_cluster(self._local.values)
        if is_managed and not is_unused(layout) and (former not in ("", owner) or self._upstream.has_reused_timeline()):
            remove_unfollowed_histories(layout.data)
            inherit(layout)
        if former != owner:
            layout.write(RESOURCE, owner, durable=True)

    def _get_data(self) -> None:
        """Take a base backup of the primary if there are no data, or if an administrator has discarded them."""
        layout = self._layout

        def usable() -> bool:
            return layout.has_data and not is_discarded(self.resource, layout)

        if data.version_of(layout.data):
            settle_origin(layout)
        if not usable():
            self.resource.log_information(
                f"{layout.data} has no usable data: it will be filled as soon as there is a primary"
            )
        warn_s = time.monotonic() + NO_DATA_WARNING_S

        def can_proceed() -> bool:
            self._take_changes()
            if usable() or (self._cloner.may_clone and self._upstream.is_listening()):
                return True
            if time.monotonic() >= warn_s and self._cloner.may_clone:
                self.resource.raise_warning(
                    "data",
                    facts.NoDatabase(path=str(layout.data)),
                )
            return False

        while not usable():
            self.resource.wait_until(can_proceed, limit_ms=NO_LIMIT_MS)
            self.resource.clear_warning("data")
            if not usable():
                self._cloner.clone(discard=is_discarded(self.resource, layout))

    def _programs(self) -> Path:
        return data.find_programs(text_property(self.resource, "ProgramFolder"), data.version_of(self._layout.data))
