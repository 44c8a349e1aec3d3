"""Replicated MariaDB in the lab, created from its template."""

from __future__ import annotations

import contextlib
import itertools
import os
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from cluster_cli.lab.lab import NETWORK, PREFIX, Lab, WaitTimeout
from tests.cluster.timing import LONG_LEASE
from tests.lab.cluster import Cluster
from tests.waiting import wait_until

ADDRESS = f"{NETWORK}.201"
MOUNT_POINT = "/run/sql"
FOLDER = f"{MOUNT_POINT}/db"
SETTLE_TIMEOUT_S = 60.0
NEEDS_MARIADB = pytest.mark.skipif(
    not (shutil.which("mariadbd") and shutil.which("mariadb-backup")), reason="needs MariaDB with mariadb-backup"
)
SMALL = "innodb_log_file_size=16M", "innodb_buffer_pool_size=32M"
SCHEMA = """
CREATE DATABASE shop; CREATE TABLE shop.numbers (n BIGINT PRIMARY KEY);
CREATE USER shop IDENTIFIED BY 'shop'; GRANT ALL ON *.* TO shop
"""
"""The client is privileged, so read_only alone does not stop it."""
ANY_ENGINE = "SET enforce_storage_engine = NULL"
CHECKSUM = "CHECKSUM TABLE shop.numbers"
_FIRST_NUMBERS = itertools.count(1_000_000, 1_000_000)


class Writer:
    """A running ``writer``."""

    def __init__(self, lab, address):
        first = next(_FIRST_NUMBERS)
        self._path = lab[1].directory.parent / f"writer-{first}"
        words = lab.enter_client(sys.executable, str(Path(__file__).with_name("writer.py")), address, str(first))
        with self._path.open("w") as output:
            self._process = subprocess.Popen(words, stdout=output, start_new_session=True, env=_SAFE_PATH)

    def acknowledged(self):
        """Return the time of each acknowledged number."""
        lines = self._path.read_text().split("\n")[:-1]
        return {int(number): float(at_s) for number, at_s in map(str.split, lines)}

    def wait_for_commits(self):
        since_s = time.monotonic()
        wait_until(
            lambda: sum(at_s > since_s for at_s in self.acknowledged().values()) >= 20,
            "commits are acknowledged",
            limit_s=SETTLE_TIMEOUT_S,
        )

    def longest_pause_s(self):
        return max(later - earlier for earlier, later in itertools.pairwise(sorted(self.acknowledged().values())))

    def stop(self):
        os.killpg(self._process.pid, signal.SIGKILL)
        self._process.wait()


_SAFE_PATH = {**os.environ, "PYTHONSAFEPATH": "1"}


