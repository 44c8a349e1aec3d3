"""The directory through which the service and the process of one command communicate."""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import shutil
import time
from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any, Final

from clussvc.model.monitor_messages import ResourceSpec
from clussvc.model.programs.hooks import CommandState, Purpose
from clussvc.system.files import read_or_empty, replace_file, write_atomically
from clussvc.system.process.tree import kill_all, tree_of
from clussvc.system.syscalls import boottime_ms

MARKER: Final = "CLUSSVC_COMMAND"
"""The variable by which the processes of a command are found."""
PAGE_BYTES: Final = 200_000
RECORDS_KEPT: Final = 500
OUTPUT_KEPT_S: Final = 300


@dataclass(frozen=True, slots=True, kw_only=True)
class Job:
    """What the process of a command reads from its standard input. It holds secrets, and is not stored."""

    purpose: Purpose
    spec: ResourceSpec
    argv: tuple[str, ...]
    timeout_s: int
    preparation: str
    """The key of the resource's own preparation, if it has one."""
    reuse: bool
    absent_paths: tuple[str, ...]
    """The mount points of the group that this node does not have now."""

    def missing_disk(self) -> str:
        """Return the absent mount point below which CurrentDirectory lies, if any."""
        directory = Path(str(self.spec.private.get("CurrentDirectory", "/")))
        return next((point for point in self.absent_paths if directory.is_relative_to(point)), "")


class CommandRecord:
    """One command. Its directory proves that it was started, and is locked while its process runs."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.output = directory / "output"
        """One JSON line ``[STREAM, TEXT]`` for each piece."""
        self.private = directory / "private"
        """Files with secrets, which are removed when the command ends."""

    def is_running(self) -> bool:
        """Return whether the process exists."""
        try:
            descriptor = os.open(self.directory, os.O_RDONLY)
        except FileNotFoundError:
            return False
        try:
            fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
        finally:
            os.close(descriptor)
        return False

    def renew(self, lease_s: int) -> None:
        """Let the command run for that much longer."""
        replace_file(self.directory / "lease", str(boottime_ms() + 1000 * lease_s).encode())

    def has_lease(self) -> bool:
        """Return whether someone still waits for the command."""
        return boottime_ms() < int(read_or_empty(self.directory / "lease") or 0)

    def request_stop(self) -> None:
        """Have the process stop the command."""
        (self.directory / "stop").touch()

    def must_stop(self) -> bool:
        """Return whether a stop was requested."""
        return (self.directory / "stop").exists()

    def finish(self, state: CommandState) -> None:
        """Store the outcome durably. Raises ClusterError."""
        shutil.rmtree(self.private, ignore_errors=True)
        write_atomically(self.directory / "outcome", json.dumps(asdict(state)).encode(), mode=0o600)

    def state(self, offset: int = 0) -> CommandState:
        """Return the state, with the output from an offset."""
        state = CommandState(phase="running") if self.is_running() else self._outcome()
        texts = {"stdout": "", "stderr": ""}
        with contextlib.suppress(FileNotFoundError), self.output.open("rb") as file:
            file.seek(offset)
            for line in file.readlines(PAGE_BYTES):
                if line.endswith(b"\n"):
                    stream, text = json.loads(line)
                    texts[stream] += text
                    offset += len(line)
            if file.read(1):
                state = CommandState(phase="running")
        return replace(state, stdout=texts["stdout"], stderr=texts["stderr"], offset=offset)

    def _outcome(self) -> CommandState:
        stored: Mapping[str, Any] = json.loads(read_or_empty(self.directory / "outcome") or "{}")
        if stored:
            return CommandState(**stored)
        if not self.directory.exists():
            return CommandState(phase="lost", reason="is not known on that node")
        if kill_all(tree_of(tuple, f"{MARKER}={self.directory}"), limit_ms=1_000):
            return CommandState(phase="running")
        state = CommandState(phase="lost", reason="was interrupted by a crash")
        self.finish(state)
        return state


def prune(directory: Path) -> None:
    """Remove the oldest records of commands that have ended, and output that nobody reads any more."""
    newest_first = sorted(directory.iterdir(), key=lambda path: -path.stat().st_mtime)
    for position, path in enumerate(newest_first):
        record = CommandRecord(path)
        if time.time() - path.stat().st_mtime < OUTPUT_KEPT_S or record.is_running():
            continue
        record.output.unlink(missing_ok=True)
        shutil.rmtree(path if position >= RECORDS_KEPT else record.private, ignore_errors=True)
