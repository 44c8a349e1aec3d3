"""Replicated PostgreSQL database in the lab, created from its template, with fault injection."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import time
from dataclasses import dataclass
from typing import Any, Final

from cluster_cli.lab.lab import NETWORK, PREFIX, Lab, Node, WaitTimeout, eventually, signal_all
from tests.lab.cluster import Cluster
from tests.lab.commit_client import PROGRAMS, RULE, TABLE, CommitClient, as_postgres, run_query

GROUP: Final = "SQL"
ADDRESS: Final = f"{NETWORK}.201"
MOUNT_POINT: Final = "/run/sql"
"""Where each machine mounts its own data disk."""
LOG: Final = "log=/run/sql-log/server.log"
"""A value for the template, whose default is in a directory that the nodes share."""
SETTLE_TIMEOUT_S: Final = 120.0
FAULTS: Final = {
    "crash": "the primary's machine loses power",
    "server": "the primary's database server is killed",
    "move": "planned move",
    "cable": "the primary is unplugged",
    "silence": "silent cut",
    "service": "the primary's cluster service is killed",
    "lag": "a replica stalls, and then the primary's machine loses power",
    "full": "the primary's disk is full",
    "blackout": "all machines lose power",
}
SMALL_DISK_SIZE: Final = "4G"
"""Size of a disk that can be filled. Each new primary starts a WAL segment, and a benchmark has a hundred."""
NUMBERS_PER_CLIENT: Final = 1_000_000


@dataclass(frozen=True, slots=True, kw_only=True)
class FaultResult:
    """What the clients observed during one fault."""

    outage_s: float
    acknowledged: int
    lost: int


class Database:
    """The group SQL with its replicas."""

    address = ADDRESS
    client_class = CommitClient

    def __init__(self, lab: Lab, *, small_disks: bool = False, cluster: Cluster | None = None) -> None:
        """With ``small_disks``, each node gets a separate file system that can be filled."""
        self.cluster = cluster or Cluster(lab)
        self.lab = lab
        self._small = small_disks
        self._clients = 0
        for node in lab.nodes:
            if small_disks:
                subprocess.run(
                    ["mkfs.ext4", "-qF", node.directory / "sql", SMALL_DISK_SIZE], check=True, capture_output=True
                )
            else:
                (node.directory / "sql").mkdir()
            self.mount(node)

    def create(self, *values: str, settings: str = "", **properties: str) -> None:
        """Create the database, bring it online on NODE1, and create the clients' tables."""
        log = f"log={properties.pop('LogFile', '')}"  # The nodes share /var/log.
        made = f"address={ADDRESS}/{PREFIX}", f"folder={MOUNT_POINT}", log, *values
        self.command("group", GROUP, "/create", "/template:postgresql-ha", *made)
        properties |= {"Access": RULE, **({"Settings": settings} if settings else {})}
        self.command("res", f"{GROUP} Replica", "/priv", *(f"{name}={value}" for name, value in properties.items()))
        self.command("group", GROUP, f"/online:{self.lab[1].name}", "/wait:60")
        self.create_tables()

    def create_tables(self) -> None:
        run_query(self.primary, MOUNT_POINT, TABLE)
        as_postgres(self.primary, f"{PROGRAMS}/pgbench", "-q", "-i", "-h", MOUNT_POINT)

    def command(self, *words: str) -> str:
        """Run a command on any active member."""
        return self.cluster.command(*words, on=self._member())

    def _member(self) -> Node:
        found: list[Node] = []

        def poll() -> bool:
            found.extend(
                node for node in self.lab.nodes if not found and node.up and self.cluster.is_active_member(node)
            )
            return bool(found)

        eventually(poll, "a node is an active member", timeout_s=SETTLE_TIMEOUT_S)
        return found[0]

    def mount(self, node: Node) -> None:
        """Mount the data disk of a machine."""
        completed = node.run(
            "mount", "-o", f"{'loop' if self._small else 'bind'},X-mount.mkdir", f"{node.directory}/sql", MOUNT_POINT
        )
        assert not completed.returncode, completed.stderr

    def boot(self, node: Node) -> None:
        """Boot a machine, mount its disk and start its service."""
        node.boot()
        self.mount(node)
        self.start(node)

    def start(self, node: Node) -> None:
        """Start the service that manages the database on a node."""
        node.start_service()

    def query(self, node: Node, query: str) -> str:
        """Run a query on a node. The result is empty if the server does not respond."""
        return node.run(f"{PROGRAMS}/psql", "-XAtq", "-h", MOUNT_POINT, "-U", "postgres", "-c", query).stdout.strip()

    @property
    def primary(self) -> Node:
        """The one machine whose server accepts writes."""
        found: list[Node] = []

        def poll() -> bool:
            found[:] = [
                each for each in self.lab.nodes if each.up and self.query(each, "select pg_is_in_recovery()") == "f"
            ]
            return len(found) == 1

        eventually(poll, "exactly one server is primary", timeout_s=SETTLE_TIMEOUT_S)
        return found[0]

    def wait_in_sync(self, *nodes: Node) -> None:
        """Wait until the primary is online and the Raft log lists exactly these nodes as in sync."""

        def matches() -> bool:
            output: list[dict[str, object]] = self.cluster.query("res", f"{GROUP} Primary", on=self._member()) or [{}]
            return output[0].get("state") == "Online" and output[0].get("in_step") == sorted(
                node.name for node in nodes
            )

        try:
            eventually(matches, f"the nodes in sync are {[node.name for node in nodes]}", timeout_s=SETTLE_TIMEOUT_S)
        except WaitTimeout as error:
            raise WaitTimeout("\n".join([str(error), *(node.tail() for node in self.lab.nodes)])) from None

    def settle(self) -> None:
        """Clear the failure counts, and wait until all nodes are up and in sync."""
        self.cluster.wait_all_up()
        for group in (GROUP, f"{GROUP} Replicas"):
            self.command("group", group, "/clearfailures")
        self.wait_in_sync(*self.lab.nodes)

    def health(self, on: Node) -> Any:
        """Return the health report, even while its command exits with an error, as it does when commits wait."""
        return json.loads(on.cluster("--output", "json", "/health").stdout)

    def move(self, primary: Node) -> None:
        """Switch over to the next node."""
        self.command("group", GROUP, f"/moveto:{self._after(primary).name}", "/wait:60")

    def _after(self, node: Node) -> Node:
        return self.lab.nodes[node.number % len(self.lab.nodes)]

    def client(self, on: Node | None = None) -> CommitClient:
        """Start another commit client. With ``on``, it runs on that node and connects to the local server."""
        self._clients += 1
        return self.client_class(
            self.lab, on.address if on else self.address, first=self._clients * NUMBERS_PER_CLIENT, on=on
        )

    def run_fault(self, fault: str, *, after_s: float = 0.0) -> FaultResult:
        """Inject one of FAULTS while a client commits, then repair it and count the lost commits.

        An isolated primary also gets a local client, because commits that it acknowledged after a failover would be
        lost.
        """
        primary = self.primary
        clients = [self.client(), *([self.client(on=primary)] if fault in ("cable", "silence", "service") else [])]
        try:
            for each in clients:
                each.wait_for(10, since_s=0)
            time.sleep(after_s)
            since_s = time.monotonic()
            self._inject(fault, primary)
            clients[0].wait_for(30, since_s=time.monotonic(), timeout_s=SETTLE_TIMEOUT_S)
            outage_s = clients[0].outage_s(since_s=since_s)
            self._repair(fault, primary)
            self.settle()
        except AssertionError as error:
            for node in (each for each in self.lab.nodes if each.up):
                error.add_note(f"{node.tail()}\n{node.run('df', MOUNT_POINT).stdout}")
            raise
        finally:
            for each in clients:
                each.stop()
        successor = self.primary
        lost = sum(len(each.lost(successor, MOUNT_POINT)) for each in clients)
        return FaultResult(outage_s=outage_s, acknowledged=sum(len(each.acknowledged()) for each in clients), lost=lost)

    def _inject(self, fault: str, primary: Node) -> None:
        match fault:
            case "server":
                ours = (one for one in primary.processes() if one.argv[0].endswith("/postgres") and "-D" in one.argv)
                os.kill(next(ours).pid, signal.SIGKILL)
            case "move":
                self.move(primary)
            case "lag":
                slow = self._after(primary)
                signal_all([one for one in slow.processes() if "walreceiver" in one.argv[0]], signal.SIGSTOP)
                self.wait_in_sync(*(node for node in self.lab.nodes if node is not slow))
                primary.crash()
                slow.thaw()  # It is the only replica left, so no commit is acknowledged without it.
            case "full":
                primary.run("fallocate", "--length", SMALL_DISK_SIZE, f"{MOUNT_POINT}/ballast")
                eventually(lambda: self.primary is not primary, "another node is primary", timeout_s=SETTLE_TIMEOUT_S)
            case "blackout":
                for node in self.lab.nodes:
                    node.crash()
                for node in self.lab.nodes:
                    self.boot(node)
            case "cable" | "silence":
                (primary.cut if fault == "cable" else primary.mute)()
            case _:
                {"crash": primary.crash, "service": primary.kill_service}[fault]()

    def _repair(self, fault: str, former: Node) -> None:
        if not former.up:
            self.boot(former)
        if fault == "service":
            self.start(former)
        elif fault == "full":
            former.run("rm", f"{MOUNT_POINT}/ballast")
        elif fault in ("cable", "silence"):
            former.heal()
