"""Replicated MariaDB in the lab: what all contenders share, and the database that clussvc manages."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

from benchmarks.campaign.subject import Subject, Supervised, must
from benchmarks.mariadb import sql
from benchmarks.mariadb.client import CommitClient, MariaDBDialect
from clussvc.resources.types.mariadb.facts import AwaitsClone
from cluster_cli.lab.lab import PREFIX, Lab, Node, Process, eventually
from tests.lab.replicated_database import ADDRESS, GROUP, MOUNT_POINT

DIRECTORY: Final = f"{MOUNT_POINT}/db"


def as_root(node: Node, statements: str) -> str:
    """Run statements on a node's server as its administrator, through the socket on which it listens."""
    sockets = re.search(r'(/\S+) .*"(?:mariadbd|mysqld)"', must(node, "ss", "-Hxlp"))
    assert sockets, f"no MariaDB server listens on {node.name}"
    return must(node, "mariadb", "--no-defaults", "--socket", sockets[1], "-Ne", statements)


def servers(node: Node) -> list[Process]:
    """Return the MariaDB server processes of a node."""
    return [process for process in node.processes() if Path(process.argv[0]).name in ("mariadbd", "mysqld")]


class MariaDB(Subject):
    """A primary and two replicas behind one address. Subclasses create and manage them."""

    client_class = CommitClient
    dialect = MariaDBDialect()
    phase_s = 1.0
    """The period of the timers on which the length of a failover depends."""

    def __init__(self, lab: Lab, *, volatile: bool = False) -> None:
        self._running_clients: list[CommitClient] = []
        super().__init__(lab, volatile=volatile)

    def client(self, on: Node | None = None) -> CommitClient:
        self._running_clients.append(super().client(on))
        return self._running_clients[-1]

    def _repair(self, fault: str, former: Node) -> None:
        """Stop the clients first. Their outage has been measured, and the replicas catch up sooner without them."""
        while self._running_clients:
            self._running_clients.pop().stop()
        super()._repair(fault, former)

    def servers(self, node: Node) -> list[Process]:
        return servers(node)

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


class Managed(Supervised, MariaDB):
    """The template mariadb-ha with its default settings."""

    def __init__(self, lab: Lab, *, profile: str | None = None, volatile: bool = False, programs: str = "") -> None:
        """Without a profile, the cluster has its default timing. ``programs`` is the property ProgramFolder."""
        super().__init__(lab, volatile=volatile)
        self._profile = profile
        self._programs = programs
        self.target_role = 1
        """The index in ``roles`` of the node to which ``move`` switches over."""

    def create(self) -> None:
        """Form the cluster, and create the database and the clients' tables."""
        self.cluster.form(self._profile)
        self.declare(self.lab[1])
        self.command("group", GROUP, f"/online:{self.lab[1].name}", "/wait:120")
        as_root(self.lab[1], sql.SCHEMA)

    def declare(self, owner: Node) -> None:
        values = (f"address={ADDRESS}/{PREFIX}", f"folder={DIRECTORY}")
        self.command("group", GROUP, "/create", f"/node:{owner.name}", "/template:mariadb-ha", *values)
        if self._programs:
            self.command("res", f"{GROUP} Replica", "/priv", f"ProgramFolder={self._programs}")
            self.command("group", f"{GROUP} Replicas", "/offline", "/wait:60")
            self.lab[1].cluster("group", f"{GROUP} Replicas", "/online", "/wait:0")  # They wait for the primary.

    def is_protected(self) -> bool:
        """Return whether the servers replicate synchronously, and the cluster has recorded to which replica."""
        if not self.replicates() or AwaitsClone(doubt="").strip() in " ".join(
            self.primary.cluster("status").stdout.split()
        ):
            return False
        primary, synchronous, _ = self.roles()
        status = sql.semi_sync(primary)
        if status.get("master_status") != "ON" or status.get("master_clients") == "0":
            return False
        return {primary.name, synchronous.name} <= self.in_sync()

    def move(self, primary: Node) -> None:
        self.command("group", GROUP, f"/moveto:{self.roles()[self.target_role].name}", "/wait:60")
