"""The cluster under test: three nodes with a web server, a farm, a task, and both databases with backups."""

from __future__ import annotations

import json
import subprocess
import sys
import time
from pathlib import Path
from typing import Any, Final

from benchmarks.campaign.dialects import Session, socket_from
from benchmarks.mariadb import sql
from benchmarks.mariadb.databases import as_root
from benchmarks.years import client
from benchmarks.years.client import ADDRESSES, DIALECTS, FARM_PORT
from benchmarks.years.dates import Calendar
from clussvc.admin.client import ClusterClient, connect
from cluster_cli.lab.cluster import WEB_SERVER, Cluster
from cluster_cli.lab.lab import Lab, Node, WaitTimeout, eventually
from cluster_cli.lab.private_dirs import SHARED
from tests.cluster.timing import LONG_LEASE
from tests.lab.commit_client import RULE, TABLE, run_query

STEP_TIMEOUT_S: Final = 240
GROUPS: Final = f"""
groups:
  WEB:
    Resources:
      address:
        Type: IP Address
        Parameters: {{Address: {ADDRESSES["WEB"]}, SubnetMask: 255.255.255.0}}
      server:
        Type: Generic Script
        Dependencies: [address]
        Parameters: {{ScriptFilepath: {WEB_SERVER}}}
  FARM:
    GroupType: parallel
    MinHealthyTime: 0
    Resources:
      site:
        Type: Generic Application
        Parameters:
          CommandLine: {sys.executable} -IS -m http.server --directory /mnt {FARM_PORT}
          ReadinessCheck: http://127.0.0.1:{FARM_PORT}/
      balancer:
        Type: Network Load Balancing
        Dependencies: [site]
        Parameters:
          ClusterIPAddress: {ADDRESSES["FARM"]}
          HostParameters: [NODE1 priority=1, NODE2 priority=2, NODE3 priority=3]
          PortRules: All {FARM_PORT} TCP Multiple None
  JOBS:
    MinHealthyTime: 0
    Resources:
      nightly:
        Type: Scheduled Task
        Parameters:
          CommandLine: sh -c 'date +%s | tee -a {SHARED}/runs'
          Schedule: 0 3 * * *
"""


class Setting:
    """The lab, its date, and the ways in which the benchmark reaches the cluster."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.cluster = Cluster(lab)
        self.calendar = Calendar(lab.directory)
        self.shared: Path = lab.directory / "shared"
        for machine in lab.machines:
            self.calendar.install(machine)

    def attempt(self, *words: str) -> subprocess.CompletedProcess[str]:
        """Run ``cluster`` on NODE1, where it has the shifted date."""
        return self.lab[1].run("cluster", *words, timeout_s=STEP_TIMEOUT_S)

    def command(self, *words: str) -> str:
        """Run a command that must succeed, and return its output."""
        completed = self.attempt(*words)
        assert not completed.returncode, f"cluster {' '.join(words)}: {completed.stdout}{completed.stderr}"
        return completed.stdout

    def query(self, *words: str) -> Any:
        """Return the JSON output of a command."""
        return json.loads(self.command(*words, "--output", "json"))

    def api(self, node: Node | None = None) -> ClusterClient:
        """Connect to a node, by default NODE1."""
        return connect(socket_path=str((node or self.lab[1]).socket), call_timeout_s=STEP_TIMEOUT_S)

    def session(self, group: str) -> Session:
        """Connect to a database's primary."""
        dialect = DIALECTS[group]
        return dialect.log_in(socket_from(self.lab.client.holder, ADDRESSES[group], dialect.port), STEP_TIMEOUT_S)

    def wait_until_served(self) -> None:
        """Wait until every client has had a new answer."""
        since_s = time.time()

        def is_served() -> bool:
            latest = [client.answers(self.lab, group)[-2:] for group in ADDRESSES]
            return all(answers and answers[0].at_s > since_s for answers in latest)

        eventually(is_served, "all groups answer", timeout_s=STEP_TIMEOUT_S)

    def _is_healthy(self) -> bool:
        with self.api() as api:
            return api.call("Insight", "health")["health"] == "ok"

    def settle(self) -> None:
        """Wait until the cluster is healthy."""
        self.cluster.wait_all_up(timeout_s=STEP_TIMEOUT_S)
        try:
            eventually(self._is_healthy, "the cluster is healthy", timeout_s=STEP_TIMEOUT_S)
        except WaitTimeout as error:
            error.add_note(self.attempt("status", "--full").stdout)
            raise


def create_groups(setting: Setting) -> None:
    """Form the cluster, and start all groups."""
    setting.cluster.form(LONG_LEASE)
    setting.cluster.command("/priv", "AllowCheckTimeouts=1")  # A busy host starves the checks of properties.
    setting.command("api", "enable")
    for group, template in (("PG", "postgresql-ha"), ("MARIA", "mariadb-ha")):
        setting.command("group", "create", group, "--template", template, f"address={ADDRESSES[group]}/24")
        setting.command("group", "start", group, "--on", "NODE1", "--wait")
    (setting.shared / "groups.yaml").write_text(GROUPS)
    setting.command("deploy", f"{SHARED}/groups.yaml", "--min-healthy", "0s")
    setting.command("group", "create", "NOTES")


def prepare_databases(setting: Setting) -> None:
    """Admit the clients, and schedule backups."""
    as_root(setting.lab[1], sql.SCHEMA)
    run_query(setting.lab[1], "/var/lib/postgresql/PG", TABLE)
    setting.command("resource", "set", "PG Replica", f"Access={RULE}")
    setting.settle()
    setting.command("postgresql", "setup-backups", "PG", "--unencrypted", "--repository", f"{SHARED}/PG")
    setting.command("mariadb", "setup-backups", "MARIA", "--unencrypted", "--repository", f"{SHARED}/MARIA")
    for group in DIALECTS:  # Restore tests would lengthen every round.
        setting.command("replica", "setup-restore-tests", group, "--schedule", "never")
