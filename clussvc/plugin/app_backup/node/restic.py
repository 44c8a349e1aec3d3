"""A restic repository, with the options of restic 0.14 and later."""

from __future__ import annotations

import contextlib
import json
import subprocess
from collections.abc import Iterable, Sequence
from typing import IO, Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.app_backup.catalog import OWN_TAG, Snapshot
from clussvc.plugin.app_backup.node.directories import STAGING
from clussvc.plugin.app_backup.node.programs import Program
from clussvc.plugin.app_backup.settings import Values
from clussvc.system.guarded import GuardedPath

PROGRAM: Final = "restic"
_FILES_MISSED: Final = 3
"""The exit status after a snapshot that lacks files which restic could not read."""
_FORGOTTEN_AT_ONCE: Final = 2_000


class Repository:
    """The snapshots of one group. Its name is their host name, so that any node finds the previous one."""

    def __init__(self, values: Values, label: str, cache: str) -> None:
        location = str(values["Repository"])
        pairs = (str(entry).partition("=") for entry in values.get("SecretEnvironment") or ())
        self._variables = {name: value for name, _, value in pairs}
        self._variables |= {
            "RESTIC_REPOSITORY": location,
            "RESTIC_PASSWORD": str(values["Password"]),
            "RESTIC_CACHE_DIR": cache,
        }
        self._own = (f"--host={label}", f"--tag={OWN_TAG}")
        self._directory = GuardedPath(location) if location.startswith("/") else None
        if self._directory is not None and (exposure := self._directory.exposure()):
            raise ClusterError("repository-failed", f"the repository is not safe for root, because {exposure}")

    def open(self, *, may_create: bool) -> None:
        """Remove the locks of dead processes, which proves the password. Raises ClusterError."""
        directory = self._directory
        if directory is not None and not (directory / "config").exists():
            if not (may_create and directory.parent.is_dir()):
                problem = f"there is no repository in {directory}"
                raise ClusterError("no-repository", f"{problem}. Mount the same storage on every node")
            self._program("create the repository", "init").output()
            return
        try:
            self._program("open the repository", "unlock").output()
        except ClusterError as refusal:
            if not may_create or directory is not None:
                raise
            try:
                self._program("create the repository", "init").output()
            except ClusterError:
                raise refusal from None

    def snapshots(self) -> list[Snapshot]:
        """Return the group's snapshots."""
        listing = self._program("list the backups", "snapshots", "--no-lock", "--json", *self._own).output()
        return list(json.loads(listing) or ())

    def save_directory(self, directory: str, parent: str = "", *, is_live: bool = False) -> str:
        """Make a snapshot, and return its id. Only the files that differ from the snapshot ``parent`` are read."""
        options = ["--one-file-system", f"--exclude={STAGING}", *([f"--parent={parent}"] if parent else [])]
        program = self._backup(f"back up {directory}", *options, directory)
        return _snapshot_id(program.output(accepted=(0, _FILES_MISSED) if is_live else (0,)))

    def save_stream(self, name: str, tags: Sequence[str], chunks: Iterable[bytes]) -> str:
        """Make a snapshot of one file, and return its id. An error of ``chunks`` leaves none."""
        options = ["--stdin", f"--stdin-filename={name}", *(f"--tag={tag}" for tag in tags)]
        summary = b""
        with self._backup(f"store {name}", *options).running(stdin=subprocess.PIPE) as process:
            assert process.stdin is not None
            assert process.stdout is not None
            for chunk in chunks:
                process.stdin.write(chunk)
            process.stdin.close()
            summary = process.stdout.read()
        return _snapshot_id(summary.decode())

    def size_of(self, snapshot: str) -> int:
        """Return the bytes that a restore of the snapshot writes."""
        program = self._program("read the backup", "stats", "--no-lock", "--json", "--mode=restore-size", snapshot)
        return int(json.loads(program.output().splitlines()[-1])["total_size"])

    def restore(self, snapshot: str, target: str) -> None:
        """Write the snapshot below a new directory that only root can reach, and read it again to verify it."""
        options = ("--no-lock", "--quiet", "--verify", f"--target={target}")
        self._program("restore the backup", "restore", *options, snapshot).output()

    def read_file(self, snapshot: str, name: str, target: IO[bytes]) -> None:
        """Write the file of a snapshot that ``save_stream`` has made."""
        program = self._program(f"read {name}", "dump", "--no-lock", "--quiet", snapshot, f"/{name}")
        with program.running(stdout=target):
            pass

    def forget(self, snapshots: Sequence[str]) -> None:
        """Delete snapshots, and the data that only they have."""
        if snapshots:
            chosen = snapshots[:_FORGOTTEN_AT_ONCE]
            self._program("delete old backups", "forget", "--quiet", "--prune", *chosen).output()

    def _backup(self, purpose: str, *words: str) -> Program:
        return self._program(purpose, "backup", "--json", "--quiet", *self._own, *words)

    def _program(self, purpose: str, *words: str) -> Program:
        return Program(argv=(PROGRAM, *words), variables=self._variables, purpose=purpose)


def _snapshot_id(output: str) -> str:
    for line in reversed(output.splitlines()):
        with contextlib.suppress(ValueError, KeyError, TypeError):
            return str(json.loads(line)["snapshot_id"])
    raise ClusterError("backup-tool-failed", "restic has not reported its snapshot. Install restic 0.14 or later")
