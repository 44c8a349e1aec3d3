"""A replicated database in the lab, as the campaign needs it."""

from __future__ import annotations

import contextlib
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from benchmarks.campaign.dialects import Dialect
from benchmarks.campaign.disks import Disk, cut_power
from cluster_cli.lab.lab import Lab, Node, Process, eventually
from tests.lab.replicated_database import GROUP, MOUNT_POINT, SETTLE_TIMEOUT_S, Database

REPLICA_GROUP: Final = f"{GROUP} Replicas"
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


class Subject(Database):
    """A primary and two replicas behind one address."""

    dialect: Dialect
    service_limit_s = 60.0
    """How long commits may pause during a tolerable fault, or after a repair."""
    recovery_limit_s = SETTLE_TIMEOUT_S

    def __init__(self, lab: Lab, *, volatile: bool = False) -> None:
        """With ``volatile``, the database and the cluster's own data are on disks that ``cut_power`` affects."""
        self.data_disks = {node: Disk(node, "sql", MOUNT_POINT) for node in lab.nodes if volatile}
        cluster_disks = [Disk(node, "cluster", str(node.data)) for node in lab.nodes if volatile]
        self._disks = [*self.data_disks.values(), *cluster_disks]
        super().__init__(lab)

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
        """Return the nodes whose servers answer and accept writes."""
        found = []
        for node in self.lab.nodes:
            with contextlib.suppress(OSError), self.dialect.session_on(node, timeout_s=1) as session:
                if self.dialect.is_writable(session):
                    found.append(node)
        return found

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
        """Return the primary, and then the replicas."""
        primary = self.primary
        return [primary, *(node for node in self.lab.nodes if node is not primary)]

    def servers(self, node: Node) -> list[Process]:
        """Return the processes of a node's database server."""
        raise NotImplementedError

    def declare(self, owner: Node) -> None:
        """Create the database's groups from their template, and leave the primary offline."""
        raise NotImplementedError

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


class Supervised(Subject):
    """A database that clussvc manages."""

    def supervise(self) -> None:
        """Restart every service that has exited, as systemd does."""
        for node in self.lab.nodes:
            if node.up and node.service_exited:
                node.start_service()

    def settle(self) -> None:
        """Wait until the cluster could lose its primary, without any command.

        The failure counts are cleared only afterwards, because faults come faster here than their limits allow.
        """
        self.cluster.wait_all_up()
        eventually(self.is_protected, "the replicas are in sync", timeout_s=self.recovery_limit_s)
        for group in (GROUP, REPLICA_GROUP):
            self.command("group", group, "/clearfailures")

    def is_protected(self) -> bool:
        """Return whether all replicas follow, and the cluster has recorded the synchronous ones."""
        raise NotImplementedError

    def in_sync(self) -> set[str]:
        """Return the nodes of the recorded synchronous set, if the primary is online."""
        for primary in self.cluster.query("res", f"{GROUP} Primary", on=self.lab[1]) or ():
            if primary["state"] == "Online":
                return set(primary.get("in_step") or ())
        return set()

    def save_logs(self, directory: Path) -> None:
        super().save_logs(directory)
        for node in self.lab.nodes:
            for command in ("status", "events") if node.up else ():
                completed = node.cluster(command)
                (directory / node.name / f"{command}.txt").write_text(completed.stdout + completed.stderr)
