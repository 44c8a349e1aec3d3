"""The cluster under test: three systemd machines with the shop behind a load balancer, and a replicated database."""

from __future__ import annotations

import contextlib
import json
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from benchmarks.applications import client
from cluster_cli.lab.lab import eventually
from tests.systemd.lan import NETWORK, Lan, boot_lan, form_cluster

VIP, PRIMARY, READER, MOVING = (f"{NETWORK}.{number}" for number in (10, 50, 51, 60))
PORT: Final = 8000
LOGIN: Final = "user=shop password=shop dbname=shop connect_timeout=2"
SHOP: Final = """\
groups:
  SHOP:
    GroupType: parallel
    PersistentState: online
    Resources:
      shop:
        Type: Generic Application
        Parameters:
          CommandLine: {python} -m gunicorn --config python:shop --bind :{port} shop:application
          CurrentDirectory: {directory}
          ReadinessCheck: http://127.0.0.1:{port}/ready
          LivenessCheck: http://127.0.0.1:{port}/ready
          Environment:
            - RELEASE={release}
            - JOURNAL={directory}/journal
            - PRIMARY=host={primary} {login}
            - READERS=host={reader},{primary} {login}
      balancer:
        Type: Network Load Balancing
        Parameters:
          ClusterIPAddress: {vip}
          HostParameters: [NODE1 priority=1, NODE2 priority=2, NODE3 priority=3]
          PortRules: All {port} TCP Multiple None
"""


def write_release(directory: Path, release: str, vip: str = VIP) -> str:
    """Put the shop and its YAML file for a release into a directory that all nodes see. Return the file's path."""
    shutil.copy(Path(__file__).with_name("shop.py"), directory)
    database = {"primary": PRIMARY, "reader": READER, "login": LOGIN}
    text = SHOP.format(python=sys.executable, directory=directory, release=release, vip=vip, port=PORT, **database)
    (directory / "shop.yaml").write_text(text)
    return str(directory / "shop.yaml")


@dataclass(frozen=True)
class Outcome:
    """The result of a command. Its times are those of the wall clock, which all machines share."""

    exit_code: int
    output: str
    start_s: float
    took_s: float


@dataclass(frozen=True)
class Setting:
    """The running cluster."""

    lan: Lan
    directory: Path

    def sh(self, line: str) -> str:
        """Run a line on node1, which must succeed."""
        return self.lan.hosts["node1"].sh(line)

    def cluster(self, *words: str, on: str = "node1") -> Outcome:
        """Run and time a ``cluster`` command."""
        command = [*self.lan.hosts[on].enter_command(), "cluster", *words]
        start_s = time.time()
        completed = subprocess.run(
            command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False
        )
        return Outcome(completed.returncode, completed.stdout, start_s, time.time() - start_s)

    def events(self, since_s: float) -> list[dict[str, Any]]:
        """Return the events since that time. Raises ValueError if node1 does not answer."""
        listing = self.cluster("events", "list", "--limit", "1000", "--output", "json")
        if listing.exit_code:
            raise ValueError(listing.output)
        return [event for event in json.loads(listing.output)["events"] if event["at_ms"] >= since_s * 1000]

    def journal(self) -> list[dict[str, Any]]:
        """Return the starts and exits that the shop has recorded."""
        return [json.loads(line) for line in (self.directory / "journal").read_text().splitlines()]

    def load(self) -> contextlib.AbstractContextManager[list[dict[str, Any]]]:
        """Empty the table of orders, and run the clients during a block."""
        self.sql("truncate orders")
        return client.load(self.lan.at_switch, VIP, PORT, self.directory / "requests")

    def sql(self, statement: str) -> list[str]:
        """Run a statement on the primary, and return the lines of its result."""
        return self.sh(f"psql -At 'host={PRIMARY} {LOGIN}' -c '{statement}'").splitlines()

    def wait_until_healthy(self) -> None:
        """Wait until the cluster reports no problem."""
        eventually(lambda: self.cluster("health").exit_code == 0, "the cluster is healthy", timeout_s=120)


@contextlib.contextmanager
def open_setting() -> Iterator[Setting]:
    """Boot the machines, and start the database, the shop and the group whose moves are timed."""
    with tempfile.TemporaryDirectory(prefix="applications-", dir="/var/tmp") as name, boot_lan(Path(name)) as lan:
        form_cluster(lan)
        setting = Setting(lan, Path(name))
        setting.sh(
            f"cluster group create SQL --template postgresql-ha address={PRIMARY}/24 read={READER}/24;"
            "cluster group start SQL --on node1 --wait; cluster group start 'SQL Read' --wait;"
            "psql -h /var/lib/postgresql/SQL -U postgres -c \"create role shop login password 'shop'\""
            " -c 'create database shop owner shop'"
        )
        setting.sql("create table orders (number int primary key)")
        setting.sh(
            f"cluster group create MOVING --template application user=root address={MOVING}/24 program='sleep 86400';"
            f"cluster group start MOVING --wait; cluster deploy {write_release(setting.directory, 'first')}"
        )
        setting.wait_until_healthy()
        yield setting
