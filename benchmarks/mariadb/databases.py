"""Replicated MariaDB in the lab: what all contenders share, and the database that clussvc manages."""

from __future__ import annotations

import contextlib
import re
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from benchmarks.mariadb import sql
from benchmarks.mariadb.client import CommitClient
from benchmarks.mariadb.disks import Disk, cut_power
from cluster_cli.lab.lab import PREFIX, Lab, Node, Process, eventually
from tests.lab.replicated_database import ADDRESS, GROUP, MOUNT_POINT, SETTLE_TIMEOUT_S, Database

DIRECTORY: Final = f"{MOUNT_POINT}/db"
LOG_PATTERNS: Final = ("*.log", "*.err", "*.cnf")


@contextlib.contextmanager
def new_lab(*, slow_disks: bool = False) -> Iterator[Lab]:
    """Yield three machines in a temporary directory."""
    with (
        tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True) as directory,
        Lab(directory=Path(directory), slow_disks=slow_disks) as lab,
    ):
        yield lab


def must(node: Node, *words: str) -> str:
    """Run a command on a node and return its output. It must succeed."""
    completed = node.run(*words)
    assert not completed.returncode, f"{words[0]} on {node.name}: {completed.stdout}{completed.stderr}"
    return completed.stdout


def as_root(node: Node, statements: str) -> str:
    """Run statements on a node's server as its administrator, through the socket on which it listens."""
    sockets = re.search(r'(/\S+) .*"(?:mariadbd|mysqld)"', must(node, "ss", "-Hxlp"))
    assert sockets, f"no MariaDB server listens on {node.name}"
    return must(node, "mariadb", "--no-defaults", "--socket", sockets[1], "-Ne", statements)


def servers(node: Node) -> list[Process]:
    """Return the MariaDB server processes of a node."""
    return [process for process in node.processes() if Path(process.argv[0]).name in ("mariadbd", "mysqld")]


class MariaDB(Database):
    """A primary and two replicas behind one address. Subclasses create and manage them."""

    client_class = CommitClient
    service_limit_s = 60.0
    """How long commits may pause during a tolerable fault, or after a repair."""
    recovery_limit_s = SETTLE_TIMEOUT_S
    phase_s = 1.0
    """The period of the timers on which the length of a failover depends."""

    def __init__(self, lab: Lab, *, volatile: bool = False) -> None:
        """With ``volatile``, the database and the cluster's own data are on disks that ``cut_power`` affects."""
        self.data_disks = {node: Disk(node, "sql", MOUNT_POINT) for node in lab.nodes if volatile}
        cluster_disks = [Disk(node, "cluster", str(node.data)) for node in lab.nodes if volatile]
        self._disks = [*self.data_disks.values(), *cluster_disks]
        self._running_clients: list[CommitClient] = []
        super().__init__(lab)

    def client(self, on: Node | None = None) -> CommitClient:
        self._running_clients.append(super().client(on))
        return self._running_clients[-1]

    def _repair(self, fault: str, former: Node) -> None:
        """Stop the clients first. Their outage has been measured, and the replicas catch up sooner without them."""
        while self._running_clients:
            self._running_clients.pop().stop()
        super()._repair(fault, former)

    def mount(self, node: Node) -> None:
        if not self._disks:
            super().mount(node)
        for disk in self._disks:
            if disk.node is node:
                disk.mount()

    def cut_power(self, *nodes: Node) -> None:
        """Crash these machines. Volatile disks lose their unsynced writes."""
        cut_power(nodes, self._disks)

    def writable(self) -> list[Node]:
        """Return the nodes whose servers have ``read_only`` off."""
        return [node for node in self.lab.nodes if sql.is_writable(node)]

    @property
    def primary(self) -> Node:
        """The one machine whose server accepts writes."""
        writable: list[Node] = []

        def is_unique() -> bool:
            writable[:] = self.writable()
            return len(writable) == 1

        eventually(is_unique, "exactly one server is writable", timeout_s=self.recovery_limit_s)
        return writable[0]

    def roles(self) -> list[Node]:
        """Return the primary, the replica that acknowledges its commits, and the other replica."""
        primary = self.primary
        replicas = [node for node in self.lab.nodes if node is not primary]
        replicas.sort(key=lambda node: sql.semi_sync(node).get("slave_status") != "ON")
        return [primary, *replicas]

    def replicates(self) -> bool:
        """Return whether one server is writable, and both others have what it had a moment ago."""
        writable = self.writable()
        if len(writable) != 1:
            return False
        position = sql.query(writable[0], "select @@gtid_binlog_pos")
        if not position:
            return False
        wait = f"select master_gtid_wait('{position[0][0]}', 0.5)"
        return all(sql.query(node, wait) == ((0,),) for node in self.lab.nodes if node not in writable)

    def settle(self) -> None:
        """Wait until both replicas follow the primary."""
        eventually(self.replicates, "both replicas follow the primary", timeout_s=self.recovery_limit_s)

    def supervise(self) -> None:
        """Do what the operating system or an administrator's script would do during a fault. Called frequently."""

    def save_logs(self, directory: Path) -> None:
        """Copy the logs and settings of every node. Those on the disk of a machine that is off are left out."""
        for node in self.lab.nodes:
            target = directory / node.name
            target.mkdir(parents=True, exist_ok=True)
            paths = [*node.directory.glob("*.out"), *node.directory.glob("disk/var-log-*/*.log")]
            if node.up:
                disk = Path(f"/proc/{node.holder.pid}/root{MOUNT_POINT}")
                paths += [path for pattern in LOG_PATTERNS for path in disk.rglob(pattern)]
            for path in paths:
                with contextlib.suppress(OSError):
                    shutil.copy(path, target / f"{path.parent.name}-{path.name}")


