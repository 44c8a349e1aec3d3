"""Patroni with etcd on the lab's machines, in the place of our replicated database.

It has no address that moves, so its clients try one machine after the other; that spares it the time of a proxy.
"""

from __future__ import annotations

import json
import subprocess

from laboratory.commits import PROGRAMS, RULE
from laboratory.database import FOLDER, SETTLE_LIMIT_S, Database
from laboratory.lab import NETWORK, PREFIX, Lab, Node, environment, eventually

TUNED = {"ttl": 5, "loop_wait": 1, "retry_timeout": 2, "synchronous_mode": True, "primary_start_timeout": 0}
"""Quicker than later releases allow, whose least ttl is 20."""
SETTINGS = f"{FOLDER}/patroni.yml"


class Patroni(Database):
    """With these settings beside its defaults."""

    def __init__(self, lab: Lab, settings: dict[str, object]) -> None:
        super().__init__(lab)
        self.address = ",".join(node.address for node in lab.nodes)
        self._settings = settings
        self._started: list[subprocess.Popen[bytes]] = []

    def create(self, *values: str) -> None:
        for node in self.lab.nodes:
            (node.folder / "sql/patroni.yml").write_text(json.dumps(self._of(node)))
            node.run("chown", "-R", "postgres", FOLDER)
            self.start(node)
        self.settle()
        self.fill()

    def _of(self, node: Node) -> dict[str, object]:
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
                "data_dir": f"{FOLDER}/data",
                "bin_dir": str(PROGRAMS),
                "pgpass": f"{FOLDER}/pgpass",
                "pg_hba": rules,
                "parameters": {"unix_socket_directories": FOLDER},
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "copies"}},
            },
        }

    def start(self, node: Node) -> None:
        clients, peers = f"http://{node.address}:2379", f"http://{node.address}:2380"
        members = ",".join(f"{each.name}=http://{each.address}:2380" for each in self.lab.nodes)
        etcd = (
            f"etcd --name {node.name} --data-dir {FOLDER}/etcd --initial-cluster {members}"
            f" --listen-client-urls {clients} --advertise-client-urls {clients}"
            f" --listen-peer-urls {peers} --initial-advertise-peer-urls {peers}"
        )
        user = ("setpriv", "--reuid", "postgres", "--regid", "postgres", "--init-groups", "--")
        words = node.enter(*user, "sh", "-c", f"{etcd} 2>{FOLDER}/etcd.log & patroni {SETTINGS}")
        with node.log.open("ab") as log:
            self._started.append(subprocess.Popen(words, stdout=log, stderr=log, env=environment(HOME=FOLDER)))

    def _copies(self, leader: Node) -> list[str]:
        """Those that follow, the synchronous one first."""
        query = "select application_name, sync_state from pg_stat_replication where state = 'streaming' order by 2 desc"
        return self.ask(leader, query).split()

    def settle(self) -> None:
        def whole() -> bool:
            leader = self.leader
            if len(self._copies(leader)) < len(self.lab.nodes) - 1:
                return False
            members = json.loads(leader.run("patronictl", "-c", SETTINGS, "list", "-f", "json").stdout or "[]")
            waited_for = any(each["Role"] == "Sync Standby" for each in members)
            states = [each["State"] in ("running", "streaming") for each in members]
            return sum(states) == len(self.lab.nodes) and waited_for == bool(self._settings.get("synchronous_mode"))

        eventually(whole, "all copies of Patroni follow", timeout_s=SETTLE_LIMIT_S)

    def move(self, leader: Node) -> None:
        heir = self._copies(leader)[0].partition("|")[0]
        done = leader.run("patronictl", "-c", SETTINGS, "switchover", "--candidate", heir, "--force")
        assert "Successfully" in done.stdout, done.stdout + done.stderr
