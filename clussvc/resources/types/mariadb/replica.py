"""MariaDB Replica resource type: one server of a replicated MariaDB database, with its data on a local disk.

The resource belongs in a parallel group. Its server always starts read-only, and a MariaDB Primary resource promotes
one of them. A node without data clones the primary. docs/decisions/databases.md explains the design.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterable, Mapping, Sequence
from typing import ClassVar, Final

from clussvc.plugin.paths import GuardedPath, UnsafePathError
from clussvc.plugin.replication import NODE_PROPERTIES, CommitRule, Observation, Primary, ReplicationTls, ReplicaType
from clussvc.plugin.takeover import Backlog
from clussvc.plugin.types import (
    Capability,
    Change,
    ClusterError,
    ExclusiveClaim,
    HostNeeds,
    HostServer,
    NodeView,
    OpenPort,
    PropertyInfo,
    PropertyValue,
    Resource,
    ResourceTypeInfo,
    ResourceView,
    Trial,
    Verdict,
    command,
)
from clussvc.resources.types.mariadb.backup import duties, options, restore_test, scheduler
from clussvc.resources.types.mariadb.replication.drain import interrupt_replay
from clussvc.resources.types.mariadb.replication.local_replica import LocalReplica
from clussvc.resources.types.mariadb.replication.reachability import connection_problem
from clussvc.resources.types.mariadb.server import events, programs, reply_gate, settings
from clussvc.resources.types.mariadb.server.gtid import History
from clussvc.resources.types.mariadb.server.health import STALL_TIMEOUT_S, WriteProbe
from clussvc.resources.types.mariadb.server.layout import DEFAULT_PORT, Layout, peer_port_of
from clussvc.resources.types.mariadb.server.session import SERVER_FULL, SqlError
from clussvc.resources.types.mariadb.values import REPLICA_TYPE

SOCKET_PATH_BYTES_MAX: Final = 107
_CONNECTIONS: Final = "SELECT @@global.max_connections AS most, COUNT(*) AS open FROM information_schema.processlist"


class MariaDBReplica(duties.ReplicaDuties, ReplicaType, restore_test.RestoreTests):
    """One replica of a MariaDB database."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name=REPLICA_TYPE,
        description="A MariaDB replica with semi-synchronous GTID replication and data on the node's own disk; for "
        "parallel groups.",
        private=(
            PropertyInfo(
                name="Folder",
                kind="S",
                required=True,
                doc="A directory on every node, for this database alone. The data are in its subdirectory data.",
                locates_data=True,
            ),
            PropertyInfo(
                name="Password",
                kind="S",
                required=True,
                secret=True,
                doc="The password with which the nodes authenticate each other.",
                reloadable=True,
            ),
            PropertyInfo(
                name="Port", kind="D", default=DEFAULT_PORT, minimum=1024, maximum=65_535, doc="The TCP port."
            ),
            PropertyInfo(
                name="PeerPort",
                kind="D",
                minimum=1024,
                maximum=65_535,
                doc="The TCP port for clones and progress reports between the nodes. By default, Port plus 10,000.",
            ),
            PropertyInfo(name="User", kind="S", default="mysql", doc="The user that runs the server."),
            PropertyInfo(
                name="Settings",
                kind="M",
                default=(),
                doc="Server options for all replicas, each NAME=VALUE. Dynamic ones apply at once.",
                syntax="settings",
                reloadable=True,
            ),
            PropertyInfo(
                name="ProgramFolder", kind="S", doc="The directory of mariadbd and its tools, if they are not in PATH."
            ),
            *scheduler.PROPERTIES,
            *restore_test.PROPERTIES,
            *NODE_PROPERTIES,
        ),
        looks_alive_interval_ms=1_000,
        is_alive_interval_ms=5_000,
        claims=(ExclusiveClaim(kind="port", properties=("Port",), everywhere=True),),
        version=3,
        api_version=1,
        capabilities=(Capability.NEEDS_PEERS,),
    )
    claimed: ClassVar = {"Folder": "directory"}
    acknowledgers_max = 1
    limits_promotions: ClassVar[bool] = True
    processes_only: ClassVar[bool] = True
    suspension_limits: ClassVar[str] = "Not while it is being rebuilt."

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._backups: scheduler.Scheduler | None = None
        self._run: LocalReplica | None = None

    # --- Checks before it runs ------------------------------------------------------------------------------------

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check the paths, the ports and the names of the settings."""
        layout = Layout.of(values)
        problems = settings.problems(layout.settings) + scheduler.problems(values) + restore_test.problems(values)
        for name in ("Folder", "ProgramFolder"):
            path = str(values.get(name) or "/")
            if not path.startswith("/") or any(character.isspace() or character in "'\"\\" for character in path):
                problems.append(f"{name} is {path!r}; it must be an absolute path without spaces or quotes")
        if len(os.fsencode(layout.socket)) > SOCKET_PATH_BYTES_MAX:
            problems.append(f"Folder is too long for the socket {layout.socket}; choose a shorter path")
        if layout.peer_port == layout.port:
            problems.append("PeerPort and Port must differ")
        if layout.user in ("root", "0"):
            problems.append("User is root, as which MariaDB does not run; use mysql")
        return problems

    @classmethod
    def check_change(cls, change: Change) -> Iterable[Verdict]:
        """Refuse the type outside a parallel group, and harmful settings."""
        if change.new.group and not change.new.parallel:
            yield Verdict.refusal(
                "Folder", "a MariaDB Replica belongs in a parallel group; use the template mariadb-ha"
            )
        for conflict in settings.conflicts(Layout.of(change.new.values), has_certificate=change.new.cluster.level >= 5):
            yield Verdict.refusal("Settings", conflict)
        yield from options.verdicts(change)
        if change.old is None or not change.old.online or "Settings" not in change.changed:
            return
        old, new = settings.parse(change.old.items("Settings")), settings.parse(change.new.items("Settings"))
        for name in settings.FIXED_AT_CREATION:
            if old.get(name) != new.get(name):
                remedy = "keep its value, or load a dump into a new database"
                yield Verdict.refusal("Settings", f"{name} must match the existing data; {remedy}")
        if change.changed == ["Settings"]:
            yield Verdict.effect("Dynamic variables apply now. For the others, status will ask for a restart.")

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Check Settings with the server's own parser, and against this node."""
        layout = Layout.of(values)
        if not layout.settings:
            return ()
        return settings.host_problems(layout) or settings.check_with_server(layout, trial)

    @classmethod
    def claims(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Add the data directory and the second port."""
        data = [f"directory:{cls.data_directory(values)}"] if values.get("Folder") else []
        return [*super().claims(values), *data, f"node port:{peer_port_of(values)}"]

    @classmethod
    def data_directory(cls, values: Mapping[str, PropertyValue]) -> GuardedPath:
        """Return the subdirectory data of Folder."""
        return Layout.of(values).data

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check the programs, the user, the directory and the ports."""
        layout = Layout.of(values)
        problems = programs.installation_problems(layout)
        try:
            is_data_directory, has_started = (layout.folder / "ibdata1").exists(), layout.run.exists()
        except UnsafePathError as refusal:
            return [*problems, str(refusal)]
        if is_data_directory:
            problems.append(f"{layout.folder} is a data directory itself; take it over with 'cluster mariadb adopt'")
        if programs.server_on(layout.data) is None:
            # The second port is also taken while this resource waits for its data.
            problems += programs.port_problems(layout, with_peer_port=not has_started)
        return problems

    @classmethod
    def host_needs(cls, resource: ResourceView, node: NodeView) -> HostNeeds:
        """Name the ports, the packages, and the distribution's unit that would take the port."""
        layout = Layout.of(resource.values)
        ports = (OpenPort(layout.port, addresses=node.addresses), OpenPort(layout.peer_port, addresses=node.addresses))
        server = HostServer(
            name="MariaDB",
            units=("mariadb.service",) if layout.port == DEFAULT_PORT else (),
            programs=("/usr/sbin/mariadbd",),
            directories=(str(layout.folder),),
            libraries=(reply_gate.LIBRARY,),
        )
        packages = {name: programs.package_of(name) for name in programs.SERVER}
        return HostNeeds(ports=ports, server=server, packages={} if layout.program_folder else packages)

    # --- Life cycle -----------------------------------------------------------------------------------------------

    @property
    def _local(self) -> LocalReplica:
        if self._run is None:
            raise ClusterError("no-copy", "the MariaDB replica is not running")
        return self._run

    def _layout(self) -> Layout:
        properties = self.resource.properties
        return Layout.of({name: properties[name] for name in properties})

    def online(self) -> None:
        """Get data if there are none, start the server read-only, and wait for its crash recovery."""
        layout = self._layout()
        if (other := programs.server_on(layout.data)) is not None:
            raise ClusterError("already-running", f"another server (process {other}) uses {layout.data}. Stop it")
        if problems := [*programs.installation_problems(layout), *programs.port_problems(layout)]:
            raise ClusterError("not-ready", "; ".join(problems))
        if (layout.folder / "ibdata1").exists():
            raise ClusterError("not-ready", f"{layout.folder} is a data directory itself; choose another Folder")
        layout.prepare()
        self._probe = WriteProbe(layout.folder / "probe")
        self._run = LocalReplica(self.resource, layout)
        self._run.start()
        self._backups = scheduler.Scheduler(self.resource, self._run)

    def offline(self) -> None:
        """Shut down cleanly. A primary is killed, because a shutdown ends the wait of its commits."""
        run = self._run
        server = run.stop() if run is not None else None
        if run is None or server is None:
            return
        if run.source is not None:
            server.kill()
        else:
            if not run.is_restarting and not server.is_frozen:
                interrupt_replay(run.follower.upstream, server)
            self.resource.stop_processes(self.resource.stop_left_ms())

    def terminate(self) -> None:
        """Kill the server, and stop the threads."""
        if self._run is not None and (server := self._run.stop()) is not None:
            server.kill()

    def reload(self, changed: Sequence[str]) -> bool:
        """Apply the password and the dynamic settings. Return False if something needs a restart."""
        if restore_test.concerns_only_tests(changed):
            return True
        if self.info.needing_restart(changed):
            return False
        local, layout = self._local, self._layout()
        if local.is_restarting:
            return False
        local.layout = layout
        if self._backups is not None:
            self._backups.reload()
        pending = local.server.reconfigure(layout)
        if local.source is not None:
            local.schedule_events()
        if pending:
            restart = command("resource", "restart", self.resource.base_name)
            self.resource.raise_warning("settings", f"a restart is needed for {', '.join(pending)}. Run: {restart}")
        else:
            self.resource.clear_warning("settings")
        return True

    def suspend(self) -> None:
        """Refuse a suspension in the middle of a rebuild."""
        if self._local.is_restarting:
            raise ClusterError("not-suspended", "the replica is being rebuilt")

    def resume(self) -> None:
        """Do not count the suspension as a stalled disk."""
        self._probe.restart_clock()

    # --- Health ---------------------------------------------------------------------------------------------------

    def looks_alive(self) -> bool:
        """Check that the server runs. A primary that another node can replace must also be able to write."""
        local = self._local
        source, folder = local.source, local.layout.folder
        if not local.is_restarting and not local.layout.has_data and not local.is_cloning:
            raise ClusterError("no-data", f"the data directory {local.layout.data} has disappeared or was emptied")
        if source is not None and source.rule.replicas:
            if self._probe.is_stalled(self.resource.waits):
                raise ClusterError(
                    "disk-stalled", f"a write to {folder} has taken {STALL_TIMEOUT_S:g} s; check its disk"
                )
            if local.layout.is_full:
                raise ClusterError("disk-full", f"the disk of {folder} is full; free some space, or enlarge it")
        return local.is_restarting or local.server.runs

    def is_alive(self) -> bool:
        """Check that the server answers. A refusal is an answer, which a restart or a failover would not improve."""
        local = self._local
        if not self.looks_alive():
            return False
        try:
            return local.is_restarting or self._examine(local)
        except SqlError as error:
            if local.is_restarting:
                return True
            if not error.is_answer:
                raise
            return self.resource.report_health("busy" if error.number in SERVER_FULL else "locked-out", error.message)

    def _examine(self, local: LocalReplica) -> bool:
        server = local.server
        connections = server.probe.row(_CONNECTIONS)
        with contextlib.suppress(SqlError):  # A backup or a waiting commit can hold the locks that this needs.
            server.accounts.repair(local.layout)
            if (source := local.source) is not None:
                enabled = events.enabled_events(server.probe)
                is_needed = enabled or source.events is not None or settings.runs_events(local.layout)
                source.events = enabled if is_needed else None
        if connections["open"] < connections["most"]:
            return True
        answer = f"all {connections['most']} connections are in use. Close some, or raise max_connections in Settings"
        return self.resource.report_health("busy", answer)

    # --- The replication contract ---------------------------------------------------------------------------------

    def promote(self) -> None:
        """Apply the relay log, and accept writes."""
        self._local.promote()

    def demote(self) -> None:
        """Disconnect the clients, and become read-only."""
        self._local.demote()

    def promotion_obstacle(self) -> str:
        """Refuse a replica that cannot write."""
        local = self._local
        if local.is_restarting:
            return "it is being rebuilt"
        if local.follower.awaits_clone:
            return "its data are in doubt after a crash, and it has not been cloned yet"
        return f"the disk of {local.layout.folder} is full" if local.layout.is_full else ""

    def follow(self, leader: Primary) -> None:
        """Have the follower thread replicate from the primary."""
        if self._local.is_restarting:
            raise ClusterError("not-ready", "it is being rebuilt")
        self._local.follower.follow(leader)

    def set_acknowledging(self, acknowledges: bool) -> None:
        """Have the follower thread reconnect."""
        self._local.follower.set_acknowledging(acknowledges)

    def replication_position(self) -> str:
        """Return the GTID position of the applied transactions."""
        server = self._local.server
        return str(server.comparable_position(server.probe))

    def has_position(self, position: str) -> bool:
        """Compare the applied transactions, after a short wait for those that are arriving."""
        server, wanted = self._local.server, History.parse(position)
        if not server.has_position(server.probe, wanted):
            server.probe.query("DO MASTER_GTID_WAIT(%s, 0.02)", position)
        return server.has_position(server.probe, wanted)

    def replication_problem(self) -> str:
        """Return why the replica does not replicate."""
        local = self._local
        return "it is being cloned from the primary" if local.is_cloning else local.follower.problem()

    def replication_tls(self) -> ReplicationTls:
        """Return what the primary's server allows."""
        local = self._local
        return ReplicationTls.UNKNOWN if local.is_restarting else local.follower.tls

    def connection_problem(self) -> str:
        """Log in through the socket's path."""
        local = self._local
        return "" if local.is_restarting else connection_problem(local.layout)

    def replay_backlog(self) -> Backlog | None:
        """Measure the relay log."""
        return self._local.backlog()

    def hasten_replay(self) -> Backlog | None:
        """Stop receiving, and end the sessions that block the relay log."""
        return self._local.hasten_replay()

    def observe_replicas(self) -> Observation:
        """Poll the replicas' nodes."""
        if (source := self._local.source) is None:
            raise ClusterError("not-permitted", "the server is not the primary")
        return source.observe()

    def set_commit_rule(self, rule: CommitRule) -> None:
        """Switch semi-synchronous replication, and admit only the replica of the rule."""
        self._local.set_rule(rule)
