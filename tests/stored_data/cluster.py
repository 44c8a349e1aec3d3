"""A stored case as a cluster of this checkout's services::

with unpacked(case_named("0.1.0/raft-unequal")) as cluster:
    cluster.start(1, 2)
    cluster.wait_up(1, 2)
    cluster.check(1, 2)
"""

from __future__ import annotations

import contextlib
import json
import shutil
import tempfile
import zipfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from clussvc.consensus.database.store import SqliteConfigStore
from clussvc.model.config import Config
from clussvc.model.records import HistoryEntry
from clussvc.system.codec import decode_config
from cluster_cli.lab.cluster import run_cli
from cluster_cli.lab.lab import WaitTimeout, eventually
from tests.stored_data.cases import Case
from tests.stored_data.comparison import config_differences
from tests.stored_data.machine import TIMEOUT_S, Machine
from tests.tiers.recording import lab_directories

OUTPUT_LINES = 25


class StoredCluster(Machine):
    """The machine of an unpacked case, with the means to look at its cluster."""

    def __init__(self, directory: Path, case: Case) -> None:
        super().__init__(directory)
        self.case = case

    def command(self, node: int, *words: str) -> str:
        """Run a command in the cluster.exe syntax, and return its output. Its paths are those outside the machine."""
        done = run_cli(self.socket(node), words)
        assert done.returncode == 0, f"cluster {' '.join(words)}: {done.stdout}{done.stderr}"
        return done.stdout

    def query(self, node: int, *words: str) -> Any:
        """Return the JSON output of ``cluster``, or None if it fails."""
        done = run_cli(self.socket(node), words, as_data=True)
        return None if done.returncode else json.loads(done.stdout)

    def config(self, node: int) -> Config:
        """Return the whole configuration of a running node."""
        with tempfile.TemporaryDirectory() as scratch:
            self.command(node, f"/backup:{scratch}/backup", "/unencrypted")
            with zipfile.ZipFile(Path(scratch, "backup")) as backup:
                return decode_config(backup.read("configuration"))  # read_backup would raise its level.

    def history(self, node: int) -> list[HistoryEntry]:
        """Return the events in the database of a node that does not run."""
        with tempfile.TemporaryDirectory() as scratch:
            for file in self.directory.glob(f"n{node}/data/cluster.db*"):
                shutil.copy(file, scratch)
            with contextlib.closing(SqliteConfigStore(Path(scratch, "cluster.db"))) as store:
                return store.history(after=0, limit=1_000)

    def wait(self, condition: Callable[[], object], what: str, timeout_s: float = TIMEOUT_S) -> None:
        """Wait for a condition. A timeout shows the end of each node's output."""
        try:
            eventually(condition, what, timeout_s=timeout_s)
        except WaitTimeout as timeout:
            raise WaitTimeout(f"{timeout}\n{self._tails()}") from None

    def wait_up(self, *nodes: int, timeout_s: float = TIMEOUT_S) -> None:
        """Wait until these nodes, or all, are members with quorum."""

        def is_member(node: int) -> bool:
            assert self.is_running(node), f"the service of NODE{node} has exited\n{self._tails()}"
            status = self.query(node, "cluster")
            return bool(status and status["holds_quorum"] and status["phase"] == "member")

        self.wait(lambda: all(map(is_member, nodes or self.nodes)), "the nodes are members", timeout_s)

    def wait_online(self, node: int, group: str = "WEB") -> None:
        def is_online() -> bool:
            return {row["state"] for row in self.query(node, "group", group) or ()} == {"Online"}

        self.wait(is_online, f"{group} is online")

    def check(self, *nodes: int) -> None:
        """Assert that these members, or all, have the stored configuration."""
        for node in nodes or self.nodes:
            differences = config_differences(self.case, self.config(node))
            assert not differences, "\n".join([f"NODE{node} of {self.case.name}:", *differences])

    def _tails(self) -> str:
        tails = ([f"--- NODE{node}", *self.output(node).splitlines()[-OUTPUT_LINES:]] for node in self.nodes)
        return "\n".join(line for tail in tails for line in tail)


@contextlib.contextmanager
def unpacked(case: Case) -> Iterator[StoredCluster]:
    """Unpack a case onto a machine of its own. No service runs yet."""
    with tempfile.TemporaryDirectory(prefix="stored-") as name:
        lab_directories.append(Path(name))
        case.unpack(Path(name))
        with StoredCluster(Path(name), case) as cluster:
            yield cluster
