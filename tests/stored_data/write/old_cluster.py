"""A cluster that an old release runs, and the freezing of its data."""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cluster_cli.lab.lab import REPOSITORY, eventually, signal_all
from tests.releases.released import released
from tests.stored_data.machine import ROOT, TIMEOUT_S, Machine
from tests.stored_data.write.releases import Release

IN_RELEASE = Path(__file__).with_name("in_release.py")
ALREADY_DONE, OUTCOME_UNKNOWN, NO_QUORUM = 146, 180, 186
"""Exit codes of ``cluster``."""
NOT_STORED = (
    *("*.out", "*.log", "*.log.*", "*.sock", "check-*", "scratch", "__pycache__"),
    *("*.db-shm", "clussvc.reserve", "sources-*", "groups", "lock-identity"),
)
"""Logs and sockets; large files that a service creates again; the names of this machine's control groups and boot."""


class OldCluster:
    """A cluster on a machine, administered with the commands of the release that it runs."""

    def __init__(self, machine: Machine, release: Release, frozen: Path) -> None:
        self.machine = machine
        self.release = release
        self.expectations: dict[str, Any] = {}
        """What must be found in each case that has been frozen."""
        self._frozen = frozen
        self._changes = 0
        self._last_change = ""
        machine.release = released(release.commit)
        (machine.directory / "scratch").mkdir()
        self._program = subprocess.Popen(
            machine.enter(sys.executable, "-P", str(IN_RELEASE)),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env=machine.environment() | {"HOME": f"{ROOT}/scratch"},
        )

    def close(self) -> None:
        self._program.communicate()

    # --- Commands -----------------------------------------------------------------------------------------------------

    def attempt(self, *words: str) -> tuple[int, str]:
        """Run ``cluster`` on the last node that runs, and return its exit code and output."""
        node = max(filter(self.machine.is_running, self.machine.nodes))
        return self._ask("command", "--socket", f"{ROOT}/n{node}/admin.sock", *words)

    def run(self, *words: str) -> str:
        """Run a command that must succeed. It is repeated if the node has lost its lease, as on a busy machine."""
        status, output = self.attempt(*words)
        deadline_s = time.monotonic() + TIMEOUT_S
        while status in (OUTCOME_UNKNOWN, NO_QUORUM) and time.monotonic() < deadline_s:
            time.sleep(1)
            status, output = self.attempt(*words)
            status = 0 if status == ALREADY_DONE else status
        assert status == 0, f"cluster {' '.join(words)}: {status}\n{output}"
        return output

    def config(self) -> dict[str, Any]:
        """Return the configuration in the database of the last node that runs."""
        return self._database(max(filter(self.machine.is_running, self.machine.nodes)))["config"]

    def resource(self, name: str) -> dict[str, Any]:
        resources = self.config()["resources"].values()
        return next((resource for resource in resources if resource["name"] == name), {})

    def change(self) -> None:
        """Make changes that no earlier state has, and wait until the databases of the running nodes have them."""
        self._changes += 1
        self._last_change = f"Change {self._changes} by {self.release.version}"
        self.run("group", self._last_change, "/create")
        self.run("group", self._last_change, "/prop", f"FailoverThreshold={20 + self._changes}")
        self.run("/prop", f"Description={self._last_change}")
        for node in filter(self.machine.is_running, self.machine.nodes):
            eventually(lambda node=node: self._has_last_change(self._database(node)), f"NODE{node} has the change")

    def _has_last_change(self, database: dict[str, Any]) -> bool:
        return bool(database["config"]) and database["config"]["description"] == self._last_change

    def _database(self, node: int) -> dict[str, Any]:
        return self._ask("database", f"{ROOT}/n{node}/data/cluster.db")

    def _ask(self, *request: str) -> Any:
        print(json.dumps(request), file=self._program.stdin, flush=True)
        return json.loads(self._program.stdout.readline())

    # --- Nodes --------------------------------------------------------------------------------------------------------

    def create(self, quorum: str) -> None:
        self.machine.set_up(1, "create", "--cluster", "STORED", "--profile", "loopback", "--quorum", quorum)

    def grow(self, size: int) -> None:
        """Start the first node, and add the others."""
        self.start(1)
        for node in range(2, size + 1):
            (token,) = set(re.findall(r"clj1-\S+", self.run(f"/addnodes:NODE{node}")))
            self.machine.set_up(node, "join", token)
            self.start(node)

    def start(self, *nodes: int) -> None:
        """Start these nodes, or all, and wait until all are voting members and the resources run."""
        self.machine.start(*nodes)
        self.wait_formed()

    def wait_formed(self) -> None:
        eventually(self._is_formed, "all nodes are up", timeout_s=TIMEOUT_S)
        self.wait_online()

    def _is_formed(self) -> bool:
        for node in self.machine.nodes:
            status, output = self._ask("command", "--socket", f"{ROOT}/n{node}/admin.sock", "--output", "json", "/stat")
            if status or not json.loads(output)["holds_quorum"] or json.loads(output)["phase"] != "member":
                return False
        nodes = (self.config() or {"nodes": {}})["nodes"].values()
        return sum(node["up"] and node["voter"] for node in nodes) == len(self.machine.nodes)

    def wait_online(self) -> None:
        def is_online() -> bool:
            config = self.config()
            wanted = [resource for resource in config["resources"].values() if resource["persistent_state"]]
            owned = [resource for resource in wanted if config["groups"][resource["group"]]["group_type"] != "parallel"]
            return all(resource["state"].casefold() == "online" for resource in owned)

        eventually(is_online, "the resources are online", timeout_s=TIMEOUT_S)

    def crash(self) -> None:
        """Kill the services, the monitors and the resources at the same moment."""
        for number in (signal.SIGSTOP, signal.SIGSTOP, signal.SIGKILL):
            signal_all([each for each in self.machine.processes() if str(IN_RELEASE) not in each.argv], number)
        self.machine.kill()

    # --- Freezing -----------------------------------------------------------------------------------------------------

    def keep_databases(self) -> None:
        """Copy the databases of the stopped nodes for ``old_databases``."""
        for node in self.machine.nodes:
            _copy_database(self.machine.directory / f"n{node}/data", self.machine.directory / f"scratch/kept{node}")

    def freeze(self, name: str, *, old_databases: bool = False) -> None:
        """Store the data of the stopped cluster as a case, with the release's own dump of the newest state."""
        target = self._frozen / name
        shutil.copytree(
            self.machine.directory, target, ignore=shutil.ignore_patterns(*NOT_STORED), copy_function=_copy_sparse
        )
        nodes = self.machine.nodes
        databases = {node: self._database(node) for node in nodes}
        newest = max(databases.values(), key=lambda database: database["index"])
        assert not self._last_change or self._has_last_change(newest)
        up_to_date = [node for node in nodes if not self._last_change or self._has_last_change(databases[node])]
        for node in nodes if old_databases else ():
            _copy_database(self.machine.directory / f"scratch/kept{node}", target / f"n{node}/data")
            databases[node] = self._ask("database", f"{ROOT}/scratch/kept{node}/cluster.db")
        for registered in (newest["config"] or {}).get("types", {}).values():
            del registered["declaration"]  # It is large, and the next release replaces it.
        self.expectations[name] = {
            "level": newest["config"].get("level", 0) if newest["config"] else self.release.level,
            "up_to_date": up_to_date,
            "config": newest["config"],
            "history": newest["history"],
            "stored_history": {node: database["history"] for node, database in databases.items()},
        }
        _refuse_local_names(target)
        print(f"{self.release.version}: {name}", flush=True)

    @contextlib.contextmanager
    def early_snapshots(self) -> Iterator[None]:
        """Run a copy of the release that takes a snapshot after 10 entries instead of 5,000."""
        original, copy = self.machine.release, self._frozen.with_name("release")
        for package in ("clussvc", "cluster_cli"):
            shutil.copytree(original / package, copy / package)
        default = "compaction_entries: int = 5_000"
        (settings,) = (path for path in copy.glob("clussvc/*/raft/**/*.py") if default in path.read_text())
        settings.write_text(settings.read_text().replace(default, "compaction_entries: int = 10"))
        self.machine.release = copy
        yield
        self.machine.release = original


def _copy_sparse(source: str, target: str) -> None:
    subprocess.run(["cp", "--preserve=mode,timestamps", "--sparse=always", source, target], check=True)


def _copy_database(source: Path, target: Path) -> None:
    target.mkdir(exist_ok=True)
    for file in target.glob("cluster.db*"):
        file.unlink()
    for name in ("cluster.db", "cluster.db-wal"):
        if (source / name).exists():
            shutil.copy2(source / name, target)


def _refuse_local_names(directory: Path) -> None:
    names = (str(REPOSITORY), sys.prefix, str(directory.parents[1]), os.uname().nodename.ljust(8))
    patterns = [word for name in names for word in ("-e", name)]
    search = subprocess.run(["grep", "-rlF", *patterns, directory], capture_output=True, text=True, check=False)
    assert not search.stdout, f"these files name this machine or its paths:\n{search.stdout}"
