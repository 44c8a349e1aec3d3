"""Replicated MariaDB without a cluster manager: the baseline of the commit rate, and the campaign's control."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Final

from benchmarks.campaign.subject import must
from benchmarks.mariadb import sql
from benchmarks.mariadb.databases import DIRECTORY, MariaDB, as_root, servers
from cluster_cli.lab.lab import PREFIX, Lab, Node, eventually
from tests.lab.replicated_database import ADDRESS

CONFIG: Final = f"{DIRECTORY}/my.cnf"
DATA: Final = f"{DIRECTORY}/data"
FILES: Final = {"pid": f"{DIRECTORY}/pid", "socket": f"{DIRECTORY}/socket", "log": f"{DIRECTORY}/error.log"}
REPLICATION_USER: Final = "replication"
FORGET_SOURCE: Final = "stop slave; reset slave all"
BASE_SETTINGS: Final = {
    "user": "mysql",
    "datadir": DATA,
    "pid_file": FILES["pid"],
    "socket": FILES["socket"],
    "log_error": FILES["log"],
    "skip_name_resolve": "ON",
    "log_bin": "binlog",
    "relay_log": "relay",
    "log_slave_updates": "ON",
    "read_only": "ON",
}
DURABILITY: Final = (
    "innodb_flush_log_at_trx_commit",
    "sync_binlog",
    "sync_relay_log",
    "binlog_format",
    "log_slave_updates",
    "gtid_strict_mode",
    "rpl_semi_sync_master_enabled",
    "rpl_semi_sync_master_wait_point",
    "rpl_semi_sync_master_timeout",
    "rpl_semi_sync_master_wait_no_slave",
    "rpl_semi_sync_slave_enabled",
)
"""The variables that decide what a commit waits for, and what it writes."""

Settings = Mapping[str, str]


def durability_of(node: Node) -> dict[str, str]:
    """Return the durability settings of a running server."""
    variables = dict(sql.query(node, "show global variables"))
    return {name: variables[name] for name in DURABILITY}


class Unmanaged(MariaDB):
    """Servers with equal data, as an administrator prepares them before replication starts."""

    def __init__(self, lab: Lab, *, volatile: bool = False) -> None:
        super().__init__(lab, volatile=volatile)
        self.settings: dict[Node, Settings] = {node: {} for node in lab.nodes}
        self._seed = lab.directory / "seed"

    def prepare(self) -> None:
        """Create a database with the clients' tables on NODE1, and give every node a copy. No server runs then."""
        first = self.lab[1]
        self._configure(first, {})
        must(first, "mariadb-install-db", f"--defaults-file={CONFIG}", "--skip-test-db", "--skip-name-resolve")
        self.start_server(first)
        account = f"grant all on *.* to {REPLICATION_USER}@'%' identified by '{sql.PASSWORD}';"
        as_root(first, f"{sql.SCHEMA} {account} set global gtid_slave_pos = @@gtid_binlog_pos; shutdown")
        eventually(lambda: not servers(first), "the first server has stopped")
        must(first, "cp", "-a", DATA, str(self._seed))
        for node in self.lab.nodes:
            self.reset(node)

    def reset(self, node: Node) -> None:
        """Replace the data of a node with the first copy."""
        self._configure(node, self.settings[node])
        must(node, "rm", "-rf", DATA, FILES["pid"])
        must(node, "cp", "-a", str(self._seed), DATA)
        must(node, "sync", "-f", DATA)

    def _configure(self, node: Node, settings: Settings) -> None:
        must(node, "install", "-d", "-o", "mysql", DIRECTORY)
        values = {**BASE_SETTINGS, "server_id": node.number, **settings}
        lines = ["[mariadbd]", *(f"{name}={value}" for name, value in values.items())]
        Path(f"/proc/{node.holder.pid}/root{CONFIG}").write_text("\n".join(lines) + "\n")

    def start_server(self, node: Node) -> None:
        """Start a node's server, and wait until it answers."""
        must(node, "sh", "-c", f"setsid --fork mariadbd --defaults-file={CONFIG} </dev/null >/dev/null 2>&1")
        ping = ("mariadb-admin", "--no-defaults", "--socket", FILES["socket"], "ping")
        eventually(lambda: not node.run(*ping).returncode, f"the server of {node.name} answers")


class ByHand(Unmanaged):
    """Replication from NODE1, which also has the address."""

    def create(self) -> None:
        self.prepare()
        for node in self.lab.nodes:
            self.start_server(node)
        self.promote(self.lab[1])

    def promote(self, primary: Node) -> None:
        """Give a node the address, make it writable, and make the read-only servers follow it."""
        self._primary = primary
        as_root(primary, FORGET_SOURCE)
        source = f"master_host='{primary.address}', master_user='{REPLICATION_USER}', master_password='{sql.PASSWORD}'"
        for node in self.lab.nodes:
            if node is not primary and sql.query(node, "select @@read_only + 0") == ((1,),):
                as_root(node, f"{FORGET_SOURCE}; change master to {source}, master_use_gtid=slave_pos; start slave")
        as_root(primary, "set global read_only = 0")
        self.lab.node_ip(primary, f"address replace {ADDRESS}/{PREFIX} dev eth0")
        # With arp_notify, setting the interface's hardware address announces its IP addresses.
        announce = "ip link set eth0 address $(ip -br link show eth0 | awk '{print $3}')"
        must(primary, "sh", "-c", f"echo 1 >/proc/sys/net/ipv4/conf/eth0/arp_notify; {announce}")


class Control(ByHand):
    """An unsafe set-up, in which the campaign must find violations.

    Replication is asynchronous, commits are not synced, and a failover leaves the old primary as it is.
    """

    service_limit_s = recovery_limit_s = 10.0

    def __init__(self, lab: Lab) -> None:
        super().__init__(lab, volatile=True)
        self.settings = {node: {"innodb_flush_log_at_trx_commit": "2"} for node in lab.nodes}

    def start(self, node: Node) -> None:
        self.start_server(node)
        if node is self._primary:
            self.promote(node)

    def supervise(self) -> None:
        """Promote the next node if its server runs and it cannot connect to the primary."""
        successor = self._after(self._primary)
        if not sql.query(successor, "select 1"):
            return
        try:
            sql.connect(successor.holder, self._primary.address, timeout_s=1).close()
        except sql.ERRORS:
            self.promote(successor)