class Managed(MariaDB):
    """The template mariadb-ha with its default settings."""

    def __init__(self, lab: Lab, *, profile: str | None = None, volatile: bool = False) -> None:
        """Without a profile, the cluster has its default timing."""
        super().__init__(lab, volatile=volatile)
        self._profile = profile
        self.target_role = 1
        """The index in ``roles`` of the node to which ``move`` switches over."""

    def create(self) -> None:
        """Form the cluster, and create the database and the clients' tables."""
        self.cluster.form(self._profile)
        values = (f"address={ADDRESS}/{PREFIX}", f"folder={DIRECTORY}")
        self.command("group", GROUP, "/create", "/template:mariadb-ha", *values)
        self.command("group", GROUP, f"/online:{self.lab[1].name}", "/wait:120")
        as_root(self.lab[1], sql.SCHEMA)

    def settle(self) -> None:
        """Clear the failure counts, and wait until the cluster could lose its primary."""
        self.cluster.wait_all_up()
        for group in dict.fromkeys(row["name"] for row in self.cluster.query("group", on=self.lab[1])):
            self.command("group", group, "/clearfailures")
        super().settle()
        eventually(self._is_protected, "a replica is synchronous", timeout_s=self.recovery_limit_s)

    def _is_protected(self) -> bool:
        """Return whether the servers replicate synchronously, and the cluster has recorded to which replica."""
        primary, synchronous, _ = self.roles()
        status = sql.semi_sync(primary)
        if status.get("master_status") != "ON" or status.get("master_clients") == "0":
            return False
        for resource in self.cluster.query("res", on=primary) or ():
            if resource["group"] != GROUP or resource["state"] != "Online":
                continue
            for details in self.cluster.query("res", resource["name"], on=primary) or ():
                if {primary.name, synchronous.name} <= set(details.get("in_step") or ()):
                    return True
        return False

    def move(self, primary: Node) -> None:
        self.command("group", GROUP, f"/moveto:{self.roles()[self.target_role].name}", "/wait:60")

    def supervise(self) -> None:
        """Restart every service that has exited, as systemd does."""
        for node in self.lab.nodes:
            if node.up and node.service_exited:
                node.start_service()

    def save_logs(self, directory: Path) -> None:
        super().save_logs(directory)
        for node in self.lab.nodes:
            for command in ("status", "events") if node.up else ():
                completed = node.cluster(command)
                (directory / node.name / f"{command}.txt").write_text(completed.stdout + completed.stderr)
