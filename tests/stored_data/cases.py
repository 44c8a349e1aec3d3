"""The stored cases: data directories that the releases have written, and what must be found in them.

``0.N.0/RUN.tar.xz`` has one cluster at several moments, and ``RUN.json.xz`` has that release's own dump of each.
``tests/stored_data/write`` made both. The name of a case is ``0.N.0/RUN-MOMENT``.

| Run | Cluster |
|---|---|
| ``raft``, ``disk``, ``local`` | Three nodes with a majority; two with a quorum disk; one with a local quorum |
| ``levelN-raft``, ``levelN-disk`` | Created at level N by an earlier release, then run and changed by 0.5.0 |

| Moment | State |
|---|---|
| ``created`` | The first node has never started. |
| ``clean``, ``crash`` | All nodes have stopped cleanly, or were killed. |
| ``behind`` | As ``crash``, but the databases are from before the cluster was filled. |
| ``unequal`` | NODE1 has stopped, and lacks the last changes. The others were killed. |
| ``snapshot``, ``generation`` | The Raft journal follows a snapshot; the log is of a later generation. |
| ``witness`` | The quorum disk was replaced by a majority with a witness. |
| ``operation`` | A deployment waits for the file ``ready``. |
| ``finished-*`` | ``cluster upgrade finish`` has raised the level to 4, but the log begins at level 0. |
"""

from __future__ import annotations

import json
import lzma
import subprocess
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any

STORED = Path(__file__).parent
CHECKPOINTS = {"files/shop.conf": "currency = EUR\n", "files/shop.key": "checkpoint-secret-4\n"}
"""The files that are checkpoints of the resource Web App from level 1 on. The second is encrypted."""
EXPORT = "backups/export.yaml"
BACKUP = "backups/backup.zip"
"""In ``raft-clean`` from 0.2.0 on, like the export."""
ENCRYPTED_BACKUP = "backups/backup.age"
"""In ``local-clean`` from 0.3.0 on."""
PASSPHRASE = "correct horse battery staple"

Event = tuple[int, int, dict[str, Any]]
"""The cursor, the time and the record of an event."""


@dataclass(frozen=True, kw_only=True)
class Case:
    """A stopped cluster, and its state as the release that ran it has read it."""

    version: str
    run: str
    moment: str
    level: int
    up_to_date: list[int] = field(repr=False)
    """The nodes that have the last change."""
    config: dict[str, Any] | None = field(repr=False)
    """The newest configuration, as plain data without type declarations. None if the cluster has never started."""
    history: list[Event] = field(repr=False)
    """The events up to that configuration."""
    stored_history: dict[str, list[Event]] = field(repr=False)
    """The events in the stored database of each node, by its number."""

    @property
    def name(self) -> str:
        return f"{self.version}/{self.run}-{self.moment}"

    @property
    def has_whole_log(self) -> bool:
        """Whether the log begins with the creation of the cluster, and so has its whole history."""
        return "disk" not in self.run and self.moment not in ("snapshot", "generation", "witness", "operation")

    def unpack(self, directory: Path) -> None:
        """Unpack the case into a directory. ``machine.node_file`` finds the files of a node there."""
        archive = STORED / self.version / f"{self.run}.tar.xz"
        options = ("--strip-components=1", "--no-same-owner", "--preserve-permissions", "--warning=no-timestamp")
        subprocess.run(["tar", "-xJf", archive, "-C", directory, *options, self.moment], check=True)


@cache
def all_cases() -> tuple[Case, ...]:
    """Return the cases of all releases, oldest first."""
    return tuple(
        Case(version=path.parent.name, run=path.name.removesuffix(".json.xz"), moment=moment, **expected)
        for path in sorted(STORED.glob("[0-9]*/*.json.xz"))
        for moment, expected in json.loads(lzma.decompress(path.read_bytes())).items()
    )


def case_named(name: str) -> Case:
    """Return a case, such as ``0.1.0/raft-crash``."""
    return {case.name: case for case in all_cases()}[name]


def delete_databases(directory: Path) -> None:
    """Delete the SQLite files of all nodes of an unpacked case."""
    for file in directory.glob("n?/data/cluster.db*"):
        file.unlink()