class Database:
    """The group DB with its replicas. Each machine has a small disk of its own."""

    def __init__(self, lab, group="DB", folder=FOLDER):
        self.lab, self.cluster, self.group, self.folder = lab, Cluster(lab), group, folder

    def create(self, *values):
        self.command("group", "create", self.group, "--template", "mariadb-ha", f"folder={self.folder}", *values)
        self.set_settings()
        self.command("group", "start", self.group, "--on", self.lab[1].name, "--timeout", "90")
        self.sql(self.lab[1], SCHEMA)

    def set_settings(self, *settings):
        return self.command("resource", "set", f"{self.group} Replica", f"Settings={','.join((*SMALL, *settings))}")

    def member(self):
        members = []

        def find():
            members.extend(node for node in self.lab.nodes if not members and self._is_member(node))
            return members

        wait_until(find, "a node is an active member", limit_s=SETTLE_TIMEOUT_S)
        return members[0]

    def _is_member(self, node):
        return node.up and self.cluster.is_active_member(node)

    def command(self, *words):
        done = self.member().cluster(*words, timeout_s=180)
        assert not done.returncode, done.stdout + done.stderr
        return done.stdout

    def run_sql(self, node, statements, socket=""):
        client = ["mariadb", "--no-defaults", "-BN", "-S", socket or f"{self.folder}/run/mariadb.sock"]
        return node.run(*client, "-e", statements)

    def sql(self, node, statements):
        done = self.run_sql(node, statements)
        assert not done.returncode, done.stderr
        return done.stdout.strip()

    def wait_for_result(self, node, query, expected):
        wait_until(lambda: self.run_sql(node, query).stdout.strip() == expected, f"{query} gives {expected!r}")

    def wait_for_text(self, text, *words):
        """Wait until the output of a command has the text."""
        outputs = [""]

        def has_text():
            done = self.member().cluster(*words)
            outputs[0] = done.stdout + done.stderr
            return text in outputs[0]

        try:
            wait_until(has_text, f"{' '.join(words)} prints {text!r}", limit_s=40)
        except WaitTimeout as error:
            raise WaitTimeout(f"{error}\n{outputs[0]}") from None

    def state(self):
        return (self.cluster.query("res", f"{self.group} Primary", on=self.member()) or [{}])[0]

    def roles(self):
        """Wait until all nodes replicate, and return the primary, the acknowledger and the spares."""
        roles = []

        def has_settled():
            state = self.state()
            if state.get("state") != "Online" or len(state["in_step"]) != 2:
                return False
            roles[:] = sorted(
                self.lab.nodes, key=lambda node: (node.name != state["node"], node.name not in state["in_step"])
            )
            return all(self._replicates(node, roles[0]) for node in roles[1:])

        try:
            wait_until(has_settled, "all nodes replicate", limit_s=SETTLE_TIMEOUT_S)
        except WaitTimeout as error:
            raise WaitTimeout("\n".join([str(error), self.member().cluster("status").stdout])) from None
        return roles

    def _replicates(self, node, primary):
        fields = self.run_sql(node, "SHOW SLAVE STATUS").stdout.split("\t")
        return fields[1:2] == [primary.address] and fields[10:12] == ["Yes", "Yes"]

    def settle(self):
        self.cluster.wait_all_up()
        for group in (self.group, f"{self.group} Replicas"):
            self.cluster.command("group", group, "/clearfailures")
        return self.roles()

    def move(self, target):
        """Switch over, as soon as the cluster knows that the target keeps up."""
        words = "group", "move", self.group, target.name
        wait_until(lambda: not self.member().cluster(*words, "--dry-run").returncode, "the move is possible")
        self.command(*words, "--timeout", "60")

    def boot(self, node):
        node.boot()
        mount_disk(node)
        node.start_service()

    def signal_server(self, node, number):
        (server,) = (one for one in node.processes() if f"--defaults-file={self.folder}/my.cnf" in one.argv)
        os.kill(server.pid, number)

    def kept(self, node):
        return [name for name in node.run("ls", self.folder).stdout.split() if ".kept-" in name]

    def remove_kept(self, node):
        node.run("sh", "-c", f"rm -r {self.folder}/data.kept-*")

    @contextlib.contextmanager
    def writing(self):
        """Commit during the block, and then check that every node has every acknowledged commit."""
        writer = Writer(self.lab, ADDRESS)
        try:
            writer.wait_for_commits()
            yield writer
            writer.wait_for_commits()
        finally:
            writer.stop()
        primary, *replicas = self.settle()
        stored = self.sql(primary, "SELECT n FROM shop.numbers").split()
        assert set() == writer.acknowledged().keys() - set(map(int, stored))

        def are_equal():
            """Query the primary anew, because a statement that a fault has delayed can outlast its client."""
            checksum = self.sql(primary, CHECKSUM)
            return all(self.run_sql(node, CHECKSUM).stdout.strip() == checksum for node in replicas)

        wait_until(are_equal, "all nodes have the same rows")
        print(f"longest pause: {writer.longest_pause_s():.3f} s")


def mount_disk(node):
    done = node.run("mount", "-o", "loop,X-mount.mkdir", f"{node.directory}/sql", MOUNT_POINT)
    assert not done.returncode, done.stderr


@contextlib.contextmanager
def cluster_with_disks(directory, nodes=3):
    with Lab(directory=directory, nodes=nodes) as lab:
        for node in lab.nodes:
            subprocess.run(["mkfs.ext4", "-qFm0", node.directory / "sql", "1G"], check=True, capture_output=True)
            mount_disk(node)
        Cluster(lab).form(LONG_LEASE)
        yield lab


@contextlib.contextmanager
def running_database(directory, nodes=3):
    with cluster_with_disks(directory, nodes) as lab:
        database = Database(lab)
        database.create(f"address={ADDRESS}/{PREFIX}")
        yield database
