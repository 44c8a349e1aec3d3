"""Patroni with etcd as a contender for the replicated database benchmark.

Patroni has no floating address, so its clients try each machine in turn. That spares it the latency of a proxy.
"""

from __future__ import annotations

import json
import subprocess
from typing import Any

from benchmarks.support.wal_archive import Archive
from clussvc.resources.types.postgresql.backup import pgbackrest
from cluster_cli.lab.lab import NETWORK, PREFIX, Lab, Node, environment, eventually
from tests.lab.commit_client import PROGRAMS, RULE, as_postgres
from tests.lab.replicated_database import MOUNT_POINT, SETTLE_TIMEOUT_S, Database

SYNCHRONOUS = {"synchronous_mode": True}
TUNED = {**SYNCHRONOUS, "ttl": 20, "loop_wait": 1, "retry_timeout": 3, "primary_start_timeout": 0}
"""The shortest timeouts that Patroni 4 allows."""
SETTINGS = f"{MOUNT_POINT}/patroni.yml"


class Patroni(Database):
    """A Patroni cluster whose ``settings`` override the defaults."""

    def __init__(self, lab: Lab, settings: dict[str, object]) -> None:
        super().__init__(lab)
        self.address = ",".join(node.address for node in lab.nodes)
        self._settings = settings
        self._started: list[subprocess.Popen[bytes]] = []

    def create(self, *values: str) -> None:
        for node in self.lab.nodes:
            (node.directory / "sql/patroni.yml").write_text(json.dumps(self._config_for(node)))
            node.run("chown", "-R", "postgres", MOUNT_POINT)
            self.start(node)
        self.settle()
        self.create_tables()

    def _config_for(self, node: Node) -> dict[str, Any]:
        rules = ["local all all trust", RULE, f"host replication all {NETWORK}.0/{PREFIX} trust"]
        return {
            "scope": "sql",
            "name": node.name,
            "restapi": {"listen": f"{node.address}:8008", "connect_address": f"{node.address}:8008"},
            "etcd3": {"host": f"{node.address}:2379"},
            "watchdog": {"mode": "off"},
            "bootstrap": {
                "dcs": {**self._settings, "postgresql": {"use_pg_rewind": True}},
                "initdb": ["data-checksums", {"locale": "C.UTF-8"}],
            },
            "postgresql": {
                "listen": f"{node.address}:5432",
                "connect_address": f"{node.address}:5432",
                "data_dir": f"{MOUNT_POINT}/data",
                "bin_dir": str(PROGRAMS),
                "pgpass": f"{MOUNT_POINT}/pgpass",
                "pg_hba": rules,
                "parameters": {"unix_socket_directories": MOUNT_POINT},
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "copies"}},
            },
        }

    def start(self, node: Node) -> None:
        clients, peers = f"http://{node.address}:2379", f"http://{node.address}:2380"
        members = ",".join(f"{each.name}=http://{each.address}:2380" for each in self.lab.nodes)
        etcd = (
            f"etcd --name {node.name} --data-dir {MOUNT_POINT}/etcd --initial-cluster {members}"
            f" --listen-client-urls {clients} --advertise-client-urls {clients}"
            f" --listen-peer-urls {peers} --initial-advertise-peer-urls {peers}"
        )
        user = ("setpriv", "--reuid", "postgres", "--regid", "postgres", "--init-groups", "--")
        args = node.enter(*user, "sh", "-c", f"{etcd} 2>{MOUNT_POINT}/etcd.log & patroni {SETTINGS}")
        with node.log.open("ab") as log:
            self._started.append(subprocess.Popen(args, stdout=log, stderr=log, env=environment(HOME=MOUNT_POINT)))

    def _replicas(self, primary: Node) -> list[str]:
        """Return the streaming replicas, the synchronous one first."""
        query = "select application_name, sync_state from pg_stat_replication where state = 'streaming' order by 2 desc"
        return self.query(primary, query).split()

    def settle(self) -> None:
        def whole() -> bool:
            primary = self.primary
            if len(self._replicas(primary)) < len(self.lab.nodes) - 1:
                return False
            members = json.loads(primary.run("patronictl", "-c", SETTINGS, "list", "-f", "json").stdout or "[]")
            waited_for = any(each["Role"] == "Sync Standby" for each in members)
            states = [each["State"] in ("running", "streaming") for each in members]
            return sum(states) == len(self.lab.nodes) and waited_for == bool(self._settings.get("synchronous_mode"))

        eventually(whole, "all Patroni replicas are streaming", timeout_s=SETTLE_TIMEOUT_S)

    def move(self, primary: Node) -> None:
        successor = self._replicas(primary)[0].partition("|")[0]
        completed = primary.run("patronictl", "-c", SETTINGS, "switchover", "--candidate", successor, "--force")
        assert "Successfully" in completed.stdout, completed.stdout + completed.stderr


class ArchivingPatroni(Patroni):
    """A Patroni cluster that archives as clussvc does. Neither has a restore_command, which slows promotions."""

    def __init__(self, lab: Lab, settings: dict[str, object], archive: Archive) -> None:
        super().__init__(lab, settings)
        self._values = archive.properties

    def create(self, *values: str) -> None:
        for node in self.lab.nodes:
            (node.directory / "sql" / pgbackrest.STATE).mkdir()
            (node.directory / "sql" / pgbackrest.CONFIG).write_text(pgbackrest.config_text(self._values))
        super().create(*values)
        for verb in ("stanza-create", "backup"):
            as_postgres(self.primary, *pgbackrest.command(self._values, verb))

    def _config_for(self, node: Node) -> dict[str, Any]:
        config = super()._config_for(node)
        config["postgresql"]["parameters"] |= {
            "archive_mode": "on",
            "archive_command": pgbackrest.archive_command(self._values),
            "archive_timeout": "60s",
        }
        return config
